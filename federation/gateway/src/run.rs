//! Wires the parts of a gateway together.

use std::future::ready;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use futures::future::BoxFuture;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use muster_api::gateway::GatewaySpec;
use muster_api::tokens::TokenBatch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::callers::Callers;
use crate::config::{Config, Hub, Listeners};
use crate::proxy::Proxy;
use crate::tunnels::Tunnels;
use crate::{front, tally};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Runs a gateway until `stop` is cancelled and its open requests have ended.
pub fn run(
    config: Config,
    listeners: Listeners,
    hub: Arc<dyn Hub>,
    stop: CancellationToken,
) -> BoxFuture<'static, anyhow::Result<()>> {
    // The calling package would compile an unboxed future again.
    Box::pin(async move {
        let tunnels = Arc::new(Tunnels::new()?);
        let spec = GatewaySpec {
            url: config.url.clone(),
            tunnel: config.tunnel_address.clone(),
            pin: tunnels.pin(),
            started_ms: UNIX_EPOCH.elapsed()?.as_millis().try_into()?,
        };
        tracing::info!(url = spec.url, tunnel = spec.tunnel, "listening");
        let callers = Callers::new(Arc::clone(&hub), config.hub_grace);
        let proxy = Arc::new(Proxy::new(config, callers, tunnels));
        let mut batch = TokenBatch { started_ms: spec.started_ms, ..TokenBatch::default() };
        let ops = listeners.ops.map(|listener| axum::serve(listener, ops(Arc::clone(&proxy))).into_future());
        let _ops = ops.map(tokio::spawn).map(AbortOnDropHandle::new);
        tokio::select! {
            () = front::serve(&proxy, listeners.callers, &stop) => {}
            () = Arc::clone(&proxy.tunnels).serve(listeners.tunnels) => {}
            () = proxy.routes.follow(&*hub, spec, &proxy.tunnels, &proxy.metrics) => {}
            () = proxy.callers.follow() => {}
            () = keep_sending_tokens(&proxy, &*hub, &mut batch) => {}
        }
        if proxy.routes.knows_models()
            && let Err(error) = proxy.tally.send(&*hub, &mut batch).await
        {
            tracing::warn!(reason = error.message, "the last counts of tokens are lost");
        }
        Ok(())
    })
}

async fn keep_sending_tokens(proxy: &Proxy, hub: &dyn Hub, batch: &mut TokenBatch) {
    loop {
        tokio::time::sleep(tally::INTERVAL).await;
        if proxy.routes.knows_models()
            && let Err(error) = proxy.tally.send(hub, batch).await
        {
            tracing::warn!(reason = error.message, "the counts of tokens wait for the hub");
        }
    }
}

/// Routes health and metrics. A gateway stays ready while the hub is away.
fn ops(proxy: Arc<Proxy>) -> Router {
    let health = |proxy: State<Arc<Proxy>>| {
        ready(if proxy.routes.has_table() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE })
    };
    let metrics = |proxy: State<Arc<Proxy>>| ready(([(CONTENT_TYPE, OPEN_METRICS)], proxy.metrics.text()));
    Router::new().route("/readyz", get(health)).route("/metrics", get(metrics)).with_state(proxy)
}
