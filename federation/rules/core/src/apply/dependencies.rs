//! Ties a new job to the jobs that it waits for, and releases or fails it when they end (decision 0132).

use std::sync::Arc;

use muster_model::{
    Added, Answer, Dependency, DependencyStage, Event, EventSeverity, FinishReason, Gathered, InputFiles,
    JobInput, JobPhase, JobSpec, Key, MissingOutputs, Object, Rejection, ResultPart, Status, Until, kinds,
    mutant,
};

use super::Step;
use super::resumes::has_kept_files;

/// The effect of a job's state on one dependency.
enum Ruling {
    Waits,
    Gathers,
    Met(Option<JobInput>),
    /// The condition can no longer hold. The phrase follows the job's name.
    Broken(String),
}

impl Step<'_> {
    /// Gives the dependencies of a new job their uids. Only existing jobs can be named, so there are no cycles.
    pub(super) fn pin_dependencies(&self, object: &mut Object) -> Result<(), Rejection> {
        let Status::Job(job) = &mut object.status else { return Ok(()) };
        if job.spec.unmet_dependencies().next().is_none() {
            return Ok(());
        }
        let after = &mut Arc::make_mut(&mut job.spec).chain_mut().after;
        for dependency in after.iter_mut().filter(|dependency| dependency.stage != DependencyStage::Met) {
            let name = dependency.job_name();
            let Some(awaited) = self.named_job(&dependency.job) else {
                let reason = format!("this namespace has no {name}; create that job first");
                return Err(refusal(dependency, reason));
            };
            if dependency.input.is_some() && !awaited.job().is_some_and(|job| job.spec.has_outputs()) {
                let reason =
                    format!("{name} stores no outputs; create it with the annotation muster.sh/outputs");
                return Err(refusal(dependency, reason));
            }
            dependency.job = awaited.key.clone();
            dependency.uid = awaited.meta.uid;
            let series = awaited.job().map(|job| job.spec.series()).unwrap_or_default();
            if dependency.input.is_some() && series.last().is_some_and(|retry| !retry.indexes.is_empty()) {
                dependency.series = Added(series.to_vec());
            }
        }
        Ok(())
    }

    /// Gives a new retry its uid in its series, and tells the Jobs before it its name.
    pub(super) fn join_series(&mut self, retry: &mut Object) {
        let Status::Job(job) = &mut retry.status else { return };
        if job.spec.series().is_empty() {
            return;
        }
        let series = &mut Arc::make_mut(&mut job.spec).chain_mut().series.0;
        let Some((own, earlier)) = series.split_last_mut() else { return };
        own.uid = retry.meta.uid;
        for failed in earlier {
            let Some(object) = self.state.load(&failed.job).filter(|it| it.meta.uid == failed.uid) else {
                continue;
            };
            self.change_job(&object, |job| {
                Arc::make_mut(&mut job.spec).chain_mut().last_retry = Added(Arc::clone(&retry.key.name));
            });
        }
    }

    /// Returns the job with this key. For a missing Job, the only other job of its name counts.
    fn named_job(&self, key: &Key) -> Option<Arc<Object>> {
        let exact = self.state.load(key);
        if exact.is_some() || !key.is(kinds::JOB) {
            return exact;
        }
        let keys = kinds::WORK.map(|(kind, ..)| Key::new(kind, &key.namespace, &key.name));
        let mut namesakes: Vec<_> = keys.iter().filter_map(|key| self.state.load(key)).collect();
        if namesakes.len() == 1 { namesakes.pop() } else { None }
    }

    /// Tells the jobs whose outputs a new job will read, so that their placement can look ahead.
    pub(super) fn announce_reader(&mut self, reader: &Object) {
        let Some(job) = reader.job() else { return };
        for dependency in job.spec.unmet_dependencies().filter(|dependency| dependency.input.is_some()) {
            let Some(writer) = self.state.load(&dependency.job) else { continue };
            if writer.job().is_some_and(|writer| !writer.is_finished()) {
                self.change_job(&writer, |writer| {
                    Arc::make_mut(&mut writer.spec).chain_mut().add_reader(&job.spec)
                });
            }
        }
    }

    /// Follows the jobs that this entry has created, ended or removed. A failed waiter is followed in turn.
    pub(super) fn follow_dependencies(&mut self) {
        let mut at = 0;
        while at < self.events.len() && !self.state.indexes.waiters.is_empty() {
            for waiter in self.waiters_concerned(&self.events[at]) {
                self.review(&waiter);
            }
            at += 1;
        }
    }

    fn waiters_concerned(&self, event: &Event) -> Vec<Key> {
        let Event::Changed { key, old, new, .. } = event else { return Vec::new() };
        let has_ended = |object: &Object| object.job().is_some_and(|job| job.is_finished());
        match (old, new) {
            (None, Some(new)) if new.awaited_jobs().next().is_some() => vec![key.clone()],
            (_, Some(new)) if has_ended(new) => self.state.waiters_of(new.meta.uid).cloned().collect(),
            (Some(old), None) if !mutant!(deletions_release_nobody) => {
                self.state.waiters_of(old.meta.uid).cloned().collect()
            }
            _ => Vec::new(),
        }
    }

    fn review(&mut self, waiter: &Key) {
        let Some(object) = self.state.load(waiter) else { return };
        for dependency in object.awaited_jobs().filter(|it| it.stage == DependencyStage::Open) {
            let is_late = self.awaits_final_checkpoint(&object, dependency);
            let ruling = if is_late { Ruling::Waits } else { self.rule_on(dependency) };
            self.enforce(waiter, dependency, ruling);
        }
    }

    fn rule_on(&self, dependency: &Dependency) -> Ruling {
        let awaited = self.state.load(&dependency.job);
        let is_same = |job: &Arc<Object>| job.meta.uid == dependency.uid;
        let awaited = awaited.filter(is_same);
        let Some(job) = awaited.as_ref().and_then(|object| object.job()) else {
            return match dependency.until {
                Until::End => Ruling::Met(None),
                Until::Success | Until::Failure => Ruling::Broken("was deleted".to_owned()),
            };
        };
        let JobPhase::Finished(finish) = &job.phase else { return Ruling::Waits };
        match (dependency.until, &finish.failure) {
            (Until::Success, Some(why)) if !mutant!(failures_release_waiters) => {
                let retry = awaited.as_ref().and_then(|failed| self.state.last_retry_of(failed));
                let advice = retry.map(|retry| format!("; name its retry, job/{}", retry.name));
                Ruling::Broken(format!("has failed with {}{}", why.reason, advice.unwrap_or_default()))
            }
            (Until::Failure, None) => Ruling::Broken("has completed".to_owned()),
            _ => self.rule_on_outputs(dependency, &job.spec, &job.missing_outputs),
        }
    }

    fn rule_on_outputs(&self, dependency: &Dependency, spec: &JobSpec, missing: &[MissingOutputs]) -> Ruling {
        // A forecast stores no outputs.
        let Some(name) = dependency.input.as_ref().filter(|_| !self.state.is_scratch) else {
            return Ruling::Met(None);
        };
        if missing.iter().any(|record| record.unstored.lost > 0) {
            return Ruling::Broken("has lost outputs".to_owned());
        }
        if !missing.is_empty() && !mutant!(unstored_outputs_are_not_awaited) {
            return Ruling::Waits;
        }
        let outputs =
            Vec::from_iter(self.state.outputs_for(dependency).into_iter().map(|(_, stored)| stored));
        let reads_outputs = !outputs.is_empty() && !dependency.path.is_set();
        if let Some(ruling) = self.rule_on_inherited(dependency, reads_outputs) {
            return ruling;
        }
        if !reads_outputs {
            match self.state.layers_for(dependency) {
                Err(phrase) => return Ruling::Broken(phrase),
                Ok(layers) if !layers.is_empty() => return Ruling::Gathers,
                Ok(_) if dependency.path.is_set() => {
                    return Ruling::Broken(format!("has no stored files at {}", &**dependency.path));
                }
                Ok(_) => {}
            }
        }
        if let Some(partial) = outputs.iter().find(|stored| !stored.output.details.left_out.is_empty()) {
            return Ruling::Broken(format!("has outputs that lack {}", partial.output.details.left_out));
        }
        match &outputs[..] {
            [] => Ruling::Broken(
                "has no stored outputs; it wrote none to $MUSTER_OUTPUT, or they have expired".to_owned(),
            ),
            [only] if !dependency.series.is_set() => {
                Ruling::Met(Some(only.as_input(name, !spec.has_one_pod())))
            }
            _ => Ruling::Gathers,
        }
    }

    /// Returns a ruling if the store lacks results of the Jobs before a retry.
    fn rule_on_inherited(&self, dependency: &Dependency, reads_outputs: bool) -> Option<Ruling> {
        let parts = ResultPart::inherited_in(&dependency.series);
        for part in &parts {
            let earlier = self.state.load(part.job).filter(|object| object.meta.uid == part.uid);
            if earlier.as_ref().and_then(|object| object.job()).is_some_and(has_kept_files) {
                return Some(Ruling::Waits);
            }
        }
        self.state.gap_in(&parts, reads_outputs).map(Ruling::Broken)
    }

    /// Gives the joined outputs of a job to those that wait for them.
    pub(super) fn take_gathered(&mut self, gathered: &Gathered) -> Answer {
        let waiters: Vec<Key> = self.state.waiters_of(gathered.job_uid).cloned().collect();
        for waiter in waiters {
            let Some(object) = self.state.load(&waiter) else { continue };
            let is_meant = |it: &&Dependency| {
                it.uid == gathered.job_uid
                    && it.path == gathered.path
                    && it.stage == DependencyStage::Gathering
            };
            for dependency in object.awaited_jobs().filter(is_meant) {
                let ruling = self.rule_on_gathered(dependency, gathered);
                self.enforce(&waiter, dependency, ruling);
            }
        }
        Answer::Done
    }

    fn rule_on_gathered(&self, dependency: &Dependency, gathered: &Gathered) -> Ruling {
        let (Some(root), Some(name)) = (gathered.root, &dependency.input) else {
            return Ruling::Broken(format!("has outputs that cannot be joined: {}", gathered.failure));
        };
        let key = Key::tree(&dependency.job.namespace, root);
        // The leader joins them again if the tree has made way meanwhile.
        let Some(tree) = self.state.tree(&key) else { return Ruling::Waits };
        Ruling::Met(Some(JobInput {
            name: Arc::clone(name),
            data: JobInput::dataset_of(&dependency.job.name, None, root),
            files: Some(InputFiles { tree: Arc::clone(&key.name), bytes: tree.bytes }),
        }))
    }

    fn enforce(&mut self, waiter: &Key, dependency: &Dependency, ruling: Ruling) {
        let Some(object) = self.state.load(waiter) else { return };
        if object.job().is_none_or(|job| job.is_finished()) {
            return;
        }
        match ruling {
            Ruling::Waits => {}
            Ruling::Gathers => drop(self.set_stage(&object, dependency, DependencyStage::Gathering, None)),
            Ruling::Broken(phrase) => self.fail_waiter(waiter, dependency, &phrase),
            Ruling::Met(input) => {
                let provided = input.iter().try_for_each(|input| self.provide(&waiter.namespace, input));
                if let Err(reason) = provided {
                    return self.fail_waiter(
                        waiter,
                        dependency,
                        &format!("has outputs that cannot be read: {reason}"),
                    );
                }
                let object = self.set_stage(&object, dependency, DependencyStage::Met, input);
                match self.resume_after_wait(object) {
                    Ok(object) => self.release_if_free(&object),
                    Err(reason) => self.fail_unstarted(waiter, &reason),
                }
            }
        }
    }

    fn set_stage(
        &mut self,
        waiter: &Object,
        dependency: &Dependency,
        stage: DependencyStage,
        input: Option<JobInput>,
    ) -> Arc<Object> {
        self.change_job(waiter, |job| {
            let spec = Arc::make_mut(&mut job.spec);
            for own in spec.chain_mut().after.iter_mut().filter(|own| **own == *dependency) {
                own.stage = stage;
            }
            spec.chain_mut().inputs.extend(input);
            super::inputs::pin_versions(spec);
        })
    }

    fn release_if_free(&mut self, object: &Object) {
        if object.job().is_some_and(|job| job.phase == JobPhase::Suspended && !job.spec.is_held()) {
            self.requeue(
                object,
                "DependenciesMet",
                "The jobs that it waited for have ended; waiting for a place",
            );
        }
    }

    fn fail_waiter(&mut self, waiter: &Key, dependency: &Dependency, phrase: &str) {
        self.fail_unstarted(waiter, &format!("Job waited for {dependency}, but that job {phrase}"));
    }

    fn fail_unstarted(&mut self, waiter: &Key, message: &str) {
        let Some(waiter) = self.state.load(waiter) else { return };
        let reason = FinishReason { reason: "DependencyFailed".into(), message: message.into() };
        let now = self.time;
        let object = self.change_job(&waiter, |job| job.finish_unplaced(Some(reason), now));
        self.note(&object, "Failed", &format!("DependencyFailed: {message}"), EventSeverity::Warning);
    }
}

fn refusal(dependency: &Dependency, reason: String) -> Rejection {
    let field = match dependency.until {
        _ if dependency.input.is_some() => "metadata.annotations[muster.sh/inputs]",
        Until::Success => "metadata.annotations[muster.sh/after]",
        Until::End => "metadata.annotations[muster.sh/after-any]",
        Until::Failure => "metadata.annotations[muster.sh/after-failed]",
    };
    Rejection::Invalid { field, reason: reason.into() }
}
