//! `muster outputs --index`: narrows a job's outputs to some indexes. In a retry, these are the indexes of the first Job.

use muster_kubeapi::manifests::sweep::PODS_MAX;
use muster_model::IndexSet;
use serde_json::Value;

use super::Outputs;
use crate::exit::Failure;
use crate::verbs::follow::tracked_job::{check_outputs, missing_outputs};
use crate::verbs::input::pick::JobName;

/// Parses a list such as `0,3-5`.
pub(super) fn parse(text: &str) -> Result<IndexSet, String> {
    if !text.split(',').all(is_range) {
        return Err(format!("write indexes below {PODS_MAX} and ascending ranges, such as 0,3-5"));
    }
    Ok(IndexSet::parse(text, PODS_MAX))
}

fn is_range(text: &str) -> bool {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    matches!((first.parse::<u32>(), last.parse::<u32>()), (Ok(first), Ok(last)) if first <= last && last < PODS_MAX)
}

impl Outputs {
    /// Forgets the files of all other indexes. A checkpoint that all pods share stays.
    pub fn select(&mut self, wanted: &IndexSet) {
        let is_wanted = |slot: &str| match slot.parse() {
            _ if self.is_single => wanted.contains(0),
            Ok(index) => wanted.contains(self.indexes.original(index)),
            Err(_) => slot.is_empty(),
        };
        for items in [&mut self.items, &mut self.earlier, &mut self.kept.extras, &mut self.kept.earlier] {
            items.retain(|item| is_wanted(&item.slot));
        }
        self.kept
            .checkpoints
            .retain(|item| item.final_place.as_ref().is_some_and(|place| is_wanted(&place.slot)));
    }

    /// Returns the Job's own indexes whose results are in the store.
    pub fn stored_indexes(&self, job: &Value) -> IndexSet {
        let mut items = Vec::from_iter(&self.items);
        let mut slots = Vec::new();
        if missing_outputs(job).is_some() {
            // Neither kept files nor the outputs of an earlier failure may stand in for the missing ones.
            let completed =
                IndexSet::parse(job["status"]["completedIndexes"].as_str().unwrap_or_default(), PODS_MAX);
            items.retain(|item| {
                item.slot.parse().is_ok_and(|index| item.exit_code == Some(0) || !completed.contains(index))
            });
        } else {
            slots.extend(self.kept.slots());
        }
        slots.extend(items.iter().map(|item| item.slot.as_str()));
        if self.is_single {
            return slots.iter().map(|_| 0).collect();
        }
        slots.iter().filter_map(|slot| slot.parse::<u32>().ok()).collect()
    }

    /// Fails unless each wanted index has stored files.
    pub(super) fn check_selection(
        &self,
        wanted: &IndexSet,
        name: &JobName,
        job: &Value,
    ) -> Result<(), Failure> {
        let stored: IndexSet =
            self.stored_indexes(job).iter().map(|index| self.indexes.original(index)).collect();
        let missing = wanted.without(&stored);
        if missing.is_empty() {
            return Ok(());
        }
        check_outputs(name, job)?;
        Err(Failure::negative(format!(
            "--index: {name} has no outputs for {missing}; `muster outputs {} --list` shows those that are stored",
            name.arguments()
        )))
    }
}
