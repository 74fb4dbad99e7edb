//! One cluster: etcd, API server, controllers and scheduler, with a Node of its own.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bytes::Bytes;
use http::Method;

use super::certificates::Certificates;
use super::device_plugin;
use super::images;
use super::namespaces::{Namespaces, lead_to_api};
use super::node::{self, DEVICES_BY_RESOURCE, Node, Site};
use super::part::Part;
use super::plan::{Plan, spare_name};
use super::spare::{RACK, Spare};
use super::state;
use crate::bench::Endpoint;
use crate::local::Namespace;
use crate::tools::{self, Tool};

/// Token of the administrator, a member of `system:masters`.
const TOKEN: &str = "kube-test";
/// Token of the agent, with the permissions from its manifest.
const AGENT_TOKEN: &str = "kube-agent";
/// The agent's user name: the service account in its manifest.
const AGENT: &str = "system:serviceaccount:muster-system:muster-agent";
/// How long a cluster may take to serve on a busy machine.
const READY: Duration = Duration::from_secs(120);
/// Polling interval for readiness.
const LOOK: Duration = Duration::from_millis(50);

/// A running cluster, torn down on drop.
pub struct Cluster {
    /// The settings that the cluster was started with.
    pub plan: Plan,
    /// API endpoint with the administrator's token.
    pub api: Endpoint,
    parts: Vec<Part>,
    // Drop order matters: processes first, then the resources they held.
    namespaces: Namespaces,
    _node: Node,
    spare: Option<Spare>,
}

impl Cluster {
    /// Starts a cluster and waits until its Node is ready. Adds a second Node if `spare` is given.
    pub async fn start(plan: Plan, network: Namespace, spare: Option<Namespace>) -> anyhow::Result<Cluster> {
        let folder = plan.folder.clone();
        let address = format!("10.77.{}.2", plan.number);
        let certificates = Certificates::make(&folder.join("pki"), &address)?;
        std::fs::write(
            folder.join("tokens"),
            format!("{TOKEN},admin,1,system:masters\n{AGENT_TOKEN},{AGENT},2\n"),
        )?;
        let ca = std::fs::read(certificates.file("ca.crt"))?;
        let url = format!("https://{address}:6443");
        state::write_kubeconfig(
            &folder.join("kubeconfig"),
            &[(plan.name.clone(), url.clone(), ca.clone())],
            TOKEN,
        )?;
        let namespaces = Namespaces::new(network)?;
        lead_to_api(&namespaces, &address)?;
        let mut parts = start_api(&namespaces, &folder, &certificates, &address)?;
        let api = Endpoint::new(&url, &ca, TOKEN)?;
        until(&mut parts, "its API server is ready", || async {
            is_healthy(&api).await && api.get("/api/v1/namespaces/default").await.is_ok()
        })
        .await?;
        parts.extend(start_controllers(&namespaces, &folder, &certificates)?);
        parts.push(names(&namespaces, &folder)?);
        let (images, kubeconfig) = (images::write(&folder)?, folder.join("kubeconfig"));
        let node = Node::prepare(&namespaces, first_node(&plan), &certificates.file("ca.crt"))?;
        parts.extend(node.start(&namespaces, &images, &kubeconfig).await?);
        let nodes = format!("/api/v1/nodes/{}", node.site.name);
        until(&mut parts, "its Node is ready, with its GPUs", || async {
            api.get(&nodes).await.is_ok_and(|answer| is_ready(&answer) && has_gpus(&answer))
        })
        .await?;
        let account = "/api/v1/namespaces/default/serviceaccounts/default";
        until(&mut parts, "its controllers work", || async { api.get(account).await.is_ok() }).await?;
        let rbac =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/agent/rbac.yaml").display().to_string();
        let kubeconfig = folder.join("kubeconfig").display().to_string();
        let kubectl = tools::find(Tool::Kubectl134)?.display().to_string();
        namespaces.run(&kubectl, &["--kubeconfig", &kubeconfig, "apply", "-f", &rbac])?;
        let mut cluster = Cluster { plan, api, parts, namespaces, _node: node, spare: None };
        if let Some(network) = spare {
            cluster.spare = Some(Spare::start(&cluster.plan, &cluster.namespaces, network, &images).await?);
            let nodes = format!("/api/v1/nodes/{}", spare_name(&cluster.plan.name));
            let api = &cluster.api;
            until(&mut cluster.parts, "its second Node is ready", || async {
                api.get(&nodes).await.is_ok_and(|answer| is_ready(&answer))
            })
            .await?;
        }
        cluster.publish()?;
        Ok(cluster)
    }

    /// Returns the API server's CA certificate.
    pub fn ca(&self) -> anyhow::Result<Vec<u8>> {
        Ok(std::fs::read(self.plan.folder.join("pki/ca.crt"))?)
    }

    /// The agent's token.
    pub fn token(&self) -> &'static str {
        AGENT_TOKEN
    }

    /// Restarts dead components, except those that a test holds down.
    pub fn supervise(&mut self) -> anyhow::Result<()> {
        self.spare.as_mut().map_or(Ok(()), Spare::supervise)?;
        let mut changed = false;
        for part in &mut self.parts {
            if !part.is_alive() && !state::is_held(&self.plan.folder, part.name) {
                part.restart(&self.namespaces)?;
                changed = true;
            }
        }
        if changed { self.publish() } else { Ok(()) }
    }

    fn publish(&self) -> anyhow::Result<()> {
        let pids = self.parts.iter().map(|part| (part.name.to_owned(), part.pid())).collect();
        state::write_pids(&self.plan.folder, &pids)
    }
}

