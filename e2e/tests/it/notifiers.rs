//! Notifiers deliver Events to webhooks.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use aws_lc_rs::hmac;
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, StatusCode, Uri};
use muster_e2e::local::{Federation, Frozen, Options, until_within};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::terminal::{PATIENCE, Terminal};
use crate::top::{sampled, simulated_job};

const KEY: &str = "a key of the test";
/// The pause that the webhook `busy` asks for at its first message. It is longer than the hub's own first pause.
const ASKED_PAUSE: Duration = Duration::from_secs(3);

/// A server with webhooks below `/hooks`.
#[derive(Clone, Default)]
struct Receiver(Arc<Mutex<Mailbox>>);

#[derive(Default)]
struct Mailbox {
    is_down: bool,
    posts: Vec<Post>,
}

#[derive(Clone, Debug)]
struct Post {
    path: String,
    headers: HeaderMap,
    body: String,
    is_accepted: bool,
    at: Instant,
}

impl Receiver {
    /// Returns the server and its address.
    async fn start() -> (Receiver, String) {
        let receiver = Receiver::default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        let router = axum::Router::new().fallback(receive).with_state(receiver.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        (receiver, base)
    }

    fn posts(&self, path: &str) -> Vec<Post> {
        self.0.lock().unwrap().posts.iter().filter(|post| post.path == path).cloned().collect()
    }

    /// Waits until a webhook has accepted a message with these words.
    async fn wait_for(&self, hook: &str, words: &str) -> Post {
        until_within(PATIENCE, &format!("{words} at {hook}"), || async {
            let mut posts = self.posts(&format!("/hooks/{hook}")).into_iter();
            posts.find(|post| post.is_accepted && post.body.contains(words))
        })
        .await
    }
}

impl Post {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }

    fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }

    fn signature_by(&self, key: &str) -> String {
        let signed =
            format!("{}.{}.{}", self.header("webhook-id"), self.header("webhook-timestamp"), self.body);
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), signed.as_bytes());
        format!("v1,{}", BASE64_STANDARD.encode(tag))
    }

    /// Whether the header is exactly this key's signature.
    fn is_signed_with(&self, key: &str) -> bool {
        self.header("webhook-signature") == self.signature_by(key)
    }
}

async fn receive(State(receiver): State<Receiver>, uri: Uri, headers: HeaderMap, body: String) -> Response {
    let mut mailbox = receiver.0.lock().unwrap();
    let mut post =
        Post { path: uri.path().to_owned(), headers, body, is_accepted: false, at: Instant::now() };
    let is_first = mailbox.posts.iter().all(|earlier| earlier.path != post.path);
    let response = match uri.path() {
        "/hooks/moved" => Redirect::temporary("/other").into_response(),
        "/hooks/busy" if is_first => {
            (StatusCode::TOO_MANY_REQUESTS, [("retry-after", ASKED_PAUSE.as_secs().to_string())])
                .into_response()
        }
        "/hooks/by-text" if !post.is_signed_with(&standard_key()) => StatusCode::UNAUTHORIZED.into_response(),
        _ if mailbox.is_down => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        _ => StatusCode::NO_CONTENT.into_response(),
    };
    post.is_accepted = response.status().is_success();
    mailbox.posts.push(post);
    response
}

/// Returns [`KEY`] as Standard Webhooks writes it.
fn standard_key() -> String {
    format!("whsec_{}", BASE64_STANDARD.encode(KEY))
}

