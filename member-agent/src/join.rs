//! Joining the hub, and renewing the certificate.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use muster_backend::backoff::Backoff;
use muster_model::{ClusterSpec, MemberName, TimeMs};
use muster_proto::federation::{Identity, JoinRequest, pb};
use muster_shim::clock::wall_clock;
use rustls::ClientConfig;
use tokio::sync::Notify;
use tonic::Code;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::clock_off::ClockOff;
use crate::config::{BadFlag, JoinInfo};
use crate::dial::{Replica, dial};
use crate::events::{Events, News};
use crate::faults::Faults;
use crate::hub_addresses::HubAddresses;
use crate::inventory::MemberEntry;
use crate::state_folder::StateFolder;
use crate::tls::{Credentials, Times, TlsError, pinned};

/// Minimum interval between renewals, even if the hub's clock makes every certificate look old.
const SHORTEST_WAIT: Duration = Duration::from_secs(1);

/// Initial and maximum delay between tries to join.
const FIRST_WAIT: Duration = Duration::from_millis(100);
const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// The longest wait for the answer to a declared entry, and between two tries.
const DECLARE_PATIENCE: Duration = Duration::from_secs(30);

/// Joins under `name` and stores the identity. A refusal is final: the token is used or wrong. Transient errors are
/// retried at the next address until `patience` runs out.
pub(crate) async fn join(
    folder: &StateFolder,
    info: &JoinInfo,
    name: &MemberName,
    cluster: &ClusterSpec,
) -> anyhow::Result<Identity> {
    let csr_der = request(&folder.key_pem()?, name)?;
    let request = JoinRequest {
        token: info.token.clone(),
        name: name.clone(),
        csr_der: csr_der.into(),
        cluster: cluster.clone(),
    };
    let (started, mut backoff) = (Instant::now(), Backoff::new(folder.id(), FIRST_WAIT, LONGEST_WAIT));
    let addresses =
        info.url.split(',').map(|url| url.strip_prefix("https://").unwrap_or(url).trim_end_matches('/'));
    let mut found: Option<anyhow::Error> = None;
    for address in addresses.cycle() {
        let error = match ask(address, info, &request).await {
            Ok(identity) => {
                folder.store_identity(&identity)?;
                tracing::info!(%name, hub = address, "joined");
                return Ok(identity);
            }
            Err(NotJoined::Final(error)) => return Err(error),
            Err(NotJoined::Retry(error)) => error,
        };
        tracing::info!(hub = address, error = format!("{error:#}"), "not joined yet");
        // A wrong clock explains more than a replica that is down.
        let error = found.take().filter(|found| found.is::<WrongClock>()).unwrap_or(error);
        if started.elapsed() >= info.patience {
            return Err(error);
        }
        found = Some(error);
        tokio::time::sleep(backoff.next_delay()).await;
    }
    Err(BadFlag("--join: no address is given".to_owned()).into())
}

/// Sends the member's entry to the hub, so that edits of its location, price class and labels take effect. Retries until a replica
/// has answered.
pub(crate) async fn declare(entry: MemberEntry, addresses: Vec<String>, tls: Arc<ClientConfig>, seed: u128) {
    let request = pb::DeclareRequest { cluster: Some((&entry.spec).into()), without_place: entry.asks_nodes };
    let mut backoff = Backoff::new(seed, FIRST_WAIT, DECLARE_PATIENCE);
    for address in addresses.iter().cycle() {
        let ask = async { Some(dial(address, Arc::clone(&tls)).await.ok()?.declare(request.clone()).await) };
        match tokio::time::timeout(DECLARE_PATIENCE, ask).await.ok().flatten() {
            Some(Ok(_)) => return,
            Some(Err(status)) if matches!(status.code(), Code::Unimplemented | Code::InvalidArgument) => {
                return tracing::warn!(%status, "the hub keeps the member's previous location and labels");
            }
            Some(Err(_)) | None => tokio::time::sleep(backoff.next_delay()).await,
        }
    }
}

/// A failed try to join.
enum NotJoined {
    /// A retry may succeed.
    Retry(anyhow::Error),
    /// Retrying cannot help.
    Final(anyhow::Error),
}

async fn ask(address: &str, info: &JoinInfo, request: &JoinRequest) -> Result<Identity, NotJoined> {
    let refused = |error: TlsError| NotJoined::Final(BadFlag(error.to_string()).into());
    let tls = pinned(&info.ca_pin, Times::Checked).map_err(refused)?;
    let mut client = match dial(address, tls).await {
        Ok(client) => client,
        Err(error) => return Err(NotJoined::Retry(not_reached(address, info, error).await)),
    };
    let response = client.join(pb::JoinRequest::from(request.clone())).await;
    let response = response.map_err(|status| not_joined(&request.name, &status))?;
    if let Some(off) = ClockOff::by_date(response.metadata()).filter(ClockOff::is_grave) {
        tracing::warn!("{off}");
    }
    Identity::try_from(response.into_inner()).map_err(|error| NotJoined::Final(error.into()))
}