fn first_node(plan: &Plan) -> Site {
    Site {
        name: format!("{}-node", plan.name),
        number: plan.number,
        first: plan.number,
        folder: plan.folder.clone(),
        cgroup: plan.cgroup.clone(),
        gpus: device_plugin::RESOURCE,
        has_driver: true,
        flags: vec![format!("--node-labels={},{RACK}=first", node::gpu_labels())],
    }
}

fn start_api(
    namespaces: &Namespaces,
    folder: &Path,
    certificates: &Certificates,
    address: &str,
) -> anyhow::Result<Vec<Part>> {
    let programs = [
        ("etcd", Tool::Etcd, etcd(folder)),
        ("kube-apiserver", Tool::KubeApiserver, api_server(folder, certificates, address)),
    ];
    start_all(namespaces, folder, programs)
}

/// The API server must be healthy: the controller manager gives up on it after ten seconds.
fn start_controllers(
    namespaces: &Namespaces,
    folder: &Path,
    certificates: &Certificates,
) -> anyhow::Result<Vec<Part>> {
    let shared = vec![
        format!("--kubeconfig={}", folder.join("kubeconfig").display()),
        "--leader-elect=false".to_owned(),
        "--bind-address=127.0.0.1".to_owned(),
        format!("--feature-gates={DEVICES_BY_RESOURCE}=true"),
    ];
    let mut of_manager = shared.clone();
    of_manager.push(format!("--service-account-private-key-file={}", certificates.file("sa.key")));
    of_manager.push(format!("--root-ca-file={}", certificates.file("ca.crt")));
    let programs = [
        ("kube-controller-manager", Tool::KubeControllerManager, of_manager),
        ("kube-scheduler", Tool::KubeScheduler, shared),
    ];
    start_all(namespaces, folder, programs)
}

fn start_all(
    namespaces: &Namespaces,
    folder: &Path,
    programs: [(&'static str, Tool, Vec<String>); 2],
) -> anyhow::Result<Vec<Part>> {
    let mut parts = Vec::new();
    for (name, tool, arguments) in programs {
        let program = tools::find(tool).context("a part of Kubernetes")?;
        parts.push(Part::start(namespaces, name, &program, arguments, folder)?);
    }
    Ok(parts)
}

async fn is_healthy(api: &Endpoint) -> bool {
    let answer = api.once(Method::GET, "/healthz", "*/*", Bytes::new()).await;
    answer.is_ok_and(|answer| answer.status.is_success())
}

/// Starts CoreDNS to resolve the names of Services and their Pods.
fn names(namespaces: &Namespaces, folder: &Path) -> anyhow::Result<Part> {
    let (file, kubeconfig) = (folder.join("Corefile"), folder.join("kubeconfig"));
    let zone = format!("kubernetes cluster.local {{\n kubeconfig {}\n }}", kubeconfig.display());
    std::fs::write(&file, format!(". {{\n errors\n {zone}\n}}\n"))?;
    let program = tools::find(Tool::Coredns).context("a part of Kubernetes")?;
    Part::start(namespaces, "coredns", &program, vec!["-conf".to_owned(), file.display().to_string()], folder)
}

fn etcd(folder: &Path) -> Vec<String> {
    vec![
        format!("--data-dir={}", folder.join("etcd").display()),
        "--log-level=warn".to_owned(),
        "--unsafe-no-fsync".to_owned(),
    ]
}

fn api_server(folder: &Path, certificates: &Certificates, address: &str) -> Vec<String> {
    vec![
        "--etcd-servers=http://127.0.0.1:2379".to_owned(),
        "--bind-address=0.0.0.0".to_owned(),
        format!("--advertise-address={address}"),
        "--secure-port=6443".to_owned(),
        format!("--tls-cert-file={}", certificates.file("server.crt")),
        format!("--tls-private-key-file={}", certificates.file("server.key")),
        format!("--client-ca-file={}", certificates.file("ca.crt")),
        format!("--token-auth-file={}", folder.join("tokens").display()),
        "--authorization-mode=Node,RBAC".to_owned(),
        "--allow-privileged".to_owned(),
        format!("--service-account-key-file={}", certificates.file("sa.pub")),
        format!("--service-account-signing-key-file={}", certificates.file("sa.key")),
        "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
        "--service-cluster-ip-range=10.96.0.0/24".to_owned(),
        "--runtime-config=resource.k8s.io/v1=true".to_owned(),
        format!("--feature-gates={DEVICES_BY_RESOURCE}=true"),
        format!("--kubelet-client-certificate={}", certificates.file("kubelet-client.crt")),
        format!("--kubelet-client-key={}", certificates.file("kubelet-client.key")),
        "--kubelet-preferred-address-types=InternalIP".to_owned(),
    ]
}

fn is_ready(node: &serde_json::Value) -> bool {
    let conditions = node["status"]["conditions"].as_array().cloned().unwrap_or_default();
    conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

fn has_gpus(node: &serde_json::Value) -> bool {
    node["status"]["allocatable"][device_plugin::RESOURCE]
        == serde_json::json!(device_plugin::COUNT.to_string())
}

async fn until<F: Future<Output = bool>>(
    parts: &mut [Part],
    what: &str,
    holds: impl Fn() -> F,
) -> anyhow::Result<()> {
    let start = Instant::now();
    while start.elapsed() < READY {
        if holds().await {
            return Ok(());
        }
        if let Some(dead) = parts.iter_mut().find_map(|part| (!part.is_alive()).then_some(part)) {
            bail!("{} ended while it was waited until {what}:\n{}", dead.name, dead.last_words());
        }
        tokio::time::sleep(LOOK).await;
    }
    let words: Vec<String> =
        parts.iter().map(|part| format!("{}: {}", part.name, part.last_words())).collect();
    bail!("not within {READY:?}: {what}\n{}", words.join("\n"))
}
