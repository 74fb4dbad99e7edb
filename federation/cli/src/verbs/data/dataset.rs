//! `muster dataset`: adds, shows, fetches and removes datasets. `digest` needs no hub.

pub mod add;
pub mod record;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use http::Method;
use muster_api::files::PrefetchRequest;
use muster_api::routes;
use muster_files::Content;
use muster_files::dataset::Manifest;
use serde_json::{Value, json};

use super::files::{self, Bar};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::grid::{Widths, pairs};
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless};
use crate::verbs::print::server_table::{self, ServerTable, Show};
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster dataset`.
#[derive(Args)]
pub struct DatasetArgs {
    #[command(subcommand)]
    command: DatasetCommand,
}

#[derive(Subcommand)]
enum DatasetCommand {
    /// Create a dataset, or its next version, from a folder or a bucket
    Add(add::AddArgs),
    /// List the namespace's datasets
    List(ListArgs),
    /// Show a dataset, or download its files
    Get(GetArgs),
    /// Start to bring a dataset to a cluster
    Prefetch(PrefetchArgs),
    /// Delete a dataset, and its files in the hub's store
    Remove(RemoveArgs),
    /// Read a folder and print the digest and size of its files
    Digest(DigestArgs),
}

#[derive(Args)]
struct ListArgs {
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct GetArgs {
    /// The dataset's name
    name: String,
    /// Download the files into this folder
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct PrefetchArgs {
    /// The dataset's name
    name: String,
    /// The receiving cluster
    #[arg(long, value_name = "CLUSTER")]
    to: String,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct RemoveArgs {
    /// The dataset's name
    name: String,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct DigestArgs {
    /// The folder of one version
    folder: PathBuf,
    /// Print JSON or YAML instead of two lines
    #[arg(short, long)]
    output: Option<DataFormat>,
}

/// Runs `muster dataset`.
pub async fn run(args: DatasetArgs) -> anyhow::Result<Exit> {
    let text = match args.command {
        DatasetCommand::Add(args) => Box::pin(add::run(args)).await?,
        DatasetCommand::List(args) => list(&args.hub.api()?).await?,
        DatasetCommand::Get(args) => Box::pin(get(args)).await?,
        DatasetCommand::Prefetch(args) => prefetch(args).await?,
        DatasetCommand::Remove(args) => Box::pin(remove(args)).await?,
        DatasetCommand::Digest(args) => digest(args).await?,
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn list(api: &Api) -> Result<String, Failure> {
    let reply = api.request_as(Method::GET, &record::list_path(api), server_table::ACCEPT, None).await?;
    let answer = reply.json()?;
    let table = ServerTable::new(&answer, Show { wide: true, ..Show::default() });
    let mut rows = table.rows(&answer);
    if rows.is_empty() {
        return Ok(format!(
            "Namespace {} has no datasets; `muster dataset add` creates one.\n",
            api.namespace
        ));
    }
    rows.insert(0, table.header());
    Ok(Widths::default().lines(&rows))
}

async fn get(args: GetArgs) -> Result<String, Failure> {
    let api = args.hub.api()?;
    let dataset = api.request(Method::GET, &record::path(&api, &args.name), None).await?.json()?;
    let Some(folder) = args.to else { return Ok(describe(&dataset)) };
    download(&api, &dataset, &folder).await?;
    Ok(format!("dataset/{} is in {}\n", args.name, folder.display()))
}

/// Downloads a Dataset's files, and checks them against its digest.
pub async fn download(api: &Api, dataset: &Value, folder: &Path) -> Result<(), Failure> {
    let not_stored = || {
        Failure::negative(
            "the store does not have this dataset; copy it from a cluster that `muster dataset get` lists",
        )
    };
    let digest = dataset["spec"]["digest"].as_str().ok_or_else(not_stored)?;
    let tree = match files::client(api).tree(digest).await {
        Err(muster_files::Error::NotFound(_)) => return Err(not_stored()),
        found => found?,
    };
    let manifest = tree.manifest().await?;
    let entries = manifest.entries().iter().filter(|entry| entry.content != Content::Folder);
    let names: Vec<PathBuf> = entries.map(|entry| entry.name.clone()).collect();
    let bar = Bar::new("Downloading");
    muster_files::download(&tree, manifest, folder, &|progress| bar.show(progress)).await?;
    if tree.root() == digest {
        return Ok(());
    }
    let folder = folder.to_owned();
    let digest = digest.to_owned();
    let checked = tokio::task::spawn_blocking(move || check_relayed(&folder, &names, &digest)).await;
    checked.map_err(|error| Failure::state(format!("the files were not checked: {error}")))?
}

/// Checks downloaded files against the dataset's digest, because a member chose the content of a relayed tree.
fn check_relayed(folder: &Path, names: &[PathBuf], digest: &str) -> Result<(), Failure> {
    let reason = match Manifest::of_files(folder, names).map(|found| found.digest().to_string()) {
        Ok(found) if found == digest => return Ok(()),
        Ok(_) => "a cluster uploaded other content than the dataset's digest names".to_owned(),
        Err(error) => format!("the dataset's digest cannot be checked: {error}"),
    };
    let message = format!("{reason}; do not use the files that were downloaded to {}", folder.display());
    Err(Failure::input(harmless(&message)))
}

fn describe(dataset: &Value) -> String {
    let text = |value: &Value| match value {
        Value::Null => "<none>".to_owned(),
        Value::String(text) => harmless(text),
        other => other.to_string(),
    };
    let lines = |lines: Vec<String>| if lines.is_empty() { "<none>".to_owned() } else { lines.join("\n") };
    let copy = |copy: &Value| format!("{} ({})", text(&copy["cluster"]), text(&copy["state"]));
    let copies = dataset["status"]["copies"].as_array().into_iter().flatten().map(copy);
    let regions = record::allowed_regions(dataset);
    let mut rows = vec![
        ("Name", text(&dataset["metadata"]["name"])),
        ("Version", text(&dataset["spec"]["version"])),
        ("Size", text(&dataset["spec"]["size"])),
        ("Digest", text(&dataset["spec"]["digest"])),
        (
            "Allowed regions",
            if regions.is_empty() { "all".to_owned() } else { harmless(&regions.join(", ")) },
        ),
        ("Copies", lines(copies.collect())),
    ];
    if let Some(earlier) = dataset["status"]["earlierVersions"].as_array() {
        rows.push(("Kept for jobs", lines(earlier.iter().map(|old| text(&old["version"])).collect())));
    }
    pairs(&rows)
}

async fn prefetch(args: PrefetchArgs) -> Result<String, Failure> {
    let PrefetchArgs { name, to, hub } = args;
    let api = hub.api()?;
    let request = PrefetchRequest { cluster: to.clone() };
    api.call(&routes::PREFETCH_DATASET).name(&api.namespace).name(&name).body(&request).ask().await?;
    Ok(format!("dataset/{name} is on {to} or on its way; `muster get transfers` shows the progress\n"))
}

async fn remove(args: RemoveArgs) -> Result<String, Failure> {
    let api = args.hub.api()?;
    let path = record::path(&api, &args.name);
    let dataset = api.request(Method::GET, &path, None).await?.json()?;
    api.request(Method::DELETE, &path, None).await?.json()?;
    if let Some(digest) = dataset["spec"]["digest"].as_str() {
        match files::client(&api).remove(digest).await {
            Ok(()) | Err(muster_files::Error::NotFound(_)) => {}
            // The dataset is gone, and the hub removes its files by itself once nothing uses them.
            Err(error) => screen::warn(&harmless(&format!("Its files stay in the store for now: {error}"))),
        }
    }
    Ok(format!("dataset/{} removed\n", args.name))
}

async fn digest(args: DigestArgs) -> anyhow::Result<String> {
    let DigestArgs { folder, output } = args;
    let read = tokio::task::spawn_blocking(move || Manifest::of_folder(&folder)).await?;
    let manifest = read.map_err(|error| {
        let error = anyhow::Error::from(error);
        Failure::input(format!(
            "{error:#}; name the folder of one version, with plain files and folders in it"
        ))
    })?;
    let (digest, size) = (manifest.digest().to_string(), manifest.bytes());
    Ok(match output {
        Some(format) => format.render(&json!({"digest": digest, "size": size.to_string()}))?,
        None => format!("digest: {digest}\nsize: \"{size}\"\n"),
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_relayed_dataset_must_match_its_digest_whatever_else_is_in_the_folder() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        fs::create_dir(folder.join("a")).unwrap();
        // A tree and a digest put these names in different orders.
        let names = ["a/b", "a.txt"].map(PathBuf::from);
        for name in &names {
            fs::write(folder.join(name), "right").unwrap();
        }
        let digest = Manifest::of_folder(folder).unwrap().digest().to_string();
        fs::write(folder.join("notes"), "mine").unwrap();
        check_relayed(folder, &names, &digest).unwrap();
        assert!(check_relayed(folder, &names[..1], &digest).is_err());

        fs::write(folder.join("a/b"), "wrong").unwrap();
        let failure = check_relayed(folder, &names, &digest).unwrap_err().to_string();
        assert!(failure.contains("other content"), "{failure}");
    }
}
