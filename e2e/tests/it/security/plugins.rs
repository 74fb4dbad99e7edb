//! `muster` with a kubeconfig's `exec` credential plugin.

use std::process::Output;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use muster_e2e::local::{Federation, Options};
use serde_json::{Value, json};
use tokio::process::Child;

use crate::terminal::{PATIENCE, Terminal};

const API_VERSION: &str = "client.authentication.k8s.io/v1";

/// Prints a new token that lasts for `$1`, and records each run in the file `$RUNS`.
const LOGIN: &str = r#"#!/bin/sh
token=$(muster user add ada --group system:masters --token --ttl "$1" --kubeconfig admin | sed -n 's/.*"token": "\(.*\)".*/\1/p')
echo "$KUBERNETES_EXEC_INFO" >> "$RUNS"
echo "{\"kind\": \"ExecCredential\", \"status\": {\"token\": \"$token\"}}"
"#;

#[tokio::test(flavor = "multi_thread")]
async fn plugins_supply_and_renew_credentials() {
    let federation = Federation::start_in_memory(&Options::steady());
    let Some(shell) = Terminal::new(&federation).await else { return };
    shell.write("login", LOGIN);
    shell.ok("admin", "mkdir own; mv login own; chmod +x own/login", "").await;
    a_token_is_used_for_all_requests(&shell).await;
    a_certificate_is_used(&shell).await;
    failures_name_the_plugin_and_the_next_step(&shell).await;
    streams_outlast_their_tokens(&shell).await;
}

/// Writes a kubeconfig that has only the administrator's user, with this plugin. Returns a list that puts it first.
fn kubeconfig(shell: &Terminal, name: &str, mut exec: Value) -> String {
    exec["apiVersion"] = json!(API_VERSION);
    exec["env"] = json!([{"name": "RUNS", "value": format!("{name}.runs")}]);
    let config = json!({"users": [{"name": "muster-admin", "user": {"exec": exec}}]});
    shell.write(&format!("own/{name}"), &config.to_string());
    format!("own/{name}:missing:admin")
}

async fn a_token_is_used_for_all_requests(shell: &Terminal) {
    let exec = json!({"command": "./login", "args": ["1h"], "provideClusterInfo": true});
    let user = kubeconfig(shell, "token", exec);
    shell.ok(&user, "muster status", "").await;
    let runs = shell.ok(&user, "cat token.runs", "").await;
    let info: Value = serde_json::from_str(&runs).expect("one run");
    assert_eq!(info["spec"]["interactive"], false);
    assert!(info["spec"]["cluster"]["server"].as_str().unwrap().starts_with("https://"), "{info}");
    shell.ok(&user, "muster auth whoami", "ada").await;
}

async fn a_certificate_is_used(shell: &Terminal) {
    let issued: Value = serde_json::from_str(&shell.ok("admin", "muster user add bob", "").await).unwrap();
    let pem = |field: &str| {
        let encoded = issued["users"][0]["user"][field].as_str().unwrap();
        String::from_utf8(BASE64_STANDARD.decode(encoded).unwrap()).unwrap()
    };
    let status = json!({"clientCertificateData": pem("client-certificate-data"), "clientKeyData": pem("client-key-data")});
    shell.write("bob.json", &json!({"kind": "ExecCredential", "status": status}).to_string());
    let user = kubeconfig(shell, "certificate", json!({"command": "cat", "args": ["bob.json"]}));
    shell.ok(&user, "muster auth whoami", "bob").await;
}

async fn failures_name_the_plugin_and_the_next_step(shell: &Terminal) {
    let script = |text: &str| json!({"command": "sh", "args": ["-c", text]});
    for (exec, words) in [
        (json!({"command": "no-login"}), r#"plugin "no-login" was not found; install it"#),
        (json!({"command": "no-login", "installHint": "Ask for the package.\n"}), "; Ask for the package."),
        (json!({"command": "./failing"}), "cannot be started: Permission denied"),
        (script("echo s3cret; echo session ended >&2; exit 3"), "failed (exit status: 3): session ended"),
        (script("echo s3cret"), "printed no ExecCredential"),
        (script("echo '{status: {}}'"), "neither a token nor a certificate"),
        (script("echo '{status: {token: s3cret}}'"), "the hub does not know the credential"),
    ] {
        let user = kubeconfig(shell, "failing", exec);
        let text = shell.ok(&user, "muster get jobs || echo exit code $?", words).await;
        assert!(text.ends_with("exit code 77\n") && !text.contains("s3cret"), "{text}");
    }
}

async fn streams_outlast_their_tokens(shell: &Terminal) {
    let start = |name: &str, line: &str| {
        let user = kubeconfig(shell, name, json!({"command": "./login", "args": ["4s"]}));
        shell.command(&user, &format!("exec {line}")).spawn().unwrap()
    };
    let script = "echo started; until [ -e released ]; do sleep 0.1; done; echo finished";
    let run = start("run", &format!("muster run --name slow -- sh -c '{script}'"));
    shell.wait_for("admin", "muster logs job/slow", "started\n").await;
    let logs = start("logs", "muster logs -f job/slow");
    let _watch = start("watch", "muster get namespaces --watch > watched");

    // By the third token, the hub has ended every stream that was opened with the first.
    for name in ["run", "logs", "watch"] {
        shell.wait_for("admin", &format!("sed -n 3p {name}.runs"), "ExecCredential").await;
    }
    shell.ok("admin", "kubectl create namespace late", "").await;
    shell.wait_for("admin", "cat watched", "late").await;

    // The pod may end before the command reports its own end.
    let user = kubeconfig(shell, "exec", json!({"command": "./login", "args": ["1h"]}));
    shell.ok(&user, "muster exec job/slow -- touch released || true", "").await;
    let hint = "`muster outputs job/slow -n default` fetches its outputs";
    assert_eq!(output_of(run).await, format!("job/slow created\nstarted\nfinished\n{hint}\n"));
    let followed = output_of(logs).await;
    assert!(
        followed.contains("resumed with a new credential") && followed.contains("finished"),
        "{followed}"
    );
}

async fn output_of(command: Child) -> String {
    let Output { status, stdout, .. } =
        tokio::time::timeout(PATIENCE, command.wait_with_output()).await.unwrap().unwrap();
    let text = String::from_utf8(stdout).unwrap();
    assert!(status.success(), "{text}");
    text
}
