//! A replica has recovered when a successor serves.

use std::sync::Arc;

use muster_model::*;

use super::drill::*;

fn add_replica(drill: &mut Drill, name: &str) {
    let mut spec = plain();
    spec.rules.serving = Some(Arc::new(Serving {
        deployment: "web".into(),
        spot: None,
        apart: Added::default(),
        links_ports: Added(false),
        spread: Added::default(),
    }));
    drill.put(Key::new(kinds::POD, "default", name), Spec::Job(Arc::new(spec)));
}

/// Loses the site of a replica. The site reports the replica's end before it confirms the end of the fault.
fn lose_site(level: u32) -> String {
    let mut drill = Drill::of_level(level, &[]);
    drill.reverts = None;
    drill.put(Key::namespace("default"), Spec::Namespace(NamespaceSpec::default()));
    drill.put(Key::new(kinds::DEPLOYMENT, "default", "web"), Spec::Opaque);
    drill.close_b(true);
    add_replica(&mut drill, "first");
    drill.seconds(10);
    drill.close_b(false);

    let mut spec = day(FaultKind::ZoneLoss, 40);
    spec.limits.jobs.recovery = Some(DurationMs::from_secs(90));
    drill.start(&spec);
    drill.seconds(25);
    drill.running.values_mut().for_each(|(_, report)| report.pods.failed = 100);
    add_replica(&mut drill, "second");
    drill.seconds(22);
    drill.reverts = Some((0, false));
    drill.finish()
}

#[test]
fn the_late_end_of_a_replaced_replica_needs_no_second_successor() {
    let outcome = lose_site(level::FEATURE_LEVEL);
    assert!(outcome.starts_with("Passed"), "{outcome}");
    assert_eq!(outcome.matches("default/first on").count(), 1, "{outcome}");
}

#[test]
fn a_hub_with_older_replicas_counts_as_they_do() {
    let outcome = lose_site(level::REPLICAS_HIT_ONCE - 1);
    assert!(outcome.contains("default/first on a-0: Stopped"), "{outcome}");
}
