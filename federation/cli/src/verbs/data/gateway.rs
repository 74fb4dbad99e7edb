//! `muster gateway`: the flags of a gateway, and its client for the hub.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures::future::BoxFuture;
use http::uri::Authority;
use http::{StatusCode, Uri};
use muster_api::gateway::{CallerReview, CallerVerdicts, GatewayReport, RouteTable};
use muster_api::tokens::TokenBatch;
use muster_api::{Route, routes};
use muster_gateway::{Config, Hub, HubError, Listeners, Validity};
use muster_model::variable;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpListener;

use super::gateway_login::GatewayLogin;
use crate::exit::{Exit, Failure};
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::requests::hub::HubArgs;
use crate::{logging, parent};

/// The time for the choice of a replica and its answer. The next request chooses again.
const HUB_TIMEOUT: Duration = Duration::from_secs(5);

/// Arguments of `muster gateway`.
#[derive(Args)]
pub struct GatewayArgs {
    /// Name of this gateway; each process needs its own
    #[arg(long, value_name = "NAME")]
    name: String,
    /// Address for callers
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:7480")]
    listen: SocketAddr,
    /// URL at which callers reach it [default: from --listen]
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    url: Option<String>,
    /// Address for the agents' tunnels
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:7481")]
    tunnel_listen: SocketAddr,
    /// Address at which agents reach this process [default: --tunnel-listen]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    tunnel_address: Option<String>,
    /// Certificate chain for callers, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// Key of --tls-cert, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Serve other machines without TLS, behind a load balancer that has it
    #[arg(long, conflicts_with = "tls_cert")]
    plain_http: bool,
    /// Let web pages of this origin call the gateway (CORS), such as `https://chat.example.com`, or `*` for all; repeatable
    #[arg(long, value_name = "ORIGIN", env = variable::ALLOW_ORIGINS, value_delimiter = ',', value_parser = parse_origin)]
    allow_origin: Vec<String>,
    /// Time for which known callers are served while the hub is away; revocations wait that long
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    hub_grace: Duration,
    /// Time for which a request waits for a ready serving replica
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration)]
    replica_wait: Duration,
    /// Time for which a request waits for a Service that scales to zero
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    wake_timeout: Duration,
    /// Time without progress of a request or its answer after which the connection is closed
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration)]
    idle_timeout: Duration,
    /// Time for which a replica may work before its answer begins; then the caller gets 504. At least --idle-timeout
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_duration)]
    answer_timeout: Duration,
    /// Address for /metrics and /readyz, which need no token
    #[arg(long, value_name = "ADDRESS:PORT")]
    metrics_address: Option<SocketAddr>,
    /// Exit when standard input closes
    #[arg(long, hide = true)]
    with_parent: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Reads the kubeconfig again after each failure, so that a renewed one needs no restart.
struct Client {
    name: String,
    login: GatewayLogin,
}

/// Runs the gateway until it is told to stop.
pub async fn run(args: GatewayArgs) -> anyhow::Result<Exit> {
    logging::start();
    if !args.listen.ip().is_loopback() && args.tls_cert.is_none() && !args.plain_http {
        let advice = "give --tls-cert and --tls-key, or --plain-http behind a load balancer";
        return Err(
            Failure::usage(format!("--listen: callers' tokens would travel unencrypted; {advice}")).into()
        );
    }
    let listeners = Listeners {
        callers: bind("--listen", args.listen).await?,
        tunnels: bind("--tunnel-listen", args.tunnel_listen).await?,
        ops: match args.metrics_address {
            Some(address) => Some(bind("--metrics-address", address).await?),
            None => None,
        },
    };
    let config = args.config(&listeners)?;
    let tls = args.tls_cert.and_then(|file| Validity::of_pem(&std::fs::read(file).ok()?));
    let client = Arc::new(Client { name: args.name, login: GatewayLogin::new(args.hub)? });
    let stop = parent::shutdown_token()?;
    tokio::select! {
        ended = muster_gateway::run(config, listeners, Arc::<Client>::clone(&client), stop) => ended?,
        () = Box::pin(client.login.maintain(&client.name, tls)) => {}
        () = parent::parent_gone(args.with_parent) => {}
    }
    Ok(Exit::Done)
}

