//! `muster run` and `muster wait`, in pipes and on a terminal.

mod checkpoint_dirs;
mod files;

use std::fs::File;
use std::io::{Read, Write};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use muster_e2e::local::{Federation, Options, job, job_path, jobs_path, muster_exe, until};
use nix::pty::{Winsize, openpty};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::kubectl::run::Said;

const PATIENCE: Duration = Duration::from_secs(120);

/// Runs `muster` with arguments in shell syntax, in a session of its own.
fn shell(federation: &Federation, setsid: &str, line: &str) -> Command {
    let mut command = Command::new("setsid");
    command.args([setsid, "sh", "-c", &format!("exec \"$0\" {line}")]).arg(muster_exe());
    command
        .env("KUBECONFIG", federation.dir.join("kubeconfig"))
        .env("TERM", "xterm")
        .env_remove("NO_COLOR")
        .kill_on_drop(true);
    command
}

async fn muster(federation: &Federation, line: &str, code: i32) -> Said {
    let output = timeout(PATIENCE, shell(federation, "--wait", line).stdin(Stdio::null()).output())
        .await
        .expect(line)
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let said = Said { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) };
    assert_eq!(said.code, Some(code), "{line}: {}{}", said.out, said.err);
    said
}

/// `muster` on its controlling terminal, where the kernel turns Ctrl-C into SIGINT.
struct Terminal {
    child: Child,
    keyboard: File,
    screen: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    fn start(federation: &Federation, line: &str) -> Terminal {
        let pty =
            openpty(Some(&Winsize { ws_row: 30, ws_col: 160, ws_xpixel: 0, ws_ypixel: 0 }), None).unwrap();
        let end = || pty.slave.try_clone().unwrap();
        let child =
            shell(federation, "--ctty", line).stdin(end()).stdout(end()).stderr(end()).spawn().unwrap();
        let terminal = Terminal { child, keyboard: pty.master.into(), screen: Arc::default() };
        let (mut output, screen) = (terminal.keyboard.try_clone().unwrap(), terminal.screen.clone());
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = output.read(&mut buffer) {
                screen.lock().unwrap().extend(&buffer[..length]);
            }
        });
        terminal
    }

    /// Waits for a text, and returns everything that was shown.
    async fn shows(&self, text: &str) -> String {
        let screen = || String::from_utf8_lossy(&self.screen.lock().unwrap()).into_owned();
        until(text, || async { Some(screen()).filter(|screen| screen.contains(text)) }).await
    }

    fn press(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).unwrap();
    }

    async fn code(&mut self) -> Option<i32> {
        timeout(PATIENCE, self.child.wait()).await.unwrap().unwrap().code()
    }
}

/// Shell code that waits until the test calls `release`.
fn blocked(federation: &Federation, name: &str) -> String {
    format!("until test -e {}; do sleep 0.1; done", federation.dir.join(name).display())
}

fn release(federation: &Federation, name: &str) {
    File::create(federation.dir.join(name)).unwrap();
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<_> = text.lines().collect();
    lines.sort_unstable();
    lines
}

#[tokio::test]
async fn commands_arrays_and_sweeps_return_output_and_exit_code() {
    let federation = Federation::start(&Options::steady());
    let line = r#"run --name one --env 'A=$$ b=c' -- sh -c 'echo "$A" "$0"; exit 7' '$(A)'"#;
    assert_eq!(muster(&federation, line, 7).await.out, "$$ b=c $(A)\n");
    assert!(muster(&federation, line, 1).await.err.contains("already exists"));
    assert!(muster(&federation, "wait job/one", 1).await.out.contains("0/1 done, 1 failed"));
    muster(&federation, "wait job/none", 1).await;

    let line = "run --sweep lr=0.1,0.01 --sweep seed=1..2 -- sh -c 'echo $lr $seed'";
    let printed = muster(&federation, line, 0).await.out;
    let (logs, table) = printed.split_once("INDEX").unwrap();
    assert_eq!(
        sorted(logs),
        [
            "[0 lr=0.1 seed=1] 0.1 1",
            "[1 lr=0.1 seed=2] 0.1 2",
            "[2 lr=0.01 seed=1] 0.01 1",
            "[3 lr=0.01 seed=2] 0.01 2"
        ]
    );
    assert!(table.ends_with("3       0.01   2      0\n"), "{table}");
    let line = "run --array 3 --parallelism 1 -- sh -c 'echo ran; exit $((JOB_COMPLETION_INDEX * 4))'";
    let array = muster(&federation, line, 4).await;
    assert_eq!(sorted(&array.out), ["[0] ran", "[1] ran", "[2] ran"]);
    assert!(
        array.err.contains("failed: index 2: exit code 8 (program); 2 of 3 indexes failed"),
        "{}",
        array.err
    );

    let printed =
        muster(&federation, "run --name dry --data protein-maps --dry-run --output json -- true", 0).await;
    federation.create(&jobs_path(), &serde_json::from_str::<Value>(&printed.out).unwrap()).await;
    assert!(muster(&federation, "wait dry", 0).await.out.contains("1 on gcp-usc1-spot"));

    assert_eq!(muster(&federation, "run --name big --gpus 64 --detach -- true", 0).await.out, "job/big\n");
    assert!(muster(&federation, "wait big --timeout 1s", 1).await.err.contains("has not ended"));
    let refusal = muster(&federation, "run --sweep a=1..10000 --sweep b=1..1000 -- true", 64).await.err;
    assert!(refusal.contains("10000000 combinations") && refusal.contains("use --array"), "{refusal}");
}

