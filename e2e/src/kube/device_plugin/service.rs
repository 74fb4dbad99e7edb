//! The gRPC service that the kubelet calls.

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

use super::api::device_plugin_server::DevicePlugin;
use super::api::{
    AllocateRequest, AllocateResponse, ContainerAllocateRequest, ContainerAllocateResponse, Device,
    DevicePluginOptions, Empty, ListAndWatchResponse,
};
use super::gpus::ALLOCATED;

/// Serves the current state of the GPUs.
pub(super) struct Service {
    pub(super) devices: watch::Receiver<Vec<Device>>,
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
        let container_responses = request.into_inner().container_requests.iter().map(give).collect();
        Ok(Response::new(AllocateResponse { container_responses }))
    }
}

fn give(container: &ContainerAllocateRequest) -> ContainerAllocateResponse {
    let ids = container.devices_ids.join(",");
    ContainerAllocateResponse { envs: [(ALLOCATED.to_owned(), ids)].into() }
}
