//! Steps each leader's reconcilers and performs their outputs. Without CronJobs and LeaderWorkerSets they have none.

use std::sync::Arc;

use muster_consensus::Input as RaftInput;
use muster_core::State;
use muster_model::{Command, PutMode, TimeMs};
use muster_proto::log::level_of;
use muster_reconcile::{Config, Driver, Input, Output};

use super::World;
use super::sign::Sign;
use crate::base::REPLICA_NAMES;
use crate::clients::CommandText;
use crate::replicas::Waiter;

/// Creates the reconcilers of a term. Their seed is not drawn from the world's random numbers, so that they leave a run
/// without owners as it is.
pub(super) fn new_reconcilers(state: &Arc<State>, seed: u64, term: u64) -> Box<Driver> {
    let seed = u128::from(seed) << 64 | u128::from(term);
    Box::new(Driver::new(Arc::clone(state), Config { seed, level_of }))
}

impl World {
    pub(super) fn reconcile(&mut self, replica: usize, input: Input<'_>) {
        let now = TimeMs(self.hosts[replica].clock.real(self.now));
        let Some(process) = &mut self.replicas[replica].process else { return };
        let Some(reign) = &mut process.task.reign else { return };
        let term = reign.term;
        for output in reign.reconcilers.step(input, now) {
            self.act_for_reconcilers(replica, term, output);
        }
    }

    fn act_for_reconcilers(&mut self, replica: usize, term: u64, output: Output) {
        match output {
            Output::Read => {
                self.ask(replica, Waiter::ReconcilerRead { term }, |token| RaftInput::Read { token })
            }
            Output::Propose { id, command } => {
                let text = format_args!("{}", CommandText(command.bare()));
                self.trace.line(self.now, REPLICA_NAMES[replica], "reconciles", text);
                if let Command::Put(put) = command.bare()
                    && matches!(put.mode, PutMode::Create { .. })
                {
                    self.sign(|| Sign::CreatesChild { replica, child: put.key.clone() });
                }
                let bytes = self.entry(replica, *command);
                self.ask(replica, Waiter::ReconcilerWrite { term, id }, |token| RaftInput::Propose {
                    token,
                    bytes,
                });
            }
            Output::Errand { id, .. } => self.checks.fail("scenario", format!("{} needs a store", id.run)),
            Output::Refused { owner, reason } => self.checks.fail("scenario", format!("{owner}: {reason}")),
        }
    }
}
