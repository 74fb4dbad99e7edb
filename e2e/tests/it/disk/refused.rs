//! `muster up` rejects unusable settings at once, with the documented exit code and a next step.

use std::net::{Ipv4Addr, TcpListener};
use std::process::{ExitStatus, Stdio};

use muster_e2e::local::{Federation, Options, SmallDisk, muster_exe};

use super::{ended, ended_with};

async fn refused(args: &[&str], code: i32, wanted: &[&str]) {
    let (status, error) = ended(args).await;
    assert_refusal(status, &error, args, code, wanted);
}

fn assert_refusal(status: ExitStatus, error: &str, args: &[&str], code: i32, wanted: &[&str]) {
    assert_eq!(status.code(), Some(code), "{args:?}: {error}");
    for word in wanted {
        assert!(error.contains(word), "{args:?} does not say {word:?}: {error}");
    }
}

#[tokio::test]
async fn a_folder_that_cannot_be_made_or_written() {
    refused(&["up", "--state", "/proc/muster", "--port-base", "0"], 73, &["/proc/muster"]).await;

    let root = tempfile::tempdir().expect("a folder");
    let file = root.path().join("file");
    std::fs::write(&file, "").expect("a file");
    let path = file.display().to_string();
    refused(&["up", "--state", &path, "--port-base", "0"], 73, &[&path]).await;

    let state = root.path().join("state");
    std::fs::create_dir(&state).expect("a folder");
    let Some(_disk) = SmallDisk::mount_read_only(&state) else { return };
    let path = state.display().to_string();
    refused(&["up", "--state", &path, "--port-base", "0"], 73, &[&path, "ead-only"]).await;
}

/// Covers a replica whose log output is on the full disk.
#[test]
fn an_error_that_cannot_be_written_keeps_its_code() {
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full").expect("Linux has it");
    let mut command = std::process::Command::new(muster_exe());
    command.args(["controller", "--config", "/nonexistent"]).stdin(Stdio::null()).stderr(full);
    assert_eq!(command.status().expect("it runs").code(), Some(65));
}

#[tokio::test]
async fn an_address_at_which_nobody_reaches_the_hub() {
    let root = tempfile::tempdir().expect("a folder");
    let state = root.path().join("state").display().to_string();
    for (address, reason) in [("0.0.0.0", "not a reachable address"), ("203.0.113.9", "does not have")] {
        refused(&["up", "--state", &state, "--listen", address], 64, &["--listen", reason]).await;
    }
}

#[tokio::test]
async fn a_port_that_is_taken() {
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let port = taken.local_addr().expect("it is bound").port();
    // The taken port is the base port, or a later one if too few ports follow it.
    let base = port.min(65_000).to_string();
    let root = tempfile::tempdir().expect("a folder");
    let state = root.path().join("state").display().to_string();
    refused(&["up", "--state", &state, "--port-base", &base], 75, &["--port-base"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_another_one_uses() {
    let federation = Federation::start(&Options::steady());
    let state = federation.dir.display().to_string();
    refused(&["up", "--state", &state, "--port-base", "0"], 73, &[&state, "in use"]).await;
    refused(&["up", "--state", &state, "--port-base", "0", "--reset", "--yes"], 73, &[&state, "in use"])
        .await;
    assert!(federation.get("/api/v1/namespaces/default").await.is_some(), "the first one goes on");
}

/// The check runs before anything starts, because an agent that cannot reach its cluster would restart forever.
#[tokio::test]
async fn a_cluster_to_which_there_is_no_way() {
    let root = tempfile::tempdir().expect("a folder");
    let path = |name: &str| root.path().join(name);
    let (state, entry) = (path("state").display().to_string(), path("entry").display().to_string());
    let kubeconfig = "contexts: [{name: one, context: {cluster: c, user: u}}]\n\
                      clusters: [{name: c, cluster: {server: 'https://127.0.0.1:1'}}]\n\
                      users: [{name: u, user: {token: t}}]\n";
    std::fs::write(path("good"), kubeconfig).expect("written");
    std::fs::write(path("torn"), &kubeconfig[..30]).expect("written");
    std::fs::write(
        path("entry"),
        "{name: x, location: {provider: p, region: r}, priceClass: onPrem, backend: kubernetes}",
    )
    .expect("written");
    for (file, context, wanted) in [
        ("good", "two", "member two: the kubeconfig has no context two; it has one"),
        ("torn", "one", "member one: the kubeconfig cannot be used"),
        ("none", "one", "none"),
    ] {
        let up = ["up", "--state", &state, "--port-base", "0", "--kube", context];
        let (status, error) = ended_with(&path(file), &up).await;
        assert_refusal(status, &error, &up, 65, &[wanted]);
        assert!(!path("state").exists(), "nothing was begun");
        let kubeconfig = path(file).display().to_string();
        let agent = [
            "agent",
            "--name",
            "x",
            "--state",
            &state,
            "--members-entry",
            &entry,
            "--kubeconfig",
            &kubeconfig,
        ];
        refused(&agent, 65, &["--kubeconfig", "the kubeconfig cannot be used"]).await;
        std::fs::remove_dir_all(path("state")).expect("the agent's");
    }
}
