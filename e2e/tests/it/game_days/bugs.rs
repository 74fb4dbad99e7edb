//! Deliberate bugs in the hub and its agents, each with the game day that it must fail.

use serde_json::{Value, json};

use super::operator::{Operator, assert_verdict, on_member};

pub struct Bug {
    pub name: &'static str,
    fault: &'static str,
    reason: &'static str,
}

/// A double run, a lost job, and a missed revert.
pub const ALL: [Bug; 3] = [
    Bug { name: "silent_members_are_given_up", fault: "partition", reason: "/train ran twice" },
    Bug { name: "stopped_jobs_vanish", fault: "drain", reason: "noLostJob does not hold" },
    Bug { name: "link_faults_are_not_reverted", fault: "silence", reason: "is not known to be reverted" },
];

impl Bug {
    pub async fn fails_a_game_day(&self, operator: &Operator<'_>, job: Value) {
        let member = operator.submit(&job).await;
        let (lasts, recovery) = if self.fault == "silence" { ("1s", "5s") } else { ("10m", "2m") };
        let faults = [on_member(self.fault, lasts, &member)];
        operator
            .start(
                "bug",
                json!({"faults": faults, "probes": ["noLostJob"], "limits": {"recovery": recovery}}),
            )
            .await;
        if self.fault == "partition" {
            operator.heal_after_recovery("bug").await;
        }
        let report = operator.report("bug").await;
        assert_verdict(&report, "Failed: ");
        assert_verdict(&report, self.reason);
    }
}
