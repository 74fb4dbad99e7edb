//! The facts about supplies that the state does not hold. A replica learns them again after each start.

use std::collections::BTreeMap;

use muster_api::supplies::Supply;
use muster_model::Revision;

use crate::identity::peer::UserCertificate;
use crate::identity::validity::Validity;

#[derive(Clone, Debug, Default)]
pub struct Sightings {
    /// The certificates that the initial administrator and the installed gateway have last shown, by user.
    pub unlisted: BTreeMap<&'static str, UserCertificate>,
    /// The certificates that gateways show to their callers, by gateway.
    pub gateway_tls: BTreeMap<String, SeenTls>,
    /// The leader's last measurement of the file store.
    pub store: Vec<Supply>,
}

#[derive(Clone, Debug)]
pub struct SeenTls {
    pub validity: Validity,
    /// The revision of the Gateway, which changes with each start of its process.
    pub registration: Revision,
}