impl GatewayArgs {
    fn config(&self, listeners: &Listeners) -> anyhow::Result<Config> {
        let files = self.tls_cert.as_deref().zip(self.tls_key.as_deref());
        let tls = files.map(|(chain, key)| read_tls(chain, key)).transpose();
        let tls = tls.map_err(|error| {
            Failure::input(format!("--tls-cert and --tls-key: {error}; give two PEM files"))
        })?;
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = match &self.url {
            Some(url) => url.clone(),
            None => format!("{scheme}://{}", reachable(&listeners.callers, "--url")?),
        };
        let tunnel_address = match &self.tunnel_address {
            Some(address) => address.clone(),
            None => reachable(&listeners.tunnels, "--tunnel-address")?.to_string(),
        };
        let GatewayArgs { hub_grace, replica_wait, wake_timeout, idle_timeout, .. } = *self;
        let answer_timeout = self.answer_timeout.max(idle_timeout);
        Ok(Config {
            url,
            tunnel_address,
            tls,
            hub_grace,
            replica_wait,
            wake_timeout,
            idle_timeout,
            answer_timeout,
            allowed_origins: self.allow_origin.iter().filter(|origin| !origin.is_empty()).cloned().collect(),
        })
    }
}

impl Client {
    async fn ask<Request: Serialize, Answer: DeserializeOwned>(
        &self,
        route: &Route<(), Request, Answer>,
        request: Request,
    ) -> Result<Answer, HubError> {
        let api = self.login.api();
        let sent =
            tokio::time::timeout(HUB_TIMEOUT, api.call(route).name(&self.name).body(&request).send()).await;
        let sent = sent.unwrap_or_else(|_| Err(Failure::unreachable("the hub does not answer in time")));
        let is_denial = sent
            .as_ref()
            .is_ok_and(|sent| matches!(sent.reply.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN));
        let failure = match sent.and_then(|sent| sent.answer()) {
            Ok(answer) => return Ok(answer.into_typed()),
            Err(failure) => failure,
        };
        if let Err(failure) = self.login.reload() {
            tracing::debug!(%failure, "the last usable kubeconfig stays in use");
        }
        Err(HubError { message: failure.to_string(), is_denial })
    }
}

impl Hub for Client {
    fn report(&self, report: GatewayReport) -> BoxFuture<'_, Result<RouteTable, HubError>> {
        Box::pin(self.ask(&routes::REPORT_GATEWAY, report))
    }

    fn review(&self, review: CallerReview) -> BoxFuture<'_, Result<CallerVerdicts, HubError>> {
        Box::pin(self.ask(&routes::REVIEW_CALLERS, review))
    }

    fn count_tokens(&self, batch: TokenBatch) -> BoxFuture<'_, Result<(), HubError>> {
        Box::pin(async { self.ask(&routes::COUNT_TOKENS, batch).await.map(drop) })
    }
}

async fn bind(flag: &str, address: SocketAddr) -> Result<TcpListener, Failure> {
    TcpListener::bind(address)
        .await
        .map_err(|error| Failure::port(format!("{flag} {address}: {error}; choose another")))
}

fn reachable(listener: &TcpListener, flag: &str) -> anyhow::Result<SocketAddr> {
    let address = listener.local_addr()?;
    anyhow::ensure!(
        !address.ip().is_unspecified(),
        Failure::usage(format!("others cannot dial {address}; give {flag}"))
    );
    Ok(address)
}

fn read_tls(chain: &Path, key: &Path) -> anyhow::Result<Arc<ServerConfig>> {
    let chain = CertificateDer::pem_file_iter(chain)?.collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_file(key)?;
    let builder = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    Ok(Arc::new(
        builder.with_safe_default_protocol_versions()?.with_no_client_auth().with_single_cert(chain, key)?,
    ))
}

/// Returns an origin as browsers write it: in lower case, and without its scheme's usual port. The variable may be empty.
fn parse_origin(text: &str) -> Result<String, &'static str> {
    let origin = text.trim().trim_end_matches('/').to_ascii_lowercase();
    if origin.is_empty() || origin == "*" {
        return Ok(origin);
    }
    let advice = "give a scheme and a whole host without a path, such as https://chat.example.com, or *";
    let (scheme, host) = origin.split_once("://").ok_or(advice)?;
    if scheme.is_empty() || host.parse::<Authority>().is_err() || origin.contains(['*', '@']) {
        return Err(advice);
    }
    let usual_port = if scheme == "https" { ":443" } else { ":80" };
    Ok(origin.strip_suffix(usual_port).unwrap_or(&origin).to_owned())
}

pub fn parse_url(text: &str) -> Result<String, &'static str> {
    let is_url = text.parse::<Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    is_url
        .then(|| text.trim_end_matches('/').to_owned())
        .ok_or("give a URL such as https://models.example.com")
}

pub fn parse_address(text: &str) -> Result<String, &'static str> {
    let has_port = text.parse::<Authority>().is_ok_and(|address| address.port_u16().is_some());
    has_port.then(|| text.to_owned()).ok_or("give HOST:PORT")
}
