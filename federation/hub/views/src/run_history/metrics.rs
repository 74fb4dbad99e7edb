//! Looks up the final metrics of trials, and notes all that is missing from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{Key, PackKey, mutant};
use muster_tracking::{Finals, Metric};

use super::trials::Trial;
use crate::names;

const NAMES_MAX: usize = 1_000;
const PROBLEMS_MAX: usize = 5;
/// More than one request has the time to read.
const UNREAD_MAX: usize = 10_000;

/// For each tree that a replica has tried to read: its final metrics, or the reason of the failure.
pub type Readings = BTreeMap<PackKey, Arc<Result<Finals, String>>>;

/// The findings of one search.
pub struct Survey<'a> {
    readings: &'a Readings,
    readable: &'a BTreeSet<Arc<str>>,
    names: BTreeSet<&'a str>,
    /// The number of trials with a tree that nobody has tried to read.
    pub pending: u64,
    untried: Vec<PackKey>,
    failed: Vec<PackKey>,
    problems: Vec<String>,
    /// The numbers of trials with further problems, without files, and whose files the user may not read.
    more_problems: u64,
    without_files: u64,
    forbidden: u64,
}

impl<'a> Survey<'a> {
    pub fn new(readings: &'a Readings, readable: &'a BTreeSet<Arc<str>>) -> Survey<'a> {
        Survey {
            readings,
            readable,
            names: BTreeSet::new(),
            pending: 0,
            untried: Vec::new(),
            failed: Vec::new(),
            problems: Vec::new(),
            more_problems: 0,
            without_files: 0,
            forbidden: 0,
        }
    }

    /// Returns a trial's metrics. Of several with one name, the first counts.
    pub fn metrics(&mut self, job: &Key, trial: &Trial) -> Vec<&'a Metric> {
        if !self.readable.contains(&job.namespace) && !mutant!(history_shows_hidden_metrics) {
            self.forbidden += 1;
            return Vec::new();
        }
        self.without_files += u64::from(trial.lacks_files);
        let mut stated = Vec::new();
        let mut logged = Vec::new();
        let mut is_pending = false;
        let mut problem = None;
        for tree in &trial.trees {
            let root = PackKey { namespace: Arc::clone(&job.namespace), digest: tree.root };
            match self.readings.get(&root).map(Arc::as_ref) {
                Some(Ok(finals)) if tree.is_replaced => logged.extend(&finals.logged),
                Some(Ok(finals)) => {
                    stated.extend(&finals.stated);
                    logged.extend(&finals.logged);
                    problem = problem.or(finals.problem.as_ref());
                }
                Some(Err(reason)) => {
                    problem = Some(reason);
                    push_bounded(&mut self.failed, root);
                }
                None => {
                    is_pending = true;
                    push_bounded(&mut self.untried, root);
                }
            }
        }
        self.pending += u64::from(is_pending);
        if let Some(problem) = problem {
            self.note(job, problem);
        }
        stated.append(&mut logged);
        self.names.extend(stated.iter().map(|metric| metric.name.as_str()));
        stated
    }

    /// Returns the names of the metrics, with losses and short ones first.
    pub fn names(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.names.iter().copied());
        names.sort_by_cached_key(|name| (!name.to_lowercase().contains("loss"), name.len()));
        names.into_iter().take(NAMES_MAX).map(str::to_owned).collect()
    }

    /// Runs without files are usual, and matter only to somebody who looks for the best.
    pub fn warnings(&self, is_ranking: bool) -> Vec<String> {
        let counts = [
            (self.more_problems, "further runs whose metrics are incomplete"),
            (self.forbidden, "runs whose metrics are hidden, because they need the right to get pods/log"),
            (
                if is_ranking { self.without_files } else { 0 },
                "runs without metrics, because the store has none of their files",
            ),
        ];
        let counted = counts
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, runs)| format!("{runs}: {count}"));
        self.problems.iter().cloned().chain(counted).collect()
    }

    /// Returns the trees to read. Those that have failed come last, so that they hold up no others.
    pub fn unread(self) -> Vec<PackKey> {
        [self.untried, self.failed].concat()
    }

    fn note(&mut self, job: &Key, problem: &str) {
        let sentence = format!("{} lacks metrics: {problem}", names::reference(job));
        if self.problems.len() < PROBLEMS_MAX && !self.problems.contains(&sentence) {
            self.problems.push(sentence);
        } else {
            self.more_problems += 1;
        }
    }
}

fn push_bounded(roots: &mut Vec<PackKey>, root: PackKey) {
    if roots.len() < UNREAD_MAX {
        roots.push(root);
    }
}