#[tokio::test]
async fn a_job_that_waits_again_says_why() {
    let federation = Federation::start(&Options::steady());
    let line = format!("run --name again -- sh -c 'echo working; {}'", blocked(&federation, "again"));
    let mut run = Terminal::start(&federation, &line);
    run.shows("working").await;
    let members = "aws-use1-spot gcp-usc1-spot onprem-berlin onprem-paris";
    muster(&federation, &format!("cluster cordon {members}"), 0).await;
    muster(&federation, "cluster drain onprem-paris", 0).await;
    run.shows("waiting: no cluster can take it now").await;
    assert!(muster(&federation, "status", 0).await.out.contains("0 of 4 ready; GPUs free for jobs: 0"));

    release(&federation, "again");
    muster(&federation, "cluster uncordon onprem-berlin", 0).await;
    assert_eq!(run.code().await, Some(0));
}

#[tokio::test]
async fn ctrl_c_asks_whether_to_stop_the_job() {
    let federation = Federation::start(&Options::steady());
    for (name, answer) in [("no", "\n"), ("twice", "\x03"), ("yes", "y\n")] {
        let line = format!("run --name {name} -- sh -c 'echo working; {}'", blocked(&federation, name));
        let mut terminal = Terminal::start(&federation, &line);
        terminal.shows("working").await;
        terminal.press("\x03");
        terminal.shows(&format!("Stop job/{name}? [y/N]")).await;
        terminal.press(answer);
        assert_eq!(terminal.code().await, Some(130));
    }
    until("the deletion", || async { federation.get(&job_path("yes")).await.is_none().then_some(()) }).await;
    for name in ["no", "twice"] {
        release(&federation, name);
        muster(&federation, &format!("wait {name}"), 0).await;
    }
}

#[tokio::test]
async fn progress_and_logs_outlast_a_leader() {
    let federation = Federation::start(&Options::default());
    let block = blocked(&federation, "go");
    let line = format!("run --name many --array 3 -d -- sh -c 'test $JOB_COMPLETION_INDEX = 0 || {block}'");
    muster(&federation, &line, 0).await;
    let mut wait = Terminal::start(&federation, "wait job/many");
    for text in ["█", "1/3 done, 2 running, 0 failed", "so far; ends in about", "2 on "] {
        wait.shows(text).await;
    }
    let mut run = Terminal::start(&federation, &format!("run -- sh -c 'echo alpha; {block}; echo omega'"));
    run.shows("alpha").await;
    assert!(federation.signal(&federation.leader().await, Signal::SIGKILL));
    release(&federation, "go");
    assert_eq!(run.shows("omega").await.matches("alpha").count(), 1);
    assert_eq!((run.code().await, wait.code().await), (Some(0), Some(0)));

    // This job disappears as soon as it completes.
    let mut brief = job("brief", &blocked(&federation, "brief"), 1);
    brief["spec"]["ttlSecondsAfterFinished"] = json!(0);
    federation.create(&jobs_path(), &brief).await;
    let mut wait = Terminal::start(&federation, "wait brief");
    wait.shows("1 running").await;
    release(&federation, "brief");
    assert_eq!(wait.code().await, Some(0));
}
