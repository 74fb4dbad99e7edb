//! The gRPC service that the kubelet calls.

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

use super::api::device_plugin_server::DevicePlugin;
use super::api::{
    AllocateRequest, AllocateResponse, ContainerAllocateRequest, ContainerAllocateResponse, Device,
    DevicePluginOptions, DeviceSpec, Empty, ListAndWatchResponse,
};
use super::gpus::ALLOCATED;

/// Serves the current state of the GPUs.
pub(super) struct Service {
    pub(super) devices: watch::Receiver<Vec<Device>>,
    /// Whether the devices stand in for network adapters instead.
    pub(super) is_network: bool,
}

#[tonic::async_trait]
impl DevicePlugin for Service {
    async fn get_device_plugin_options(
        &self,
        _: Request<Empty>,
    ) -> Result<Response<DevicePluginOptions>, Status> {
        Ok(Response::new(DevicePluginOptions::default()))
    }

    type ListAndWatchStream = BoxStream<'static, Result<ListAndWatchResponse, Status>>;

    async fn list_and_watch(&self, _: Request<Empty>) -> Result<Response<Self::ListAndWatchStream>, Status> {
        let lists = WatchStream::new(self.devices.clone());
        Ok(Response::new(lists.map(|devices| Ok(ListAndWatchResponse { devices })).boxed()))
    }

    async fn allocate(
        &self,
        request: Request<AllocateRequest>,
    ) -> Result<Response<AllocateResponse>, Status> {
        let give = if self.is_network { give_adapters } else { give_gpus };
        let container_responses = request.into_inner().container_requests.iter().map(give).collect();
        Ok(Response::new(AllocateResponse { container_responses }))
    }
}

fn give_gpus(container: &ContainerAllocateRequest) -> ContainerAllocateResponse {
    let ids = container.devices_ids.join(",");
    ContainerAllocateResponse { envs: [(ALLOCATED.to_owned(), ids)].into(), devices: Vec::new() }
}

/// The container gets the null device under the name of each adapter.
fn give_adapters(container: &ContainerAllocateRequest) -> ContainerAllocateResponse {
    let adapter = |number| DeviceSpec {
        container_path: format!("/dev/infiniband/uverbs{number}"),
        host_path: "/dev/null".to_owned(),
        permissions: "rw".to_owned(),
    };
    let devices = (0..container.devices_ids.len()).map(adapter).collect();
    ContainerAllocateResponse { devices, ..ContainerAllocateResponse::default() }
}
