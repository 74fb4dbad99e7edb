//! Jobs whose image cannot be pulled.

use muster_model::*;
use serde_json::{Value, json};

use super::tests::{key, one_queue};
use super::{AGENT, Fleet, job};

/// The images whose pods do not start, each with its reason.
pub(super) const FAILURES: [(&str, &str); 3] = [
    ("vison/detect", "ErrImagePull"),
    ("vision/detcet", "ImagePullBackOff"),
    ("root-only", "CreateContainerConfigError"),
];

pub(super) fn mistyped(job: Value) -> Value {
    with_image(job, FAILURES[0].0)
}

pub(super) fn with_image(mut job: Value, image: &str) -> Value {
    job["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
    job
}

impl Fleet {
    /// Lets a second pass, in which members start all pods but those of [`FAILURES`].
    pub(super) fn pull_images(&mut self) {
        self.are_pods_stuck = true;
        self.wait(1);
        for key in std::mem::take(&mut self.started) {
            let Some(attempt) = self.attempt(&key).filter(|attempt| !attempt.is_stopping()) else { continue };
            let member = attempt.assignment.member.clone();
            let image = self.state.get(&key).unwrap().job().unwrap().spec.constraints.image.key;
            let Some((_, reason)) = FAILURES.into_iter().find(|(name, _)| image == Some(ImageKey::of(name)))
            else {
                self.report(&key, ReportedState::Running { since: self.now });
                continue;
            };
            let waiting = Waiting { reason: reason.into(), message: "no such image".into(), since: self.now };
            let mut report = self.blank_report(&key, ReportedState::Accepted).unwrap();
            report.waiting = Some(waiting.into());
            self.commit(Command::ReportAttempts { member, incarnation: AGENT, reports: vec![report] });
        }
        let state = self.state.clone();
        for member in state.list(&Kind::new(kinds::CLUSTER), None, None) {
            let holders = state.holders_on(&MemberName(member.key.name.clone()));
            for holder in holders.filter(|holder| holder.attempt().is_some_and(Attempt::is_stopping)) {
                self.end(&holder.key);
            }
        }
    }

    fn pull_for(&mut self, seconds: u32) {
        (0..seconds).for_each(|_| self.pull_images());
    }
}

fn one_node() -> Fleet {
    let mut fleet = one_queue(8, json!({}));
    fleet.delete(&Key::cluster("dear"));
    fleet
}

#[test]
fn a_job_without_its_image_gives_way_even_to_a_lower_priority() {
    let mut fleet = one_node();
    fleet.apply([mistyped(job("first", "a", 1, 8, 2)), mistyped(job("second", "a", 1, 8, 2))]);
    fleet.pull_for(100);
    assert_ne!(fleet.place("first"), "", "only a job with the same image waits");

    fleet.apply([job("other", "a", 1, 8, 0)]);
    fleet.pull_for(15);
    assert_ne!(fleet.place("other"), "");
    let reason = fleet.reason("first");
    assert!(reason.contains("gives way") && reason.contains("no such image"), "{reason}");

    fleet.end(&key("other"));
    fleet.pull_for(100);
    assert_ne!(fleet.place("first"), "", "the image may have been pushed meanwhile");
    assert_eq!(fleet.job("first").pods.failed, 0);
}

#[test]
fn a_sweep_without_its_image_gives_way_too() {
    let mut fleet = one_node();
    let mut sweep = mistyped(job("sweep", "a", 8, 1, 0));
    sweep["spec"]["completions"] = json!(16);
    fleet.apply([sweep]);
    fleet.pull_for(5);
    fleet.apply([job("other", "a", 1, 8, 0)]);
    fleet.pull_for(30);
    assert_eq!(fleet.place("other"), "");
    fleet.pull_for(60);
    assert_ne!(fleet.place("other"), "");
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[(
        "unpulled_jobs_return_at_once",
        a_job_without_its_image_gives_way_even_to_a_lower_priority,
    )]);
}
