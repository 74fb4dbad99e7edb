//! `muster auth`: asks the hub about identities and rights, and for keys.

use std::time::Duration;

use clap::{Args, Subcommand};
use http::Method;
use muster_api::routes;
use muster_api::users::{KeyRequest, RevokeKeyRequest};
use muster_kubeapi::access::{Identity, texts};
use serde_json::{Value, json};

use super::oidc::{self, OidcCommand};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::data::files;
use crate::verbs::parse_duration;
use crate::verbs::print::grid::{grid, pairs};
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless};
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::identity::own_identity;
use crate::verbs::requests::kinds::Kinds;

/// The resources of Muster's own verbs, so that `can-i drain` needs no second word.
const OWN_VERBS: [(&str, &str); 5] = [
    ("plan why cost audit", "jobs"),
    ("drain join revoke declare-lost", "clusters"),
    ("chaos", "faults"),
    ("run", "gamedays"),
    ("burst", "burstpools"),
];

/// Arguments of `muster auth`.
#[derive(Args)]
pub struct AuthArgs {
    #[command(subcommand)]
    command: AuthCommand,
}

#[derive(Subcommand)]
enum AuthCommand {
    /// Check whether an action is allowed
    #[command(after_help = "Exit code: 0 for yes, 1 for no.")]
    CanI(CanIArgs),
    /// Show your user and groups
    Whoami(HubArgs),
    /// Print a new key that can only call your models at the gateway, or list or revoke your keys
    Key(KeyArgs),
    /// Manage the OpenID Connect provider whose tokens the hub accepts
    #[command(subcommand)]
    Oidc(OidcCommand),
}

