//! `muster replicas join`: exchanges an invitation for a new replica's keys, and writes its folder and configuration.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Context;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use clap::Args;
use muster_api::replica_set::{ReplicaFiles, ReplicaInvitation, ReplicaJoinRequest};
use muster_api::routes;
#[cfg(server)]
use muster_controller::config::ControllerConfig;
use muster_model::variable;
use nix::unistd::User;

use crate::client::{Api, Target};
use crate::exit::Failure;
use crate::private_files::{private_dir, write_by_rename};
use crate::verbs::print::screen::say;

/// The user and the paths of `muster-controller.service`.
const PACKAGE_USER: &str = "muster-hub";
const PACKAGE_STATE: &str = "/var/lib/muster-hub";
const PACKAGE_CONFIG_FOLDER: &str = "/etc/muster";
const CONFIG_FILE: &str = "controller.json";
/// The distance of the ops port from the raft port.
const OPS_OFFSET: u16 = 10;

#[derive(Args)]
pub struct JoinArgs {
    /// The invitation from `muster replicas add`
    #[arg(env = variable::REPLICA_INVITATION, hide_env_values = true)]
    invitation: String,
    /// Folder for the hub replica's data, keys and configuration
    #[arg(long, value_name = "DIR", required_unless_present = "package")]
    state: Option<PathBuf>,
    /// Use the paths and the user of the systemd unit; needs root
    #[arg(long, conflicts_with = "state")]
    package: bool,
    /// Address of this machine on which the ports are opened [default: the replica's IP address, or all for a host name]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<IpAddr>,
}

/// Returns the shell line that joins and starts a replica. A variable keeps the invitation out of the process list.
pub fn line(invitation: &ReplicaInvitation, name: &str, has_package: bool) -> String {
    let word = BASE64_URL_SAFE_NO_PAD.encode(muster_api::to_json(invitation).to_string());
    let join = format!("MUSTER_REPLICA_INVITATION={word} muster replicas join");
    if has_package {
        return format!("{join} --package && systemctl enable --now muster-controller");
    }
    format!("{join} --state {name} && muster controller --config {name}/{CONFIG_FILE}")
}

#[cfg(server)]
pub async fn run(args: &JoinArgs) -> anyhow::Result<()> {
    let invitation = decode(&args.invitation).ok_or_else(|| {
        Failure::usage("invitation: it is cut or changed; copy the whole line of `muster replicas add`")
    })?;
    // The token works once, so the folders are checked before it is spent.
    let owner = if args.package { Some(package_user()?) } else { None };
    let state = std::path::absolute(args.state.as_deref().unwrap_or(Path::new(PACKAGE_STATE)))?;
    if ["raft", "history"].iter().any(|part| state.join(part).exists()) {
        let why = "holds a replica already; stop that one, move the folder away, and run the line again";
        return Err(Failure::state(format!("{}: {why}", state.display())).into());
    }
    private_dir(&state)?;
    hand_over(&state, owner.as_ref())?;
    let config_folder = if args.package { Path::new(PACKAGE_CONFIG_FOLDER) } else { &state };
    std::fs::create_dir_all(config_folder).map_err(|error| unusable(config_folder, &error))?;

    let files = fetch(&invitation).await?;
    let config =
        serde_json::from_value(files.config).context("the hub's configuration is of another version")?;
    let config = for_this_machine(config, &state, args.listen)?;
    let config_file = config_folder.join(CONFIG_FILE);
    for (path, text) in [
        (&config.key_file(), files.keys),
        (&config.authority_file(), files.authority),
        (&config_file, serde_json::to_string_pretty(&config)?),
    ] {
        write_by_rename(path, text.as_bytes(), 0o600).map_err(|error| unusable(path, &error))?;
        hand_over(path, owner.as_ref())?;
    }
    say(&format!("{} has its keys; its configuration is {}", config.name, config_file.display()));
    Ok(())
}

fn decode(word: &str) -> Option<ReplicaInvitation> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(word).ok()?).ok()
}

/// Asks one replica after another, because some may be down or behind.
async fn fetch(invitation: &ReplicaInvitation) -> Result<ReplicaFiles, Failure> {
    let request = ReplicaJoinRequest { token: invitation.token.clone() };
    let mut failure =
        Failure::unreachable("invitation: it names no replica; get one with `muster replicas add`");
    for server in &invitation.servers {
        let target = Target {
            server: server.clone(),
            ca: invitation.authorities.clone().into_bytes(),
            identity: None,
            token: None,
            plugin: None,
            list: None,
            namespace: String::new(),
        };
        match Api::new(&target)?.call(&routes::JOIN_REPLICA).body(&request).ask().await {
            Ok(files) => return Ok(ReplicaFiles::clone(&files)),
            // A refusal explains more than a replica that is down.
            Err(newer) if failure.is_unreachable() => failure = newer,
            Err(_) => {}
        }
    }
    Err(failure)
}

/// Replaces the paths and local addresses of the replica that sent the configuration.
#[cfg(server)]
fn for_this_machine(
    mut config: ControllerConfig,
    state: &Path,
    listen: Option<IpAddr>,
) -> anyhow::Result<ControllerConfig> {
    let own = config.own().context("the hub's configuration lacks the new replica")?.clone();
    config.listen = Some(listen.or(own.raft.ip()).unwrap_or(Ipv4Addr::UNSPECIFIED.into()));
    config.ops = SocketAddr::from((Ipv4Addr::LOCALHOST, own.raft.port.saturating_add(OPS_OFFSET)));
    config.data_dir = state.to_owned();
    config.secrets_key = Some(state.join("secrets.key"));
    config.authority = None;
    config.terraform.root = None;
    Ok(config)
}

fn package_user() -> Result<User, Failure> {
    let missing =
        || Failure::usage(format!("--package: there is no user {PACKAGE_USER}; install the package first"));
    User::from_name(PACKAGE_USER).ok().flatten().ok_or_else(missing)
}

fn hand_over(path: &Path, owner: Option<&User>) -> Result<(), Failure> {
    let Some(owner) = owner else { return Ok(()) };
    std::os::unix::fs::lchown(path, Some(owner.uid.as_raw()), Some(owner.gid.as_raw()))
        .map_err(|error| unusable(path, &error))
}

fn unusable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::state(format!("{}: {error}", path.display()))
}
