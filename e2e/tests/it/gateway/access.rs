//! The rights of callers, gateways and members.

use std::time::{Duration, Instant};

use muster_e2e::local::Frozen;
use muster_e2e::local::web::Caller;

use super::world::{OpenEcho, World};

async fn assert_status(caller: &Caller, status: &str) -> String {
    let answer = caller.ask("/head?a=b", None).await;
    assert!(answer.starts_with(status), "{answer}");
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_need_the_right_to_a_service_and_lose_it_within_five_seconds() {
    let Some(world) = World::new(1).await else { return };
    world.start_pod("one", "onprem-berlin").await;
    let gateway = world.federation.ready["gateway"].as_str().unwrap();
    let caller = |service: &str, token: &str| Caller::new(&format!("{gateway}/default/{service}"), token);
    world.run("kubectl create namespace other").await;
    let stranger = world.token("other", "eve", "admin").await;
    let viewer = world.token("default", "vera", "view").await;
    let token = world.token("default", "dana", "muster:submit").await;
    for (token, status) in [("", "401"), ("wrong", "401"), (&stranger, "403"), (&viewer, "403")] {
        assert_status(&caller("web", token), status).await;
        assert_status(&caller("absent", token), status).await;
    }
    assert_status(&caller("absent", &token), "404").await;
    let refused = caller("web", "wrong").open("/", Some("unread".into())).await.unwrap();
    assert_eq!(refused.headers()["connection"], "close");
    let list = "kubectl --as system:serviceaccount:other:eve get --raw /muster/v1/services";
    world.shell.ok("admin", list, r#""services":[]"#).await;

    let dana = caller("web", &token);
    let head = assert_status(&dana, "200 /head?a=b").await;
    assert!(!head.contains(&token) && head.contains(r#""x-forwarded-prefix": "/default/web""#), "{head}");
    let open = OpenEcho::open(&dana).await;
    world.run("kubectl delete rolebinding dana").await;
    let revoked = Instant::now();
    open.wait_for_end().await;
    assert_status(&dana, "403").await;
    assert!(revoked.elapsed() < Duration::from_secs(5), "{:?}", revoked.elapsed());

    world.shell.refused("admin", "kubectl annotate service web muster.sh/public=yes", "must be").await;
    world.run("kubectl annotate service web muster.sh/public=true").await;
    caller("web", "").wait_for("200").await;
    let open = OpenEcho::open(&caller("web", "")).await;
    world.run("kubectl annotate service web muster.sh/public-").await;
    open.wait_for_end().await;

    world.run("muster cluster revoke onprem-berlin").await;
    let revoked = Instant::now();
    world.admin.wait_for("503").await;
    // The request has waited 5 s for another replica.
    assert!(revoked.elapsed() < Duration::from_secs(10), "{:?}", revoked.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn known_callers_are_served_for_the_configured_time_while_the_hub_is_away() {
    let Some(world) = World::new(1).await else { return };
    world.start_pod("one", "onprem-berlin").await;
    let (_gateway, url) = world.second_gateway("--hub-grace 15s").await;
    let url = format!("{url}/default/web");
    world.shell.refused("second", "kubectl get pods", "Forbidden").await;
    let known = Caller::new(&url, &world.token("default", "dana", "edit").await);
    let new = Caller::new(&url, &world.token("default", "nina", "edit").await);
    known.wait_for("200").await;
    let open = OpenEcho::open(&known).await;
    let _at_the_first = OpenEcho::open(&world.admin).await;
    world.wait_for_row("the sum of both gateways", |row| row["replicas"][0]["inFlight"] == 2).await;

    let frozen = Frozen::freeze(&world.federation, "controller-1");
    // This refusal takes 10 s.
    assert_status(&new, "503").await;
    assert_status(&known, "200").await;
    open.wait_for_end().await;
    assert_status(&world.admin, "200").await;
    frozen.thaw();
    new.wait_for("200").await;

    world.run("kubectl delete clusterrolebinding second").await;
    world.shell.wait_for("admin", "muster services", "The gateway second does not report").await;
    world.run("muster delete gateway second").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_serves_tls_and_outlasts_a_new_authority() {
    let Some(world) = World::new(1).await else { return };
    world.start_pod("one", "onprem-berlin").await;
    world.shell.refused("admin", "muster gateway --name open --listen 0.0.0.0:0", "unencrypted").await;
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    world.shell.write("cert.pem", &own.cert.pem());
    world.shell.write("key.pem", &own.signing_key.serialize_pem());
    let (_gateway, url) = world.second_gateway("--tls-cert cert.pem --tls-key key.pem").await;
    assert!(url.starts_with("https://"), "{url}");
    let curl = format!(
        "curl -sS --noproxy '*' --cacert cert.pem --oauth2-bearer $(cat hub/pki/admin.token) {url}/default/web"
    );
    assert_eq!(world.run(&curl).await, "one");

    world.run("muster ca rotate").await;
    world.start_pod("two", "onprem-paris").await;
    world.admin.wait_for("200 one").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_declares_a_foreign_port_gets_no_requests_for_it() {
    let Some(world) = World::new(1).await else { return };
    let mut door = super::world::pod("door");
    let container = &mut door["spec"]["containers"][0];
    container["command"] = serde_json::json!(["sleep", "600"]);
    let foreign =
        tokio::net::TcpListener::bind(format!("127.0.0.1:{}", container["ports"][0]["containerPort"]))
            .await
            .unwrap();
    world.apply(&door).await;
    world.wait_for_row("a ready Pod", |row| row["ready"] == 1).await;
    let refusal = muster_e2e::local::until("the agent's refusal", || async {
        Some(world.admin.ask("/", None).await).filter(|answer| answer.contains("own processes do not listen"))
    });
    tokio::select! {
        _ = foreign.accept() => panic!("the gateway has reached another program's port"),
        answer = refusal => assert!(answer.starts_with("503"), "{answer}"),
    }
}
