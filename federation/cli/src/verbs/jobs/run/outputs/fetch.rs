//! Downloads the outputs of a job, and the stored parts of its working folders.

use std::collections::BTreeMap;
use std::path::Path;

use indicatif::HumanBytes;
use muster_api::files::{PodOutput, PodPart, StoredTree};
use muster_files::{Content, Error, Manifest, RemoteTree};
use muster_kubeapi::manifests::indexes::Indexes;

use super::kept::{Piece, place_beside};
use super::{Outputs, index_of, is_folder_name};
use crate::exit::Failure;
use crate::verbs::data::files::Bar;
use crate::verbs::print::screen::{harmless, warn};

/// All that goes into one folder.
#[derive(Default)]
struct Parcel<'a> {
    outputs: Option<&'a PodOutput>,
    /// The log of a pod without outputs.
    log: Option<&'a PodOutput>,
    pieces: Vec<Piece<'a>>,
}

impl Outputs {
    /// Downloads the newest outputs and kept files. Files of the same name are replaced, and a second call resumes.
    pub async fn fetch(&self, folder: &Path) -> Result<(), Failure> {
        let mut parcels = BTreeMap::<String, Parcel<'_>>::new();
        for (item, inner) in targets(&self.items, &self.indexes, self.is_single)? {
            if !self.is_mere_log_of_replaced(item).await? {
                parcels.entry(inner).or_default().outputs = Some(item);
            }
        }
        if self.is_single {
            parcels.entry(String::new()).or_default().pieces = self.kept.pieces(None);
        } else {
            for slot in self.kept.slots() {
                parcels.entry(self.folder_of(slot)?).or_default().pieces = self.kept.pieces(Some(slot));
            }
        }
        let logs =
            self.kept.extras.iter().filter(|item| item.part == Some(PodPart::Log) && self.kept.has_files());
        for log in logs {
            let inner = if self.is_single { String::new() } else { self.folder_of(&log.slot)? };
            parcels.entry(inner).or_default().log = Some(log);
        }
        Box::pin(self.download_all(&parcels, folder)).await?;
        let fetched = parcels.values().filter_map(|parcel| parcel.outputs);
        if !self.stops_own_pods
            && let Some(warning) = unsuccessful_warning(fetched)
        {
            warn(&warning);
        }
        Ok(())
    }

    /// Downloads what earlier pods and jobs have left, each pod into a folder of its own.
    pub(super) async fn fetch_earlier(&self, folder: &Path) -> Result<(), Failure> {
        let mut parcels = BTreeMap::<String, Parcel<'_>>::new();
        for item in self.earlier.iter().chain(&self.kept.earlier) {
            let parcel = parcels.entry(earlier_folder(item)?).or_default();
            match item.part {
                None => parcel.outputs = Some(item),
                Some(PodPart::Log) => parcel.log = Some(item),
                Some(_) => parcel.pieces.push(Piece { tree: &item.tree, path: Default::default() }),
            }
        }
        Box::pin(self.download_all(&parcels, folder)).await
    }

    /// An interrupted pod stores its log as its outputs. That must not pass for a part of the result.
    async fn is_mere_log_of_replaced(&self, item: &PodOutput) -> Result<bool, Failure> {
        if !self.kept.supersedes(item, self.is_single) {
            return Ok(false);
        }
        let (_, manifest) = self.open(&item.tree).await?;
        Ok(manifest
            .entries()
            .iter()
            .all(|entry| entry.content == Content::Folder || entry.name == Path::new(&item.log)))
    }

    fn folder_of(&self, slot: &str) -> Result<String, Failure> {
        match slot.parse() {
            Ok(index) => Ok(self.indexes.folder(index)),
            Err(_) if slot.is_empty() || is_folder_name(slot) => Ok(slot.to_owned()),
            Err(_) => Err(Failure::input(format!(
                "the slot {slot:?} is no name for a folder, so nothing was fetched"
            ))),
        }
    }

    async fn download_all(
        &self,
        parcels: &BTreeMap<String, Parcel<'_>>,
        folder: &Path,
    ) -> Result<(), Failure> {
        let mut bytes = 0;
        for (number, (inner, parcel)) in parcels.iter().enumerate() {
            let label = match parcels.len() {
                1 => "fetching".to_owned(),
                count => format!("fetching {} of {count}:", number + 1),
            };
            let fetched = Box::pin(self.download(parcel, &folder.join(inner), &Bar::new(&label))).await;
            let pod = parcel.outputs.or(parcel.log);
            let about = pod.map_or_else(
                || "kept files".to_owned(),
                |item| format!("outputs of pod {}", harmless(&item.pod)),
            );
            fetched.map_err(|error| Failure::from(error).about(&about))?;
            bytes += pod.map_or(0, |item| item.tree.bytes)
                + parcel.pieces.iter().map(|piece| piece.tree.bytes).sum::<u64>();
        }
        warn(&format!("outputs are in {} ({})", folder.display(), HumanBytes(bytes)));
        Ok(())
    }

