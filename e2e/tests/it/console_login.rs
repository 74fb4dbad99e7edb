//! The ways into the console, and its demo. `curl` is the browser here; `console_pages` uses a real one.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use muster_e2e::local::{Federation, Options, until, until_within};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::manual::block;
use crate::terminal::{PATIENCE, Terminal};

const MANUAL: &str = "docs/run/console.md";
const SESSION: &str = "/muster/v1/session";
const CODES: &str = "/muster/v1/logincodes";
const JOBS: &str = "/muster/v1/jobs";
const CONFIG_MAPS: &str = "/api/v1/namespaces/cv/configmaps";
/// The time within which a revocation reaches every replica.
const REVOCATION: Duration = Duration::from_secs(5);

/// A client with a file of cookies and no other credential.
pub struct Browser<'a> {
    shell: &'a Terminal,
    cookies: &'a str,
}

/// The status of a response, and its head and body.
#[derive(Debug)]
pub struct Response {
    status: u16,
    text: String,
}

impl<'a> Browser<'a> {
    pub fn new(shell: &'a Terminal, cookies: &'a str) -> Browser<'a> {
        Browser { shell, cookies }
    }

    /// Redeems the code of a printed login link, and returns the link's origin.
    pub async fn log_in(&self, printed: &str) -> String {
        let (origin, code) = parts_of_link(printed);
        self.redeem(origin, code).await.assert(201, "HttpOnly; SameSite=Strict");
        origin.to_owned()
    }

    pub async fn get(&self, origin: &str, path: &str) -> Response {
        self.send(origin, path, "").await
    }

    async fn redeem(&self, origin: &str, code: &str) -> Response {
        self.post(origin, SESSION, &json!({"code": code})).await
    }

    async fn post(&self, origin: &str, path: &str, body: &Value) -> Response {
        let flags = format!("-H 'Origin: {origin}' -H 'Content-Type: application/json' -d '{body}'");
        self.send(origin, path, &flags).await
    }

    async fn send(&self, origin: &str, path: &str, flags: &str) -> Response {
        let cookies = self.cookies;
        let curl = format!("curl -sSi --noproxy '*' --cacert hub/pki/ca.crt -b {cookies} -c {cookies}");
        let text = self.shell.ok("nobody", &format!("{curl} {flags} '{origin}{path}'"), "HTTP/").await;
        Response { status: text.split(' ').nth(1).unwrap().parse().unwrap(), text }
    }
}

impl Response {
    #[track_caller]
    pub fn assert(&self, status: u16, words: &str) {
        assert!(self.status == status && self.text.contains(words), "{self:?}");
    }
}

/// Returns the origin and the code of the link in a command's output.
fn parts_of_link(printed: &str) -> (&str, &str) {
    printed.split_whitespace().find_map(|word| word.split_once("/#/login?code=")).expect(printed)
}

