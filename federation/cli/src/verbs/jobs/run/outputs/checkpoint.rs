//! `muster outputs --checkpoint`: fetches the checkpoint that a job's next start would get.

use std::path::Path;

use muster_api::routes;
use muster_files::download;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::files::{self, Bar};
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::{harmless, warn};

/// Fetches one checkpoint per slot. Those of an array go into one folder per index.
pub async fn fetch(api: &Api, name: &JobName, folder: &Path) -> Result<(), Failure> {
    files::require_route(api, routes::CHECKPOINTS.path, "checkpoint folders").await?;
    let call = api.call(&routes::CHECKPOINTS).name(&name.namespace).name(&name.name);
    let mut items = call.query(name.kind.query()).ask().await?.into_typed().items;
    items.dedup_by_key(|item| item.slot);
    if items.is_empty() {
        return Err(Failure::negative(format!(
            "{name} has no checkpoint; see `muster why {}`",
            name.arguments()
        )));
    }
    let is_array = items.iter().any(|item| item.slot > 0);
    let client = files::client(api);
    for item in items {
        let target = if is_array { folder.join(item.slot.to_string()) } else { folder.to_owned() };
        let tree = client.tree(&item.tree.name).await?;
        let manifest = tree.manifest().await?;
        let bar = Bar::new("checkpoint");
        download(&tree, manifest, &target, &|progress| bar.show(progress)).await?;
        drop(bar);
        warn(&format!("the checkpoint of {} is in {}", harmless(&item.written), target.display()));
    }
    Ok(())
}