#[derive(Args)]
struct KeyArgs {
    /// Lifetime; the key also ends with your own credential, or after a day under single sign-on
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = parse_duration)]
    ttl: Duration,
    /// List your keys instead
    #[arg(long, conflicts_with = "ttl")]
    list: bool,
    /// Revoke one of your keys instead; give its id, or the key itself
    #[arg(long, value_name = "KEY", conflicts_with_all = ["ttl", "list", "output"])]
    revoke: Option<String>,
    /// Print the key with its id and its end
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct CanIArgs {
    /// A verb such as create, list, plan or drain
    #[arg(required_unless_present = "list")]
    verb: Option<String>,
    /// A kind, an object or a path; optional for Muster's own verbs
    #[arg(value_name = "KIND[/NAME]")]
    resource: Option<String>,
    /// A subresource such as log or exec
    #[arg(long, value_name = "NAME")]
    subresource: Option<String>,
    /// Ask about all namespaces
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Ask about this user
    #[arg(long = "as", value_name = "USER")]
    user: Option<String>,
    /// Groups of that user
    #[arg(long, value_name = "GROUP", requires = "user")]
    as_group: Vec<String>,
    /// List all your rights in the namespace
    #[arg(long, conflicts_with_all = ["verb", "user", "all_namespaces"])]
    list: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs the command.
pub async fn run(args: AuthArgs) -> anyhow::Result<Exit> {
    match args.command {
        AuthCommand::CanI(args) if args.list => list(&args.hub.api()?).await,
        AuthCommand::CanI(args) => can_i(args).await,
        AuthCommand::Whoami(hub) => whoami(&hub.api()?).await,
        AuthCommand::Key(KeyArgs { revoke: Some(key), hub, .. }) => revoke_key(&hub.api()?, key).await,
        AuthCommand::Key(args) if args.list => list_keys(args).await,
        AuthCommand::Key(args) => key(args).await,
        AuthCommand::Oidc(command) => oidc::run(command).await,
    }
}

async fn key(args: KeyArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    files::require_route(&api, routes::ISSUE_KEY.path, "keys").await?;
    let issued =
        api.call(&routes::ISSUE_KEY).body(&KeyRequest { ttl_seconds: args.ttl.as_secs() }).ask().await?;
    match args.output {
        Some(format) => screen::print(&format.render(issued.json())?)?,
        None => {
            screen::warn(&harmless(&format!(
                "the key has the id {}, and lasts until {}",
                issued.id, issued.expires_at
            )));
            screen::print(&format!("{}\n", harmless(&issued.key)))?;
        }
    }
    Ok(Exit::Done)
}

async fn list_keys(args: KeyArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    // Older hubs have the list's path too, but only for new keys.
    files::require_route(&api, routes::REVOKE_KEY.path, "lists of keys").await?;
    let keys = api.call(&routes::OWN_KEYS).ask().await?;
    if let Some(format) = args.output {
        screen::print(&format.render(keys.json())?)?;
        return Ok(Exit::Done);
    }
    let mut rows = Vec::new();
    for key in &keys.credentials {
        let expires = key.expires_at.as_deref().unwrap_or("never");
        rows.push(Vec::from([key.created_at.as_str(), expires, key.status.as_str(), &key.id].map(harmless)));
    }
    rows.sort();
    screen::print(&grid(&["CREATED", "EXPIRES", "STATUS", "ID"], &rows))?;
    Ok(Exit::Done)
}

async fn revoke_key(api: &Api, key: String) -> anyhow::Result<Exit> {
    files::require_route(api, routes::REVOKE_KEY.path, "revocations of your own keys").await?;
    api.call(&routes::REVOKE_KEY).body(&RevokeKeyRequest { key }).ask().await?;
    screen::print("key revoked\n")?;
    Ok(Exit::Done)
}

async fn can_i(args: CanIArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let mut spec = question(&api, &args).await?;
    let kind = if args.user.is_some() { "subjectaccessreviews" } else { "selfsubjectaccessreviews" };
    if let Some(name) = args.user {
        let given = Identity { name, groups: args.as_group };
        let account = given
            .account()
            .filter(|_| given.groups.is_empty())
            .map(|(namespace, name)| Identity::of_account(namespace, name));
        let Identity { name, groups } = account.unwrap_or(given).authenticated();
        (spec["user"], spec["groups"]) = (json!(name), json!(groups));
    }
    let status = review(&api, &format!("{kind}?advice=true"), spec).await?;
    screen::print(if status["allowed"] == true { "yes\n" } else { "no\n" })?;
    if let Some(advice) = status["advice"].as_str() {
        screen::warn(&harmless(advice));
    }
    Ok(if status["allowed"] == true { Exit::Done } else { Exit::No })
}

async fn question(api: &Api, args: &CanIArgs) -> Result<Value, Failure> {
    let verb = args.verb.as_deref().unwrap_or_default();
    let own =
        OWN_VERBS.iter().find(|(verbs, _)| verbs.split(' ').any(|own| own == verb)).map(|(_, kind)| *kind);
    let missing = || Failure::usage(format!("{verb}: name a kind, as in `muster auth can-i create jobs`"));
    let resource = args.resource.as_deref().or(own).ok_or_else(missing)?;
    if resource.starts_with('/') {
        return Ok(json!({"nonResourceAttributes": {"verb": verb, "path": resource}}));
    }
    let (word, name) = resource.split_once('/').unwrap_or((resource, ""));
    let kinds = Kinds::ask(api).await?;
    let (plural, group, namespaced) = match (kinds.named(word), word) {
        (Ok(kind), _) => (kind.plural.as_str(), kind.group.as_str(), kind.namespaced),
        (Err(_), "*") => ("*", "*", true),
        (Err(_), "users" | "groups") => (word, "", false),
        (Err(_), "backups" | "credentials" | "replicas" | "terraformstates") => (word, "muster.sh", false),
        (Err(unknown), _) => {
            word.split_once('.').map(|(plural, group)| (plural, group, false)).ok_or(unknown)?
        }
    };
    let namespace = match plural {
        "namespaces" => name,
        _ if namespaced && !args.all_namespaces => &api.namespace,
        _ => "",
    };
    Ok(json!({"resourceAttributes": {
        "verb": verb, "group": group, "resource": plural, "subresource": args.subresource, "namespace": namespace, "name": name,
    }}))
}

async fn list(api: &Api) -> anyhow::Result<Exit> {
    let status = review(api, "selfsubjectrulesreviews", json!({"namespace": api.namespace})).await?;
    let rules = ["resourceRules", "nonResourceRules"]
        .into_iter()
        .filter_map(|list| status[list].as_array())
        .flatten();
    let row = |rule: &Value| {
        let text = |field: &str| harmless(&texts(&rule[field]).join(","));
        vec![
            text("apiGroups"),
            text("verbs"),
            text("resourceNames"),
            text("resources") + &text("nonResourceURLs"),
        ]
    };
    let rows: std::collections::BTreeSet<_> = rules.map(row).collect();
    screen::print(&grid(&["API GROUPS", "VERBS", "NAMES", "RESOURCES"], &Vec::from_iter(rows)))?;
    Ok(Exit::Done)
}

async fn whoami(api: &Api) -> anyhow::Result<Exit> {
    let Identity { name, groups } = own_identity(api).await?;
    screen::print(&pairs(&[("User", harmless(&name)), ("Groups", harmless(&groups.join(", ")))]))?;
    Ok(Exit::Done)
}

async fn review(api: &Api, kind: &str, spec: Value) -> Result<Value, Failure> {
    let path = format!("/apis/authorization.k8s.io/v1/{kind}");
    Ok(api.request(Method::POST, &path, Some(&json!({"spec": spec}))).await?.json()?["status"].take())
}
