//! Filters, sorts and pages the jobs with one scan, which keeps only the best rows.

use std::cmp::Ordering;

use muster_api::job_table::JobTableQuery;
use muster_kubeapi::access::Visibility;
use muster_kubeapi::kinds::labels;
use muster_kubeapi::select::LabelSelector;
use muster_kubeapi::status::Status;
use muster_model::TimeMs;
use muster_model::{FleetUse, Key, Object};

use super::roster::{Brief, JobPage, Roster, brief};
use super::rows::{self, Columns, STATES};
use crate::{listing, names};

const ROWS: u64 = 50;

pub const ROWS_MAX: u64 = 200;

const OFFSET_MAX: u64 = 10_000;

/// The number of rows beyond twice the needed ones that a scan collects before it drops the worst.
const SLACK: usize = 1_024;

const COLUMNS: [(&str, Column); 14] = [
    ("created", Column::Created),
    ("name", Column::Name),
    ("namespace", Column::Namespace),
    ("kind", Column::Kind),
    ("state", Column::State),
    ("user", Column::User),
    ("queue", Column::Queue),
    ("priority", Column::Priority),
    ("cluster", Column::Cluster),
    ("gpus", Column::Gpus),
    ("use", Column::Use),
    ("hourly", Column::Hourly),
    ("cost", Column::Cost),
    ("duration", Column::Duration),
];

#[derive(Clone, Copy)]
enum Column {
    Created,
    Name,
    Namespace,
    Kind,
    State,
    User,
    Queue,
    Priority,
    Cluster,
    Gpus,
    Use,
    Hourly,
    Cost,
    Duration,
}

/// A query that has been checked.
pub struct Selection {
    pub query: JobTableQuery,
    search: String,
    kind: Option<&'static str>,
    /// Positions in [`STATES`]; empty for all.
    states: Vec<usize>,
    labels: LabelSelector,
    column: Column,
    is_descending: bool,
    offset: usize,
    limit: usize,
}

/// The value of a job in one column.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SortValue<'a> {
    Number(i64),
    /// An empty text. Most waiting jobs have one as their cluster, and this compares faster.
    Empty,
    Text(&'a str),
}

/// A matching job with its value in the sorted column.
struct Candidate<'a> {
    value: SortValue<'a>,
    /// The position in the scan, which orders equal values without a look at the jobs.
    position: usize,
    key: &'a Key,
}

pub fn key_of(id: &str) -> Result<Key, Status> {
    let parts: Vec<&str> = id.split('/').collect();
    match parts[..] {
        [kind, namespace, name] if !namespace.is_empty() && !name.is_empty() => {
            Ok(Key::new(names::work_kind(kind)?, namespace, name))
        }
        _ => Err(Status::bad_request(format!("ids: {id:?} is no id of a row; write KIND/NAMESPACE/NAME"))),
    }
}

impl Selection {
    /// # Errors
    /// 400 for an invalid query.
    pub fn of(query: JobTableQuery) -> Result<Selection, Status> {
        let sort = query.sort.as_deref().unwrap_or("-created");
        let name = sort.strip_prefix('-').unwrap_or(sort);
        let Some((_, column)) = COLUMNS.into_iter().find(|(known, _)| *known == name) else {
            let known = COLUMNS.map(|(known, _)| known).join(", ");
            return Err(Status::bad_request(format!("sort: {sort:?} is not a column; use one of {known}")));
        };
        let offset = query.offset.unwrap_or(0);
        if offset > OFFSET_MAX {
            let advice = "narrow the filter, or reverse the order";
            return Err(Status::bad_request(format!("offset: must be at most {OFFSET_MAX}; {advice}")));
        }
        let states = query.state.iter().flat_map(|states| states.split(','));
        Ok(Selection {
            search: query.search.as_deref().unwrap_or_default().trim().to_lowercase(),
            kind: query.kind.as_deref().map(names::work_kind).transpose()?,
            states: states.map(state_position).collect::<Result<_, Status>>()?,
            labels: LabelSelector::parse(query.labels.as_deref().unwrap_or_default())?,
            column,
            is_descending: sort.starts_with('-'),
            offset: offset as usize,
            limit: query.limit.unwrap_or(ROWS).min(ROWS_MAX) as usize,
            query,
        })
    }

