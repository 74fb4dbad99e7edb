//! The answer of `run`, `wait`, `retry` and `outputs` to `-o json`: a job, and the result of each of its indexes.
//!
//! The hub keeps no record per index, so the report joins four sources: the Job's status, its pods, its Runs and its stored
//! files. Success depends only on the status. If another source cannot be read, its fields are null and a warning
//! says why, because a script needs the job's name and state most when something went wrong.

mod costs;
mod pods;
mod rows;

use std::collections::BTreeMap;

use muster_api::words::JobPhase;
use muster_api::{routes, to_json};
use muster_kubeapi::manifests::retry::has_independent_indexes;
use muster_model::{IndexSet, MicroUsd};
use serde::Serialize;
use serde_json::{Map, Value, json};

use self::pods::PodRecord;
use self::rows::Row;
use super::metrics::{self, Metrics};
use super::outputs::{Outputs, read_job};
use crate::exit::{Exit, Failure};
use crate::verbs::follow::ranking::Ranking;
use crate::verbs::follow::tracked_job::{Outcome, TrackedJob, check_outputs, outcome};
use crate::verbs::follow::wait::progress::wait_reason;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, warn};

/// Exit code after Ctrl-C, as in shells.
pub const INTERRUPTED: u8 = 130;
/// Each index may cause a warning.
const WARNINGS_MAX: usize = 20;

/// Scripts rely on these fields, so they can only be added to.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    name: String,
    namespace: String,
    kind: &'static str,
    uid: String,
    state: State,
    message: String,
    cost: Option<String>,
    is_array: bool,
    indexes: Vec<Row>,
    warnings: Vec<String>,
    /// The reason why the command's exit code is not 0.
    error: Option<String>,
    /// Set if the hub went away while the report was made.
    #[serde(skip)]
    outage: Option<Failure>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum State {
    Waiting,
    Running,
    Succeeded,
    Failed,
    Deleted,
    Unknown,
}

/// Gives a command's result to a script. Without a format, it prints nothing.
#[derive(Clone, Copy)]
pub struct Reporter(Option<DataFormat>);

impl Reporter {
    /// With a format, all logs and tables go to standard error from now on.
    pub fn start(format: Option<DataFormat>) -> Reporter {
        if format.is_some() {
            screen::reserve_stdout();
        }
        Reporter(format)
    }

    pub fn is_wanted(self) -> bool {
        self.0.is_some()
    }

    pub fn print(self, answer: &Value) -> anyhow::Result<()> {
        let Some(format) = self.0 else { return Ok(()) };
        Ok(screen::print_answer(format.render(answer)?.as_bytes())?)
    }

    /// Passes on the result of a step before there is a job. Its failure is the whole answer.
    pub fn or_refuse<T>(self, result: anyhow::Result<T>) -> anyhow::Result<T> {
        if let Err(error) = &result {
            self.print(&json!({"error": error.to_string()}))?;
        }
        result
    }

    /// Reports a job that was just created.
    pub fn announce(self, job: &TrackedJob) -> anyhow::Result<()> {
        self.print(&to_json(&Report { state: State::Waiting, ..Report::of_object(job) }))
    }

    /// Reports a job that the command has followed, and passes on the command's result.
    pub async fn conclude(
        self,
        job: &TrackedJob,
        mut result: anyhow::Result<Exit>,
        ranking: Option<&Ranking>,
    ) -> anyhow::Result<Exit> {
        if !self.is_wanted() {
            return result;
        }
        let mut report = Report::of_object(job);
        let work = async {
            Box::pin(report.complete(job, None)).await;
            Box::pin(report.sort(job, ranking)).await
        };
        tokio::select! {
            sorted = work => if let Err(failure) = sorted && matches!(result, Ok(Exit::Done)) {
                result = Err(failure.about("--sort").into());
            },
            _ = tokio::signal::ctrl_c() => result = Ok(Exit::Code(INTERRUPTED)),
        }
        let result = report.record(result);
        self.print(&to_json(&report))?;
        result
    }
}

