//! `muster outputs --file`: fetches one file of each pod, and none of the large ones that may lie beside it.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use muster_api::files::PodOutput;
use muster_files::{Content, Entry, Error};

use super::Outputs;
use super::fetch::targets;
use crate::exit::Failure;
use crate::verbs::print::screen::harmless;

impl Outputs {
    /// Fetches the file of this name in `$MUSTER_OUTPUT`. Fails if a pod lacks it, but fetches the others first.
    pub(super) async fn fetch_file(&self, name: &Path, folder: &Path) -> Result<(), Failure> {
        let name = name.strip_prefix(".").unwrap_or(name);
        let mut lacking = Vec::new();
        for (item, inner) in targets(&self.items, &self.indexes, self.is_single)? {
            if !Box::pin(self.copy(item, name, &folder.join(inner))).await? {
                lacking.push(item);
            }
        }
        // A pod that wrote no outputs is known only by its log or its changed files.
        let slots = BTreeSet::from_iter(self.items.iter().map(|item| &item.slot));
        lacking.extend(self.kept.extras.iter().filter(|extra| !slots.contains(&extra.slot)));
        let Some(item) = lacking.first() else { return Ok(()) };
        Err(Failure::negative(format!(
            "--file: the outputs of pod {} have no file {}; leave out this flag to fetch all its files",
            harmless(&item.pod),
            harmless(&name.to_string_lossy())
        )))
    }

    /// Returns whether the pod has the file. The copy gets its name only when it is complete.
    async fn copy(&self, item: &PodOutput, name: &Path, folder: &Path) -> Result<bool, Error> {
        let tree = self.client.tree(&item.tree.name).await?;
        let manifest = tree.manifest().await?;
        let is_wanted = |entry: &Entry| entry.name == name && matches!(entry.content, Content::File { .. });
        let Some(entry) = manifest.entries().iter().find(|entry| is_wanted(entry)) else { return Ok(false) };
        let target = folder.join(&entry.name);
        let parent = target.parent().unwrap_or(folder);
        let at_target = |cause| Error::File { path: target.clone(), cause };
        fs::create_dir_all(parent).map_err(at_target)?;
        let permissions = fs::Permissions::from_mode(entry.mode & 0o777);
        let mut partial =
            tempfile::Builder::new().permissions(permissions).tempfile_in(parent).map_err(at_target)?;
        let mut written = Ok(());
        let append = |_: &Entry, bytes: &[u8]| {
            if written.is_ok() {
                written = partial.write_all(bytes);
            }
        };
        muster_files::read_files(&tree, &manifest, is_wanted, append).await?;
        written.map_err(at_target)?;
        partial.persist(&target).map_err(|failed| at_target(failed.error))?;
        Ok(true)
    }
}
