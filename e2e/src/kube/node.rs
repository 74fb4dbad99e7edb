//! A real Node: containerd and kubelet, with images made here and GPUs that are simulated.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use super::cgroups::Cgroups;
use super::device_plugin::{MEMORY_MIB, PRODUCT};
use super::images;
use super::namespaces::Namespaces;
use super::part::Part;
use super::state;
use crate::tools::{self, Tool};

/// Feature gate that lets Pods request DRA devices like device plugin resources.
pub(super) const DEVICES_BY_RESOURCE: &str = "DRAExtendedResource";

/// How long containerd may take to serve.
const READY: Duration = Duration::from_secs(60);
/// The driver for dynamic resource allocation.
const DRIVER: &str = "test-driver.cdi.k8s.io";
/// Number of devices that the DRA driver offers.
const DRIVEN: u32 = 2;
/// Polling interval for readiness.
const LOOK: Duration = Duration::from_millis(50);

/// The addresses and settings of a Node.
pub struct Site {
    pub name: String,
    /// The Node is at 10.77.NUMBER.2 and its pods are in 10.88.NUMBER.0/24.
    pub number: u8,
    /// Number of the Node that hosts the control plane.
    pub first: u8,
    /// Folder for the Node's files.
    pub folder: PathBuf,
    /// The prefix of its cgroup.
    pub cgroup: String,
    /// Resource name of the simulated GPUs.
    pub gpus: &'static str,
    /// Whether it has a driver for dynamic resource allocation, too.
    pub has_driver: bool,
    /// Kubelet flags for the Node's labels and taints.
    pub flags: Vec<String>,
}

/// A Node's resources outside its namespaces.
pub struct Node {
    pub site: Site,
    cgroups: Cgroups,
}

impl Node {
    /// Creates the Node's configuration files and cgroup.
    pub fn prepare(namespaces: &Namespaces, site: Site, authority: &str) -> anyhow::Result<Node> {
        let cgroups = Cgroups::make(&site.cgroup)?;
        let folder = &site.folder;
        fs::create_dir_all(folder.join("cni"))?;
        fs::write(folder.join("cni/10-bridge.conflist"), bridge(&site))?;
        fs::write(folder.join("containerd.toml"), containerd(folder))?;
        fs::write(folder.join("kubelet.yaml"), kubelet(&site, &cgroups.path(), authority))?;
        namespaces.run("ip", &["link", "set", "lo", "up"])?;
        Ok(Node { site, cgroups })
    }

    /// Starts containerd, then, with these images in it, the kubelet.
    pub async fn start(
        &self,
        namespaces: &Namespaces,
        images: &[PathBuf],
        kubeconfig: &Path,
    ) -> anyhow::Result<Vec<Part>> {
        let folder = &self.site.folder;
        let file = |name: &str| folder.join(name).display().to_string();
        let program = Path::new("/usr/bin/containerd");
        let mut containerd = Part::start(
            namespaces,
            "containerd",
            program,
            vec!["-c".into(), file("containerd.toml")],
            folder,
        )?;
        let socket = file("containerd.sock");
        let start = Instant::now();
        while !answers(namespaces, &socket)? {
            if start.elapsed() > READY || !containerd.is_alive() {
                bail!("containerd does not answer: {}", containerd.last_words());
            }
            tokio::time::sleep(LOOK).await;
        }
        for image in images {
            let image = image.display().to_string();
            namespaces.run("ctr", &["-a", &socket, "-n", "k8s.io", "images", "import", &image])?;
        }
        let kubelet = tools::find(Tool::Kubelet).context("a part of Kubernetes")?;
        let mut arguments = vec![
            format!("--config={}", file("kubelet.yaml")),
            format!("--kubeconfig={}", kubeconfig.display()),
            format!("--hostname-override={}", self.site.name),
            format!("--root-dir={}", file("kubelet")),
            format!("--cert-dir={}", file("kubelet-pki")),
            format!("--node-ip=10.77.{}.2", self.site.number),
        ];
        arguments.extend(self.site.flags.iter().cloned());
        let kubelet = Part::start(namespaces, "kubelet", &kubelet, arguments, folder)?;
        let _held = &self.cgroups;
        let mut parts = vec![containerd, kubelet];
        let program = std::env::current_exe().context("this program")?;
        let arguments = vec![
            "device-plugin".to_owned(),
            format!("--resource={}", self.site.gpus),
            format!("--failed={}", file(state::FAILED_GPUS)),
        ];
        parts.push(Part::start(namespaces, "device-plugin", &program, arguments, folder)?);
        if self.site.has_driver {
            parts.push(self.offer_devices(namespaces, folder)?);
        }
        Ok(parts)
    }

