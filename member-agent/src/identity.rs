//! The agent's identity at startup: the stored one if it is usable, or else a new one obtained by joining.

use std::path::Path;
use std::time::Duration;

use muster_model::{ClusterSpec, MemberName, TimeMs};
use muster_proto::federation::{Identity, RENEWAL_GRACE};
use muster_shim::clock::wall_clock;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::config::{BadFlag, JoinInfo};
use crate::join::join;
use crate::state_folder::{StateFolder, write_secret};
use crate::tls::has_pin;

/// The file with the join token that was used last. Such a token admits no other key.
const USED_TOKEN: &str = "used-token";

/// Whether a stored identity is usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Validity {
    /// The hub accepts or renews the certificate.
    Good,
    /// The certificate expired too long ago to be renewed.
    Ended,
    /// The hub to join has a CA that the identity does not know.
    OtherAuthority,
}

/// Returns whether the member in this state folder must join the hub with this CA, because it has no usable identity.
pub fn needs_join(folder: &Path, ca_pin: &str) -> bool {
    let own = StateFolder::read_only(folder).ok().and_then(|folder| folder.identity().ok().flatten());
    own.is_none_or(|own| standing(&own, ca_pin, wall_clock()) != Validity::Good)
}

/// Returns the id by which the hub recognises this state folder, or `None` if there is no such folder.
pub fn state_folder_id(folder: &Path) -> Option<u128> {
    StateFolder::read_only(folder).ok().map(|folder| folder.id())
}

/// The identity in the folder, or a new one.
pub(crate) async fn identity(
    folder: &StateFolder,
    info: Option<&JoinInfo>,
    member: &MemberName,
    spec: &ClusterSpec,
) -> anyhow::Result<Identity> {
    let own = folder.identity()?;
    let (own, info) = match (own, info) {
        (Some(own), Some(info)) => (own, info),
        (Some(own), None) => return Ok(own),
        (None, Some(info)) => return join_and_record(folder, info, member, spec).await,
        (None, None) => {
            let folder = folder.path().display();
            let help = format!("run the line that `muster cluster join {member}` prints");
            return Err(BadFlag(format!("--join: {folder} holds no identity yet: {help}")).into());
        }
    };
    let is_used =
        std::fs::read_to_string(folder.path().join(USED_TOKEN)).is_ok_and(|used| used == info.token);
    match standing(&own, &info.ca_pin, wall_clock()) {
        Validity::Good if is_used => Ok(own),
        Validity::Ended => join_and_record(folder, info, member, spec).await,
        Validity::Good | Validity::OtherAuthority => {
            // The member may have been removed, or have missed a CA rotation. Or else the token is stale.
            let once = JoinInfo { patience: Duration::ZERO, ..info.clone() };
            join_and_record(folder, &once, member, spec).await.or_else(|error| {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot join again; using the existing identity"
                );
                Ok(own)
            })
        }
    }
}

async fn join_and_record(
    folder: &StateFolder,
    info: &JoinInfo,
    member: &MemberName,
    spec: &ClusterSpec,
) -> anyhow::Result<Identity> {
    let identity = join(folder, info, member, spec).await?;
    write_secret(folder.path(), USED_TOKEN, info.token.as_bytes())?;
    Ok(identity)
}

fn standing(own: &Identity, ca_pin: &str, now: TimeMs) -> Validity {
    let ended = ends(own).is_none_or(|ends| now > ends.plus(RENEWAL_GRACE));
    if ended {
        Validity::Ended
    } else if own.hub_cas.iter().any(|ca| has_pin(ca, ca_pin)) {
        Validity::Good
    } else {
        Validity::OtherAuthority
    }
}

/// Returns the certificate's expiry time.
fn ends(own: &Identity) -> Option<TimeMs> {
    let (_, leaf) = X509Certificate::from_der(own.certificate_chain.first()?).ok()?;
    Some(TimeMs(u64::try_from(leaf.validity().not_after.timestamp()).unwrap_or(0) * 1000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_ended_long_ago_or_knows_another_authority_joins_anew() {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::default();
        params.not_before = rcgen::date_time_ymd(2026, 1, 1);
        params.not_after = rcgen::date_time_ymd(2026, 1, 3);
        let der = params.self_signed(&key).unwrap().der().to_vec();
        let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &der);
        let hex: String = hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        let own = Identity {
            certificate_chain: vec![der.clone().into()],
            hub_cas: vec![der.into()],
            hub_addresses: vec![],
        };
        let ends = TimeMs(1_767_398_400_000);
        let last = ends.plus(RENEWAL_GRACE);
        let (pin, other) = (format!("sha256:{hex}"), format!("sha256:{}", "0".repeat(64)));
        assert_eq!(standing(&own, &pin, last), Validity::Good, "it ended, and is renewed");
        assert_eq!(standing(&own, &pin, TimeMs(last.0 + 1)), Validity::Ended);
        assert_eq!(standing(&own, &other, ends), Validity::OtherAuthority);
    }
}
