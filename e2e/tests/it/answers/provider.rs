//! The two documents of an OpenID Connect provider that the hub reads before it accepts the provider's settings.

use std::sync::Arc;

use axum::Router;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls_pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// Serves a provider on loopback until the test's runtime ends. Returns the settings for the hub.
pub async fn start() -> Value {
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = config.with_single_cert(vec![identity.cert.der().clone()], key).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("https://{}", listener.local_addr().unwrap());

    // One text serves as both the discovery document and the key set.
    let document = json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys"), "keys": []}).to_string();
    let router = Router::new().fallback(move || std::future::ready(document.clone()));
    tokio::spawn(serve(listener, TlsAcceptor::from(Arc::new(config)), router));
    json!({
        "issuer": issuer,
        "audience": "hub",
        "usernameClaim": "sub",
        "groupsClaim": "groups",
        "prefix": "oidc:",
        "certificateAuthority": identity.cert.pem(),
    })
}

async fn serve(listener: TcpListener, tls: TlsAcceptor, router: Router) {
    while let Ok((tcp, _)) = listener.accept().await {
        let handshake = tls.accept(tcp);
        let service = TowerToHyperService::new(router.clone());
        tokio::spawn(async move {
            let Ok(stream) = handshake.await else { return };
            let builder = Builder::new(TokioExecutor::new());
            let _closed = builder.serve_connection(TokioIo::new(stream), service).await;
        });
    }
}
