//! One-time join tokens, and the CA pin by which an agent verifies the hub.

use std::process::Command;

use http::{Method, StatusCode};
use muster_e2e::local::{Federation, muster_exe, until};
use muster_proto::federation::Identity as Joined;
use muster_proto::federation::pb::federation_client::FederationClient;
use muster_proto::federation::pb::{ClusterSpec, JoinRequest, Location};
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};
use tonic::Code;

use super::certificates::{Identity, Maker, nobody, pem};
use super::connect::{Port, address, channel};
use super::sessions::Agent;
use super::tokens::is_stored_nowhere;

/// Creates a join token and returns the fields that `muster cluster join` prints.
pub async fn join_token(federation: &Federation, name: &str, ttl_s: u64) -> Value {
    let body = json!({"name": name, "ttlSeconds": ttl_s});
    let reply = federation
        .api()
        .request(Method::POST, "/muster/v1/jointokens", Some(&body))
        .await
        .expect("an answer");
    assert_eq!(reply.status, StatusCode::CREATED, "{}", String::from_utf8_lossy(&reply.body));
    reply.json().expect("a token")
}

/// Joins as an agent does. Returns the signed identity, or the hub's error code and message.
pub async fn join(federation: &Federation, name: &str, token: &str) -> Result<Identity, (Code, String)> {
    // Any replica accepts a join.
    join_at(federation, "controller-3", name, token, &KeyPair::generate().expect("a key")).await
}

async fn join_at(
    federation: &Federation,
    replica: &str,
    name: &str,
    token: &str,
    key: &KeyPair,
) -> Result<Identity, (Code, String)> {
    let csr = CertificateParams::default().serialize_request(key).expect("a request").der().to_vec();
    let location = Location { provider: "onprem".to_owned(), region: "test".to_owned(), zone: None };
    let cluster =
        ClusterSpec { location: Some(location), price_class: 1, backend: 2, ..ClusterSpec::default() };
    let request = JoinRequest {
        token: token.to_owned(),
        name: name.to_owned(),
        csr_der: csr.into(),
        cluster: Some(cluster),
    };
    let ca = Maker::of(federation).ca().to_owned();
    let at = address(federation, replica, Port::Agents);
    let joined = FederationClient::new(channel(&at, &ca, &nobody())).join(request).await;
    let joined = joined.map_err(|status| (status.code(), status.message().to_owned()))?;
    let joined = Joined::try_from(joined.into_inner()).expect("an identity");
    let (certificate, key) = (pem(&joined.certificate_chain[0]), key.serialize_pem());
    Ok(Identity { what: "joined", issued: Some(muster_controller::pki::Issued { certificate, key }) })
}

pub async fn tokens_are_good_once(federation: &Federation) {
    let token = join_token(federation, "probe", 60).await;
    let token = token["token"].as_str().expect("text");
    let refused = |result: Result<Identity, (Code, String)>, why: &str| {
        let (code, message) = result.err().expect("refused");
        assert_eq!(code, Code::PermissionDenied, "{message}");
        assert!(message.contains(why), "{message}");
    };
    refused(join(federation, "imposter", token).await, "another member");
    refused(join(federation, "probe", "guessed").await, "unknown");
    assert!(join(federation, "probe", token).await.is_ok(), "those tries did not use it up");
    refused(join(federation, "probe", token).await, "used");
    let expired = join_token(federation, "probe", 1).await;
    let expires = expired["expiresAt"].as_str().expect("a time").to_owned();
    until("its end", || async { (muster_controller::now().to_string() > expires).then_some(()) }).await;
    refused(join(federation, "probe", expired["token"].as_str().expect("text")).await, "expired");
    for bad in ["", "../up", "UPPER", &"a".repeat(64)] {
        let (code, message) = join(federation, bad, "any").await.err().expect("refused");
        assert!(code == Code::InvalidArgument && message.contains("name"), "{bad}: {message}");
    }
    is_stored_nowhere(federation, token);
}

/// An agent that has missed the answer asks again, with a new request for the same key.
pub async fn a_join_can_be_repeated_with_its_key(federation: &Federation) {
    let line = join_token(federation, "repeated", 600).await;
    let token = line["token"].as_str().expect("text");
    let key = KeyPair::generate().expect("a key");
    let repeat = async |replica: &str, name: &str| join_at(federation, replica, name, token, &key).await;
    let refusal = |result: Result<Identity, (Code, String)>| result.err().map(|(code, _)| code);

    let mut identities = Vec::new();
    for replica in federation.names("controller") {
        identities.push(repeat(&replica, "repeated").await.expect(&replica));
    }
    // Each certificate works, so no repetition has revoked an earlier one.
    for identity in &identities {
        Agent::open(federation, identity, "repeated", 1).await.acknowledged(0).await;
    }

    let denied = Some(Code::PermissionDenied);
    assert_eq!(refusal(join(federation, "repeated", token).await), denied, "with another key");
    assert_eq!(refusal(repeat("controller-1", "onprem-berlin").await), denied, "as another member");
    let api = federation.api();
    let revoked = api.request(Method::POST, "/muster/v1/clusters/repeated/revoke", None).await;
    assert_eq!(revoked.expect("an answer").status, StatusCode::OK);
    assert_eq!(refusal(repeat("controller-1", "repeated").await), denied, "after a revocation");
    let deleted = api.request(Method::DELETE, "/apis/muster.sh/v1alpha1/clusters/repeated", None).await;
    assert_eq!(deleted.expect("an answer").status, StatusCode::OK);
    assert_eq!(refusal(repeat("controller-1", "repeated").await), denied, "after a deletion");
}

/// An agent reveals nothing to a hub that does not match its pin.
pub async fn the_agent_checks_the_pin(federation: &Federation) {
    let state = tempfile::tempdir().expect("a folder");
    let line = join_token(federation, "pinned", 60).await;
    let text = |key: &str| line[key].as_str().unwrap_or_else(|| panic!("{key} in {line}")).to_owned();
    let entry = state.path().join("entry.yaml");
    let yaml = "name: pinned\nlocation: {provider: onprem, region: test}\npriceClass: onPrem\nbackend: simulated\nnodes: []\n";
    std::fs::write(&entry, yaml).expect("written");
    let wrong_pin = format!("sha256:{}", "0".repeat(64));
    let mut agent = Command::new(muster_exe());
    agent.args([
        "agent",
        "--name",
        "pinned",
        "--join",
        &text("url"),
        "--ca-pin",
        &wrong_pin,
        "--members-entry",
    ]);
    agent.arg(&entry).arg("--state").arg(state.path().join("state")).env("MUSTER_JOIN_TOKEN", text("token"));
    let output =
        tokio::task::spawn_blocking(move || agent.output()).await.expect("no panic").expect("it starts");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "{said}");
    assert!(said.contains("pinned authority"), "{said}");
    assert!(join(federation, "pinned", &text("token")).await.is_ok(), "the token was not shown to that hub");
}