    async fn download(&self, parcel: &Parcel<'_>, folder: &Path, bar: &Bar) -> Result<(), Error> {
        let mut opened = Vec::new();
        for piece in &parcel.pieces {
            opened.push(self.open(piece.tree).await?);
        }
        let mut work = folder.to_owned();
        if let Some(item) = parcel.outputs.or(parcel.log) {
            let (tree, manifest) = self.open(&item.tree).await?;
            let pieces =
                Vec::from_iter(parcel.pieces.iter().zip(opened.iter().map(|(_, manifest)| manifest)));
            work.push(place_beside(&manifest, &pieces));
            muster_files::download(&tree, manifest, folder, &|progress| bar.show(progress)).await?;
        }
        if work != folder {
            warn(&format!(
                "muster: the changed files are in {}, because the outputs have one of their names",
                work.display()
            ));
        }
        for (piece, (tree, manifest)) in parcel.pieces.iter().zip(opened) {
            muster_files::download(&tree, manifest, &work.join(&piece.path), &|progress| bar.show(progress))
                .await?;
        }
        Ok(())
    }

    async fn open(&self, stored: &StoredTree) -> Result<(RemoteTree, Manifest), Error> {
        let tree = self.client.tree(&stored.name).await?;
        let manifest = tree.manifest().await?;
        Ok((tree, manifest))
    }
}

/// Names the folder of an earlier pod. Pods of some kinds of jobs keep their names, so it has their numbers too.
fn earlier_folder(item: &PodOutput) -> Result<String, Failure> {
    // A member chose the name, so it must not select a path.
    if !item.pod.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.') {
        return Err(Failure::input(format!(
            "the pod {:?} is no name for a folder, so nothing was fetched; check the agent of cluster {}",
            item.pod,
            harmless(&item.cluster)
        )));
    }
    Ok(format!("{}_{}-{}", item.pod, item.epoch, item.serial))
}

/// Names the pods that did not succeed, because their files may pass for the result of a job that did.
fn unsuccessful_warning<'a>(items: impl Iterator<Item = &'a PodOutput>) -> Option<String> {
    let mut unsuccessful = items.filter(|item| item.exit_code != Some(0));
    let first = harmless(&unsuccessful.next()?.pod);
    let pods = match unsuccessful.count() {
        0 => format!("pod {first}"),
        others => format!("pod {first} and {others} more"),
    };
    Some(format!(
        "muster: warning: the outputs of {pods} are from a run that failed or was stopped; \
         no later pod stored any files"
    ))
}

/// Returns the outputs to fetch, each with its folder below the target.
pub(super) fn targets<'a>(
    items: &'a [PodOutput],
    indexes: &Indexes,
    is_single: bool,
) -> Result<Vec<(&'a PodOutput, String)>, Failure> {
    if is_single {
        return Ok(items.iter().map(|item| (item, String::new())).collect());
    }
    let mut targets = Vec::new();
    for item in items {
        if !is_folder_name(&item.slot) {
            return Err(Failure::input(format!(
                "the slot {:?} is no name for a folder, so nothing was fetched; check the agent of cluster {}",
                item.slot,
                harmless(&item.cluster)
            )));
        }
        let folder = index_of(item).map_or_else(|| item.slot.clone(), |index| indexes.folder(index));
        targets.push((item, folder));
    }
    Ok(targets)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::split_off_replaced;
    use super::*;

    fn output(slot: &str, exit_code: i32) -> PodOutput {
        PodOutput { slot: slot.to_owned(), exit_code: Some(exit_code), ..PodOutput::default() }
    }

    fn folders(items: &[PodOutput], is_single: bool) -> Result<Vec<String>, Failure> {
        let targets = targets(items, &Indexes::of(&Value::Null), is_single)?;
        Ok(targets.iter().map(|(item, folder)| format!("{} to ./{folder}", item.slot)).collect())
    }

    #[test]
    fn a_single_job_yields_its_successful_pod() {
        let mut items = vec![output("a-x", 1), output("a-y", 0), output("a-z", 1)];
        assert_eq!(split_off_replaced(&mut items).len(), 2);
        assert_eq!(folders(&items, true).unwrap(), ["a-y to ./"]);
    }

    #[test]
    fn outputs_of_failed_and_stopped_pods_come_with_a_warning() {
        let pod = |name: &str, exit_code: Option<i32>| PodOutput {
            pod: name.to_owned(),
            exit_code,
            ..PodOutput::default()
        };
        let items = [pod("a", Some(0)), pod("b", Some(1)), pod("c", None)];
        assert_eq!(unsuccessful_warning(items.iter().take(1)), None);
        assert!(unsuccessful_warning(items.iter().take(2)).unwrap().contains("of pod b are from"));
        assert!(unsuccessful_warning(items.iter()).unwrap().contains("of pod b and 1 more are from"));
    }

    #[test]
    fn each_earlier_pod_has_a_folder_within_the_target() {
        let pod = |name: &str, serial: u32| PodOutput {
            pod: name.to_owned(),
            epoch: 7,
            serial,
            ..PodOutput::default()
        };
        let items = [pod("a", 0), pod("a", 1)];
        assert_eq!(items.map(|item| earlier_folder(&item).unwrap()), ["a_7-0", "a_7-1"]);
        assert!(earlier_folder(&pod("../a", 0)).is_err());
    }

    #[test]
    fn each_slot_has_a_folder_within_the_target() {
        let items = [output("0", 0), output("worker-1", 1)];
        assert_eq!(folders(&items, false).unwrap(), ["0 to ./0", "worker-1 to ./worker-1"]);
        for slot in ["", "..", "/a", "a/b"] {
            assert!(folders(&[output(slot, 0)], false).is_err(), "{slot}");
        }
    }
}
