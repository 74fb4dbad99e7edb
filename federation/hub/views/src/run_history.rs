//! The history of runs: one row for each job, or for each index of a sweep (decision 0162).
//!
//! ```text
//!  jobs --trials--> each with its trees --metrics--> a value to sort by --order, page--> rows
//! ```
//!
//! A search keeps only a few words for each trial. The jobs of the page are then read again for their rows.

mod metrics;
mod trials;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_api::run_history::{HistoryQuery, HistoryRow, RunHistory};
use muster_core::{State, Stored};
use muster_kubeapi::access::Visibility;
use muster_kubeapi::kinds::{annotation, labels};
use muster_kubeapi::manifests::indexes::Indexes;
use muster_kubeapi::select::LabelSelector;
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object, PackKey, TimeMs, annotation, kinds};
use muster_reconcile::provenance::head_of;

pub use self::metrics::Readings;
use self::metrics::Survey;
use self::trials::Trial;
use crate::console::rows;
use crate::console::table::key_of;
use crate::names;

const ROWS: u64 = 50;
/// About 20 MB of candidates.
const TRIALS_MAX: usize = 500_000;

/// The state, as one user may see it.
pub struct Scene {
    pub state: State,
    pub visible: Visibility,
    /// The namespaces whose outputs, and so whose metrics, the user may read.
    pub readable: BTreeSet<Arc<str>>,
    pub now: TimeMs,
}

/// A checked query.
pub struct Search {
    query: HistoryQuery,
    jobs: Option<BTreeSet<Key>>,
    labels: LabelSelector,
    column: Column,
    is_descending: bool,
}

/// An answer, and the trees whose metrics it lacks.
pub struct Found {
    pub history: RunHistory,
    pub unread: Vec<PackKey>,
}

enum Column {
    Created,
    Name,
    Duration,
    Cost,
    Metric(String),
}

/// A trial that matches.
struct Candidate<'a> {
    job: Stored<'a>,
    /// Its position among the job's trials.
    position: usize,
    /// The smallest comes first.
    rank: f64,
}

/// Parses the ids of jobs.
///
/// # Errors
/// 400 for an invalid id, or too many.
pub fn keys_of(ids: &str, count_max: usize) -> Result<Vec<Key>, Status> {
    let ids = Vec::from_iter(ids.split(',').filter(|id| !id.is_empty()));
    if ids.len() > count_max {
        return Err(Status::bad_request(format!(
            "ids: at most {count_max} jobs are read at a time; ask for fewer"
        )));
    }
    ids.into_iter().map(key_of).collect()
}

/// Returns a job's `KIND/NAMESPACE/NAME`.
pub fn id_of(job: &Key) -> String {
    format!("{}/{}/{}", names::object_ref(job).kind, job.namespace, job.name)
}

impl Search {
    /// # Errors
    /// 400 for an invalid selector, id or limit.
    pub fn of(query: HistoryQuery) -> Result<Search, Status> {
        if query.limit.is_some_and(|limit| limit > HistoryQuery::LIMIT_MAX) {
            return Err(Status::bad_request(format!(
                "limit: a page has at most {} rows; ask for the others with offset",
                HistoryQuery::LIMIT_MAX
            )));
        }
        let sort = query.sort.as_deref().filter(|sort| !sort.is_empty()).unwrap_or("-created");
        let column = match sort.strip_prefix('-').unwrap_or(sort) {
            "created" => Column::Created,
            "name" => Column::Name,
            "duration" => Column::Duration,
            "cost" => Column::Cost,
            name => Column::Metric(name.strip_prefix("metrics.").unwrap_or(name).to_owned()),
        };
        let jobs = query.ids.as_ref().map(|ids| keys_of(ids, HistoryQuery::IDS_MAX)).transpose()?;
        Ok(Search {
            jobs: jobs.map(BTreeSet::from_iter),
            labels: LabelSelector::parse(query.labels.as_deref().unwrap_or_default())?,
            column,
            is_descending: sort.starts_with('-'),
            query,
        })
    }

    pub fn namespace(&self) -> Option<&str> {
        self.query.namespace.as_deref().filter(|namespace| !namespace.is_empty())
    }

    /// Takes O(trials) time, and reads each archived job that the user may see.
    pub fn run(&self, scene: &Scene, readings: &Readings) -> Found {
        let mut survey = Survey::new(readings, &scene.readable);
        let mut candidates = self.candidates(scene, &mut survey);
        let is_cut = candidates.len() >= TRIALS_MAX;
        self.order(&mut candidates);
        let total = candidates.len();
        let start = self.query.offset.unwrap_or(0).min(total as u64) as usize;
        let end = total.min(start + self.query.limit.unwrap_or(ROWS) as usize);
        let mut warnings = survey.warnings(matches!(self.column, Column::Metric(_)) && self.jobs.is_none());
        if is_cut {
            warnings.push(format!(
                "the search ended after {TRIALS_MAX} runs; narrow it by namespace, label or user"
            ));
        }
        let history = RunHistory {
            rows: rows_of(&candidates[start..end], scene, readings),
            total: total as u64,
            next: (end < total).then_some(end as u64),
            metrics: survey.names(),
            pending: survey.pending,
            warnings,
        };
        Found { history, unread: survey.unread() }
    }

