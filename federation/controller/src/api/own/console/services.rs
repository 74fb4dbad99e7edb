//! Lists the Services with their replicas, traffic and cost.

use muster_api::gateway::{ServiceList, ServiceLoad, ServiceQuery, ServiceReplica, ServiceRow};
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::kinds::render;
use muster_model::{Kind, MicroUsd, kinds};

use super::listing;
use super::rows::Columns;
use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::{self, Answered};
use crate::api::own::service_routes::{self, SERVICE, Selection};
use crate::clock::now;

const SERVICES_MAX: usize = 500;

/// Answers with the Services that the user may list.
///
/// # Errors
/// 503 without a leader.
pub async fn answer(call: &Call) -> Answered {
    let query: ServiceQuery = query::of(call)?;
    let state = call.newest().await?;
    let visible = listing::visibility(call).within(query.namespace.as_deref());
    let is_asked = |name: &str| query.name.as_deref().is_none_or(|asked| asked == name);
    let mut selections = service_routes::select(
        &state,
        listing::listed(&state, &visible, SERVICE).filter(|service| is_asked(&service.key.name)),
    );
    let left_out = selections.len().saturating_sub(SERVICES_MAX) as u64;
    selections.truncate(SERVICES_MAX);
    for selection in &mut selections {
        selection.pods.retain(|pod| visible.shows(&pod.object.key));
    }
    service_routes::explain(call, &state, selections.iter_mut().collect()).await;
    let fleet = call.api.hub.gpu_use();
    let columns = Columns::new(&state, &fleet, now());
    let gateway = first_url(&state);
    let mut services = Vec::new();
    for selection in &selections {
        let load = call.api.traffic.lock().load(&selection.route.id);
        services.push(row(selection, load, &columns, gateway.as_deref()));
    }
    let silent_gateways = call.api.traffic.lock().silent(&state);
    respond::answer(&routes::SERVICES, &ServiceList { services, left_out, silent_gateways })
}

fn first_url(state: &State) -> Option<String> {
    let gateway = state.list(&Kind::new(kinds::GATEWAY), None, None).next()?;
    render::body(gateway)["spec"]["url"].as_str().map(str::to_owned)
}

fn row<'a>(
    selection: &'a Selection,
    load: ServiceLoad,
    columns: &Columns<'a>,
    gateway: Option<&str>,
) -> ServiceRow {
    let Selection { key, route, pods } = selection;
    let replicas = pods.iter().filter_map(|pod| {
        let name = &*pod.object.key.name;
        Some(ServiceReplica {
            row: columns.row(&pod.object)?,
            deployment: pod.deployment(),
            ready: route.replicas.iter().any(|ready| ready.name == name),
            in_flight: load.replicas.get(name).copied().unwrap_or(0),
        })
    });
    ServiceRow {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        url: gateway.map(|url| format!("{url}/{}", route.id)),
        public: route.public,
        weights: route.weights.clone(),
        ready: route.replicas.len() as u64,
        reason: route.reason.clone(),
        hourly: pods.iter().map(|pod| columns.hourly(&pod.object)).sum::<MicroUsd>().to_string(),
        cost: pods.iter().map(|pod| columns.cost(&pod.object)).sum::<MicroUsd>().to_string(),
        replicas: replicas.collect(),
        traffic: load.traffic,
    }
}
