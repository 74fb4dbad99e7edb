//! `muster team`: gives a team a namespace, by ordinary roles and bindings.

mod connect;
mod manifests;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use muster_api::url::escape;
use muster_kubeapi::access::Identity;
use muster_model::{Backend, Capabilities, Capability, label};
use serde_json::{Value, json};

use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::output::to_yaml;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::warnings;

const RBAC: &str = "rbac.authorization.k8s.io";
const ENFORCE_LABEL: &str = "pod-security.kubernetes.io/enforce";

/// Arguments of `muster team`.
#[derive(Args)]
pub struct TeamArgs {
    #[command(subcommand)]
    command: TeamCommand,
}

#[derive(Subcommand)]
enum TeamCommand {
    /// Create a team's namespace, roles and bindings, or add members, and print the objects
    #[command(after_help = "The namespace is --namespace, or else the team's name.")]
    Add(AddArgs),
    /// Take users out of a team's bindings; users in the team's group keep their rights
    Remove(MembersArgs),
    /// Let the Kueue in a team's own cluster send jobs here, and print the objects to apply there
    #[command(after_help = "It covers --namespace, or else all namespaces of the team.")]
    Connect(connect::ConnectArgs),
}

#[derive(Args)]
struct MembersArgs {
    /// Name of the team; everybody in the group of this name is a member
    team: String,
    /// Users in the team
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    member: Vec<String>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct AddArgs {
    /// Members who may also grant rights in the namespace
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    admin: Vec<String>,
    /// ClusterRole of the members; muster:submit has no access to Secrets [default: the team's present one, or edit]
    #[arg(long, value_name = "ROLE")]
    role: Option<String>,
    /// Pod Security Standard that the team's jobs must meet
    #[arg(long, value_name = "LEVEL", value_parser = ["privileged", "baseline", "restricted"])]
    pod_security: Option<String>,
    /// Only print the objects
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    members: MembersArgs,
}

/// Runs the command.
pub async fn run(args: TeamArgs) -> anyhow::Result<Exit> {
    match args.command {
        TeamCommand::Add(args) => add(args).await?,
        TeamCommand::Remove(args) => remove(args).await?,
        TeamCommand::Connect(args) => connect::run(args).await?,
    }
    Ok(Exit::Done)
}

/// Reads and checks all objects before it writes the first.
async fn add(args: AddArgs) -> anyhow::Result<()> {
    let (api, team) = (args.members.hub.api()?, &args.members);
    for name in team.member.iter().chain(&args.admin) {
        Identity { name: name.clone(), groups: Vec::new() }.check().map_err(Failure::usage)?;
    }
    if let Some(role) = &args.role {
        let path = format!("/apis/{RBAC}/v1/clusterroles/{}", escape(role));
        api.request(Method::GET, &path, None).await?.json().map_err(|failure| failure.about("--role"))?;
    }
    let mut planned = Vec::new();
    let mut has_level = false;
    for wanted in team.objects(&args.admin, args.role.as_deref().unwrap_or("edit")) {
        let old = fetch(&api, &wanted).await?;
        let mut new =
            old.as_ref().map_or(Ok(wanted.clone()), |old| merged(old, &wanted, args.role.is_some()))?;
        if new["kind"] == "Namespace" {
            if let Some(level) = &args.pod_security {
                new["metadata"]["labels"][ENFORCE_LABEL] = json!(level);
            }
            has_level = new["metadata"]["labels"][ENFORCE_LABEL].is_string();
        }
        planned.push((old, new));
    }
    for (old, mut new) in planned {
        if !args.dry_run && old.as_ref() != Some(&new) {
            let (method, path) =
                if old.is_some() { (Method::PUT, path(&new)) } else { (Method::POST, collection(&new)) };
            let reply = api.request(method, &path, Some(&new)).await?;
            warnings::print(&reply);
            reply.json()?;
        }
        if let Some(metadata) = new["metadata"].as_object_mut() {
            metadata.retain(|field, _| ["name", "namespace", "labels"].contains(&field.as_str()));
        }
        screen::print(&format!("---\n{}", to_yaml(&new)?))?;
    }
    if !has_level {
        screen::warn(
            "muster: warning: the team's members can run privileged pods and mount host paths, and so become root on the \
             Nodes of clusters; --pod-security baseline or restricted prevents that",
        );
    }
    warn_about_shared_users(&api).await;
    if !args.dry_run {
        // Standard output has only the objects, so that they can be saved as a file.
        let (name, namespace) = (&team.team, team.namespace());
        screen::warn(&format!(
            "team {name} may use the namespace {namespace}; a member gets a kubeconfig with: muster user add NAME --namespace {namespace}"
        ));
    }
    Ok(())
}

/// Warns about process members without a `uidRange`. The warning needs the right to list members.
async fn warn_about_shared_users(api: &Api) {
    let listed = api.request(Method::GET, "/apis/muster.sh/v1alpha1/clusters", None).await;
    let Ok(list) = listed.and_then(|reply| reply.json()) else { return };
    let shared = list["items"].as_array().into_iter().flatten().filter(|member| has_one_user(member));
    let names: Vec<&str> = shared.filter_map(|member| member["metadata"]["name"].as_str()).collect();
    if !names.is_empty() {
        screen::warn(&format!(
            "muster: warning: teams can read each other's files on the process members {}, and under `muster up` also \
             the hub's keys; a uidRange in a member's entry prevents that",
            names.join(", ")
        ));
    }
}

/// Whether a member runs the programs of all teams as the same user.
fn has_one_user(member: &Value) -> bool {
    let capabilities = match member["status"]["capabilities"].as_array() {
        Some(words) => {
            let known: Vec<Capability> =
                words.iter().filter_map(|word| Capability::of_word(word.as_str()?)).collect();
            Capabilities::of(&known)
        }
        // Older agents show their range of users only in a label.
        None if !member["metadata"]["labels"][label::UID_RANGE].is_null() => return false,
        None => {
            let backend = member["spec"]["backend"].as_str().and_then(Backend::of_word);
            backend.map(Backend::capabilities).unwrap_or_default()
        }
    };
    capabilities.has(Capability::Programs) && !capabilities.has(Capability::Isolation)
}

async fn remove(args: MembersArgs) -> anyhow::Result<()> {
    let (api, leaving) = (args.hub.api()?, users(&args.member));
    let mut bindings = Vec::new();
    for wanted in args.objects(&[], "").iter().filter(|object| object["subjects"].is_array()) {
        bindings.extend(fetch(&api, wanted).await?);
    }
    if leaving.is_empty() {
        return Err(Failure::usage("--member: name the users to remove").into());
    }
    if let Some(user) =
        leaving.iter().find(|user| !bindings.iter().any(|binding| subjects(binding).contains(user)))
    {
        let (user, team, namespace) = (&user["name"], &args.team, args.namespace());
        return Err(Failure::negative(format!(
            "--member: no binding of team {team} in namespace {namespace} names {user}"
        ))
        .into());
    }
    for mut binding in bindings {
        binding["subjects"] =
            subjects(&binding).iter().filter(|subject| !leaving.contains(subject)).cloned().collect();
        api.request(Method::PUT, &path(&binding), Some(&binding)).await?.json()?;
    }
    let (names, team) = (args.member.join(", "), &args.team);
    Ok(screen::print(&format!(
        "{names} removed; a credential with the group {team} keeps the team's rights until it is revoked\n"
    ))?)
}

impl MembersArgs {
    fn namespace(&self) -> &str {
        self.hub.namespace.as_deref().unwrap_or(&self.team)
    }

