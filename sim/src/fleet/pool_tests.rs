//! The promise that the money which a pool spends without running a job is bounded, with the real planner and the leader's
//! decisions. The cloud delivers members that differ from the pool's spec.

use std::sync::Arc;

use expect_test::expect;
use muster_leader::{BurstTracker, Config, Outcome, PoolVerdict};
use muster_model::*;
use serde_json::{Value, json};

use super::faults::gang;
use super::pull_tests::{FAILURES, mistyped, with_image};
use super::tests::key;
use super::{Fleet, NODE, capacity};
use crate::clients::queues::object;
use crate::splitmix::SplitMix64;

/// Ways in which a member can be of no use to [`big_job`].
const FLAWS: [fn(&mut CapacityChange); 5] = [
    |member| member.shapes[0].allocatable.memory_bytes /= 2,
    |member| member.shapes[0].allocatable.gpu_milli /= 2,
    |member| member.shapes[0].nodes = 1,
    |member| *member.capabilities = Backend::Process.capabilities(),
    |member| {
        let taint = Taint { key: "other".into(), value: "".into(), effect: TaintEffect::NoSchedule };
        let (key, value) = taint.as_label();
        member.node_labels = NodeLabels(Arc::new(vec![NodeLabel { key, value, nodes: "0-1".into() }]));
    },
];
/// The price of a member for its `idleTTL` and 15 s of phases.
const IDLE_MEMBER: MicroUsd = MicroUsd(16_000_000 * 45 / 3600);

/// A fleet without members, and with one pool.
struct Cloud {
    fleet: Fleet,
    tracker: BurstTracker,
    flaw: fn(&mut CapacityChange),
    bought: u32,
}

fn pool_key() -> Key {
    Key::new(kinds::BURST_POOL, "", "rented")
}

/// Returns a gang that needs a whole member, and its image's entrypoint.
fn big_job(name: &str, memory_gib: u64) -> Value {
    let mut job = gang(name, 2, 8);
    let container = &mut job["spec"]["template"]["spec"]["containers"][0];
    container["resources"]["limits"]["memory"] = json!(format!("{memory_gib}Gi"));
    job
}

impl Cloud {
    fn new(flaw: fn(&mut CapacityChange)) -> Cloud {
        let mut cloud = Cloud { fleet: Fleet::default(), tracker: BurstTracker::default(), flaw, bought: 0 };
        cloud.fleet.set_price("cloud", 1);
        cloud.set_pool(3);
        let condition = PoolCondition {
            kind: PoolConditionKind::Terraform,
            holds: true,
            reason: "Found".into(),
            message: "".into(),
            since: cloud.fleet.now,
        };
        cloud.commit(BurstCommand::Tell { pool: pool_key(), condition });
        cloud.elect();
        cloud
    }

    fn set_pool(&mut self, max: u32) {
        let nodes = json!([{"count": 2, "cpu": "96", "memory": "1Ti", "gpu": {"model": "A100", "count": 8}}]);
        let spec = json!({
            "module": "./mine", "location": {"provider": "onprem", "region": "cloud"}, "priceClass": "onPrem",
            "nodes": nodes, "max": max, "priceCap": "16", "idleTTL": "30s",
        });
        self.fleet.apply([object("BurstPool", "rented", &spec)]);
    }

    fn elect(&mut self) {
        self.tracker = BurstTracker::default();
        self.tracker.pool_changed(&pool_key(), true);
    }

    fn commit(&mut self, command: BurstCommand) -> Answer {
        self.fleet.commit(Command::Burst(Box::new(command)))
    }

    fn pool(&self) -> &BurstPool {
        self.fleet.state.get(&pool_key()).unwrap().burst_pool().unwrap()
    }

    /// Returns the reason why the pool buys nothing, without the random name of its first member.
    fn why(&self) -> String {
        let Fleet { state, view, now, .. } = &self.fleet;
        let outlook =
            self.tracker.outlook(state.get(&pool_key()).unwrap(), state, view, *now, &Config::default());
        let PoolVerdict::NotWanted { reason, .. } = outlook.verdict else { panic!("the pool buys") };
        reason.replace(self.pool().status.intents[0].member.as_str(), "MEMBER")
    }

    fn pass(&mut self, seconds: u64) {
        let config = Config::default();
        for _ in 0..seconds {
            self.run_terraform();
            self.fleet.pull_images();
            for (pool, command) in
                self.tracker.due(&self.fleet.state, Some(&self.fleet.view), self.fleet.now, &config)
            {
                let answer = self.commit(command);
                self.tracker.done(&pool, &Outcome::Answered(answer), self.fleet.now, &config);
            }
        }
    }

    fn run_terraform(&mut self) {
        let intents: Vec<Intent> = self.pool().active().cloned().collect();
        for intent in intents {
            let to = match intent.phase {
                IntentPhase::Applying => IntentPhase::Joining,
                IntentPhase::Destroying if intent.failure.is_some() => IntentPhase::Failed,
                IntentPhase::Destroying => IntentPhase::Gone,
                _ => continue,
            };
            let step =
                IntentStep { pool: pool_key(), intent: intent.id, from: intent.phase, to, failure: None };
            self.commit(BurstCommand::Step(step));
            if to == IntentPhase::Joining {
                self.deliver(intent.member.as_str());
            }
        }
    }

