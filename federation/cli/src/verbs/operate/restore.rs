//! `muster restore`: creates the data folders of a new hub from a backup, without a running hub.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use muster_controller::backup::{Found, RestoreTarget, Search};
use muster_controller::config::ControllerConfig;

use crate::exit::{Exit, Failure};
use crate::up;
use crate::verbs::print::screen::{harmless, say, warn};

/// Arguments of `muster restore`.
#[derive(Args)]
#[command(
    after_help = "Make sure that the old hub is stopped, because members obey any hub that they reach. Members reconnect at the old addresses, and their jobs keep running."
)]
pub struct RestoreArgs {
    /// A backup, or the folder or bucket URL in which to find the newest complete one
    source: PathBuf,
    /// The folder for `muster up --state`: all replicas of a hub on this machine
    #[arg(long, value_name = "DIR", required_unless_present = "config", conflicts_with = "config")]
    state: Option<PathBuf>,
    /// Number of hub replicas; pass the same number to `muster up`
    #[arg(long, value_name = "1|3|5", default_value = "3", value_parser = ["1", "3", "5"], conflicts_with = "config")]
    controllers: String,
    /// The configuration of one hub replica (`muster controller --config`): restore all of them before you start the first
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Name of that hub replica [default: from the configuration]
    #[arg(long, value_name = "NAME", conflicts_with = "state")]
    name: Option<String>,
    /// The key file of the lost hub [default: DIR/keys/secrets.key, or from the configuration]
    #[arg(long, value_name = "FILE")]
    secrets_key: Option<PathBuf>,
    /// Also accept a backup that lacks stored files
    #[arg(long)]
    allow_incomplete: bool,
}

/// Creates the data folders from the backup.
pub async fn run(args: &RestoreArgs) -> anyhow::Result<Exit> {
    let (found, next) = match (&args.state, &args.config) {
        (Some(dir), _) => restore_all(args, dir).await?,
        (None, Some(file)) => restore_one(args, file).await?,
        (None, None) => return Err(Failure::usage("give --state or --config").into()),
    };
    let label = &found.backup.label;
    if !found.lacks.is_empty() {
        warning(&format!("the restored hub lacks {}", found.lacks.join(", ")));
    }
    if let Some(problem) = &label.history_problem {
        warning(&format!("the backup's history is incomplete ({problem})"));
    }
    let name = harmless(&found.name);
    say(&format!(
        "restored revision {} of {} from {name}; start it with: {next}",
        label.revision, label.time
    ));
    Ok(Exit::Done)
}

/// Restores the folder of `muster up`. Returns the backup, and the command that starts the hub.
async fn restore_all(args: &RestoreArgs, dir: &Path) -> anyhow::Result<(Found, String)> {
    // For a single file, `up::restore` reports a folder of another federation.
    let id = if args.source.is_file() { None } else { fs::read_to_string(dir.join("cluster-id")).ok() };
    let found = find(args, id.as_deref().map(str::trim), dir).await?;
    let controllers = args.controllers.parse().expect("clap allows 1, 3 and 5");
    up::restore(&found.backup, dir, controllers, args.secrets_key.as_deref())?;
    Ok((found, format!("muster up --state {} --controllers {controllers}", dir.display())))
}

/// Restores the folder of one replica. Returns the backup, and the command that starts the replica.
async fn restore_one(args: &RestoreArgs, file: &Path) -> anyhow::Result<(Found, String)> {
    let unusable = |error: anyhow::Error| Failure::state(format!("{error:#}"));
    let config = read_config(file, args.name.as_deref())?;
    let found = find(args, Some(&config.cluster_id), &config.data_dir).await?;
    let keys = args.secrets_key.clone().unwrap_or_else(|| config.key_file());
    found.backup.check_keys(&keys).map_err(unusable)?;
    found.backup.lay(&[RestoreTarget::of(&config)?]).map_err(unusable)?;
    hand_over(&config.data_dir).map_err(unusable)?;

    let mut next = format!("muster controller --config {}", file.display());
    if let Some(name) = &args.name {
        next += &format!(" --name {name}");
    }
    if keys != config.key_file() {
        next += &format!(" --secrets-key {}", keys.display());
    }
    Ok((found, format!("{next}, once all hub replicas are restored from this backup")))
}

/// Gives root's files in a replica's folder to the folder's owner. An administrator restores as root, but the replica runs
/// as that owner, and systemd corrects the files only if the folder itself has the wrong one.
fn hand_over(data_dir: &Path) -> anyhow::Result<()> {
    let owner = fs::metadata(data_dir)?;
    if !nix::unistd::geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }
    let mut folders = vec![data_dir.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).with_context(|| format!("{}: cannot be read", folder.display()))? {
            let path = entry?.path();
            let metadata = fs::symlink_metadata(&path)?;
            if metadata.uid() == 0 {
                lchown(&path, Some(owner.uid()), Some(owner.gid())).with_context(|| {
                    format!("{}: is restored, but cannot be given to the folder's owner", path.display())
                })?;
            }
            if metadata.is_dir() {
                folders.push(path);
            }
        }
    }
    Ok(())
}

async fn find(args: &RestoreArgs, federation: Option<&str>, scratch: &Path) -> Result<Found, Failure> {
    let search = Search {
        source: &args.source,
        federation,
        allows_incomplete: args.allow_incomplete,
        scratch,
        passed_over: &|reason| warning(&format!("passed over {reason}")),
    };
    search.run().await.map_err(|error| Failure::input(format!("{error:#}")))
}

fn warning(text: &str) {
    warn(&format!("muster: warning: {}", harmless(text)));
}

fn read_config(file: &Path, name: Option<&str>) -> Result<ControllerConfig, Failure> {
    let bad = |error: &dyn std::fmt::Display| Failure::input(format!("{}: {error}", file.display()));
    let text = fs::read(file).map_err(|error| bad(&error))?;
    let mut config: ControllerConfig = serde_json::from_slice(&text).map_err(|error| bad(&error))?;
    if let Some(name) = name {
        name.clone_into(&mut config.name);
    }
    // A restore opens no port, and the replica may get this address from its flag `--listen`.
    config.listen.get_or_insert(Ipv4Addr::LOCALHOST.into());
    config.check().map_err(|error| bad(&error))?;
    Ok(config)
}
