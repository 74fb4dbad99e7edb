//! `muster restore`: creates the data folders of a new hub from a backup, offline.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use muster_controller::backup::{Backup, RestoreTarget};
use muster_controller::config::ControllerConfig;

use super::screen::say;
use crate::exit::{Exit, Failure};
use crate::up;

/// Arguments of `muster restore`.
#[derive(Args)]
#[command(
    after_help = "Make sure that the old hub is stopped, because members obey any hub that they reach. Members reconnect at the old addresses, and their jobs keep running."
)]
pub struct RestoreArgs {
    /// Backup file to restore
    file: PathBuf,
    /// The folder for `muster up --state`: all replicas of a hub on this machine
    #[arg(long, value_name = "DIR", required_unless_present = "config", conflicts_with = "config")]
    state: Option<PathBuf>,
    /// Number of replicas; pass the same number to `muster up`
    #[arg(long, value_name = "1|3|5", default_value = "3", value_parser = ["1", "3", "5"], conflicts_with = "config")]
    controllers: String,
    /// The configuration of one replica (`muster controller --config`): restore all of them before you start the first
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The key file of the lost hub [default: DIR/keys/secrets.key, or from the configuration]
    #[arg(long, value_name = "FILE")]
    secrets_key: Option<PathBuf>,
}

/// Creates the data folders from the backup.
pub fn run(args: &RestoreArgs) -> anyhow::Result<Exit> {
    let backup = Backup::read(&args.file).map_err(|error| Failure::input(format!("{error:#}")))?;
    let unusable = |error: anyhow::Error| Failure::state(format!("{error:#}"));
    let next = match (&args.state, &args.config) {
        (Some(dir), _) => {
            let controllers = args.controllers.parse().expect("clap allows 1, 3 and 5");
            up::restore(&backup, dir, controllers, args.secrets_key.as_deref())?;
            format!("muster up --state {} --controllers {controllers}", dir.display())
        }
        (None, Some(file)) => {
            let config = read_config(file)?;
            let keys = args.secrets_key.clone().unwrap_or_else(|| config.key_file());
            backup.check_keys(&keys).map_err(unusable)?;
            backup.lay(&RestoreTarget::of(&config)?).map_err(unusable)?;
            format!("muster controller --config {}, once all replicas are restored", file.display())
        }
        (None, None) => return Err(Failure::usage("give --state or --config").into()),
    };
    let label = &backup.label;
    say(&format!("restored revision {} of {}; start it with: {next}", label.revision, label.time));
    Ok(Exit::Done)
}

fn read_config(file: &Path) -> Result<ControllerConfig, Failure> {
    let bad = |error: &dyn std::fmt::Display| Failure::input(format!("{}: {error}", file.display()));
    let text = fs::read(file).map_err(|error| bad(&error))?;
    let config: ControllerConfig = serde_json::from_slice(&text).map_err(|error| bad(&error))?;
    config.check().map_err(|error| bad(&error))?;
    Ok(config)
}