    fn deliver(&mut self, member: &str) {
        self.bought += 1;
        self.fleet.join_at(member, Location::region("onprem", "cloud"), PriceClass::OnPrem, 2);
        let mut report = capacity(member, NODE, 2);
        *report.capabilities = Backend::Kubernetes.capabilities();
        (self.flaw)(&mut report);
        self.fleet.commit(Command::ChangeCapacity(report));
    }
}

#[test]
fn each_kind_of_job_and_each_leader_wastes_at_most_one_member() {
    for seed in 0..20 {
        let mut random = SplitMix64(seed);
        let mut cloud = Cloud::new(FLAWS[seed as usize % FLAWS.len()]);
        let mut allowed = 0;
        for round in 0..4 {
            if round > 0 && random.below(3) == 0 {
                allowed += cloud.pool().active().count() as u64;
                cloud.elect();
            } else {
                allowed += 1;
                cloud.fleet.apply([big_job(&format!("j{round}"), 600 + round)]);
            }
            cloud.pass(random.below(60));
        }
        cloud.pass(1_800);
        let spent = cloud.pool().cost_at(cloud.fleet.now);
        assert!(
            MicroUsd(0) < spent && spent <= IDLE_MEMBER.times(allowed),
            "seed {seed}: ${spent} for {} members",
            cloud.bought
        );
        assert!(cloud.why().contains("do not run the jobs that wait"), "seed {seed}: {}", cloud.why());
    }
}

#[test]
fn a_pool_names_its_misfits_and_still_buys_for_other_jobs() {
    let mut cloud = Cloud::new(FLAWS[0]);
    cloud.fleet.apply([big_job("big", 600)]);
    cloud.pass(100);
    cloud.elect();
    cloud.fleet.apply([big_job("alike", 600)]);
    cloud.pass(100);
    assert_eq!(cloud.bought, 1);
    expect!["its members do not run the jobs that wait; MEMBER: 600 GiB on one Node needed; the largest Node with A100 has 512 GiB"].assert_eq(&cloud.why());

    cloud.fleet.apply([big_job("small", 100)]);
    cloud.pass(20);
    assert_ne!(cloud.fleet.place("small"), "");
}

#[test]
fn a_pool_plans_with_the_capabilities_of_its_last_member() {
    let mut cloud = Cloud::new(FLAWS[3]);
    let mut command = big_job("command", 100);
    command["spec"]["template"]["spec"]["containers"][0]["command"] = json!(["true"]);
    cloud.fleet.apply([command]);
    cloud.pass(20);
    cloud.fleet.finish("command");
    cloud.pass(60);
    cloud.fleet.apply([big_job("entrypoint", 100)]);
    cloud.pass(100);
    assert_eq!(cloud.bought, 1);
    expect!["its members do not run the jobs that wait; the last member: runs processes, not containers, and spec.template.spec.containers[0].command is missing, so the image's entrypoint is needed"].assert_eq(&cloud.why());
}

#[test]
fn an_edit_a_resumption_or_a_new_submission_gets_another_try() {
    let remedies: [fn(&mut Cloud); 3] = [
        |cloud| cloud.set_pool(2),
        |cloud| {
            drop(cloud.commit(BurstCommand::Resume { pool: pool_key(), principal: Principal::new("ada") }))
        },
        |cloud| {
            cloud.fleet.delete(&key("big"));
            cloud.pass(1);
            cloud.fleet.apply([big_job("big", 600)]);
        },
    ];
    for remedy in remedies {
        let mut cloud = Cloud::new(FLAWS[0]);
        cloud.fleet.apply([big_job("big", 600)]);
        cloud.pass(100);
        cloud.flaw = |_| {};
        remedy(&mut cloud);
        cloud.pass(20);
        assert_ne!(cloud.fleet.place("big"), "");
    }
}

#[test]
fn a_mistyped_image_does_not_keep_a_rented_member() {
    let mut cloud = Cloud::new(|_| {});
    cloud.fleet.apply([mistyped(big_job("typo", 100))]);
    cloud.pass(1_200);
    assert_eq!((cloud.bought, cloud.pool().active().count()), (1, 0));
    assert!(cloud.why().ends_with("MEMBER: cannot start them (ErrImagePull)"), "{}", cloud.why());
}

#[test]
fn jobs_that_cannot_start_do_not_take_turns_on_a_member() {
    let mut cloud = Cloud::new(|_| {});
    cloud.set_pool(1);
    for (number, (image, _)) in FAILURES.iter().enumerate() {
        cloud.fleet.apply([with_image(big_job(&format!("j{number}"), 100), image)]);
    }
    cloud.pass(2_400);
    assert_eq!((cloud.bought, cloud.pool().active().count()), (3, 0));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[
        ("pools_buy_for_misfits", each_kind_of_job_and_each_leader_wastes_at_most_one_member as fn()),
        ("pools_ignore_abilities", a_pool_plans_with_the_capabilities_of_its_last_member),
    ]);
}
