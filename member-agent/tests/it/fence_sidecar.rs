//! Tests of the fence sidecar with real processes in a PID namespace, like a Pod's. They are skipped without one,
//! because a signal to all processes must stay contained.
//!
//! ```text
//!  unshare --pid: sh (first process, as a Pod's pause container)
//!                  +-- sidecar --datagrams--> Deadlines, here
//!                  +-- a program that is deaf to SIGTERM
//! ```

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use muster_backend::{FenceGrant, PodId};
use muster_backend_kubernetes::fence::{Deadlines, FenceEnd, MemberKey, Terms, is_ready};
use muster_shim::clock::{Clock, SystemClock};
use tempfile::TempDir;

use crate::worlds::await_condition;

const TERMS: Terms = Terms { after_ms: 10_000, grace_ms: 500 };
const KILL_BUDGET_MS: u64 = 3_000;

/// A Pod and the agent's deadlines.
struct Pod {
    deadlines: Arc<Deadlines>,
    id: PodId,
    folder: TempDir,
    first: Child,
}

impl Pod {
    /// Starts a Pod whose first process runs `script`, in which `$sidecar` is the sidecar's command.
    fn start(script: &str) -> Option<Pod> {
        let permitted = Command::new("unshare").args(["--pid", "--mount-proc", "--fork", "true"]).status();
        if !permitted.is_ok_and(|status| status.success()) {
            eprintln!("skipped, because PID namespaces are not permitted here");
            return None;
        }
        let folder = tempfile::tempdir().unwrap();
        let id = PodId::parse("a-pod").unwrap();
        let deadlines = Arc::new(Deadlines::new(MemberKey::open(folder.path()).unwrap()));
        let address = serve(deadlines.clone());
        let sidecar = format!(
            "{} --fence {id} {address} {} {}",
            env!("CARGO_BIN_EXE_muster-shim"),
            TERMS.grace_ms,
            folder.path().display()
        );
        let first = Command::new("unshare")
            .args(["--pid", "--mount-proc", "--fork", "--kill-child", "sh", "-c", script])
            .env("sidecar", sidecar)
            .env("folder", folder.path())
            .env("MUSTER_FENCE_KEY", deadlines.key(&id).to_hex())
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        Some(Pod { deadlines, id, folder, first })
    }

    /// Renews the grant until `holds` is true, which may take long on a busy machine. Returns the last renewal time in
    /// Unix milliseconds.
    async fn wait_renewing(&self, what: &str, holds: impl Fn() -> bool) -> u64 {
        let last_ms = std::cell::Cell::new(0);
        await_condition(what, || {
            let now = SystemClock.now();
            let grant =
                FenceGrant { base: now, remaining_ms: TERMS.after_ms, kill_budget_ms: KILL_BUDGET_MS };
            self.deadlines.heard(now);
            self.deadlines.admit(&self.id, TERMS, grant);
            let _final = self.deadlines.renew(&self.id, grant, now);
            last_ms.set(now.real_ms);
            holds()
        })
        .await;
        last_ms.get()
    }

    fn said(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        let _gone_already = self.first.kill();
        let _gone_already = self.first.wait();
    }
}

/// Answers as the agent does, as long as `deadlines` has other owners.
fn serve(deadlines: Arc<Deadlines>) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    let address = socket.local_addr().unwrap();
    // An agent on the Pod's own Node answers from another address.
    let sender = UdpSocket::bind("127.0.0.2:0").unwrap();
    std::thread::spawn(move || {
        let mut question = [0; 512];
        while Arc::strong_count(&deadlines) > 1 {
            let Ok((length, asker)) = socket.recv_from(&mut question) else { continue };
            if let Some(answer) = deadlines.answer(&question[..length], SystemClock.now()) {
                let _gone = sender.send_to(&answer, asker);
            }
        }
    });
    address
}

/// A program that only SIGKILL ends, with a child that wants to survive it. Its beats are in a file.
const PROGRAM: &str =
    "trap '' TERM; (setsid sleep 600 &); while :; do date +%s%3N >> $folder/beats; sleep 0.02; done";

#[tokio::test]
async fn nothing_starts_before_there_is_a_deadline_and_nothing_outlives_it() {
    let script = format!(
        "$sidecar & while [ ! -e $folder/ready ]; do sleep 0.01; done; ({PROGRAM}) & wait $!; echo $? > $folder/code; wait"
    );
    let Some(pod) = Pod::start(&script) else { return };
    await_condition("the sidecar begins", || pod.folder.path().join("began").exists()).await;
    assert!(!is_ready(pod.folder.path()), "nobody gave it time");
    let since = pod.wait_renewing("the program runs", || !pod.said("beats").is_empty()).await;
    await_condition("the program ends", || !pod.said("code").is_empty()).await;
    assert_eq!(pod.said("code").trim(), "137", "SIGKILL");
    await_condition("its last words", || last_words(pod.folder.path()).is_some()).await;
    let end = last_words(pod.folder.path()).unwrap();
    let last_beat_ms: u64 = pod.said("beats").lines().last().unwrap().parse().unwrap();
    let (fenced_ms, dead_ms) = (end.fenced_at_ms - since, end.dead_at_ms.unwrap() - since);
    assert!((6_000..TERMS.after_ms).contains(&fenced_ms), "SIGTERM after {fenced_ms} ms");
    assert!(dead_ms < TERMS.after_ms && last_beat_ms < since + TERMS.after_ms, "dead after {dead_ms} ms");
}

/// Returns the sidecar's termination message once all processes are dead.
fn last_words(folder: &Path) -> Option<FenceEnd> {
    let words = std::fs::read_to_string(folder.join("last-words")).ok()?;
    FenceEnd::parse(&words).filter(|end| end.dead_at_ms.is_some())
}

#[tokio::test]
async fn the_death_of_the_sidecar_is_that_of_the_pod() {
    let script = format!(
        "$sidecar & side=$!; while [ ! -e $folder/ready ]; do sleep 0.01; done; ({PROGRAM}) & main=$!; \
         while [ ! -e $folder/beats ]; do sleep 0.01; done; kill -KILL $side; wait $main; echo $? > $folder/code; wait"
    );
    let Some(pod) = Pod::start(&script) else { return };
    pod.wait_renewing("the program ends", || !pod.said("code").is_empty()).await;
    assert_eq!(pod.said("code").trim(), "137");
}

#[tokio::test]
async fn a_sidecar_that_comes_again_ends_what_ran_without_it() {
    // The marker files simulate an earlier sidecar.
    let script = format!(
        "touch $folder/began $folder/ready; ({PROGRAM}) & main=$!; while [ ! -e $folder/beats ]; do sleep 0.01; done; \
         $sidecar & wait $main; echo $? > $folder/code; wait"
    );
    let Some(pod) = Pod::start(&script) else { return };
    await_condition("the program ends", || !pod.said("code").is_empty()).await;
    assert_eq!(pod.said("code").trim(), "137");
    assert!(!is_ready(pod.folder.path()), "what comes next waits for a deadline");
}