    /// Takes O(jobs) time and O(offset + limit) memory.
    pub fn scan(&self, roster: &Roster, fleet: &FleetUse, visible: &Visibility, now: TimeMs) -> JobPage {
        let archived = listing::archived(&roster.state, visible, &self.search);
        let archived: Vec<Brief> = archived.iter().filter_map(brief).collect();
        let columns = Columns::new(&roster.state, fleet, now);
        let mut counts = [0_u64; STATES.len()];
        let mut total = 0;
        let mut best = Vec::new();
        let mut best_dropped = None;
        for (position, job) in roster.jobs(visible).chain(&archived).enumerate() {
            if !self.matches(&columns, &job.object) {
                continue;
            }
            counts[job.rank] += 1;
            if !self.states.is_empty() && !self.states.contains(&job.rank) {
                continue;
            }
            total += 1;
            let candidate = Candidate { value: self.value(&columns, job), position, key: &job.object.key };
            if best_dropped.as_ref().is_some_and(|dropped| self.compare(&candidate, dropped).is_gt()) {
                continue;
            }
            best.push(candidate);
            if best.len() > 2 * (self.offset + self.limit) + SLACK {
                best_dropped = self.drop_worst(&mut best);
            }
        }
        best.sort_unstable_by(|one, other| self.compare(one, other));
        let shown = best.iter().skip(self.offset).take(self.limit);
        let counted = STATES.into_iter().zip(counts).filter(|(_, count)| *count > 0);
        JobPage {
            keys: shown.map(|candidate| candidate.key.clone()).collect(),
            total,
            states: counted.map(|(word, count)| (word.to_owned(), count)).collect(),
        }
    }

    /// Applies all filters but that of the state, the cheapest first. Without any, it does not read the object.
    fn matches<'a>(&self, columns: &Columns<'a>, object: &'a Object) -> bool {
        let JobTableQuery { user, cluster, queue, .. } = &self.query;
        let has_labels = || {
            let labels = labels(object);
            self.labels.matches(|key| labels.get(key).map(String::as_str))
        };
        (self.search.is_empty() || object.key.name.contains(&self.search))
            && self.kind.is_none_or(|kind| object.key.is(kind))
            && user.as_ref().is_none_or(|user| user == rows::user(object))
            && cluster.as_ref().is_none_or(|cluster| clusters(object).any(|name| name == cluster))
            && queue.as_ref().is_none_or(|queue| queue == columns.queue(object))
            && (self.labels.is_empty() || has_labels())
    }

    fn value<'a>(&self, columns: &Columns<'a>, job: &'a Brief) -> SortValue<'a> {
        use SortValue::{Empty, Number, Text};
        let object = &*job.object;
        let number = |number: u64| Number(i64::try_from(number).unwrap_or(i64::MAX));
        let text = |text: &'a str| if text.is_empty() { Empty } else { Text(text) };
        // Unmeasured jobs come last in both directions, so that `use` starts with the idlest job.
        let unmeasured = if self.is_descending { i64::MIN } else { i64::MAX };
        match self.column {
            Column::Created => number(job.created.0),
            Column::Name => text(&object.key.name),
            Column::Namespace => text(&object.key.namespace),
            Column::Kind => text(object.key.work().unwrap_or_default().1),
            Column::State => number(job.rank as u64),
            Column::User => text(rows::user(object)),
            Column::Queue => text(columns.queue(object)),
            Column::Priority => Number(object.job().map_or(0, |job| job.priority).into()),
            Column::Cluster => text(clusters(object).next().unwrap_or_default()),
            Column::Gpus => number(job.gpu_milli),
            Column::Use if job.is_live => {
                Number(columns.gpu_states(object).percent().map_or(unmeasured, i64::from))
            }
            Column::Use => Number(unmeasured),
            Column::Hourly if job.is_live => Number(columns.hourly(object).0),
            Column::Cost if job.has_run => Number(columns.cost(object).0),
            Column::Duration if job.has_run => {
                number(object.job().map_or(0, |job| rows::duration(job, columns.now).0))
            }
            Column::Hourly | Column::Cost | Column::Duration => Number(0),
        }
    }

    /// Keeps the needed candidates, and returns the best of the others.
    fn drop_worst<'a>(&self, best: &mut Vec<Candidate<'a>>) -> Option<Candidate<'a>> {
        let needed = self.offset + self.limit;
        best.select_nth_unstable_by(needed, |one, other| self.compare(one, other));
        best.drain(needed..).next()
    }

    fn compare(&self, one: &Candidate<'_>, other: &Candidate<'_>) -> Ordering {
        let ascending = one.value.cmp(&other.value);
        let by_value = if self.is_descending { ascending.reverse() } else { ascending };
        by_value.then(one.position.cmp(&other.position))
    }
}

fn clusters(object: &Object) -> impl Iterator<Item = &str> {
    object.job().into_iter().flat_map(rows::clusters)
}

fn state_position(word: &str) -> Result<usize, Status> {
    let unknown = || Status::bad_request(format!("state: {word:?} is not known; use {}", STATES.join(", ")));
    STATES.iter().position(|known| known.eq_ignore_ascii_case(word)).ok_or_else(unknown)
}
