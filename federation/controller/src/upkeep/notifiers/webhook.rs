//! Posts one message, signed as Standard Webhooks (standardwebhooks.com) describes.
//!
//! A URL can be a secret, and so can an answer's body. Neither appears in the reason of a failure.

use std::collections::BTreeMap;
use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use muster_core::State;
use muster_kubeapi::kinds::secret_data;
use muster_model::{Key, NotifierFormat, NotifierSpec, kinds};
use reqwest::{Client, Url};

use super::message::Message;
use crate::clock::now;
use crate::config::{Allowed, client_for};
use crate::secrets::Vault;

const PATIENCE: Duration = Duration::from_secs(10);

/// The reason why a message was not accepted, with the next step.
#[derive(Debug, PartialEq, Eq)]
pub enum Failure {
    /// A later try may succeed.
    Transient(String),
    /// The webhook has refused this message.
    Final(String),
}

/// The connection of one Notifier.
pub struct Webhook {
    vault: Vault,
    allowed: Allowed,
    /// The client for the last URL.
    client: Option<(Url, Client)>,
}

/// The receiver of a message.
struct Target {
    url: Url,
    signing_key: Option<Vec<u8>>,
}

impl Webhook {
    pub fn new(vault: Vault, allowed: Allowed) -> Webhook {
        Webhook { vault, allowed, client: None }
    }

    /// Makes one try.
    pub async fn post(
        &mut self,
        state: &State,
        notifier: &Key,
        spec: &NotifierSpec,
        id: &str,
        message: &Message,
    ) -> Result<(), Failure> {
        let target = self.target(state, &notifier.namespace, spec).map_err(Failure::Transient)?;
        let body = message.body(spec.format, id).to_string();
        let seconds = now().0 / 1000;
        let client = self.client(&target.url).map_err(not_reached)?;
        let mut request = client.post(target.url).header(CONTENT_TYPE, "application/json");
        request = request.header("webhook-id", id).header("webhook-timestamp", seconds);
        if let Some(key) = &target.signing_key {
            request = request.header("webhook-signature", signature(key, id, seconds, &body));
        }
        outcome(request.body(body).send().await.map_err(not_reached)?.status())
    }

    /// Checks the URL at each try, because the Secret and the list of allowed addresses can change.
    fn target(&self, state: &State, namespace: &str, spec: &NotifierSpec) -> Result<Target, String> {
        let name = spec.secret.as_deref().unwrap_or_default();
        let mut values = BTreeMap::new();
        if spec.secret.is_some() {
            let sealed = state.get(&Key::new(kinds::SECRET, namespace, name));
            let sealed = sealed.ok_or_else(|| format!("the namespace has no Secret {name:?}; create it"))?;
            values = secret_data(&*self.vault.open_object(sealed).map_err(|error| error.to_string())?);
        }
        let missing = |key: &str| format!("Secret {name:?} has no key {key}; add it");
        let address = match &spec.url {
            Some(url) => url.to_string(),
            None => String::from_utf8_lossy(values.get("url").ok_or_else(|| missing("url"))?).into_owned(),
        };
        let url = self.allowed.webhook(&address).map_err(|rule| format!("the URL {rule}"))?;
        let signing_key = values.remove("signingKey").filter(|key| !key.is_empty());
        if signing_key.is_none() && spec.format == NotifierFormat::Json {
            return Err(missing("signingKey"));
        }
        Ok(Target { url, signing_key })
    }

    fn client(&mut self, url: &Url) -> reqwest::Result<Client> {
        if let Some((_, client)) = self.client.as_ref().filter(|(last, _)| last == url) {
            return Ok(client.clone());
        }
        let client = client_for(url, PATIENCE)?;
        self.client = Some((url.clone(), client.clone()));
        Ok(client)
    }
}

fn signature(key: &[u8], id: &str, seconds: u64, body: &str) -> String {
    let signed = format!("{id}.{seconds}.{body}");
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes());
    format!("v1,{}", STANDARD.encode(tag))
}

fn outcome(status: StatusCode) -> Result<(), Failure> {
    let answered = format!("the webhook answered {status}");
    match status.as_u16() {
        200..=299 => Ok(()),
        300..=399 => {
            Err(Failure::Final(format!("{answered}; redirects are not followed, so give the final URL")))
        }
        408 | 429 | 500.. => Err(Failure::Transient(format!("{answered}; check the receiver"))),
        _ => Err(Failure::Final(format!("{answered}; check the URL, the format and the signing key"))),
    }
}

fn not_reached(error: reqwest::Error) -> Failure {
    let error = anyhow::Error::new(error.without_url());
    Failure::Transient(format!("the webhook was not reached: {}; check the receiver", error.root_cause()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_or_failing_webhook_gets_another_try() {
        let is_retried =
            |code| matches!(outcome(StatusCode::from_u16(code).unwrap()), Err(Failure::Transient(_)));
        assert_eq!([204, 307, 404, 429, 503].map(is_retried), [false, false, false, true, true]);
    }
}
