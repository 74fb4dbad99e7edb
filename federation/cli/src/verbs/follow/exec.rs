//! `muster exec` and `muster attach`: run a command in a pod, or attach to it, over a WebSocket.

use clap::Args;
use http::Method;
use muster_api::url::{escape, with_query};
use muster_pod::Template;
use serde_json::Value;

use super::conversation::{self, Connected, Socket};
use super::terminal::{RawTerminal, is_terminal};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::input::pick::WorkKind;
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster exec`.
#[derive(Args)]
pub struct ExecArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// Command to run
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// Arguments of `muster attach`.
#[derive(Args)]
pub struct AttachArgs {
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Args)]
struct ConnectArgs {
    /// job/NAME (its first pod that runs), or POD
    #[arg(value_name = "job/NAME|POD")]
    what: String,
    /// Connect standard input
    #[arg(short = 'i', long)]
    stdin: bool,
    /// Allocate a terminal
    #[arg(short, long)]
    tty: bool,
    /// Container; else the one that kubectl.kubernetes.io/default-container names, or the first
    #[arg(short, long, value_name = "NAME")]
    container: Option<String>,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs a command and ends with its exit code.
pub async fn exec(args: ExecArgs) -> anyhow::Result<Exit> {
    run(args.connect, "exec", &args.command).await
}

/// Streams a pod's output from now on; with `-i` also writes to its standard input.
pub async fn attach(args: AttachArgs) -> anyhow::Result<Exit> {
    run(args.connect, "attach", &[]).await
}

async fn run(args: ConnectArgs, how: &str, command: &[String]) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let pod = pod(&api, &args.what).await?;
    let shown = api.request(Method::GET, &pod_path(&api.namespace, &pod), None).await?.json()?;
    let container = container(&shown, args.container.as_deref());
    let tty = args.tty && args.stdin && is_terminal();
    if args.tty && !tty {
        eprintln!("standard input is not a terminal, or -i is missing: -t is ignored");
    }
    let streams = streams_of(&shown, container.as_deref());
    let tty = tty && (how == "exec" || streams["tty"] == true);
    if how == "attach" && args.stdin && streams["stdin"] != true {
        eprintln!("the container has no standard input (stdin: true): your input is discarded");
    }
    let connected = Connected { stdin: args.stdin, tty };
    let socket = connect(&api, &pod, how, container, connected, command).await?;
    let raw = tty.then(RawTerminal::enter).transpose()?;
    let ended = conversation::hold(socket, connected).await;
    drop(raw);
    Ok(Exit::Code(ended?))
}

/// Opens the connection to a pod. `how` is `exec` or `attach`.
pub async fn connect(
    api: &Api,
    pod: &str,
    how: &str,
    container: Option<String>,
    connected: Connected,
    command: &[String],
) -> Result<Socket, Failure> {
    let path = path(&pod_path(&api.namespace, pod), how, container, connected.stdin, connected.tty);
    let path = command.iter().fold(path, |path, argument| format!("{path}&command={}", escape(argument)));
    let socket = api.upgrade(&path, conversation::PROTOCOL).await?;
    socket.map_err(|reply| reply.failure().about(&format!("pod {pod}")))
}

pub fn pod_path(namespace: &str, pod: &str) -> String {
    format!("/api/v1/namespaces/{}/pods/{}", escape(namespace), escape(pod))
}

/// Returns the container named by the flag or by the default-container annotation.
pub fn container(pod: &Value, wanted: Option<&str>) -> Option<String> {
    let annotated = pod["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"].as_str();
    wanted.or(annotated).map(str::to_owned)
}

/// Returns the spec of the named or first container; null if there is none.
fn streams_of(pod: &Value, container: Option<&str>) -> Value {
    let mut containers = Template::new(pod).main_containers();
    let meant = containers.find(|item| container.is_none() || item.name() == container);
    meant.map(|item| item.0.clone()).unwrap_or_default()
}

fn path(pod: &str, how: &str, container: Option<String>, stdin: bool, tty: bool) -> String {
    let flag = |on: bool| Some(on.to_string());
    with_query(
        &format!("{pod}/{how}"),
        [
            ("container", container),
            ("stdin", flag(stdin)),
            ("stdout", flag(true)),
            ("stderr", flag(!tty)),
            ("tty", flag(tty)),
        ],
    )
}

/// Resolves the argument to a pod name.
pub async fn pod(api: &Api, what: &str) -> Result<String, Failure> {
    let (kind, name) = match what.split_once('/') {
        None => return Ok(what.to_owned()),
        Some(("pod" | "pods" | "po", name)) => return Ok(name.to_owned()),
        Some(pair) => pair,
    };
    let Some(work) = WorkKind::named(kind) else {
        return Err(Failure::usage(format!(
            "{kind:?} runs no commands; write job/{name} or the name of a pod"
        )));
    };
    let pods = format!("/api/v1/namespaces/{}/pods", escape(&api.namespace));
    let pods = with_query(&pods, [("labelSelector", Some(format!("{}={name}", work.pods_label)))]);
    let list = api.request(Method::GET, &pods, None).await?.json()?;
    if let Some(pod) = running(&list, work) {
        return Ok(pod);
    }
    let job = format!("{}/namespaces/{}/{}/{}", work.api, escape(&api.namespace), work.plural, escape(name));
    Err(match crate::verbs::requests::warnings::joined(&api.request(Method::GET, &job, None).await?) {
        Some(silence) => Failure::unreachable(silence),
        None => Failure::negative(format!(
            "{0} has no running pod; `muster why {0}` says why, `muster get pods` shows all",
            work.reference(name)
        )),
    })
}

/// Returns the running pod whose name sorts first. The pods of other kinds can have the same label.
pub fn running(list: &Value, kind: WorkKind) -> Option<String> {
    let items = list["items"].as_array()?;
    let own = items.iter().filter(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == kind.kind);
    let running = own.filter(|pod| pod["status"]["phase"] == "Running");
    running.filter_map(|pod| pod["metadata"]["name"].as_str()).min().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn of_a_job_the_first_pod_that_runs_is_meant() {
        let pod = |name: &str, kind: &str, phase: &str| json!({"metadata": {"name": name, "ownerReferences": [{"kind": kind}]}, "status": {"phase": phase}});
        let list = json!({"items": [
            pod("d", "Job", "Running"), pod("a", "Job", "Succeeded"), pod("b", "JobSet", "Running"), pod("c", "Job", "Running"),
            pod("e", "RayJob", "Pending"),
        ]});
        for (kind, want) in [("job", Some("c")), ("jobset", Some("b")), ("trainjob", None), ("rayjob", None)]
        {
            assert_eq!(running(&list, WorkKind::named(kind).unwrap()).as_deref(), want, "{kind}");
        }
    }

    #[test]
    fn without_a_name_the_annotated_container_is_meant() {
        let annotations = json!({"kubectl.kubernetes.io/default-container": "side"});
        let containers = json!([{"name": "main"}, {"name": "side", "tty": true}]);
        let pod = json!({"metadata": {"annotations": annotations}, "spec": {"containers": containers}});
        assert_eq!(container(&pod, None).as_deref(), Some("side"));
        assert_eq!(container(&pod, Some("main")).as_deref(), Some("main"));
        assert_eq!(container(&json!({}), None), None);
        assert_eq!(streams_of(&pod, Some("side"))["tty"], true);
        assert_eq!(streams_of(&pod, None)["name"], "main");
        assert_eq!(streams_of(&pod, Some("gone")), Value::Null);
    }
}
