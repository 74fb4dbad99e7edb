//! `muster user`: issues, lists and revokes credentials, and disables users.

#[cfg(server)]
mod recover;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::{Args, Subcommand};
use muster_api::common::Success;
use muster_api::users::{Credential, CredentialList, IssueRequest, UserRequest};
use muster_api::{Route, routes};
use muster_kubeapi::access::{INITIAL_ADMIN, INSTALLED_GATEWAY};
use muster_model::DurationMs;

use crate::exit::{Exit, Failure};
use crate::verbs::access::kubeconfig::{NewKey, OutArgs, kubeconfig};
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless};
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster user`.
#[derive(Args)]
pub struct UserArgs {
    #[command(subcommand)]
    command: UserCommand,
}

#[derive(Subcommand)]
enum UserCommand {
    /// Issue a credential and print a kubeconfig with it; -n sets its namespace
    Add(AddArgs),
    /// List certificates, tokens and disabled users
    List(ListArgs),
    /// Revoke one listed credential, or all listed credentials of a user
    Revoke(RevokeArgs),
    /// Refuse every credential of a user, including OIDC tokens and unlisted certificates
    Disable(NameArgs),
    /// Accept a disabled user's credentials again
    Enable(NameArgs),
    /// Print a kubeconfig with all rights for one hour, using a hub replica's data folder
    #[cfg(server)]
    Recover(recover::RecoverArgs),
}

#[derive(Args)]
struct AddArgs {
    /// Name of the user
    name: String,
    /// Groups of the user; system:masters has all rights
    #[arg(long, value_name = "GROUP,...", value_delimiter = ',')]
    group: Vec<String>,
    /// Lifetime of the credential, at most 365d
    #[arg(long, value_name = "DURATION", default_value = "365d", value_parser = muster_kubeapi::kinds::parse_duration)]
    ttl: DurationMs,
    /// Issue a bearer token instead of a certificate
    #[arg(long)]
    token: bool,
    #[command(flatten)]
    out: OutArgs,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct ListArgs {
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct RevokeArgs {
    /// A user, or an id from `muster user list`
    #[arg(value_name = "NAME|ID")]
    which: String,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct NameArgs {
    /// Name of the user; the initial administrator is muster-admin
    name: String,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs the command.
pub async fn run(args: UserArgs) -> anyhow::Result<Exit> {
    match args.command {
        UserCommand::Add(args) => add(args).await,
        UserCommand::List(args) => list(args).await,
        UserCommand::Revoke(args) => revoke(args).await,
        UserCommand::Disable(args) => switch(args, &routes::DISABLE_USER, "disabled").await,
        UserCommand::Enable(args) => switch(args, &routes::ENABLE_USER, "enabled").await,
        #[cfg(server)]
        UserCommand::Recover(args) => recover::run(&args),
    }
}

async fn add(args: AddArgs) -> anyhow::Result<Exit> {
    let NewKey { key, request } = NewKey::generate()?;
    let request = (!args.token).then(|| BASE64_STANDARD.encode(request));
    let ttl_seconds = Some(args.ttl.0 / 1000);
    let body = IssueRequest { user: args.name.clone(), groups: args.group, ttl_seconds, request };
    let made = args.hub.api()?.call(&routes::ISSUE_CREDENTIAL).body(&body).ask().await?;
    if made.login.disabled {
        screen::warn(&format!(
            "user {:?} is disabled; the credential works after `muster user enable`",
            args.name
        ));
    }
    args.out.write(&kubeconfig(&args.hub.target()?, &made.login, &key)?)
}

async fn list(args: ListArgs) -> anyhow::Result<Exit> {
    let answer = args.hub.api()?.call(&routes::CREDENTIALS).ask().await?;
    screen::print(&args.output.map_or_else(|| Ok(table(&answer)), |format| format.render(answer.json()))?)?;
    Ok(Exit::Done)
}

fn table(answer: &CredentialList) -> String {
    let row = |credential: &Credential| {
        vec![
            harmless(&credential.user),
            harmless(&credential.groups.join(",")),
            harmless(credential.r#type.as_str()),
            harmless(credential.status.as_str()),
            harmless(credential.expires_at.as_deref().unwrap_or("never")),
            harmless(&credential.id),
        ]
    };
    let mut rows: Vec<_> = answer.credentials.iter().map(row).collect();
    rows.sort();
    let disabled: String =
        answer.disabled.iter().map(|user| format!("user {user:?} is disabled\n")).collect();
    grid(&["USER", "GROUPS", "TYPE", "STATUS", "EXPIRES", "ID"], &rows) + &disabled
}

async fn revoke(args: RevokeArgs) -> anyhow::Result<Exit> {
    let (api, which) = (args.hub.api()?, args.which);
    let answer = api.call(&routes::CREDENTIALS).ask().await?;
    let all = answer.credentials.iter();
    let chosen: Vec<_> =
        all.filter(|credential| credential.user == which || credential.id == which).collect();
    let unlisted = "`muster user disable` also stops OIDC tokens, and certificates from older versions or the hub's folder";
    if chosen.is_empty() {
        return Err(Failure::negative(format!("{which:?} is not in `muster user list`; {unlisted}")).into());
    }
    for Credential { id, r#type: form, user, .. } in &chosen {
        api.call(&routes::REVOKE_CREDENTIAL).name(id).ask().await?;
        screen::print(&screen::harmless_lines(&format!("{form} {id} of {user} revoked\n")))?;
    }
    if chosen.iter().any(|credential| credential.user == INSTALLED_GATEWAY) {
        screen::warn(&format!("its first certificate works and renews until its own date; {unlisted}"));
    }
    if which == INITIAL_ADMIN {
        screen::warn(&format!("the initial certificate still works; {unlisted}"));
    }
    Ok(Exit::Done)
}

async fn switch(args: NameArgs, route: &Route<(), UserRequest, Success>, done: &str) -> anyhow::Result<Exit> {
    let body = UserRequest { user: args.name };
    args.hub.api()?.call(route).body(&body).ask().await?;
    screen::print(&format!("user {} {done}\n", body.user))?;
    Ok(Exit::Done)
}
