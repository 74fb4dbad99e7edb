//! The smallest fix of a job that lacks room names a request that starts now, and the place.

use expect_test::expect;
use muster_placement::Terms;

use crate::fixture::world;

/// The cheapest cluster is full, and the Nodes of another are too small for eight GPUs.
const FLEET: &str = "member full onPrem onprem/a 2*8xA100@8
    member half onPrem onprem/b 3*8xA100@5
    member small onPrem onprem/c 1*4xL4
    member closed onPrem onprem/c 4*8xA100 cordoned
    price onprem/a A100 1
    price onprem/b A100 2
    price onprem/c L4 1";

#[test]
fn the_largest_request_that_starts_now_is_named() {
    let fix = |job: &str| world(&format!("{FLEET}\njob j {job}")).explain("j").smallest_fix().unwrap() + "\n";
    let jobs = ["1x8", "1x8 model=A100", "4x3", "20x8 of=40", "2x4 1x8", "1x8 spot=require", "6x1 cpu=64"];
    expect![[r#"
        ask for 4 GPU per pod, which would start now on small; or on full: wait for running jobs to end
        ask for 3 GPU per pod, which would start now on half; or on full: wait for running jobs to end
        ask for 3 pods at a time, which would start now on half; or on full: wait for running jobs to end
        ask for 4 GPU per pod, which would start now on small; or on full: wait for running jobs to end
        ask for 3 GPU per pod, which would start now on half; or on full: wait for running jobs to end
        closed: set spec.spot to prefer
        ask for 48 CPU per pod, which would start now on half; or on full: lower parallelism, or add Nodes
    "#]]
    .assert_eq(&jobs.map(fix).concat());
}

#[test]
fn several_dimensions_are_lowered_if_one_is_not_enough() {
    let report = world(&format!("{FLEET}\njob j 20x8 cpu=4 model=A100")).explain("j");
    let want = "ask for 3 GPU per pod and 3 pods at a time, which would start now on half";
    assert_eq!(report.smaller.unwrap().to_string(), want);
}

#[test]
fn a_full_fleet_offers_no_smaller_request() {
    let report = world("member full onPrem onprem/a 2*8xA100@8\njob j 2x8").explain("j");
    assert_eq!(report.smallest_fix().unwrap(), "full: wait for running jobs to end");
}

#[test]
fn a_pod_that_exceeds_all_nodes_gets_advice_in_flags() {
    let fleet =
        "member few onPrem onprem/a 2*8xA100\nmember many onPrem onprem/a 8*8xA100\nprice onprem/a A100 1";
    let fix = |job: &str| {
        let report = world(&format!("{fleet}\njob j {job}")).explain("j");
        report.smallest_fix_in(Terms::Flags).unwrap() + "\n"
    };
    expect![[r#"
        many: use --nodes 8 --gpus 8, or lower --gpus to 8
        few: use --nodes 2 --gpus 6, or lower --gpus to 8
        few: lower --gpus to 8, or add Nodes for --nodes 16 --gpus 8 (it has 2)
        few: lower --gpus to 8
        few: lower --cpus to 96
    "#]]
    .assert_eq(&["1x64", "1x12", "1x128", "2x16 of=4", "1x1 cpu=128"].map(fix).concat());
}
