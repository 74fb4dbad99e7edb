//! Rebuilds the machine from its journal after a restart.

use muster_model::{CapacityChange, Incarnation};

use super::Machine;
use crate::attempt::{Attempt, Fence, Phase};
use crate::pod::{Pod, PodRecord, PodState};
use crate::record::{AttemptRecord, Record};

impl Machine {
    /// Rebuilds the machine from its records, without a session or permission to start pods. The first input must be
    /// [`crate::Input::Adopted`].
    pub fn recover(capacity: CapacityChange, records: impl IntoIterator<Item = Record>) -> Machine {
        let mut machine = Machine::new(capacity);
        let mut last_life: Option<Incarnation> = None;
        for record in records {
            match record {
                Record::Life(incarnation) => last_life = Some(incarnation),
                record => machine.replay(record),
            }
        }
        let rebooted = last_life.is_some_and(|last| last.boot != machine.capacity.incarnation.boot);
        for (epoch, attempt) in &mut machine.attempts {
            attempt.outlived_boot = rebooted && attempt.is_live();
            if attempt.ended().is_none() {
                machine.open.insert(*epoch);
            }
        }
        let epochs: Vec<_> = machine.attempts.keys().copied().collect();
        for epoch in epochs {
            machine.update_report(epoch);
        }
        machine
    }

    /// Returns records that rebuild this machine, for journal compaction.
    pub fn snapshot(&self) -> Vec<Record> {
        let mut records = vec![Record::Life(self.capacity.incarnation.clone())];
        records.extend(self.newest.iter().map(|(uid, epoch)| Record::Seen { uid: *uid, epoch: *epoch }));
        for attempt in self.attempts.values() {
            snapshot_attempt(attempt, &mut records);
        }
        records
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Life(_) => {}
            Record::Seen { uid, epoch } => self.remember(uid, epoch),
            Record::Attempt(record) => self.replay_attempt(record),
            Record::Forgotten { epoch } => {
                self.attempts.remove(&epoch);
                self.outbox.unreported.remove(&epoch);
            }
            Record::Pod(record) => {
                if let Some(attempt) = self.attempts.get_mut(&record.epoch) {
                    attempt.add_pod(Pod::new(record));
                }
            }
            Record::PodEnded { epoch, serial, end, seen } => {
                let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
                let Some(pod) = attempt.pods.get_mut(&serial) else { return };
                pod.state = PodState::Ended(end);
                pod.seen = seen;
                attempt.count_end(serial, seen);
            }
            Record::ChildFailed { epoch, failure } => {
                if let Some(attempt) = self.attempts.get_mut(&epoch) {
                    attempt.take_child_failure(failure);
                }
            }
            Record::Hung { epoch, hang } => {
                self.attempts.entry(epoch).and_modify(|attempt| attempt.faults.hang = Some(hang));
            }
            Record::Ending { epoch, ending } => self.replay_phase(epoch, Phase::Ending(ending)),
            Record::Ended { epoch, ended } => self.replay_phase(epoch, Phase::Ended(ended)),
            Record::Freed { epoch, at } => {
                if let Some(attempt) =
                    self.attempts.get_mut(&epoch).filter(|_| !muster_model::mutant!(freeing_is_forgotten))
                {
                    attempt.freed_at = Some(at);
                }
            }
            Record::Taken { epoch } => {
                let is_queued = self.has_own_queue();
                if let Some(attempt) = self.attempts.get_mut(&epoch) {
                    attempt.taken = Some(attempt.make_report(is_queued));
                }
            }
        }
    }

    fn replay_attempt(&mut self, record: AttemptRecord) {
        let (uid, epoch) = (record.desired.uid, record.desired.epoch);
        self.remember(uid, epoch);
        if let Some(attempt) = self.attempts.get_mut(&epoch) {
            attempt.desired = record.desired;
            attempt.received = record.received;
        } else {
            let attempt = Attempt::new(record.desired, record.received, record.fence_base);
            self.attempts.insert(epoch, attempt);
        }
    }

    fn replay_phase(&mut self, epoch: muster_model::Epoch, phase: Phase) {
        if let Some(attempt) = self.attempts.get_mut(&epoch) {
            attempt.phase = phase;
        }
    }
}

fn snapshot_attempt(attempt: &Attempt, records: &mut Vec<Record>) {
    let epoch = attempt.desired.epoch;
    let fence_base = match attempt.fence {
        Fence::From(base) => Some(base),
        Fence::Never | Fence::Held => None,
    };
    let desired =
        std::sync::Arc::new(muster_model::DesiredAttempt { body: "".into(), ..(*attempt.desired).clone() });
    records.push(Record::Attempt(AttemptRecord { desired, received: attempt.received, fence_base }));
    records.extend(attempt.pods.values().map(|pod| Record::Pod(pod_record(epoch, pod))));
    // Keep the order of observation: the back-off counts failures since the last success.
    let ended = attempt.pods.values().filter_map(|pod| {
        let end = pod.end()?.clone();
        let record = Record::PodEnded { epoch, serial: pod.serial, end, seen: pod.seen };
        Some(((pod.seen.boot_ms, 0, pod.serial), record))
    });
    // Child job failures sort after pod ends with the same timestamp.
    let failures = (0..).zip(&attempt.child_failures).map(|(position, failure)| {
        let record = Record::ChildFailed { epoch, failure: failure.clone() };
        ((failure.seen.boot_ms, 1, position), record)
    });
    let mut ends: Vec<_> = ended.chain(failures).collect();
    ends.sort_by_key(|(order, _)| *order);
    records.extend(ends.into_iter().map(|(_, record)| record));
    records.extend(attempt.faults.hang.clone().map(|hang| Record::Hung { epoch, hang }));
    records.extend(attempt.freed_at.map(|at| Record::Freed { epoch, at }));
    match &attempt.phase {
        Phase::Active => {}
        Phase::Ending(ending) => records.push(Record::Ending { epoch, ending: ending.clone() }),
        Phase::Ended(ended) => records.push(Record::Ended { epoch, ended: ended.clone() }),
    }
    if attempt.end_taken() {
        records.push(Record::Taken { epoch });
    }
}

fn pod_record(epoch: muster_model::Epoch, pod: &Pod) -> PodRecord {
    PodRecord {
        epoch,
        serial: pod.serial,
        index: pod.index,
        index_failures: pod.index_failures,
        generation: pod.generation,
        node: pod.node,
        gpus: pod.gpus.clone(),
        created: pod.created,
    }
}
