//! `finished`: the memory of a finished job with its run, in memory and archived, and the time to read it.
//!
//! The state of a real hub is taken from its backup. Jobs then run through apply and placement in this process, on a clock that
//! lets their events expire.
//!
//! The 50,000 Jobs of one pod differ in one argument, and are stored as `kubectl apply` sends them.

use std::hint::black_box;
use std::time::Instant;

use anyhow::{anyhow, ensure};
use muster_controller::Archive;
use muster_controller::backup::Backup;
use muster_core::State;
use muster_kubeapi::kinds::{StoredKind, admit};
use muster_model::{
    AttemptOutcome, AttemptReport, ChildProgress, Command, DurationMs, Entry, IndexFailures, Key, PodCounts,
    Principal, PutMode, ReportedState, Uid,
};
use muster_placement::{View, plan};
use serde_json::{Value, json};

use super::context::Context;
use super::process::{Folder, own_bytes};
use super::report::{Role, Sample};
use crate::local::{Federation, Options, job, muster_exe};

/// A state with its planner and its archive.
struct Replica {
    state: State,
    view: View,
    archive: Archive,
}

/// Runs the same jobs with a budget of zero and without a limit.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let (folder, jobs) = (Folder::new("finished")?, context.amount(50_000, 20));
    let (start, pid) = (hub_state(&folder)?, std::process::id().cast_signed());
    let (mut samples, mut replicas) = (Vec::new(), Vec::new());
    for (case, budget) in [("on disk", 0), ("in memory", u64::MAX)] {
        let view = View::new(start.objects(), start.revision());
        let mut replica =
            Replica { state: start.clone(), view, archive: Archive::new(folder.path(), budget) };
        let before = own_bytes(pid);
        (0..jobs).try_for_each(|number| replica.run_job(number))?;
        let bytes = own_bytes(pid).saturating_sub(before) as f64;
        let began = Instant::now();
        ensure!(
            (0..jobs).all(|number| black_box(replica.state.load(&key(number))).is_some()),
            "a job is missing"
        );
        let read_us = began.elapsed().as_secs_f64() * 1e6;
        samples.push(Sample::new(Role::Muster, case, "memory per job", "B", bytes / f64::from(jobs)));
        samples.push(Sample::new(Role::Muster, case, "read of a job", "us", read_us / f64::from(jobs)));
        // The next case would reuse freed memory.
        replicas.push(replica);
    }
    Ok(samples)
}

fn hub_state(folder: &Folder) -> anyhow::Result<State> {
    let (federation, file) = (Federation::start(&Options::default()), folder.path().join("backup"));
    let mut backup = std::process::Command::new(muster_exe());
    let output =
        backup.arg("backup").arg(&file).env("KUBECONFIG", federation.dir.join("kubeconfig")).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(Backup::read(&file)?.state().clone())
}

fn key(number: u32) -> Key {
    Key::job("default", &format!("sweep-{number:06}"))
}

/// A job of a sweep as `kubectl apply` sends it.
fn manifest(key: &Key, uid: Uid) -> Value {
    let mut job = job(&key.name, &format!("train --seed {}", uid.0), 1);
    job["metadata"]["namespace"] = json!("default");
    job["metadata"]["annotations"] =
        json!({"kubectl.kubernetes.io/last-applied-configuration": job.to_string()});
    job["metadata"]["uid"] = json!(uid.to_string());
    job
}

impl Replica {
    fn run_job(&mut self, number: u32) -> anyhow::Result<()> {
        let (key, uid) = (key(number), Uid(u128::from(number) + 1_000));
        let kind = StoredKind::of(&key.kind).expect("jobs are served");
        let admitted = admit(kind, manifest(&key, uid), None).map_err(|errors| anyhow!("{errors:?}"))?;
        self.apply(Command::Put(Box::new(admitted.put(
            key.clone(),
            PutMode::Create { uid },
            Principal::new("bench"),
            None,
        ))));
        let planned = plan(&self.view, self.state.time());
        self.view.note(&planned);
        self.apply(Command::CommitPlan(planned.plan));
        self.apply(self.success(&key).ok_or_else(|| anyhow!("{key} was not placed"))?);
        self.apply(Command::Expire { limit: 100 });
        self.archive.trim(&mut self.state);
        Ok(())
    }

    fn success(&self, key: &Key) -> Option<Command> {
        let object = self.state.get(key)?;
        let attempt = object.job()?.attempt.as_deref()?;
        let report = AttemptReport {
            job: key.clone(),
            uid: object.meta.uid,
            epoch: attempt.epoch,
            state: ReportedState::Ended {
                outcome: AttemptOutcome::Succeeded,
                exit_code: Some(0),
                at: self.state.time(),
            },
            pods: PodCounts { succeeded: 1, ..PodCounts::default() },
            completed_indexes: "".into(),
            index_failures: IndexFailures::default(),
            children: ChildProgress::default(),
            waiting: None,
            closed: Vec::new(),
            gpu_use: None,
            faults: None,
            freed_at: None,
        };
        let (member, incarnation) = (attempt.assignment.member.clone(), attempt.incarnation.clone()?);
        Some(Command::ReportAttempts { member, incarnation, reports: vec![report] })
    }

    fn apply(&mut self, command: Command) {
        let time = self.state.time().plus(DurationMs::from_secs(60));
        self.state.apply(&Entry { time, command }).events.iter().for_each(|event| self.view.update(event));
    }
}