    fn objects(&self, admins: &[String], role: &str) -> Vec<Value> {
        let (team, namespace, version) = (&self.team, self.namespace(), format!("{RBAC}/v1"));
        let group = json!({"apiGroup": RBAC, "kind": "Group", "name": team});
        let everybody = [vec![group], users(&self.member), users(admins)].concat();
        let inside = |part: &str| json!({"name": format!("{team}:{part}"), "namespace": namespace, "labels": {label::TEAM: team}});
        let outside = |name: &str| json!({"name": name, "labels": {label::TEAM: team}});
        let binding = |metadata: Value, role_kind: &str, role: &str, subjects: &[Value]| {
            let kind = if metadata["namespace"].is_null() { "ClusterRoleBinding" } else { "RoleBinding" };
            let role = json!({"apiGroup": RBAC, "kind": role_kind, "name": role});
            json!({"apiVersion": version, "kind": kind, "metadata": metadata, "roleRef": role, "subjects": subjects})
        };
        let audit = json!([{"verbs": ["audit"], "apiGroups": ["*"], "resources": ["*"]}]);
        vec![
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": outside(namespace)}),
            json!({"apiVersion": version, "kind": "Role", "metadata": inside("audit"), "rules": audit}),
            binding(inside("members"), "ClusterRole", role, &everybody),
            binding(inside("admins"), "ClusterRole", "admin", &users(admins)),
            binding(inside("audit"), "Role", &format!("{team}:audit"), &everybody),
            binding(
                outside(&format!("{team}:{namespace}:fleet")),
                "ClusterRole",
                "muster:fleet-viewer",
                &everybody,
            ),
        ]
    }
}

/// Adds the wanted subjects to a stored object.
fn merged(old: &Value, wanted: &Value, is_role_given: bool) -> Result<Value, Failure> {
    if is_role_given && old["roleRef"] != wanted["roleRef"] {
        let (name, role) = (&old["metadata"]["name"], &old["roleRef"]["name"]);
        return Err(Failure::negative(format!(
            "--role: the binding {name} has the role {role}, which cannot change; delete it first"
        )));
    }
    let mut new = old.clone();
    for subject in subjects(wanted).iter().filter(|subject| !subjects(old).contains(subject)) {
        new["subjects"] = subjects(&new).iter().chain([subject]).cloned().collect();
    }
    Ok(new)
}

fn users(names: &[String]) -> Vec<Value> {
    names.iter().map(|name| json!({"apiGroup": RBAC, "kind": "User", "name": name})).collect()
}

fn subjects(binding: &Value) -> &[Value] {
    binding["subjects"].as_array().map(Vec::as_slice).unwrap_or_default()
}

async fn fetch(api: &Api, object: &Value) -> Result<Option<Value>, Failure> {
    let reply = api.request(Method::GET, &path(object), None).await?;
    (reply.status != StatusCode::NOT_FOUND).then(|| reply.json()).transpose()
}

fn collection(object: &Value) -> String {
    let kind = object["kind"].as_str().unwrap_or_default().to_lowercase();
    match object["metadata"]["namespace"].as_str() {
        Some(namespace) => format!("/apis/{RBAC}/v1/namespaces/{}/{kind}s", escape(namespace)),
        None if kind == "namespace" => "/api/v1/namespaces".to_owned(),
        None => format!("/apis/{RBAC}/v1/{kind}s"),
    }
}

fn path(object: &Value) -> String {
    format!("{}/{}", collection(object), escape(object["metadata"]["name"].as_str().unwrap_or_default()))
}
