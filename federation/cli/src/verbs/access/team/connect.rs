//! `muster team connect`: makes the hub a MultiKueue worker of a team's own cluster.

use clap::Args;
use http::{Method, Uri};
use muster_api::routes;
use muster_api::url::escape;
use muster_api::users::IssueRequest;
use muster_kubeapi::kinds::dispatch::MANAGERS;
use muster_kubeapi::kinds::parse_duration;
use muster_kubeapi::validate::names;
use muster_model::{DurationMs, label};
use serde_json::{Value, json};

use super::manifests::{self, KUEUE, NAME};
use super::{RBAC, collection, fetch, merged, path, users};
use crate::client::{Api, is_local_address};
use crate::exit::Failure;
use crate::verbs::access::kubeconfig::kubeconfig;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster team connect`.
#[derive(Args)]
pub struct ConnectArgs {
    /// Name of the team
    team: String,
    /// A name for the team's cluster; each further cluster of a team needs its own
    #[arg(long, value_name = "NAME", value_parser = dns_label)]
    cluster: Option<String>,
    /// The hub's address as that cluster reaches it [default: the one in your kubeconfig]
    #[arg(long, value_name = "URL", value_parser = https_address)]
    server: Option<String>,
    /// The LocalQueue at the hub whose quota the jobs use [default: `default`, or the only one]
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// The namespace in which that cluster's Kueue runs
    #[arg(long, value_name = "NAME", default_value = "kueue-system", value_parser = dns_label)]
    kueue_namespace: String,
    /// Lifetime of the credential, at most 365d
    #[arg(long, value_name = "DURATION", default_value = "365d", value_parser = lifetime)]
    ttl: DurationMs,
    #[command(flatten)]
    hub: HubArgs,
}

/// Checks all namespaces before it writes to the first, and issues the credential last.
pub async fn run(args: ConnectArgs) -> anyhow::Result<()> {
    let api = args.hub.api()?;
    let user = args.user();
    check_hub(&api).await?;
    let namespaces = args.namespaces(&api).await?;
    let queues = args.new_queues(&api, &namespaces).await?;
    let issued = api.call(&routes::CREDENTIALS).ask().await?;
    let has_credential = issued.credentials.iter().any(|credential| credential.user == user);

    for namespace in &namespaces {
        bind(&api, &args.binding(namespace)).await?;
    }
    for queue in &queues {
        let namespace = queue["metadata"]["namespace"].as_str().unwrap_or_default();
        let path = format!("/apis/{KUEUE}/namespaces/{}/localqueues", escape(namespace));
        api.request(Method::POST, &path, Some(queue)).await?.json()?;
    }
    let ttl_seconds = Some(args.ttl.0 / 1000);
    let request =
        IssueRequest { user: user.clone(), groups: vec![MANAGERS.to_owned()], ttl_seconds, request: None };
    let made = api.call(&routes::ISSUE_CREDENTIAL).body(&request).ask().await?;

    let mut target = args.hub.target()?;
    target.server = args.server.unwrap_or(target.server);
    target.namespace.clone_from(&namespaces[0]);
    let config = kubeconfig(&target, &made.login, "")?;
    screen::print(&manifests::text(&config, &args.kueue_namespace, &namespaces)?)?;
    screen::warn(&format!(
        "{user} may now send jobs to namespace {}; apply the output in the team's cluster, and keep it secret",
        namespaces.join(", ")
    ));
    warn(&user, &target.server, has_credential, made.login.disabled);
    Ok(())
}

fn warn(user: &str, server: &str, has_credential: bool, is_disabled: bool) {
    if is_local_address(server) {
        screen::warn(&format!(
            "muster: warning: a Kueue in a Pod cannot reach {server}; name the hub with --server"
        ));
    }
    if has_credential {
        screen::warn(&format!(
            "muster: warning: {user} already has a credential. Use the new one in the same cluster only: two clusters \
             with one name delete each other's jobs. Connect another cluster with --cluster NAME"
        ));
    }
    if is_disabled {
        screen::warn(&format!(
            "muster: warning: {user} is disabled; the credential works after `muster user enable`"
        ));
    }
}

/// An older hub would issue the credential, and then refuse each Workload.
async fn check_hub(api: &Api) -> Result<(), Failure> {
    let role = json!({"kind": "ClusterRole", "metadata": {"name": "muster:manager"}});
    match fetch(api, &role).await? {
        Some(_) => Ok(()),
        None => Err(Failure::negative(
            "this hub has no ClusterRole muster:manager, so it takes no managers; upgrade it",
        )),
    }
}

async fn bind(api: &Api, wanted: &Value) -> Result<(), Failure> {
    let reply = match fetch(api, wanted).await? {
        Some(old) => api.request(Method::PUT, &path(&old), Some(&merged(&old, wanted, false)?)).await?,
        None => api.request(Method::POST, &collection(wanted), Some(wanted)).await?,
    };
    reply.json().map(drop)
}

impl ConnectArgs {
    fn user(&self) -> String {
        let parts = [Some("multikueue"), Some(&self.team), self.cluster.as_deref()];
        Vec::from_iter(parts.into_iter().flatten()).join(":")
    }

    /// Returns the namespaces in which `muster team add` has bound the team, or the one of them that `-n` names.
    async fn namespaces(&self, api: &Api) -> Result<Vec<String>, Failure> {
        let team = &self.team;
        let selector = escape(&format!("{}={team}", label::TEAM));
        let bindings = items(api, &format!("/apis/{RBAC}/v1/rolebindings?labelSelector={selector}")).await?;
        let members =
            bindings.iter().filter(|binding| binding["metadata"]["name"] == format!("{team}:members"));
        let namespaces: Vec<String> =
            members.map(|binding| text(&binding["metadata"]["namespace"])).collect();
        if namespaces.is_empty() {
            return Err(Failure::negative(format!(
                "the hub has no team {team}; check the name, or run `muster team add {team}`"
            )));
        }
        match &self.hub.namespace {
            None => Ok(namespaces),
            Some(only) if namespaces.contains(only) => Ok(vec![only.clone()]),
            Some(_) => {
                Err(Failure::negative(format!("--namespace: team {team} has only {}", namespaces.join(", "))))
            }
        }
    }

    /// Returns the LocalQueues that the hub lacks. A job keeps the name of its queue, so both sides need one of that name.
    async fn new_queues(&self, api: &Api, namespaces: &[String]) -> Result<Vec<Value>, Failure> {
        let all = items(api, &format!("/apis/{KUEUE}/localqueues")).await?;
        let cluster_queues = items(api, &format!("/apis/{KUEUE}/clusterqueues")).await?;
        if all.is_empty() && cluster_queues.is_empty() && self.queue.is_none() {
            screen::warn(
                "muster: warning: the hub has no queues, so no quota limits this team. To set one, run `muster queue \
                 create`, and then this command again",
            );
            return Ok(Vec::new());
        }
        let mut new = Vec::new();
        for namespace in namespaces {
            let own: Vec<&Value> =
                all.iter().filter(|queue| queue["metadata"]["namespace"] == *namespace).collect();
            new.extend(self.new_queue(namespace, &own)?);
        }
        Ok(new)
    }

    /// `own` has the namespace's LocalQueues.
    fn new_queue(&self, namespace: &str, own: &[&Value]) -> Result<Option<Value>, Failure> {
        let behind = |name: &str| {
            let queue = own.iter().find(|queue| queue["metadata"]["name"] == name)?;
            Some(text(&queue["spec"]["clusterQueue"]))
        };
        let only = (own.len() == 1).then(|| text(&own[0]["spec"]["clusterQueue"]));
        let wanted = match &self.queue {
            Some(name) => behind(name),
            None => behind(NAME).or_else(|| behind("default")).or(only),
        };
        let Some(wanted) = wanted else { return Err(no_queue(namespace, own)) };
        match behind(NAME) {
            None => Ok(Some(manifests::local_queue(namespace, &wanted))),
            Some(present) if present == wanted => Ok(None),
            Some(present) => Err(Failure::negative(format!(
                "--queue: LocalQueue {NAME} in namespace {namespace} leads to ClusterQueue {present}; delete it first"
            ))),
        }
    }

    fn binding(&self, namespace: &str) -> Value {
        let team = &self.team;
        json!({
            "apiVersion": format!("{RBAC}/v1"),
            "kind": "RoleBinding",
            "metadata": {"name": format!("{team}:managers"), "namespace": namespace, "labels": {label::TEAM: team}},
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "muster:manager"},
            "subjects": users(&[self.user()]),
        })
    }
}

fn no_queue(namespace: &str, own: &[&Value]) -> Failure {
    if own.is_empty() {
        return Failure::negative(format!(
            "namespace {namespace} has no queue, and a manager's jobs need one; run `muster queue create` for it"
        ));
    }
    let names: Vec<String> = own.iter().map(|queue| text(&queue["metadata"]["name"])).collect();
    Failure::negative(format!(
        "--queue: name one of the LocalQueues in namespace {namespace}: {}. If the team's namespaces need different \
         ones, connect each with --namespace",
        names.join(", ")
    ))
}

async fn items(api: &Api, path: &str) -> Result<Vec<Value>, Failure> {
    let list = api.request(Method::GET, path, None).await?.json()?;
    Ok(list["items"].as_array().cloned().unwrap_or_default())
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn dns_label(text: &str) -> Result<String, String> {
    match names::dns_label(text).into_iter().next() {
        Some(rule) => Err(rule),
        None => Ok(text.to_owned()),
    }
}

fn lifetime(text: &str) -> Result<DurationMs, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    let allowed = DurationMs::from_secs(1)..=DurationMs::from_secs(365 * 24 * 3600);
    if allowed.contains(&duration) { Ok(duration) } else { Err("must be from 1s to 365d".to_owned()) }
}

fn https_address(text: &str) -> Result<String, &'static str> {
    let is_https = text.parse::<Uri>().is_ok_and(|address| address.scheme_str() == Some("https"));
    if is_https {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        Err("must be an address such as https://hub.example.com:6443")
    }
}
