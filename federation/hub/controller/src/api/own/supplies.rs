//! `GET /muster/v1/supplies`: all that expires or fills, from all replicas, as far as the user may see it.

use muster_api::common::Empty;
use muster_api::routes;
use muster_api::supplies::{GatewayTls, Supply, SupplyList};
use muster_api::words::SupplyKind;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Key, TimeMs, kinds};

use super::files::usage;
use crate::api::access::authz;
use crate::api::http::call::{Call, parsed};
use crate::api::http::respond::{self, Answered};
use crate::blocking;
use crate::clock::now;
use crate::hub::SeenTls;
use crate::identity::validity::Validity;
use crate::supplies::merged;

/// The most supplies of one kind in an answer. It must fit into a message between replicas.
const OF_KIND_MAX: usize = 200;

/// Answers a user with the supplies of all replicas, and another replica with those of this one.
pub async fn list(call: &Call) -> Answered {
    let mut all = blocking::slow(|| call.api.supplies.list(now()));
    let is_for_replica = call.user.passed_on;
    if !is_for_replica {
        let peers = call.api.hub.peers();
        let asked = peers.others().into_iter().map(|id| peers.get(id, &routes::SUPPLIES));
        let answers = futures::future::join_all(asked).await;
        all.extend(answers.into_iter().flatten().flat_map(|answer| answer.supplies));
    }
    let grants = authz::grants(call);
    all.retain(|supply| {
        right_to_see(supply, &call.user.identity.name).is_none_or(|right| grants.allowing(&right).is_some())
    });
    let mut supplies = Vec::new();
    for of_kind in merged(all).chunk_by(|a, b| a.kind == b.kind) {
        let low = of_kind.iter().filter(|supply| supply.warning.is_some()).count();
        let wanted = if is_for_replica { OF_KIND_MAX } else { low.clamp(1, OF_KIND_MAX) };
        supplies.extend(of_kind.iter().take(wanted).cloned());
    }
    respond::answer(&routes::SUPPLIES, &SupplyList { supplies })
}

/// Remembers the dates of a gateway's `--tls-cert`.
///
/// # Errors
/// 404 before the gateway's first report, so that the number of gateways bounds the memory.
pub async fn note_gateway_tls(call: &Call, name: &str, body: &[u8]) -> Answered {
    let tls: GatewayTls = parsed(body)?;
    let state = call.newest().await?;
    let find = |name: &str| state.get(&Key::new(kinds::GATEWAY, "", name));
    let Some(gateway) = find(name) else {
        return Err(Status::new(Reason::NotFound, format!("gateway {name} has not reported yet; try again")));
    };
    let validity = Validity { starts: TimeMs(tls.starts_ms), ends: TimeMs(tls.ends_ms) };
    let mut sightings = call.api.hub.meters().sightings();
    sightings.gateway_tls.retain(|name, _| find(name).is_some());
    sightings.gateway_tls.insert(name.to_owned(), SeenTls { validity, registration: gateway.meta.revision });
    respond::answer(&routes::REPORT_GATEWAY_TLS, &Empty::default())
}

/// Returns the right that shows the same facts elsewhere. `None` if the right to list the replicas is enough.
fn right_to_see(supply: &Supply, user: &str) -> Option<Action> {
    use SupplyKind as K;
    let kind = match supply.kind {
        K::ReplicaCertificate | K::Authority | K::Backup | K::Disk | K::Store | K::Pods => return None,
        K::UserCertificate | K::Token | K::ModelKey if supply.name == user => return None,
        K::AdminCertificate | K::UserCertificate | K::Token | K::ModelKey => kinds::CREDENTIAL,
        K::GatewayCertificate => kinds::CREDENTIAL,
        K::GatewayTls => kinds::GATEWAY,
        K::MemberCertificate => kinds::CLUSTER,
        K::Prices => kinds::PRICE_BOOK,
        K::ResourceQuota => kinds::RESOURCE_QUOTA,
        K::Budget => kinds::BUDGET,
        K::ModelVersions => kinds::MODEL,
        K::StoreQuota => return Some(usage::right(&supply.namespace)),
        K::Other(_) => return Some(Action::everything()),
    };
    Some(Action::new("list", kind).within(&supply.namespace))
}