impl Report {
    /// Describes the job without asking the hub. Its object is null if it was deleted.
    pub fn of_object(job: &TrackedJob) -> Report {
        let mut message = String::new();
        let state = match outcome(&job.object) {
            Some(Outcome::Complete) => State::Succeeded,
            Some(Outcome::Failed(cause)) => {
                message = cause;
                State::Failed
            }
            _ if job.object.is_null() => State::Deleted,
            _ => State::Unknown,
        };
        Report {
            name: job.name.name.clone(),
            namespace: job.name.namespace.clone(),
            kind: job.name.kind.kind,
            uid: job.uid().to_owned(),
            state,
            message,
            cost: None,
            is_array: has_independent_indexes(&job.object),
            indexes: rows::of(&job.object, state, &[]),
            warnings: Vec::new(),
            error: None,
            outage: None,
        }
    }

    /// Adds all that the hub knows about the `wanted` indexes, or about all.
    pub async fn complete(&mut self, job: &TrackedJob, wanted: Option<&IndexSet>) {
        let total = self.add_state(job).await;
        let listed = self.consult("pods", pods::list(job)).await.unwrap_or_default();
        let mut outputs = self.consult("outputs", Outputs::ask(&job.api, &job.name, &job.object)).await;
        let pods = pods::records(&listed, outputs.as_ref(), job.uid());
        self.indexes = rows::of(&job.object, self.state, &pods);
        if let Some(total) = total {
            self.add_costs(job, total, pods).await;
        }
        if let Some(wanted) = wanted {
            self.indexes.retain(|row| wanted.contains(row.index));
            outputs.iter_mut().for_each(|outputs| outputs.select(wanted));
        }
        if let Some(outputs) = &outputs {
            Box::pin(self.add_metrics(job, outputs)).await;
        }
    }

    /// Notes the command's result. An outage replaces it, because a script must not take a report with gaps for a whole one.
    pub fn record(&mut self, mut result: anyhow::Result<Exit>) -> anyhow::Result<Exit> {
        if let Some(outage) = self.outage.take() {
            result = Err(outage.about(&format!("the report on {} is incomplete", self.reference())).into());
        }
        self.error = match &result {
            Ok(Exit::Done) => None,
            Ok(_) => Some(self.cause()),
            Err(error) => Some(error.to_string()),
        };
        result
    }

    /// Returns the job's cost. The state stays that of the object as last read, so that it agrees with the exit code.
    async fn add_state(&mut self, job: &TrackedJob) -> Option<MicroUsd> {
        if job.has_ended() {
            // This request waits out an election, which must not spoil the result of a long job.
            self.consult("job", job.get(&job.name.object_path())).await?;
        }
        let current = self.consult("job", read_job(&job.api, &job.name)).await?;
        if current["metadata"]["uid"] != job.uid() || current["metadata"]["deletionTimestamp"].is_string() {
            if self.state == State::Unknown {
                self.state = State::Deleted;
            }
            return None;
        }
        let call = job.api.call(&routes::EXPLAIN_JOB).name(&job.name.namespace).name(&job.name.name);
        let explanation = self.consult("cost", call.query(job.name.kind.query()).ask()).await?.into_typed();
        self.message.clone_from(&explanation.summary);
        if self.state == State::Unknown {
            self.message = wait_reason(&explanation);
            self.state = match explanation.phase {
                JobPhase::Running | JobPhase::Stopping | JobPhase::Complete | JobPhase::Failed => {
                    State::Running
                }
                JobPhase::Unknown => State::Unknown,
                _ => State::Waiting,
            };
        }
        let total = explanation.cost.parse().ok()?;
        self.cost = Some(explanation.cost);
        Some(total)
    }