/// Gives ada a certificate and the namespace `cv`.
async fn add_ada(shell: &Terminal) {
    let line = "muster team add vision --namespace cv --member ada; muster user add ada --out ada";
    shell.ok("admin", line, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cookie_works_on_every_replica_and_ends_with_its_credential() {
    let federation = Federation::start_in_memory(&Options::steady());
    let Some(shell) = Terminal::new(&federation).await else { return };
    add_ada(&shell).await;
    let servers = "kubectl config view -o jsonpath='{.clusters[?(@.name!=\"muster\")].cluster.server}'";
    let servers = shell.ok("admin", servers, "https://").await;
    let replicas: Vec<&str> = servers.split(' ').collect();
    assert_eq!(replicas.len(), 3, "{servers}");

    let printed = shell.ok("ada", "muster console --code", "as ada").await;
    let (front, code) = parts_of_link(&printed);
    let browser = Browser::new(&shell, "cookies");
    browser.redeem(replicas[1], code).await.assert(201, "Secure; HttpOnly");
    for replica in &replicas {
        browser.send(replica, "/", "-H 'Accept: text/html'").await.assert(200, "default-src 'none'");
        browser.get(replica, JOBS).await.assert(200, "\"rows\"");
        browser.get(replica, "/api/v1/namespaces/default/pods").await.assert(403, "ada");
        browser.send(replica, JOBS, "-H 'Origin: https://other.example'").await.assert(403, "Origin: ");
        Browser::new(&shell, "others").redeem(replica, code).await.assert(401, "wrong, used or expired");
    }
    shell.wait_for("admin", "muster audit --user ada", "logincodes").await;
    a_logout_ends_all_copies_of_a_cookie(&shell, &replicas).await;

    assert!(federation.signal(&federation.leader().await, Signal::SIGKILL));
    for replica in &replicas {
        let line = format!("curl -s --noproxy '*' --cacert hub/pki/ca.crt -b cookies {replica}{JOBS}");
        shell.wait_for("nobody", &line, "\"rows\"").await;
    }

    shell.ok("admin", "muster user revoke ada", "").await;
    let revoked = Instant::now();
    for replica in replicas.into_iter().chain([front]) {
        wait_for_refusal(&browser, replica, revoked).await;
    }
}

async fn a_logout_ends_all_copies_of_a_cookie(shell: &Terminal, replicas: &[&str]) {
    let browser = Browser::new(shell, "leaving");
    browser.log_in(&shell.ok("ada", "muster console --code", "as ada").await).await;
    browser.post(replicas[0], CODES, &json!({})).await.assert(403, "a console session gets no");
    shell.ok("ada", "cp leaving copied", "").await;
    browser.send(replicas[0], SESSION, "-X DELETE").await.assert(200, "Max-Age=0");
    let logged_out = Instant::now();
    for replica in replicas {
        wait_for_refusal(&Browser::new(shell, "copied"), replica, logged_out).await;
    }
}

/// Times the start of each request, so that a slow machine cannot fail the test.
async fn wait_for_refusal(browser: &Browser<'_>, origin: &str, revoked: Instant) {
    until("the end of the session", || async {
        let is_late = revoked.elapsed() > REVOCATION;
        let response = browser.get(origin, JOBS).await;
        assert!(!(is_late && response.status == 200), "{response:?}");
        (response.status == 401).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn muster_console_lends_its_identity_to_the_browser_with_the_code() {
    let args = ["--controllers=1", "--simulate=1"].map(str::to_owned).to_vec();
    let mut federation = Federation::start_in_memory(&Options { args, ..Options::steady() });
    let Some(shell) = Terminal::new(&federation).await else { return };
    add_ada(&shell).await;
    shell.write("opener", "#!/bin/sh\necho \"$1\" > opened\n");
    let start = block(MANUAL, "muster console", &[]);
    let line = format!("chmod +x opener; BROWSER=./opener exec {start} 2> /dev/null");
    let mut console = shell.command("ada", &line).spawn().unwrap();
    let mut lines = BufReader::new(console.stdout.take().unwrap()).lines();
    let mut next_link =
        async || tokio::time::timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().unwrap();
    let link = next_link().await;
    shell.wait_for("ada", "cat opened", &link).await;
    let (origin, code) = parts_of_link(&link);
    let port = origin.strip_prefix("http://127.0.0.1:").unwrap();
    shell.refused("ada", &format!("muster console --no-browser --port {port}"), "choose another").await;

    let browser = Browser::new(&shell, "cookies");
    browser.send(origin, "/", "-H 'Accept: text/html'").await.assert(200, "default-src 'none'");
    browser.get(origin, JOBS).await.assert(401, "not logged in");
    browser.redeem(origin, "wrong").await.assert(401, "wrong, used or expired");
    browser.log_in(&link).await;
    only_the_own_pages_act_as_ada(&browser, origin).await;
    shell.wait_for("admin", "muster audit --user ada -n cv", "notes").await;

    let second = Browser::new(&shell, "others");
    second.redeem(origin, code).await.assert(401, "wrong, used or expired");
    second.log_in(&next_link().await).await;
    shell.ok("ada", "cp others copied", "").await;
    second.send(origin, SESSION, "-X DELETE").await.assert(200, "Max-Age=0");
    Browser::new(&shell, "copied").get(origin, JOBS).await.assert(401, "not logged in");

    shell.ok("admin", "muster user revoke ada", "").await;
    wait_for_refusal(&browser, origin, Instant::now()).await;
    shell.refused("ada", "muster console --no-browser", "revoked").await;
    federation.stop();
    browser.get(origin, JOBS).await.assert(503, "cannot reach the hub");
}

async fn only_the_own_pages_act_as_ada(browser: &Browser<'_>, origin: &str) {
    browser.get(origin, SESSION).await.assert(200, "\"user\":\"ada\"");
    browser.get(origin, "/api/v1/namespaces/default/pods").await.assert(403, "ada");
    let notes = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "notes"}});
    for (header, words) in [("Origin: http://127.0.0.1:1", "Origin: "), ("Host: other.example", "Host: ")] {
        browser.send(origin, CONFIG_MAPS, &format!("-H '{header}' -d '{notes}'")).await.assert(403, words);
    }
    browser.post(origin, CONFIG_MAPS, &notes).await.assert(201, "notes");
    browser.post(origin, CODES, &json!({})).await.assert(403, "a console session gets no");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_demo_shows_every_state() {
    let folder = tempfile::tempdir().unwrap();
    let flags = block(MANUAL, "--demo", &[("muster up", "--controllers=1")]);
    let args = flags.split(' ').map(str::to_owned).collect();
    let options = Options { args, dir: Some(folder.path().join("state")), ..Options::steady() };
    let mut federation = Federation::start(&options);
    for (path, list, field, wanted) in [
        ("jobs", "/rows", "state", "Running Queued Suspended Failed"),
        ("overview", "/attention", "reason", "MemberLost BudgetExhausted IdleJob NeverStarts JobFailed"),
        ("budgets", "/budgets", "state", "Within Exhausted"),
        ("cost", "/rows", "name", "language sandbox speech vision"),
        ("fleet", "/members", "status", "Ready Drained NotReady"),
        ("fleet", "/transfers", "phase", "Open"),
        ("fleet", "/faults", "kind", "partition"),
        ("namespaces/vision/jobs/train-detector", "/runs", "phase", "Stopped Running"),
    ] {
        wait_for_words(&federation, path, list, field, wanted).await;
    }
    let get = async |path: &str| federation.get(&format!("/muster/v1/{path}")).await.unwrap();
    let overview = get("overview").await;
    assert_eq!(overview["simulated"], true);
    for state in ["busy", "idle", "free", "unreachable"] {
        assert!(overview["gpus"][state].as_f64().unwrap() > 0.0, "{state}: {overview}");
    }
    assert!(get("quotas").await.to_string().contains(r#""borrowedSince":""#));
    assert_eq!(get("namespaces/vision/jobs/embed-images").await["indexes"]["count"], 600);

    // A restart does not wait for the member without contact, and does not play the script again.
    federation.stop();
    let federation = Federation::start(&options);
    let fleet = federation.get("/muster/v1/fleet").await.unwrap();
    assert_eq!(fleet["faults"].as_array().unwrap().len(), 1, "{fleet}");
    let Some(shell) = Terminal::new(&federation).await else { return };
    let researcher = "hub/demo/vision-researcher.kubeconfig";
    shell.ok(researcher, "muster get jobs", "train-detector").await;
    shell.refused(researcher, "muster get jobs -n speech", "forbidden").await;
    let other = "mkdir other; touch other/cluster-id; muster up --demo --port-base 0 --state other";
    shell.refused("admin", other, "holds another federation").await;
}

/// Waits until a field has each of the wanted words somewhere in a list of a route's answer.
async fn wait_for_words(federation: &Federation, path: &str, list: &str, field: &str, wanted: &str) {
    until_within(PATIENCE, &format!("{wanted} in {path}"), || async {
        let answer = federation.get(&format!("/muster/v1/{path}")).await?;
        let items = answer.pointer(list)?.as_array()?;
        let found: BTreeSet<&str> = items.iter().filter_map(|item| item[field].as_str()).collect();
        wanted.split(' ').all(|word| found.contains(word)).then_some(())
    })
    .await;
}
