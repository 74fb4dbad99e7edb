//! Adds the results of the Jobs before a retry to its own.

use std::collections::BTreeMap;

use muster_api::files::{InheritedOutputs, OutputList};
use muster_kubeapi::manifests::indexes::Indexes;
use serde_json::Value;

use super::Outputs;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::output_list::list;
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::{harmless, warn};

impl Outputs {
    /// Like [`Outputs::ask`], with the indexes that had completed before a retry. It warns of those that are missing.
    pub async fn ask_with_inherited(api: &Api, name: &JobName, job: &Value) -> Result<Outputs, Failure> {
        let mut stored = list(api, name).await?;
        let mut indexes = Indexes::of(job);
        if let Some((inherited, uid)) = stored.inherited.take().zip(job["metadata"]["uid"].as_str()) {
            if let Some(gap) = &inherited.gap {
                warn(&format!("muster: warning: {name} {}", harmless(gap)));
            }
            adopt(inherited, uid, &mut stored, &mut indexes);
        }
        Ok(Outputs::new(api, name, job, stored, indexes))
    }
}

/// Treats the inherited results as the retry's own, in slots after its last one.
fn adopt(mut inherited: InheritedOutputs, uid: &str, stored: &mut OutputList, indexes: &mut Indexes) {
    // The final checkpoint of a retry with one pod has no slot, but belongs beside those of the other indexes.
    for place in stored.checkpoints.iter_mut().filter_map(|item| item.final_place.as_mut()) {
        if place.slot.is_empty() {
            place.slot.push('0');
        }
    }
    let mut slots = Vec::new();
    for item in inherited.items.iter_mut().chain(&mut inherited.extras) {
        uid.clone_into(&mut item.job_uid);
        slots.push(&mut item.slot);
    }
    let places = inherited.checkpoints.iter_mut().filter_map(|item| item.final_place.as_mut());
    slots.extend(places.map(|place| &mut place.slot));
    let mut added = BTreeMap::new();
    for slot in slots {
        let Ok(original) = slot.parse::<u32>() else { continue };
        *slot = added.entry(original).or_insert_with(|| indexes.add(original)).to_string();
    }
    stored.items.extend(inherited.items);
    stored.extras.extend(inherited.extras);
    stored.checkpoints.extend(inherited.checkpoints);
}
