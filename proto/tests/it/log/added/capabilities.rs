//! The capabilities that an agent reports.

use expect_test::expect;
use muster_model::*;

use super::check_status;

#[test]
fn capabilities_of_a_member() {
    let status = ClusterStatus { capabilities: Added(Capabilities(0x155)), ..ClusterStatus::default() };
    let spec = ClusterSpec::new(Location::region("aws", "us-east-1"));
    check_status(
        Status::Cluster(Box::new(Cluster { spec, status })),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009a01260a160a100a03617773120975732d656173742d3110011801120c1a
        020a002a004002a017d502
    "#]],
    );
}
