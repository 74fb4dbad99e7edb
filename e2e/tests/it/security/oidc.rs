//! Single sign-on with a real OpenID Connect provider, npm's `oidc-provider`.

use std::process::Stdio;

use muster_e2e::local::{Federation, Options};
use muster_e2e::tools::in_ci;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::console_login::Browser;
use crate::manual::block;
use crate::terminal::{PATIENCE, Terminal};

const PROVIDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/access/provider");

#[tokio::test(flavor = "multi_thread")]
async fn id_tokens_survive_an_outage_and_follow_key_rotation() {
    if !in_ci() && std::process::Command::new("npm").arg("--version").output().is_err() {
        return eprintln!("skipped: the OIDC provider needs Node.js and npm");
    }
    let federation = Federation::start(&Options::steady());
    let Some(shell) = Terminal::new(&federation).await else { return };
    install(&shell).await;
    let mut command = shell.command("", "NODE_EXTRA_CA_CERTS=tls.crt exec node provider.mjs 2> provider.log");
    let mut server = command.stdin(Stdio::piped()).spawn().unwrap();
    let (mut input, mut output) =
        (server.stdin.take().unwrap(), BufReader::new(server.stdout.take().unwrap()).lines());
    let mut provider = async |order: &str| {
        input.write_all(format!("{order}\n").as_bytes()).await.unwrap();
        let line = tokio::time::timeout(PATIENCE, output.next_line()).await.expect(order).unwrap();
        line.unwrap_or_else(|| panic!("{:?}", std::fs::read_to_string(shell.0.path().join("provider.log"))))
    };
    let issuer = format!("{} --ca-file tls.crt", provider("rotate RS256").await);
    // Each replica has its own copy of the keys, so all requests go to one.
    shell
        .ok("admin", "kubectl create namespace cv; muster user add x --token --context muster-2 > sso", "")
        .await;
    let names = [("https://id.example.com", &*issuer), ("--audience muster", "--audience hub")];
    shell.ok("admin", &block("docs/operate/access.md", "muster auth oidc set", &names), "").await;
    let by_email = format!("kubectl --token {}", provider("login hub").await);
    shell.wait_for("sso", &format!("{by_email} auth can-i create jobs -n cv"), "yes").await;
    shell.ok("sso", &format!("{by_email} auth whoami"), "ada@example.com").await;

    let set = format!("muster auth oidc set --issuer {issuer} --audience hub");
    shell
        .ok("admin", &format!("{set}; kubectl create rolebinding ml --clusterrole view --group oidc:ml"), "")
        .await;
    let list =
        |token: &str| format!("kubectl --token {token} get --raw /apis/batch/v1/namespaces/default/jobs");
    let first = provider("login hub").await;
    shell.ok("sso", &format!("kubectl --token {first} auth whoami"), "oidc:ada").await;
    the_provider_is_an_object(&shell, &list(&first)).await;
    muster_signs_in_through_a_plugin(&shell, &first).await;
    shell.refused("sso", &list(&provider("login other").await), "another audience").await;
    shell.refused("sso", &list(&first[..=first.rfind('.').unwrap()]), "not signed").await;
    provider("down").await;
    shell.ok("sso", &list(&first), "JobList").await;
    shell.refused("admin", &set, "nothing was changed").await;
    provider("rotate ES256").await;
    let second = provider("login hub").await;
    provider("down").await;
    shell.refused("sso", &list(&second), "cannot be fetched").await;
    provider("up").await;
    shell.ok("sso", &list(&second), "JobList").await;
    shell.refused("sso", &list(&first), "not signed").await;
    let browser = Browser::new(&shell, "cookies");
    shell.ok("sso", &format!("kubectl config set-credentials id --token {second}"), "").await;
    shell.ok("sso", "kubectl config set-context --current --user id", "").await;
    let link = shell.ok("sso", "muster console --code", "oidc:ada").await;
    let origin = browser.log_in(&link).await;
    browser.get(&origin, "/muster/v1/session").await.assert(200, "oidc:ada");
    shell.ok("admin", "muster user disable oidc:ada", "").await;
    shell.wait_for("sso", &list(&second), "is disabled").await;
    browser.get(&origin, "/muster/v1/session").await.assert(401, "is disabled");
    shell.ok("admin", "muster auth oidc remove", "").await;
    shell.wait_for("sso", &list(&second), "Unauthorized").await;
}

async fn the_provider_is_an_object(shell: &Terminal, list_jobs: &str) {
    shell.ok("admin", "muster export > hub.yaml; kubectl delete oidcprovider hub", "deleted").await;
    shell.wait_for("sso", list_jobs, "Unauthorized").await;
    shell.ok("admin", "muster apply -f hub.yaml --prune", "oidcprovider.muster.sh/hub created").await;
    shell.wait_for("sso", list_jobs, "JobList").await;
}

/// The script stands in for kubelogin, which would open a browser.
async fn muster_signs_in_through_a_plugin(shell: &Terminal, token: &str) {
    let status = json!({"token": token, "expirationTimestamp": "2999-01-01T00:00:00Z"});
    let credential =
        json!({"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status});
    shell.write("kubelogin", &format!("#!/bin/sh\necho '{credential}'\n"));
    let steps = block("docs/operate/access.md", "kubelogin", &[]);
    shell.ok("plugin", &format!("chmod +x kubelogin; cp sso plugin; {steps}"), "oidc:ada").await;
}

async fn install(shell: &Terminal) {
    let tls = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    shell.write("tls.crt", &tls.cert.pem());
    shell.write("tls.key", &tls.signing_key.serialize_pem());
    let line =
        format!("cp '{PROVIDER}'/*.* .; npm ci --prefer-offline --ignore-scripts --no-audit --no-fund");
    // npm's settings and cache are in the real home folder.
    let output = shell
        .command("", &line)
        .envs(std::env::var_os("HOME").map(|home| ("HOME", home)))
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}
