//! The scenario of the hub: replicas, users, keys and the audit log, at first whole and then without one replica.

use base64::prelude::{BASE64_STANDARD, Engine};
use http::Method;
use serde_json::{Value, json};

use super::recorder::{Recorder, any_has, items};
use super::{catalog, provider};

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_the_hub_keep_their_fields() {
    let mut recorder = Recorder::start(3);
    compare_schema_with_router(&mut recorder).await;
    show_replicas(&mut recorder).await;
    manage_users(&mut recorder).await;
    recorder.post("batch", &json!({"requests": []})).await;
    set_provider(&mut recorder).await;
    rotate_sealing_key(&mut recorder).await;
    read_audit_log(&mut recorder).await;
    recorder.verb("chaos pause site --for 1s").await;
    lose_replica(&mut recorder).await;
    recorder.finish("hub");
}

async fn compare_schema_with_router(recorder: &mut Recorder) {
    let document = recorder.get("openapi").await;
    assert_eq!(
        catalog::described_routes(&document),
        catalog::routes(),
        "`muster_api::routes` differs from the router"
    );
}

async fn show_replicas(recorder: &mut Recorder) {
    // A replica knows the leader and the offset of its clock only a moment after its start.
    let knows_clock = |replica: &Value| replica["clockOffMs"].is_number();
    let is_whole = |hub: &Value| hub["leader"].is_string() && items(&hub["replicas"]).iter().all(knows_clock);
    recorder.wait_for_route("replicas", is_whole).await;
    recorder.wait_for_verb("replicas", is_whole).await;
    let has_lease = |status: &Value| any_has(&status["members"], "/status/lease");
    recorder.wait_for_verb("status", |status| is_whole(&status["hub"]) && has_lease(status)).await;
    recorder.wait_for_route("replica", |replica| replica["leader"].is_string() && knows_clock(replica)).await;
    recorder.get("replica/identity").await;
    recorder.get("job-counts").await;

    let is_agreed = |upgrade: &Value| upgrade["possibleLevel"] == upgrade["featureLevel"];
    recorder.wait_for_route("upgrade", is_agreed).await;
    recorder.wait_for_verb("upgrade status", is_agreed).await;
    recorder.wait_for_verb("upgrade finish", is_agreed).await;
    recorder.wait_for_post("upgrade/finish").await;
}

async fn manage_users(recorder: &mut Recorder) {
    let key = rcgen::KeyPair::generate().unwrap();
    let request = rcgen::CertificateParams::default().serialize_request(&key).unwrap();
    let request = BASE64_STANDARD.encode(request.der());
    recorder.post("jointokens", &json!({"name": "new"})).await;
    recorder.post("kubeconfig", &json!({"request": request})).await;
    recorder.post("credentials", &json!({"user": "ada", "groups": ["vision"], "request": request})).await;
    let token = recorder.post("credentials", &json!({"user": "bob"})).await;
    recorder.post("users/disable", &json!({"user": "bob"})).await;
    recorder.get("credentials").await;
    recorder.verb("user list").await;
    recorder.post("users/enable", &json!({"user": "bob"})).await;
    let path = format!("/muster/v1/credentials/{}", token["id"].as_str().unwrap());
    recorder.send(&Method::DELETE, &path, None).await;
}

async fn set_provider(recorder: &mut Recorder) {
    let settings = provider::start().await;
    recorder.send(&Method::PUT, "/muster/v1/oidc", Some(&settings)).await;
    recorder.get("oidc").await;
    recorder.send(&Method::DELETE, "/muster/v1/oidc", None).await;
}

async fn rotate_sealing_key(recorder: &mut Recorder) {
    let key_file = recorder.federation.dir.join("keys/secrets.key");
    // The rotation takes the newer key, so the other one stays unused.
    for _ in 0..2 {
        recorder.run(&format!("secrets add-key --file {}", key_file.display())).await;
    }
    let all_have_keys =
        |secrets: &Value| items(&secrets["replicas"]).iter().all(|it| it["keys"][2].is_string());
    recorder.wait_for_route("secrets", all_have_keys).await;
    recorder.wait_for_verb("secrets status", all_have_keys).await;
    recorder.wait_for_post("secrets/rotate").await;
}

async fn read_audit_log(recorder: &mut Recorder) {
    // A refused change has a record with other fields set.
    let api = recorder.federation.api();
    let reply = api.request(Method::POST, "/muster/v1/clusters/unknown/revoke", None).await.unwrap();
    assert!(reply.status.is_client_error());
    recorder.wait_for_route("audit?after=0&limit=1000", |audit| any_has(&audit["records"], "/refused")).await;
    recorder.verb("audit -A").await;
    recorder.verb("audit tail --last 1000").await;
    recorder.wait_for_route("audit/verify", |verdict| verdict["whole"] == true).await;
    recorder.wait_for_verb("audit verify", |verdict| verdict["whole"] == true).await;
    recorder.get("audit/check?audit=1&ledger=0").await;
    recorder.wait_for_route("history/audit", |offer| any_has(&offer["segments"], "/segment")).await;
}

async fn lose_replica(recorder: &mut Recorder) {
    let leader = recorder.federation.leader().await;
    let follower = if leader == "controller-3" { "controller-2" } else { "controller-3" };
    recorder.use_context("muster-1");
    // The hub refuses the fault while the other follower is slow to answer.
    recorder.wait_for_verb(&format!("chaos kill {follower} --for 30m --context muster-1"), |_| true).await;
    recorder.wait_for_route(&format!("replicas/{follower}/faults"), |orders| any_has(orders, "/id")).await;

    let has_lost =
        |hub: &Value| items(&hub["replicas"]).iter().any(|replica| replica["role"] == "unreachable");
    recorder.wait_for_route("replicas", has_lost).await;
    recorder.wait_for_verb("replicas --context muster-1", has_lost).await;
    recorder.wait_for_route("upgrade", |upgrade| upgrade["possibleLevel"].is_null()).await;
    recorder.wait_for_route("audit/verify", |verdict| any_has(&verdict["replicas"], "/error")).await;
    recorder.wait_for_route("secrets", |secrets| any_has(&secrets["replicas"], "/keys")).await;

    // The rotation cannot pass its first step without the lost replica.
    recorder.post("authority/rotate", &json!({})).await;
    let is_waiting = |authority: &Value| any_has(&authority["waitingFor"], "/name");
    recorder.wait_for_route("authority", is_waiting).await;
    recorder.wait_for_verb("ca status --context muster-1", is_waiting).await;
}
