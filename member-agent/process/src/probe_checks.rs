//! One check of a probe: a command, a connection, an HTTP request or gRPC's health check.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::uri::PathAndQuery;
use muster_backend::{ExecOptions, ExecOutput, PodId, StreamAccess};
use muster_proto::federation::ExecStreams;
use muster_shim::server::{Check, Header, PortRef, Server, real_port};
use muster_shim::spec::ShimSpec;
use tokio::net::TcpStream;

use crate::backend::ProcessBackend;
use crate::forward::loopback;

const GRPC_HEALTH: &str = "/grpc.health.v1.Health/Check";
const GRPC_SERVING: i32 = 1;

/// The container that a probe checks.
pub(crate) struct Target {
    pub backend: ProcessBackend,
    pub pod: PodId,
    pub spec: Arc<ShimSpec>,
    /// Its position among the spec's servers.
    pub index: usize,
}

impl Target {
    pub(crate) fn server(&self) -> &Server {
        &self.spec.servers[self.index]
    }

    pub(crate) async fn check(&self, check: &Check, timeout: Duration) -> Result<()> {
        tokio::time::timeout(timeout, Box::pin(self.run(check)))
            .await
            .context("no answer within timeoutSeconds")?
    }

    async fn run(&self, check: &Check) -> Result<()> {
        match check {
            Check::Exec { command } => self.exec(command.clone()).await,
            Check::TcpSocket { port } => {
                Ok(TcpStream::connect(&loopback(self.port(port)?)[..]).await.map(drop)?)
            }
            Check::HttpGet { port, path, scheme, http_headers } => {
                let scheme = if scheme.as_deref() == Some("HTTPS") { "https" } else { "http" };
                let path = path.as_deref().unwrap_or_default().trim_start_matches('/');
                get(
                    &format!("{scheme}://localhost:{}/{path}", self.port(port)?),
                    http_headers.as_deref().unwrap_or_default(),
                )
                .await
            }
            Check::Grpc { port, service } => {
                grpc(self.port(port)?, service.clone().unwrap_or_default()).await
            }
        }
    }

    fn port(&self, port: &PortRef) -> Result<u16> {
        let declared = match port {
            PortRef::Number(number) => *number,
            PortRef::Name(name) => {
                let named = self.server().ports.iter().find(|port| port.name == *name);
                named.with_context(|| format!("the container has no port {name}"))?.container_port
            }
        };
        Ok(real_port(&self.spec.servers, declared))
    }

    async fn exec(&self, command: Vec<String>) -> Result<()> {
        let options = ExecOptions {
            container: Some(self.server().name.clone()),
            command,
            streams: ExecStreams::default(),
        };
        let mut session = self.backend.exec(self.pod.clone(), options).await?;
        let end = session.output.recv().await.context("the command has no result")?;
        ensure!(end == ExecOutput::Exited(0), "the command ended with {end:?}");
        Ok(())
    }
}

/// A redirect passes and is not followed. Certificates are not verified, as by a kubelet.
async fn get(url: &str, headers: &[Header]) -> Result<()> {
    let builder = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
    let builder = builder
        .resolve_to_addrs("localhost", &loopback(0))
        .tls_certs_only([])
        .tls_danger_accept_invalid_certs(true);
    let mut request = builder.build()?.get(url);
    for Header { name, value } in headers {
        // As text, a value could have only ASCII. The kubelet sends other letters too.
        request = request.header(name, value.as_bytes());
    }
    let status = request.send().await?.status();
    ensure!(status.as_u16() < 400, "it answers {status}");
    Ok(())
}

/// Both messages have only the field 1, so prost's wrappers of a string and a number encode them.
async fn grpc(port: u16, service: String) -> Result<()> {
    let channel =
        tonic::transport::Endpoint::from_shared(format!("http://localhost:{port}"))?.connect().await?;
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await?;
    let codec = tonic_prost::ProstCodec::<String, i32>::default();
    let answer =
        client.unary(tonic::Request::new(service), PathAndQuery::from_static(GRPC_HEALTH), codec).await?;
    ensure!(answer.into_inner() == GRPC_SERVING, "the service is not serving");
    Ok(())
}
