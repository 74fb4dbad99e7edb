//! Verifies the signatures of ID tokens (RFC 7515, 7518) with the keys that their provider publishes.
//!
//! Keys are fetched when a token fits none of them, and in the background once they are a minute old. Known keys stay in use
//! while the provider is down.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use aws_lc_rs::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use muster_kubeapi::access::OidcProvider;
use parking_lot::Mutex;
use reqwest::{Certificate, Client, Url};
use serde_json::Value;
use tokio::time::Instant;

const KEYS_AGE_MAX: Duration = Duration::from_secs(60);
/// Minimum interval between fetches, so that invalid tokens cannot flood the provider.
const FETCH_INTERVAL: Duration = Duration::from_secs(1);
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
const DOCUMENT_MAX_BYTES: usize = 1 << 20;

/// A JSON Web Token whose signature is not verified yet.
pub struct IdToken<'a> {
    pub claims: Value,
    header: Value,
    signed: &'a str,
    signature: Vec<u8>,
}

/// The cached keys of the provider. Clones share them.
#[derive(Clone, Default)]
pub struct ProviderKeys {
    last: Arc<Mutex<Option<Arc<Fetched>>>>,
    fetching: Arc<tokio::sync::Mutex<()>>,
}

struct Fetched {
    provider: OidcProvider,
    began: Instant,
    /// The keys of the last successful fetch.
    keys: Vec<Value>,
    succeeded: bool,
}

impl IdToken<'_> {
    pub fn parse(text: &str) -> Option<IdToken<'_>> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let json = |part| serde_json::from_slice(&decode(part)?).ok();
        Some(IdToken { claims: json(claims)?, header: json(header)?, signed, signature: decode(signature)? })
    }

    /// Only asymmetric algorithms count, and only with a key of their type.
    fn is_signed_by(&self, key: &Value) -> bool {
        let agrees = |field: &str| {
            key[field].is_null() || self.header[field].is_null() || key[field] == self.header[field]
        };
        if !agrees("kid") || !agrees("alg") || key["use"] == "enc" || !self.header["crit"].is_null() {
            return false;
        }
        let (message, part) =
            (self.signed.as_bytes(), |name: &str| key[name].as_str().and_then(decode).unwrap_or_default());
        let modulus = || part("n").into_iter().skip_while(|byte| *byte == 0).collect();
        let rsa = |scheme| {
            RsaPublicKeyComponents { n: modulus(), e: part("e") }
                .verify(scheme, message, &self.signature)
                .is_ok()
        };
        let point = || [vec![4], part("x"), part("y")].concat();
        let curve = |scheme| UnparsedPublicKey::new(scheme, point()).verify(message, &self.signature).is_ok();
        match (key["kty"].as_str().unwrap_or_default(), self.header["alg"].as_str().unwrap_or_default()) {
            ("RSA", "RS256") => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            ("RSA", "RS384") => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            ("RSA", "RS512") => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            ("RSA", "PS256") => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            ("EC", "ES256") => curve(&signature::ECDSA_P256_SHA256_FIXED),
            ("EC", "ES384") => curve(&signature::ECDSA_P384_SHA384_FIXED),
            _ => false,
        }
    }
}

impl ProviderKeys {
    /// Whether a known key signed the token. Does not wait for the provider.
    pub fn knows(&self, provider: &OidcProvider, token: &IdToken<'_>) -> bool {
        let Some(known) = self.last_of(provider) else { return false };
        if known.began.elapsed() > KEYS_AGE_MAX
            && let Ok(turn) = Arc::clone(&self.fetching).try_lock_owned()
        {
            let (keys, provider) = (self.clone(), provider.clone());
            tokio::spawn(async move {
                keys.fetch(&provider).await;
                drop(turn);
            });
        }
        known.keys.iter().any(|key| token.is_signed_by(key))
    }

    /// Waits for a fetch that begins after this call. Concurrent callers share it. Returns whether it succeeded.
    pub async fn refresh(&self, provider: &OidcProvider) -> bool {
        let asked = Instant::now();
        let _turn = self.fetching.lock().await;
        let fetched = match self.last_of(provider) {
            Some(last) if last.began >= asked => last,
            last => {
                tokio::time::sleep_until(last.map_or(asked, |last| last.began + FETCH_INTERVAL)).await;
                self.fetch(provider).await
            }
        };
        fetched.succeeded
    }

    fn last_of(&self, provider: &OidcProvider) -> Option<Arc<Fetched>> {
        self.last.lock().clone().filter(|last| last.provider == *provider)
    }

    async fn fetch(&self, provider: &OidcProvider) -> Arc<Fetched> {
        let began = Instant::now();
        let (keys, succeeded) = match discover_keys(provider).await {
            Ok(keys) => (keys, true),
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(issuer = provider.issuer, error, "the OIDC provider's keys were not fetched");
                (self.last_of(provider).map(|last| last.keys.clone()).unwrap_or_default(), false)
            }
        };
        let fetched = Arc::new(Fetched { provider: provider.clone(), began, keys, succeeded });
        *self.last.lock() = Some(Arc::clone(&fetched));
        fetched
    }
}

/// Reads the provider's discovery document, and the keys that it points to.
pub async fn discover_keys(provider: &OidcProvider) -> anyhow::Result<Vec<Value>> {
    let address = format!("{}/.well-known/openid-configuration", provider.issuer.trim_end_matches('/'));
    let discovery = get(provider, &address).await?;
    ensure!(discovery["issuer"] == provider.issuer, "the provider calls itself {}", discovery["issuer"]);
    let keys =
        get(provider, discovery["jwks_uri"].as_str().context("the provider names no jwks_uri")?).await?;
    keys["keys"].as_array().cloned().context("the provider's jwks_uri has no keys")
}

async fn get(provider: &OidcProvider, address: &str) -> anyhow::Result<Value> {
    let url = Url::parse(address).ok().filter(|url| url.scheme() == "https");
    let url = url.with_context(|| format!("{address:?} must be an https URL"))?;
    let mut client = Client::builder().timeout(FETCH_TIMEOUT).redirect(reqwest::redirect::Policy::none());
    if let Some(authorities) = &provider.certificate_authority {
        client = client.tls_certs_only(Certificate::from_pem_bundle(authorities.as_bytes())?);
    }
    if matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]")) {
        client = client.no_proxy();
    }
    let (mut response, mut body) = (client.build()?.get(url).send().await?.error_for_status()?, Vec::new());
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        ensure!(body.len() <= DOCUMENT_MAX_BYTES, "{address} has more than {DOCUMENT_MAX_BYTES} bytes");
    }
    serde_json::from_slice(&body).with_context(|| format!("{address} is not JSON"))
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text).ok()
}
