//! A failed Job and its retries, whose results together are those of the last one (decision 0166).
//!
//! ```text
//!  job            runs   has the results of
//!  scan           0-3    0,2
//!  scan-retry-1   1,3    3      in its slot 1
//!  scan-retry-2   1      1      in its slot 0
//! ```

use std::sync::Arc;

use crate::{Dependency, IndexSet, JobSpec, Key, SeriesJob, Uid};

/// The share of one job in a set of results.
#[derive(Clone, Debug)]
pub struct ResultPart<'a> {
    /// The job that has stored the files.
    pub job: &'a Key,
    /// That job's uid.
    pub uid: Uid,
    /// The indexes that an earlier job has completed; `None` for the last job, all of whose results count.
    pub inherited: Option<IndexSet>,
    /// The first Job's index for each slot; empty if the slots keep their names.
    originals: Vec<u32>,
}

impl SeriesJob {
    /// The most indexes that a retry covers.
    pub const INDEXES_MAX: u32 = 100_000;

    fn index_set(&self) -> IndexSet {
        IndexSet::parse(&self.indexes, SeriesJob::INDEXES_MAX)
    }
}

impl<'a> ResultPart<'a> {
    /// Returns the parts of the earlier jobs. Each has completed the indexes that its retry has left out.
    pub fn inherited_in(series: &'a [SeriesJob]) -> Vec<ResultPart<'a>> {
        let mut parts = Vec::new();
        for (earlier, retry) in series.iter().zip(series.iter().skip(1)) {
            let ran = earlier.index_set();
            let completed = ran.without(&retry.index_set());
            if retry.indexes.is_empty() {
                // This retry has run everything again.
                parts.clear();
            } else if !completed.is_empty() {
                let originals = ran.iter().collect();
                parts.push(ResultPart {
                    job: &earlier.job,
                    uid: earlier.uid,
                    inherited: Some(completed),
                    originals,
                });
            }
        }
        parts
    }

    /// Returns the name of one of the job's slots among the results, or `None` if a retry has replaced it.
    pub fn place_of(&self, slot: &str) -> Option<Arc<str>> {
        match (self.original(slot), &self.inherited) {
            (Some(index), Some(inherited)) => inherited.contains(index).then(|| index.to_string().into()),
            (Some(index), None) => Some(index.to_string().into()),
            (None, Some(_)) => None,
            (None, None) => Some(slot.into()),
        }
    }

    /// Returns the first Job's index for one of the job's slots.
    pub fn original(&self, slot: &str) -> Option<u32> {
        // The final checkpoint of a retry with one pod has no slot.
        let index: usize = if slot.is_empty() { 0 } else { slot.parse().ok()? };
        self.originals.get(index).copied()
    }
}

impl Dependency {
    /// Returns the parts of the awaited job's results.
    pub fn result_parts(&self) -> Vec<ResultPart<'_>> {
        let mut parts = ResultPart::inherited_in(&self.series);
        let own = self.series.last().map(SeriesJob::index_set).unwrap_or_default();
        parts.push(ResultPart {
            job: &self.job,
            uid: self.uid,
            inherited: None,
            originals: own.iter().collect(),
        });
        parts
    }

    /// Returns the uids of the awaited job, and of those whose results it completes.
    pub fn uids(&self) -> impl Iterator<Item = Uid> {
        let earlier = self.series.iter().map(|job| job.uid).filter(|uid| *uid != self.uid);
        earlier.chain([self.uid])
    }
}

impl JobSpec {
    /// Returns the series that ends with this job; empty unless it is a retry.
    pub fn series(&self) -> &[SeriesJob] {
        self.rules.chain.as_ref().map_or(&[], |chain| chain.series.as_slice())
    }
}