#[tokio::test(flavor = "multi_thread")]
async fn chosen_events_reach_allowed_webhooks() {
    let (receiver, base) = Receiver::start().await;
    let mut options = sampled();
    options.env.push(("MUSTER_NOTIFIER_URLS".to_owned(), format!("{base}/hooks")));
    let federation = Federation::start_in_memory(&options);
    let Some(shell) = Terminal::new(&federation).await else { return };
    shell.wait_for("admin", "muster upgrade finish && echo finished", "finished").await;
    create_notifiers(&shell, &base).await;
    jobs_are_told_to_their_team(&shell, &receiver).await;
    other_addresses_are_not_reached(&shell, &receiver).await;
    a_standard_key_suits_both_kinds_of_receiver(&receiver).await;
    pauses_are_kept(&receiver).await;
    a_new_leader_goes_on_at_the_cursor(&shell, &receiver, &federation).await;
    a_job_above_its_cost_limit_is_told_once(&shell, &receiver).await;
    idle_jobs_budgets_and_game_days_are_told(&shell, &receiver).await;
    let _frozen = Frozen::freeze(&federation, "simulated_members");
    assert_eq!(receiver.wait_for("fleet", "MemberLost").await.json()["object"]["name"], "sim-001");
    for post in receiver.posts("/hooks/team") {
        assert_eq!(post.json()["object"]["namespace"], "vision", "{post:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_outputs_reach_a_webhook() {
    let (receiver, base) = Receiver::start().await;
    let folder = tempfile::tempdir().unwrap();
    let store = folder.path().join("store.json");
    std::fs::write(&store, r#"{"namespaceMib": 1}"#).unwrap();
    let args = vec!["--controllers=1".to_owned(), format!("--store-config={}", store.display())];
    let env = vec![("MUSTER_NOTIFIER_URLS".to_owned(), format!("{base}/hooks"))];
    let federation = Federation::start(&Options { args, env, ..Options::steady() });
    let Some(shell) = Terminal::new(&federation).await else { return };
    shell.wait_for("admin", "muster upgrade finish && echo finished", "finished").await;
    let key = format!("kubectl create secret generic key --from-literal 'signingKey={KEY}'");
    shell.ok("admin", &key, "").await;
    let spec = json!({"url": format!("{base}/hooks/files"), "secretName": "key", "events": ["Outputs"]});
    apply(&shell, "default", &own_kind("Notifier", "files", &spec)).await;

    let run = "muster run --name big -- sh -c 'head -c 2000000 /dev/urandom > $MUSTER_OUTPUT/weights'";
    shell.refused("admin", run, "not all of its outputs").await;
    let post = receiver.wait_for("files", "OutputsNotStored").await;
    assert_eq!(post.json()["object"]["name"], "big");
    assert!(post.body.contains("store.namespaceMib"), "{post:?}");
}

async fn apply(shell: &Terminal, namespace: &str, object: &Value) {
    shell.write("object", &object.to_string());
    shell.ok("admin", &format!("muster apply -n {namespace} -f object"), "created").await;
}

fn own_kind(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "muster.sh/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// Returns a Job that ends after this many seconds.
fn short_job(name: &str, seconds: &str) -> Value {
    let mut job = simulated_job(name, "90");
    job["spec"]["backoffLimit"] = json!(0);
    job["spec"]["template"]["metadata"]["annotations"]["muster.sh/simulated-seconds"] = json!(seconds);
    job
}

async fn wait_for_status(shell: &Terminal, notifier: &str, words: &str) {
    let fields = "delivered {.status.delivered}, dropped {.status.dropped}: {.status.failure}.";
    shell
        .wait_for(
            "admin",
            &format!("kubectl -n vision get notifier {notifier} -o jsonpath='{fields}'"),
            words,
        )
        .await;
}

async fn create_notifiers(shell: &Terminal, base: &str) {
    let setup = format!(
        "for n in vision muster-system; do kubectl create namespace $n; \
         kubectl -n $n create secret generic key --from-literal 'signingKey={KEY}'; done; \
         kubectl -n vision create secret generic chat --from-literal url={base}/hooks/chat; \
         kubectl -n vision create secret generic outside --from-literal url={base}/other"
    );
    shell.ok("admin", &setup, "").await;
    let signed = |hook: &str, events: &[&str]| {
        own_kind(
            "Notifier",
            hook,
            &json!({"url": format!("{base}/hooks/{hook}"), "secretName": "key", "events": events}),
        )
    };
    apply(shell, "vision", &signed("team", &["JobCompleted", "JobFailed", "Idle", "Budget"])).await;
    apply(shell, "vision", &signed("moved", &["JobFailed"])).await;
    apply(shell, "muster-system", &signed("fleet", &["JobCompleted", "MemberLost", "GameDay"])).await;
    let standard = format!(
        "kubectl -n vision create secret generic standard --from-literal signingKey={}",
        standard_key()
    );
    shell.ok("admin", &standard, "").await;
    for hook in ["busy", "by-text"] {
        let mut notifier = signed(hook, &["JobCompleted"]);
        notifier["spec"]["secretName"] = json!("standard");
        apply(shell, "vision", &notifier).await;
    }
    for name in ["paced-1", "paced-2"] {
        let spec =
            json!({"format": "Slack", "url": format!("{base}/hooks/paced"), "events": ["JobCompleted"]});
        apply(shell, "vision", &own_kind("Notifier", name, &spec)).await;
    }
    for name in ["chat", "outside"] {
        let spec = json!({"format": "Slack", "secretName": name, "events": ["JobFailed"]});
        apply(shell, "vision", &own_kind("Notifier", name, &spec)).await;
    }
}

async fn jobs_are_told_to_their_team(shell: &Terminal, receiver: &Receiver) {
    apply(shell, "default", &short_job("foreign", "1")).await;
    receiver.wait_for("fleet", "foreign").await;
    apply(shell, "vision", &short_job("done", "1")).await;
    let done = receiver.wait_for("team", "JobCompleted").await;
    assert_eq!(done.json()["object"]["name"], "done", "{done:?}");
    assert!(done.is_signed_with(KEY) && !done.is_signed_with("another key"));

    // The member refuses this job with a message that quotes the annotation.
    apply(shell, "vision", &short_job("marked", "<!channel>")).await;
    assert!(receiver.wait_for("team", "JobFailed").await.body.contains("<!channel>"));
    let chat = receiver.wait_for("chat", "Job vision/marked: Failed").await.body;
    assert!(chat.contains("&lt;!channel&gt;") && !chat.contains('<'), "{chat}");
    wait_for_status(shell, "team", "delivered 2, dropped 0: .").await;
}

async fn other_addresses_are_not_reached(shell: &Terminal, receiver: &Receiver) {
    wait_for_status(shell, "moved", "delivered 0, dropped 1: the webhook answered 307").await;
    wait_for_status(shell, "outside", "delivered 0, dropped 0: the URL is not allowed").await;
    assert!(receiver.posts("/other").is_empty());
}

async fn a_standard_key_suits_both_kinds_of_receiver(receiver: &Receiver) {
    let post = receiver.wait_for("busy", "JobCompleted").await;
    let signatures: Vec<&str> = post.header("webhook-signature").split(' ').collect();
    assert_eq!(signatures, [post.signature_by(&standard_key()), post.signature_by(KEY)]);
    receiver.wait_for("by-text", "JobCompleted").await;
}

async fn pauses_are_kept(receiver: &Receiver) {
    for (path, pause) in [("/hooks/busy", ASKED_PAUSE), ("/hooks/paced", Duration::from_secs(1))] {
        let two_posts = || async { Some(receiver.posts(path)).filter(|posts| posts.len() >= 2) };
        let posts = until_within(PATIENCE, path, two_posts).await;
        assert!(posts[1].at - posts[0].at >= pause, "{posts:?}");
    }
}

async fn a_new_leader_goes_on_at_the_cursor(shell: &Terminal, receiver: &Receiver, federation: &Federation) {
    receiver.0.lock().unwrap().is_down = true;
    apply(shell, "vision", &short_job("late", "1")).await;
    wait_for_status(shell, "team", "delivered 2, dropped 0: the webhook answered 503").await;
    assert!(federation.signal(&federation.leader().await, Signal::SIGKILL));
    receiver.0.lock().unwrap().is_down = false;
    wait_for_status(shell, "team", "delivered 3, dropped 0: .").await;
    let posts = receiver.posts("/hooks/team");
    let ids: BTreeSet<&str> = posts.iter().map(|post| post.header("webhook-id")).collect();
    assert_eq!(ids.len(), 3, "all tries of a message have one id: {posts:?}");
    assert_eq!(posts.iter().filter(|post| post.body.contains("\"done\"")).count(), 1);
}

async fn a_job_above_its_cost_limit_is_told_once(shell: &Terminal, receiver: &Receiver) {
    for name in ["first", "second"] {
        apply(shell, "vision", &own_kind("Placement", name, &json!({"maxHourlyCost": "1000"}))).await;
        let mut job = simulated_job(name, "90");
        job["metadata"]["annotations"] = json!({"muster.sh/placement": name});
        apply(shell, "vision", &job).await;
        shell.wait_for("admin", &format!("muster why {name} -n vision"), "runs on").await;
        let patch = json!({"spec": {"maxHourlyCost": "0.01"}});
        let lower = format!("kubectl -n vision patch placement {name} --type merge -p '{patch}'");
        shell.ok("admin", &lower, "patched").await;
        let message = receiver.wait_for("team", &format!(r#""name":"{name}""#)).await.json();
        assert_eq!(
            (&message["type"], &message["reason"]),
            (&json!("Budget"), &json!("MaxHourlyCostExceeded"))
        );
    }
    // The check that found the second job has seen the first one again.
    let posts = receiver.posts("/hooks/team");
    assert_eq!(posts.iter().filter(|post| post.body.contains("MaxHourlyCostExceeded")).count(), 2);
    shell.ok("admin", "muster cancel first second -n vision", "").await;
}

async fn idle_jobs_budgets_and_game_days_are_told(shell: &Terminal, receiver: &Receiver) {
    let rule = json!({"window": "2s", "startupGrace": "0s"});
    apply(shell, "vision", &own_kind("IdlePolicy", "all", &rule)).await;
    apply(shell, "vision", &simulated_job("asleep", "0")).await;
    assert_eq!(receiver.wait_for("team", "IdleWarning").await.json()["object"]["name"], "asleep");
    // The earlier jobs have used this Budget up, so it would have kept that job from starting.
    apply(shell, "vision", &own_kind("Budget", "month", &json!({"monthlyLimit": "0.001"}))).await;
    shell.ok("admin", "muster cancel asleep -n vision", "").await;
    assert_eq!(receiver.wait_for("team", "BudgetExhausted").await.json()["type"], "Budget");

    let day = json!({"faults": [{"kind": "drain", "for": "1s", "targets": {"members": {"names": ["sim-001"]}}}],
        "limits": {"members": 1, "replicas": 1, "duration": "20m"}});
    apply(shell, "vision", &own_kind("GameDay", "drill", &day)).await;
    let hash = "$(muster gameday plan drill -o json | grep planHash | cut -d '\"' -f 4)";
    shell
        .wait_for("admin", &format!("muster gameday run drill --plan-hash {hash} && echo begun"), "begun")
        .await;
    receiver.wait_for("fleet", "GameDayStarted").await;
    receiver.wait_for("fleet", "GameDayEnded").await;
}