/// Explains a failed connection. Reports clock skew first, because it makes a reachable hub's certificate look invalid.
async fn not_reached(address: &str, info: &JoinInfo, error: anyhow::Error) -> anyhow::Error {
    let least = ClockOff::by_certificate(&error);
    let off = match (least, pinned(&info.ca_pin, Times::Ignored)) {
        (Some(least), Ok(tls)) => Some(ClockOff::ask(address, tls).await.unwrap_or(least)),
        _ => least,
    };
    match off.filter(ClockOff::is_grave) {
        Some(off) => WrongClock(off).into(),
        None => error.context(format!("--join {}: no hub with the pinned authority answers there", info.url)),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{0}, so that the hub's certificate is not valid here; set this clock, and start the agent again")]
struct WrongClock(ClockOff);

/// The hub permanently refused a credential. Attached as context to the error of [`crate::run`].
#[derive(Clone, Debug, thiserror::Error)]
#[error("the hub refused to take {name} in: {reason}; get a new line with `muster cluster join {name}`")]
pub struct Refused {
    name: MemberName,
    reason: String,
}

/// Classifies a failed join. Only some status codes concern the token or the name.
fn not_joined(name: &MemberName, status: &tonic::Status) -> NotJoined {
    let reason = status.message();
    match status.code() {
        Code::PermissionDenied | Code::Unauthenticated => {
            NotJoined::Final(Refused { name: name.clone(), reason: reason.to_owned() }.into())
        }
        // The outcome is undecided or unknown. If the token was spent after all, the hub recognises the retry by its key.
        Code::Unavailable | Code::Unknown | Code::Aborted | Code::Cancelled => NotJoined::Retry(
            anyhow::anyhow!("the hub could not take {name} in: {reason}; start the agent again"),
        ),
        _ => NotJoined::Final(anyhow::anyhow!("the hub cannot take {name} in: {reason}")),
    }
}

/// A request for a certificate for the member's key, in DER.
fn request(key_pem: &str, name: &MemberName) -> anyhow::Result<Vec<u8>> {
    let key = rcgen::KeyPair::from_pem(key_pem).context("key.pem cannot be read")?;
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, name.as_str());
    Ok(params.serialize_request(&key)?.der().to_vec())
}

/// Renews the certificate at 40 % to 60 % of its lifetime, and also after it has expired.
pub(crate) struct Renewal {
    pub(crate) folder: StateFolder,
    pub(crate) name: MemberName,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) addresses: HubAddresses,
    pub(crate) faults: Faults,
    /// Notified when the hub requests an immediate renewal.
    pub(crate) asked: Arc<Notify>,
    pub(crate) events: Events,
}

impl Renewal {
    /// Runs until it is dropped.
    pub(crate) async fn run(self, mut identity: Identity) {
        loop {
            let wait = renew_at(&identity, self.folder.id()).unwrap_or_default().since(wall_clock());
            let asked = tokio::select! {
                () = tokio::time::sleep(Duration::from_millis(wait.0).max(SHORTEST_WAIT)) => false,
                () = self.asked.notified() => true,
            };
            let mut backoff =
                Backoff::new(self.folder.id(), Duration::from_secs(1), Duration::from_secs(300));
            identity = loop {
                self.faults.gate.clone().opened().await;
                match self.renew().await {
                    Ok(identity) => break identity,
                    Err(error) => {
                        tracing::warn!(error = format!("{error:#}"), "certificate not renewed, trying again")
                    }
                }
                tokio::time::sleep(backoff.next_delay()).await;
            };
            if asked {
                // The agent ends before this task does.
                self.events.tell(News::Renewed);
            }
        }
    }

    async fn renew(&self) -> anyhow::Result<Identity> {
        let key = self.folder.key_pem()?;
        let csr_der = request(&key, &self.name)?;
        let mut last = None;
        for address in self.addresses.all() {
            let effects = self.faults.effects.clone();
            let replica = Replica { address, tls: self.tls.clone(), effects };
            let mut client = match replica.dial().await {
                Ok(client) => client,
                Err(error) => {
                    last = Some(error);
                    continue;
                }
            };
            match client.renew(pb::RenewRequest { csr_der: csr_der.clone().into() }).await {
                Ok(response) => return self.take(&key, Identity::try_from(response.into_inner())?),
                Err(status) => last = Some(status.into()),
            }
        }
        Err(last.unwrap_or_else(|| anyhow::anyhow!("no hub address is known")))
    }

    fn take(&self, key: &str, identity: Identity) -> anyhow::Result<Identity> {
        self.credentials.replace(key, &identity)?;
        self.folder.store_identity(&identity)?;
        tracing::info!("certificate renewed");
        Ok(identity)
    }
}

/// When the certificate is due for renewal: half of its life, moved by up to a tenth of it by folder id and serial number,
/// so that members that joined together do not renew together.
fn renew_at(identity: &Identity, folder_id: u128) -> anyhow::Result<TimeMs> {
    let Some(leaf) = identity.certificate_chain.first() else { bail!("no certificate") };
    let (_, leaf) = X509Certificate::from_der(leaf).context("certificate")?;
    let ms = |seconds: i64| u64::try_from(seconds).unwrap_or(0) * 1000;
    let from = ms(leaf.validity().not_before.timestamp());
    let life = ms(leaf.validity().not_after.timestamp()).saturating_sub(from);
    let mix =
        leaf.raw_serial().iter().fold(folder_id as u64, |mix, byte| mix.rotate_left(8) ^ u64::from(*byte));
    let spread = mix.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    // 40 % to 60 % of its life.
    Ok(TimeMs(from + life * 2 / 5 + life / 5 * (spread % 1000) / 1000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_is_at_half_life_give_or_take_a_tenth() {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::default();
        params.not_before = rcgen::date_time_ymd(2026, 1, 1);
        params.not_after = rcgen::date_time_ymd(2026, 1, 3);
        let der = params.self_signed(&key).unwrap().der().to_vec();
        let identity =
            Identity { certificate_chain: vec![der.into()], hub_cas: vec![], hub_addresses: vec![] };
        let start = 1_767_225_600_000;
        let mut times: Vec<u64> =
            (0..50u128).map(|id| renew_at(&identity, id << 20).unwrap().0 - start).collect();
        let day = 86_400_000;
        assert!(times.iter().all(|at| (day * 4 / 5..=day * 6 / 5).contains(at)), "{times:?}");
        times.sort_unstable();
        times.dedup();
        assert!(times.len() > 25, "{times:?}");
    }
}
