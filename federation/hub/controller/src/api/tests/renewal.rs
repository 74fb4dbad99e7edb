//! Tests of the renewal of gateways' certificates.

use axum::body::Body;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::Request;
use muster_kubeapi::access::{GATEWAYS, INSTALLED_GATEWAY, Identity, MASTERS};
use muster_model::{DurationMs, TimeMs};
use serde_json::json;

use super::world::World;
use crate::clock::now;
use crate::identity::listen::Connection;
use crate::identity::peer::{Peer, UserCertificate};
use crate::identity::recovery::RECOVERY_USER;

const RENEW: &str = "POST /muster/v1/gateways/a/certificate";

fn signing_request() -> String {
    let key = rcgen::KeyPair::generate().unwrap();
    BASE64_STANDARD.encode(rcgen::CertificateParams::default().serialize_request(&key).unwrap().der())
}

fn unlisted(user: &str, group: &str) -> UserCertificate {
    let identity = Identity { name: user.to_owned(), groups: vec![group.to_owned()] };
    UserCertificate { identity, record: None, not_after: now().plus(DurationMs::HOUR) }
}

async fn code(world: &World, certificate: &UserCertificate, line: &str) -> u16 {
    let (method, path) = line.split_once(' ').unwrap();
    let connection = Connection { peer: Some(Peer::User(certificate.clone())) };
    let head = Request::builder().method(method).uri(path).extension(connection);
    let body = Body::from(json!({"request": signing_request()}).to_string());
    world.send(head.body(body).unwrap()).await.code.as_u16()
}

#[tokio::test]
async fn an_expired_certificate_only_renews_and_only_while_its_record_is_prolonged() {
    let world = World::with_dana("view").await;
    let asked = json!({"user": "gate", "groups": [GATEWAYS], "request": signing_request()});
    let id = world.ask("POST", "/muster/v1/credentials", asked.to_string()).await.text("/id");
    let valid = UserCertificate { record: Some(id.clone()), ..unlisted("gate", GATEWAYS) };
    let expired = UserCertificate { not_after: TimeMs(1_000), ..valid.clone() };
    assert_eq!(code(&world, &expired, RENEW).await, 401);
    assert_eq!(code(&world, &valid, RENEW).await, 201);
    assert_eq!(code(&world, &expired, RENEW).await, 201);
    for line in ["GET /api", "POST /muster/v1/gateways/certificate/report", "POST /muster/v1/modelkeys"] {
        assert_eq!(code(&world, &expired, line).await, 401, "{line}");
    }
    assert_eq!(world.ask("DELETE", &format!("/muster/v1/credentials/{id}"), "").await.code, 200);
    assert_eq!(code(&world, &valid, RENEW).await, 401);
    assert_eq!(code(&world, &expired, RENEW).await, 401);
}

#[tokio::test]
async fn only_gateways_renew() {
    let world = World::with_dana("view").await;
    for (user, group) in [("dana", "vision"), (RECOVERY_USER, MASTERS), ("petra", MASTERS)] {
        assert_eq!(code(&world, &unlisted(user, group), RENEW).await, 403, "{user}");
    }
    let installed = unlisted(INSTALLED_GATEWAY, GATEWAYS);
    for _ in 0..2 {
        assert_eq!(code(&world, &installed, RENEW).await, 201);
    }
    assert_eq!(world.get("/muster/v1/credentials").await.json()["credentials"].as_array().unwrap().len(), 1);
    let user = json!({"user": INSTALLED_GATEWAY}).to_string();
    assert_eq!(world.ask("POST", "/muster/v1/users/disable", user).await.code, 200);
    assert_eq!(code(&world, &installed, RENEW).await, 401);
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_lets_an_expired_gateway_in_is_caught() {
    let test: fn() = an_expired_certificate_only_renews_and_only_while_its_record_is_prolonged;
    muster_model::mutants::assert_each_is_caught(&[("expired_gateway_may_do_anything", test)]);
}
