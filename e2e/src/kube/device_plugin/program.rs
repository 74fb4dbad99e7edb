//! The plugin process: registers with one kubelet, serves it, and exits when that kubelet restarts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use muster_model::is_network_device;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::{Endpoint, Server};

use super::api::device_plugin_server::DevicePluginServer;
use super::api::registration_client::RegistrationClient;
use super::api::{Device, DevicePluginOptions, RegisterRequest};
use super::gpus;
use super::service::Service;

/// Resource name of the GPUs on a cluster's first Node.
pub const RESOURCE: &str = "nvidia.com/gpu";
/// Resource name on a second Node, whose GPUs are from another vendor.
pub const OTHER_RESOURCE: &str = "amd.com/gpu";
/// Folder of the kubelet's socket, regardless of its flags.
pub const FOLDER: &str = "/var/lib/kubelet/device-plugins";
/// File name of the kubelet's socket.
const KUBELET: &str = "kubelet.sock";
/// Polling interval for the file of failed GPUs.
const LOOK: Duration = Duration::from_millis(100);

/// Offer simulated GPUs to the local kubelet
#[derive(Args)]
pub struct PluginOptions {
    /// The folder of the kubelet's socket
    #[arg(long, default_value = FOLDER)]
    folder: PathBuf,
    /// Resource name of the GPUs, or that of network adapters to stand in for
    #[arg(long, default_value = RESOURCE)]
    resource: String,
    /// File that lists the numbers of failed GPUs, one per line
    #[arg(long)]
    failed: PathBuf,
}

/// Runs until the kubelet restarts, which removes the sockets of all plugins.
pub async fn run(options: &PluginOptions) -> anyhow::Result<()> {
    let kubelet = options.folder.join(KUBELET);
    let socket = options.folder.join(socket_of(&options.resource));
    until_listening(&kubelet).await;
    if socket.exists() {
        std::fs::remove_file(&socket).context("the socket of an earlier plugin")?;
    }
    let listener = UnixListener::bind(&socket).with_context(|| socket.display().to_string())?;
    let (devices, seen) = watch::channel(gpus::read(&options.failed)?);
    let service =
        DevicePluginServer::new(Service { devices: seen, is_network: is_network_device(&options.resource) });
    let serving =
        Server::builder().add_service(service).serve_with_incoming(UnixListenerStream::new(listener));
    let registered = async {
        register(&kubelet, &options.resource).await?;
        until_gone(&socket, &options.failed, &devices).await
    };
    tokio::select! {
        served = serving => served.context("serve the kubelet"),
        registered = registered => registered,
    }
}

/// Returns the file name of the plugin's socket. A Node may have one plugin for GPUs and one for its network.
fn socket_of(resource: &str) -> String {
    if is_network_device(resource) { "simulated-network.sock" } else { "simulated-gpus.sock" }.to_owned()
}

/// Waits until the kubelet accepts connections; its socket file appears slightly earlier.
async fn until_listening(kubelet: &Path) {
    while UnixStream::connect(kubelet).await.is_err() {
        tokio::time::sleep(LOOK).await;
    }
}

async fn register(kubelet: &Path, resource: &str) -> anyhow::Result<()> {
    let endpoint = Endpoint::from_shared(format!("unix://{}", kubelet.display()))?;
    let channel = endpoint.connect().await.context("the kubelet's socket")?;
    let request = RegisterRequest {
        version: "v1beta1".to_owned(),
        endpoint: socket_of(resource),
        resource_name: resource.to_owned(),
        options: Some(DevicePluginOptions::default()),
    };
    RegistrationClient::new(channel).register(request).await.context("register with the kubelet")?;
    Ok(())
}

async fn until_gone(
    socket: &Path,
    failed: &Path,
    devices: &watch::Sender<Vec<Device>>,
) -> anyhow::Result<()> {
    while socket.exists() {
        let now = gpus::read(failed)?;
        devices.send_if_modified(|before| {
            let changed = *before != now;
            *before = now;
            changed
        });
        tokio::time::sleep(LOOK).await;
    }
    Ok(())
}
