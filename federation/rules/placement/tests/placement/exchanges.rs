//! Running attempts get other Nodes of their member for claims on closed Nodes.

use std::sync::Arc;

use muster_model::*;
use muster_placement::plan;

use crate::fixture::{NOW, World, world};

/// Builds a world in which job `j` runs and these of its Nodes are closed.
fn missing(text: &str, closed: &[u32]) -> World {
    let mut world = world(text);
    world.apply(&plan(&world.view, NOW).plan);
    close(&mut world, closed);
    world
}

fn close(world: &mut World, nodes: &[u32]) {
    let mut job = world.job("j").clone();
    let attempt = job.attempt.as_mut().expect("it runs");
    let is_closed = |claim: &&PodClaim| nodes.contains(&claim.node);
    attempt.closed = attempt.assignment.claims.iter().filter(is_closed).copied().collect();
    assert_eq!(attempt.closed.len(), nodes.len(), "{:?}", attempt.assignment.claims);
    world.put(Key::job("default", "j"), Status::Job(Box::new(job)), false);
}

/// Plans and returns the new claims as Nodes and pod counts.
fn exchanged(world: &mut World) -> Vec<(u32, u32)> {
    let found = plan(&world.view, NOW);
    world.view.note(&found);
    assert_eq!(found.plan.assignments, []);
    found.plan.exchanges.iter().flat_map(|one| &one.claims).map(|claim| (claim.node, claim.pods)).collect()
}

#[test]
fn missed_pods_get_the_room_that_there_is() {
    let mut all = missing("member m onPrem onprem/berlin 4*8xA100\n job j 2x8", &[0, 1]);
    assert_eq!(exchanged(&mut all), [(2, 1), (3, 1)]);
    let mut half = missing("member m onPrem onprem/berlin 4*8xA100\n job j 3x8", &[0, 1]);
    assert_eq!(exchanged(&mut half), [(3, 1)], "pods that need not start together take what there is");
}

#[test]
fn they_are_looked_at_again_when_there_is_room() {
    let mut full = missing("member m onPrem onprem/berlin 2*8xA100\n job j 2x8", &[0]);
    assert_eq!(exchanged(&mut full), []);
    assert!(!full.view.wants_plan(NOW), "nothing has changed");
    full.line("member m onPrem onprem/berlin 3*8xA100");
    assert_eq!(exchanged(&mut full).len(), 1);
}

#[test]
fn they_stay_in_the_rack_of_the_others() {
    let racks = "member m onPrem onprem/berlin 6*8xA100 nodes:rack=a:0-2 nodes:rack=b:3-5";
    let mut world = missing(&format!("{racks}\n job j 2x8 same:rack"), &[0]);
    assert_eq!(exchanged(&mut world), [(2, 1)]);
    let attempt = world.job("j").attempt.clone().expect("it runs");
    let mut cluster = world.cluster("m").clone();
    assert!(cluster.status.nodes.take(2, &attempt.assignment.requests[0]));
    world.put(Key::cluster("m"), Status::Cluster(Box::new(cluster)), false);
    close(&mut world, &[1]);
    assert_eq!(exchanged(&mut world), [], "the other rack has room, and is another");
}

#[test]
fn a_gangs_pods_stay_in_the_zone_of_the_others() {
    let member = |nodes: &str| {
        let zone = "nodes:topology.kubernetes.io/zone";
        format!("member m onPrem onprem/berlin 4*8xA100 {zone}=a:{nodes} {zone}=b:3\n job j 2x8 gang")
    };
    assert_eq!(exchanged(&mut missing(&member("0-2"), &[0])), [(2, 1)]);
    assert_eq!(exchanged(&mut missing(&member("0-1"), &[0])), [], "only other zones have room");
}

#[test]
fn a_bound_that_was_met_at_the_start_holds_no_pod_back() {
    let text = "member m onPrem onprem/berlin 3*8xA100\n job j 2x8 for=30 deadline=60";
    let mut world = missing(text, &[0]);
    let later = plan(&world.view, NOW.plus(DurationMs::from_secs(3_000)));
    assert_eq!(later.plan.exchanges.len(), 1);
    // On a member that takes no jobs nothing is exchanged.
    let mut cordoned = world.cluster("m").clone();
    cordoned.spec.unschedulable = true;
    world.put(Key::cluster("m"), Status::Cluster(Box::new(cordoned)), false);
    assert_eq!(exchanged(&mut world), []);
    let _shared: &Arc<Object> = &world.objects[&Key::cluster("m")];
}