    fn visible_jobs<'a>(&self, scene: &'a Scene) -> Vec<Stored<'a>> {
        let mut jobs = Vec::new();
        if let Some(keys) = &self.jobs {
            jobs.extend(keys.iter().filter_map(|key| scene.state.find(key)));
        } else {
            for (kind, ..) in kinds::WORK {
                for namespace in scene.visible.namespaces(kind) {
                    let only = (!namespace.is_empty()).then_some(namespace);
                    jobs.extend(scene.state.list_stored(&Kind::new(kind), only, None));
                }
            }
        }
        jobs.retain(|job| scene.visible.shows(job.key()));
        jobs
    }

    fn candidates<'a>(&self, scene: &'a Scene, survey: &mut Survey<'_>) -> Vec<Candidate<'a>> {
        let mut candidates = Vec::new();
        for job in self.visible_jobs(scene) {
            if candidates.len() >= TRIALS_MAX {
                break;
            }
            let object = job.load();
            if !self.matches(&object) {
                continue;
            }
            for (position, trial) in trials::of(&scene.state, &object, scene.now).iter().enumerate() {
                let metrics = survey.metrics(&object.key, trial);
                let usage = || trial.usage(&scene.state, &object, scene.now);
                let value = match &self.column {
                    Column::Name => None,
                    Column::Created => Some(object.meta.created.0 as f64),
                    Column::Duration => usage().map(|usage| usage.held.0 as f64),
                    Column::Cost => usage().map(|usage| usage.cost.0 as f64),
                    Column::Metric(name) => metrics.iter().find(|it| it.name == *name).map(|it| it.value),
                };
                let signed = value.map(|value| if self.is_descending { -value } else { value });
                let rank = signed.filter(|value| value.is_finite()).unwrap_or(f64::INFINITY);
                candidates.push(Candidate { job, position, rank });
            }
        }
        candidates
    }

    fn matches(&self, object: &Object) -> bool {
        let Some(job) = object.job() else { return false };
        let is_run = job.spec.rules.serving.is_none()
            && !is_debug_shell(object)
            && (job.is_finished() || rows::has_run(job));
        let has_labels = || {
            let labels = labels(object);
            self.labels.matches(|key| labels.get(key).map(String::as_str))
        };
        (is_run || self.jobs.is_some())
            && self.query.user.as_ref().is_none_or(|user| user == rows::user(object))
            && (self.labels.is_empty() || has_labels())
    }

    /// Equal rows keep the order of their keys and indexes, so that pages do not overlap.
    fn order(&self, candidates: &mut Vec<Candidate<'_>>) {
        candidates.sort_by(|one, other| match self.column {
            Column::Name if self.is_descending => other.job.key().name.cmp(&one.job.key().name),
            Column::Name => one.job.key().name.cmp(&other.job.key().name),
            _ => one.rank.total_cmp(&other.rank),
        });
        if self.query.first_per_job == Some(true) {
            let mut seen = BTreeSet::new();
            candidates.retain(|candidate| seen.insert(candidate.job.key()));
        }
    }
}

/// Whether `muster debug` has made the job. It has the files of another run, and so would repeat that run's metrics.
fn is_debug_shell(object: &Object) -> bool {
    // Parsing each document would take longer than the rest of a search.
    object.document.body.contains(r#""stdinOnce":true"#) && annotation(object, annotation::RERUN_OF).is_some()
}

/// Builds the rows of a page, and reads each of its jobs once.
fn rows_of(page: &[Candidate<'_>], scene: &Scene, readings: &Readings) -> Vec<HistoryRow> {
    let mut survey = Survey::new(readings, &scene.readable);
    let mut places = Vec::from_iter(0..page.len());
    places.sort_by_key(|place| page[*place].job.key());
    let mut rows = vec![HistoryRow::default(); page.len()];
    for of_job in places.chunk_by(|one, other| page[*one].job.key() == page[*other].job.key()) {
        let object = page[of_job[0]].job.load();
        let trials = trials::of(&scene.state, &object, scene.now);
        let indexes = Indexes::of(&head_of(&object));
        let labels = labels(&object);
        for place in of_job {
            let trial = &trials[page[*place].position];
            let mut metrics = BTreeMap::new();
            for metric in survey.metrics(&object.key, trial) {
                metrics
                    .entry(metric.name.clone())
                    .or_insert(metric.value.is_finite().then_some(metric.value));
            }
            rows[*place] =
                HistoryRow { labels: labels.clone(), metrics, ..row(scene, &object, &indexes, trial) };
        }
    }
    rows
}

fn row(scene: &Scene, object: &Object, indexes: &Indexes, trial: &Trial) -> HistoryRow {
    let usage = trial.usage(&scene.state, object, scene.now);
    let values = trial.index.map(|index| indexes.values(index)).unwrap_or_default();
    HistoryRow {
        id: id_of(&object.key),
        job: names::object_ref(&object.key),
        index: trial.index.map(|index| indexes.original(index)),
        state: trial.state.into(),
        user: rows::user(object).to_owned(),
        created_at: object.meta.created.to_string(),
        duration_seconds: usage.filter(|usage| usage.held.0 > 0).map(|usage| usage.held.0.div_ceil(1_000)),
        cost: usage.map(|usage| usage.cost.to_string()).unwrap_or_default(),
        values: indexes.axes.iter().map(|axis| axis.name.clone()).zip(values).collect(),
        ..HistoryRow::default()
    }
}
