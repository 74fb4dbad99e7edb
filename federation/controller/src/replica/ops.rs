//! The ops port: health and metrics, plain HTTP, without identity.

use std::sync::Arc;

use axum::Router;
use axum::extract::State as Shared;
use axum::routing::{any_service, get};
use http::StatusCode;
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use super::metrics::Metrics;
use crate::hub::Hub;
use crate::identity::listen;
use crate::upkeep::health::{live, ready};

/// Serves the port until it is cancelled.
pub async fn serve(listener: TcpListener, metrics: Metrics, cancel: CancellationToken) {
    let hub = metrics.store.hub.clone();
    let metrics = Arc::new(Mutex::new(metrics));
    let router = Router::new()
        .route("/livez", get(|Shared(hub): Shared<Arc<Hub>>| async move { live(&hub) }))
        .route("/readyz", get(|Shared(hub): Shared<Arc<Hub>>| async move { ready(&hub) }))
        .route("/metrics", get(move || scrape(metrics)))
        .with_state(Arc::new(hub));
    listen::serve_plain(listener, any_service(router), cancel).await;
}

/// Renders one scrape at a time, off the threads that serve requests, so that scrapers take at most one core.
async fn scrape(metrics: Arc<Mutex<Metrics>>) -> Result<String, StatusCode> {
    let metrics = metrics.lock_owned().await;
    tokio::task::spawn_blocking(move || metrics.text()).await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
}