    /// Starts a DRA driver. Its devices are used when a test holds the device plugin down.
    fn offer_devices(&self, namespaces: &Namespaces, folder: &Path) -> anyhow::Result<Part> {
        let sockets = ["kubelet/plugins", "kubelet/plugins_registry"].map(|name| folder.join(name));
        sockets.iter().chain([&sockets[0].join(DRIVER)]).try_for_each(fs::create_dir_all)?;
        let [data, registry] = sockets.map(|folder| folder.display().to_string());
        let arguments = vec![
            "kubelet-plugin".to_owned(),
            format!("--drivername={DRIVER}"),
            format!("--kubeconfig={}", folder.join("kubeconfig").display()),
            format!("--node-name={}", self.site.name),
            format!("--datadir={data}"),
            format!("--plugin-registration-path={registry}"),
            format!("--cdi-dir={}", folder.join("cdi").display()),
            format!("--num-devices={DRIVEN}"),
            // Log the kubelet's requests.
            "--v=6".to_owned(),
        ];
        let program = tools::find(Tool::DraDriver).context("a part of Kubernetes")?;
        Part::start(namespaces, "dra-driver", &program, arguments, folder)
    }
}

/// Returns the Node labels of GPU feature discovery, plus one that marks the GPUs as simulated.
pub fn gpu_labels() -> String {
    format!(
        "nvidia.com/gpu.product={PRODUCT},nvidia.com/gpu.memory={MEMORY_MIB},muster.sh/simulated-gpus=true"
    )
}

fn answers(namespaces: &Namespaces, socket: &str) -> anyhow::Result<bool> {
    let mut command = Command::new("ctr");
    command.args(["-a", socket, "version"]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    Ok(Path::new(socket).exists() && namespaces.spawn(&mut command)?.wait()?.success())
}

fn bridge(site: &Site) -> String {
    let (number, state) = (site.number, site.folder.join("cni/state").display().to_string());
    serde_json::json!({
        "cniVersion": "0.4.0", "name": "bridge",
        "plugins": [{
            "type": "bridge", "bridge": "cni0", "isGateway": true,
            "ipam": {
                "type": "host-local", "dataDir": state,
                "ranges": [[{"subnet": format!("10.88.{number}.0/24")}]],
                "routes": [{"dst": "0.0.0.0/0"}],
            },
        }],
    })
    .to_string()
}

/// `restrict_oom_score_adj`: where CAP_SYS_RESOURCE is missing, containers could not be started otherwise.
fn containerd(folder: &Path) -> String {
    let file = |name: &str| folder.join(name).display().to_string();
    format!(
        r#"version = 2
root = "{}"
state = "{}"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[grpc]
  address = "{}"
[plugins."io.containerd.grpc.v1.cri"]
  restrict_oom_score_adj = true
  sandbox_image = "{}"
  stream_server_address = "127.0.0.1"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "{}"
"#,
        file("containerd/root"),
        file("containerd/state"),
        file("containerd.sock"),
        images::PAUSE,
        file("cni"),
    )
}

fn kubelet(site: &Site, cgroup: &str, authority: &str) -> String {
    let file = |name: &str| site.folder.join(name).display().to_string();
    serde_json::json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {
            "anonymous": {"enabled": false},
            "webhook": {"enabled": false},
            "x509": {"clientCAFile": authority},
        },
        "authorization": {"mode": "AlwaysAllow"},
        "address": "0.0.0.0",
        "healthzPort": 0,
        "clusterDNS": [format!("10.77.{}.2", site.first)],
        "clusterDomain": "cluster.local",
        "featureGates": {DEVICES_BY_RESOURCE: true},
        "containerRuntimeEndpoint": format!("unix://{}", file("containerd.sock")),
        "cgroupDriver": "cgroupfs",
        "cgroupRoot": cgroup,
        "podLogsDir": file("pod-logs"),
        "volumePluginDir": file("volume-plugins"),
        "failCgroupV1": false,
        "failSwapOn": false,
        "evictionHard": {"memory.available": "0%", "nodefs.available": "0%", "imagefs.available": "0%"},
        "imageGCHighThresholdPercent": 100,
        "shutdownGracePeriod": "0s",
        // Report failed GPUs quickly; the default is 10 s.
        "nodeStatusUpdateFrequency": "1s",
    })
    .to_string()
}