    async fn add_costs(&mut self, job: &TrackedJob, total: MicroUsd, mut pods: Vec<PodRecord>) {
        if self.indexes.len() <= 1 {
            self.indexes.iter_mut().for_each(|row| row.cost = Some(total.to_string()));
            return;
        }
        let call = job.api.call(&routes::JOB).name(&job.name.namespace).name(&job.name.name);
        let Some(detail) = self.consult("cost of each index", call.query(job.name.kind.query()).ask()).await
        else {
            return;
        };
        // An index that has left no trace has cost something too.
        let forgotten = self.indexes.iter().filter(|row| row.has_run() && row.pod.is_none());
        pods.extend(forgotten.map(|row| PodRecord { index: Some(row.own_index), ..PodRecord::default() }));
        let shares = costs::divide(total, &detail.runs, &pods);
        for row in &mut self.indexes {
            row.cost = Some(shares.get(&row.own_index).copied().unwrap_or_default().to_string());
        }
    }

    async fn add_metrics(&mut self, job: &TrackedJob, outputs: &Outputs) {
        if self.indexes.is_empty() {
            return;
        }
        let exit_codes =
            BTreeMap::from_iter(self.indexes.iter().filter_map(|row| Some((row.slot(), row.exit_code?))));
        let reading = metrics::read_all(outputs, &exit_codes).await;
        let mut found = BTreeMap::new();
        for (slot, fields) in reading.files {
            found.insert(slot, fields.map_err(|problem| self.warn(problem)).ok());
        }
        let stored = outputs.stored_indexes(&job.object);
        let loss = check_outputs(&job.name, &job.object).err();
        for row in &mut self.indexes {
            let may_be_lost = loss.is_some() && row.has_run() && !stored.contains(row.own_index);
            row.metrics = match found.remove(&row.slot()) {
                // The file would be that of an earlier, failed pod.
                _ if !row.has_ended() => Some(Map::new()),
                Some(fields) => fields,
                None if may_be_lost || reading.outage.is_some() => None,
                None => Some(Map::new()),
            };
        }
        self.warnings.extend(loss.map(|failure| failure.to_string()));
        self.outage = self.outage.take().or(reading.outage);
    }

    async fn sort(&mut self, job: &TrackedJob, ranking: Option<&Ranking>) -> Result<(), Failure> {
        let Some(ranking) = ranking else { return Ok(()) };
        let known = self.indexes.iter().filter_map(|row| Some((row.own_index, row.metrics.clone()?)));
        let mut metrics = Metrics::from_iter(known);
        let indexes = Vec::from_iter(metrics.keys().copied());
        if let Err(failure) = ranking.complete(&job.api, &job.name, &indexes, &mut metrics).await {
            self.warn(format!("the indexes are not sorted: {failure}"));
            return Err(failure);
        }
        let value = |row: &Row| ranking.value(row.own_index, &metrics);
        self.indexes.sort_by(|one, other| ranking.compare(value(one), value(other)));
        // Scripts take the first index for the best, so a partial result must not lead.
        self.indexes.sort_by_key(|row| row.exit_code != Some(0));
        for row in &mut self.indexes {
            row.metrics = metrics.remove(&row.own_index);
        }
        Ok(())
    }

    /// Reads one source, unless the hub is known to be away.
    async fn consult<T>(
        &mut self,
        subject: &str,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Option<T> {
        if self.outage.is_some() {
            return None;
        }
        let failure = match Box::pin(request).await {
            Ok(answer) => return Some(answer),
            Err(failure) => failure,
        };
        self.warn(format!("the {subject} cannot be read: {failure}"));
        if failure.is_unreachable() {
            self.outage = Some(failure);
        }
        None
    }

    fn warn(&mut self, warning: String) {
        if self.warnings.len() < WARNINGS_MAX {
            warn(&format!("muster: warning: {warning}"));
            self.warnings.push(warning);
        }
    }

    /// Explains an exit code that came without a message.
    fn cause(&self) -> String {
        match self.state {
            State::Failed => format!("{} failed: {}", self.reference(), self.message),
            State::Deleted => format!("{} was deleted", self.reference()),
            _ => "the command was interrupted".to_owned(),
        }
    }

    fn reference(&self) -> String {
        format!("{}/{}", self.kind.to_lowercase(), self.name)
    }
}
