//! A gateway's login at the hub, whose certificate it renews after half its lifetime (decision 0145).
//!
//! The new certificate and key stay in memory, so the kubeconfig may be read-only. After a restart, the hub renews the
//! kubeconfig's certificate again, even if that has expired meanwhile.

use std::time::Duration;

use anyhow::Context;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use muster_api::routes;
use muster_api::supplies::GatewayTls;
use muster_api::users::RenewRequest;
use muster_gateway::Validity;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::client::{Api, Target};
use crate::exit::Failure;
use crate::system::now;
use crate::verbs::access::kubeconfig::NewKey;
use crate::verbs::requests::hub::HubArgs;

/// The time between two looks at the clock. After a failure it doubles, up to the maximum.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The longest pause while the certificate has expired, because the gateway serves nobody then.
const EXPIRED_PAUSE_MAX: Duration = Duration::from_secs(2);
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A certificate and its key, in PEM.
type Identity = (Vec<u8>, Vec<u8>);

pub struct GatewayLogin {
    hub: HubArgs,
    current: Mutex<Current>,
}

struct Current {
    api: Api,
    /// The identity in the kubeconfig when that was last read.
    stored: Option<Identity>,
    /// The successor of `stored`.
    renewed: Option<Identity>,
}

impl GatewayLogin {
    pub fn new(hub: HubArgs) -> Result<GatewayLogin, Failure> {
        let target = hub.target()?;
        let current = Current { api: Api::polling(&target)?, stored: target.identity, renewed: None };
        Ok(GatewayLogin { hub, current: Mutex::new(current) })
    }

    pub fn api(&self) -> Api {
        self.current.lock().api.clone()
    }

    /// Reads the kubeconfig again. A new credential in it replaces a renewed one.
    pub fn reload(&self) -> Result<(), Failure> {
        let target = self.hub.target()?;
        let mut current = self.current.lock();
        let renewed = current.renewed.clone().filter(|_| current.stored == target.identity);
        current.switch(target, renewed)
    }

    /// Renews the certificate whenever that is due, and keeps the hub informed of the certificate for callers.
    pub async fn maintain(&self, name: &str, tls: Option<Validity>) {
        tokio::join!(self.keep_renewing(name), self.keep_reporting(name, tls));
    }

    async fn keep_renewing(&self, name: &str) {
        let mut pause = PAUSE_MIN;
        let mut last_problem = None;
        loop {
            let problem = self.renew_if_due(name).await.err().map(|error| format!("{error:#}"));
            if problem.is_some() && problem != last_problem {
                tracing::warn!(problem, "the gateway's certificate is not renewed; trying again");
            }
            let has_expired = self.validity().is_some_and(|validity| validity.ends_ms <= now().0);
            let longest = if has_expired { EXPIRED_PAUSE_MAX } else { PAUSE_MAX };
            pause = if problem.is_some() { (pause * 2).min(longest) } else { PAUSE_MIN };
            last_problem = problem;
            sleep(pause).await;
        }
    }

    async fn renew_if_due(&self, name: &str) -> anyhow::Result<()> {
        let is_due = || self.validity().is_some_and(|validity| validity.is_half_over(now().0));
        if is_due() {
            // `muster up` or an operator may have replaced the file.
            self.reload()?;
        }
        if !is_due() {
            return Ok(());
        }
        let predecessor = self.current.lock().stored.clone();
        let NewKey { key, request } = NewKey::generate()?;
        let body = RenewRequest { request: BASE64_STANDARD.encode(request) };
        let api = self.api();
        let asked = api.call(&routes::RENEW_GATEWAY).name(name).body(&body).ask();
        let login = timeout(RENEWAL_TIMEOUT, asked).await.context("the hub does not answer in time")??;
        let certificate = login.into_typed().certificate.context("the hub's answer has no certificate")?;

        let target = Target { identity: predecessor, ..self.hub.target()? };
        self.current.lock().switch(target, Some((certificate.into_bytes(), key.into_bytes())))?;
        // Without the pause after a failure, a wrong clock would cause a write at the hub every second.
        anyhow::ensure!(!is_due(), "the new certificate is already half over; check this machine's clock");
        tracing::info!("the gateway's certificate is renewed");
        Ok(())
    }

    /// Replicas keep the dates only in memory, so the report is repeated. A hub of an earlier release refuses it.
    async fn keep_reporting(&self, name: &str, tls: Option<Validity>) {
        let Some(tls) = tls else { return };
        let body = GatewayTls { starts_ms: tls.starts_ms, ends_ms: tls.ends_ms };
        let mut pause = PAUSE_MIN;
        loop {
            sleep(pause).await;
            if let Err(failure) =
                self.api().call(&routes::REPORT_GATEWAY_TLS).name(name).body(&body).ask().await
            {
                tracing::debug!(%failure, "the hub has not taken the dates of --tls-cert");
            }
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Returns `None` for a token or a plugin.
    fn validity(&self) -> Option<Validity> {
        let current = self.current.lock();
        let (certificate, _) = current.renewed.as_ref().or(current.stored.as_ref())?;
        Validity::of_pem(certificate)
    }
}

impl Current {
    fn switch(&mut self, target: Target, renewed: Option<Identity>) -> Result<(), Failure> {
        let stored = target.identity.clone();
        let identity = renewed.clone().or_else(|| stored.clone());
        let api = self.api.reloaded(&Target { identity, ..target })?;
        *self = Current { api, stored, renewed };
        Ok(())
    }
}
