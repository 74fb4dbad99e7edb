//! `muster outputs --code`: fetches the working folder as the job got it.

use std::path::PathBuf;

use muster_api::routes;
use muster_files::{Error, download};
use muster_model::ContentDigest;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::files::{self, Bar};
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::warn;

/// `name` may also be the code's digest, as `muster model lineage` shows it. A model's code outlives its job.
pub async fn fetch(api: &Api, name: &JobName, to: Option<PathBuf>) -> Result<(), Failure> {
    let is_digest = name.name.parse::<ContentDigest>().is_ok();
    let digest = if is_digest { name.name.clone() } else { digest_of(api, name).await? };
    let default = if is_digest { "code".to_owned() } else { format!("{}-code", name.name) };
    let folder = to.unwrap_or(default.into());
    // In a project's folder, old code would replace work that is stored nowhere else.
    if folder.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Failure::state(format!(
            "--code: {} is not empty; name a new folder with --to",
            folder.display()
        )));
    }
    let tree = files::client(api).tree(&digest).await.map_err(|error| match error {
        Error::NotFound(_) => {
            Failure::negative("--code: the code is gone; `muster describe` shows a job's git commit")
        }
        other => other.into(),
    })?;
    let bar = Bar::new("code");
    download(&tree, tree.manifest().await?, &folder, &|progress| bar.show(progress)).await?;
    drop(bar);
    warn(&format!("the code is in {}", folder.display()));
    Ok(())
}

async fn digest_of(api: &Api, name: &JobName) -> Result<String, Failure> {
    let call = api.call(&routes::PROVENANCE).name(&name.namespace).name(&name.name);
    let code = call.query(name.kind.query()).ask().await?.into_typed().code;
    code.map(|code| code.digest).ok_or_else(|| {
        Failure::negative(format!("--code: {name} has no working folder on record; --workdir sends one"))
    })
}
