//! Gangs keep to one zone, and are told of the fast network that they would leave unused.

use expect_test::expect;
use muster_placement::plan;

use crate::costs::check;
use crate::fixture::{NOW, world};

/// Zone x has the Nodes 0 to 2, of which two are taken. Zone y has the Nodes 3 and 4.
const ZONES: &str = "member a onPrem onprem/berlin 2*8xA100@8 3*8xA100 \
                     nodes:topology.kubernetes.io/zone=x:0-2 nodes:topology.kubernetes.io/zone=y:3-4";
const FAST: &str = "label:muster.sh/gang-network=true";

fn nodes(text: &str) -> Vec<u32> {
    let placed = plan(&world(text).view, NOW).plan.assignments;
    placed.iter().flat_map(|(.., placed)| &placed.claims).map(|claim| claim.node).collect()
}

#[test]
fn a_gang_waits_for_room_in_one_zone() {
    assert_eq!(nodes(&format!("{ZONES}\n job j 2x8 gang")), [3, 4]);
    assert_eq!(nodes(&format!("{ZONES}\n job j 3x8 gang")), [0; 0], "zone x will have room");
    assert_eq!(nodes(&format!("{ZONES}\n job j 3x8 gang near:rack")), [0; 0]);
    assert_eq!(nodes(&format!("{ZONES}\n job j 3x8")), [2, 3, 4], "these pods do not know each other");
}

#[test]
fn a_gang_that_no_zone_holds_spans_them_unless_its_network_cannot() {
    let empty = ZONES.replace("@8", "");
    check(
        &format!("{empty}\n job j 4x8 gang"),
        &expect![[r#"
        Now default/j: can start now on a for $160.00; warning: no zone holds all pods, so they talk across zones
          a $160.00 on A100
            compute $160.00: ESTIMATE 32 x $5.00/h x 1h, a flat rate: no price for A100 in onprem/berlin
    "#]],
    );
    check(
        &format!("{empty} {FAST}\n job j 4x8 gang"),
        &expect![[r#"
        Never default/j: no cluster can ever take it as it is; a: 4 pods at a time with 32 GPU, 4 CPU, 4 GiB together do not fit its Nodes of any one topology.kubernetes.io/zone even when these are empty (24 GPU, 288 CPU, 1152 GiB)
          a $160.00 on A100
            compute $160.00: ESTIMATE 32 x $5.00/h x 1h, a flat rate: no price for A100 in onprem/berlin
            no: 4 pods at a time with 32 GPU, 4 CPU, 4 GiB together do not fit its Nodes of any one topology.kubernetes.io/zone even when these are empty (24 GPU, 288 CPU, 1152 GiB)
            fix: lower parallelism, or add Nodes to one zone
        smallest fix: ask for 3 pods at a time, which would start now on a; or on a: lower parallelism, or add Nodes to one zone
    "#]],
    );
}

#[test]
fn unused_network_devices_get_a_warning() {
    let notes = |member: &str, job: &str| {
        let text =
            format!("member a onPrem onprem/berlin {member} nodes:resource:rdma/ib=63:0-1\n job j {job}");
        world(&text).explain("j").clusters[0].notes.join("; ")
    };
    let warning = "warning: the pods would talk over TCP and leave rdma/ib unused, until the member's entry has gangNetwork";
    assert_eq!(notes("2*8xA100", "2x8 gang"), warning);
    assert_eq!(notes("2*8xA100@8", "2x8 gang"), warning, "it waits");
    assert_eq!(notes(&format!("2*8xA100 {FAST}"), "2x8 gang"), "");
    assert_eq!(notes("2*8xA100", "2x8 gang above:resource:rdma/ib=0"), "", "it requests them itself");
    assert_eq!(notes("2*8xA100", "2x4 gang"), "", "its pods share a Node");
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_spans_zones_is_caught() {
    let caught_by = ("gangs_span_zones", a_gang_waits_for_room_in_one_zone as fn());
    muster_model::mutants::assert_each_is_caught(&[caught_by]);
}
