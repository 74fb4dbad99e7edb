//! Two teams on one hub, through `muster` and kubectl: credentials, rights, revocation and the audit log.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use muster_e2e::local::{Federation, Frozen, Options, job};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

use crate::manual::block;
use crate::terminal::{PATIENCE, Terminal};

#[tokio::test(flavor = "multi_thread")]
async fn teams_share_a_hub() {
    let federation = Federation::start(&Options::steady());
    let Some(shell) = Terminal::new(&federation).await else { return };
    teams_see_only_their_own(&shell).await;
    signing_requests(&shell).await;
    service_accounts(&shell).await;
    revocation_ends_streams(&shell).await;
    audit_names_users(&shell).await;
    the_initial_administrator_is_replaced(&shell).await;
    a_lone_replica_ends_streams(&shell, &federation).await;
}

async fn teams_see_only_their_own(shell: &Terminal) {
    shell
        .ok(
            "admin",
            "muster team add vision --namespace cv --member ada; muster team add speech",
            "kind: RoleBinding",
        )
        .await;
    shell.ok("admin", "muster team add vision --namespace cv --member carl,dora", "name: ada").await;
    shell.ok("admin", "muster user add ada -n cv > ada; muster user add bob --group speech --group staff -n speech > bob", "").await;
    shell.refused("admin", "muster user add 'ada '", "spaces").await;
    shell.ok("bob", "muster auth whoami", "speech, staff").await;
    shell.ok("admin", "kubectl -n cv create secret generic db", "").await;
    for (name, script, gpus) in
        [("train", "echo started; sleep 600", 1), ("huge", "true", 640), ("quick", "true", 1)]
    {
        let mut job = job(name, script, gpus);
        job["metadata"]["namespace"] = json!("cv");
        job["spec"]["template"]["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "db"}}]);
        shell.write("job", &job.to_string());
        shell.ok("ada", "kubectl apply -f job", "created").await;
    }
    shell.wait_for("ada", "kubectl logs job/train", "started").await;
    shell.wait_for("ada", "kubectl get job quick", "Complete").await;
    shell.ok("ada", "muster status; muster describe job/train; muster why train; muster plan -f job; muster auth can-i plan", "").await;
    shell.refused("ada", "muster auth can-i drain", "no\n").await;
    shell.refused("bob", "muster cancel train -n cv", "can grant this with a RoleBinding").await;
    for (line, words) in [
        ("muster queue", "cv/huge"),
        ("muster cost", "cv"),
        ("muster cost --by job", "cv/quick"),
        ("muster events -n cv", "train"),
        ("muster top -o json", "\"jobs\": 1"),
        ("muster audit --user ada", "train"),
    ] {
        shell.ok("ada", line, words).await;
        assert!(!shell.ok("bob", line, "").await.contains(words), "{line}");
    }
    let restrict = "kubectl -n cv create rolebinding eve --clusterrole muster:submit --user eve; \
                    kubectl annotate namespace cv muster.sh/restrict-secrets=true";
    shell.ok("admin", restrict, "").await;
    shell.refused("admin", "kubectl --as eve -n cv exec job/train -- env", "restricted Secret").await;
}

async fn signing_requests(shell: &Terminal) {
    let (key, mut params) = (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::default());
    params.distinguished_name.push(rcgen::DnType::CommonName, "carl");
    shell.write("carl.key", &key.serialize_pem());
    for group in ["staff", "system:masters"] {
        params.distinguished_name.push(rcgen::DnType::OrganizationName, group);
        let request = BASE64_STANDARD.encode(params.serialize_request(&key).unwrap().pem().unwrap());
        let spec = json!({"request": request, "signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"]});
        let object = json!({"apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": {"name": "carl"}, "spec": spec});
        shell.write(group, &object.to_string());
    }
    shell.refused("admin", "kubectl create -f system:masters", "cannot be requested").await;
    shell.ok("admin", "kubectl create -f staff; kubectl certificate approve carl; kubectl label csr carl a=b; kubectl get csr", "Approved,Issued").await;
    shell.refused("admin", "kubectl certificate deny carl", "").await;
    shell
        .ok(
            "admin",
            "kubectl get csr carl -o jsonpath={.status.certificate} | base64 -d > carl.crt; cp ada carl",
            "",
        )
        .await;
    let login = "kubectl config set-credentials ada --client-certificate carl.crt --client-key carl.key --embed-certs";
    shell.ok("carl", &format!("{login}; kubectl get jobs; kubectl auth whoami"), "staff").await;
}

async fn service_accounts(shell: &Terminal) {
    let setup = "kubectl -n cv create serviceaccount ci; kubectl -n cv create role reader --verb list --resource jobs; \
                 kubectl -n cv create rolebinding ci --role reader --serviceaccount cv:ci; \
                 muster user add short --token --ttl 1s -n cv > short";
    shell.ok("admin", setup, "").await;
    shell
        .ok("ada", "kubectl create token ci > ci; kubectl create token ci --audience vault > vault", "")
        .await;
    // Releases have stored their tokens under this hash, so it must not change.
    let find_by_hash = "muster user list | grep $(printf %s $(cat ci) | sha256sum | cut -c 1-32)";
    shell.ok("admin", find_by_hash, "system:serviceaccount:cv:ci").await;
    let list = |token| format!("kubectl --token $(cat {token}) get --raw /apis/batch/v1/namespaces/cv/jobs");
    shell.ok("short", &list("ci"), "train").await;
    shell.refused("short", &list("vault"), "another audience").await;
    let review = "echo \"{apiVersion: authentication.k8s.io/v1, kind: TokenReview, spec: {token: '$(cat vault)', audiences: [vault]}}\"";
    shell
        .ok(
            "admin",
            &format!("(echo ---; {review}) | kubectl create -o yaml -f -"),
            "system:serviceaccount:cv:ci",
        )
        .await;
    shell.ok("ada", "kubectl delete serviceaccount ci; kubectl create serviceaccount ci", "").await;
    shell.wait_for("short", &list("ci"), "logged in").await;
    shell.wait_for("short", "muster auth whoami", "expired").await;
    shell.ok("admin", "muster user list", "expired").await;
}

/// Starts a stream and waits for its first line.
async fn open(shell: &Terminal, user: &str, line: &str) -> Child {
    let (mut child, mut first) =
        (shell.command(user, &format!("exec {line}")).spawn().unwrap(), String::new());
    let mut output = BufReader::new(child.stdout.as_mut().unwrap());
    tokio::time::timeout(PATIENCE, output.read_line(&mut first)).await.expect(line).unwrap();
    assert!(first.starts_with("started") || first.starts_with("NAME"), "{line}: {first}");
    child
}

async fn revocation_ends_streams(shell: &Terminal) {
    shell.ok("admin", "muster user add dora --token -n cv > dora", "").await;
    for (user, change, words) in [
        ("carl", "muster user revoke carl", "revoked"),
        ("dora", "muster team remove vision -n cv --member dora", "cannot list"),
    ] {
        let lines = [
            "kubectl get jobs --watch",
            "kubectl logs -f job/train",
            "kubectl exec job/train -- sh -c 'echo started; sleep 600'",
        ];
        let streams = futures::future::join_all(lines.map(|line| open(shell, user, line))).await;
        shell.ok("admin", change, "").await;
        for mut stream in streams {
            tokio::time::timeout(PATIENCE, stream.wait()).await.expect(change).unwrap();
        }
        shell.wait_for(user, "muster get jobs", words).await;
    }
}

async fn audit_names_users(shell: &Terminal) {
    shell.ok("admin", "kubectl --as ada -n cv delete job train --wait=false", "").await;
    shell.wait_for("ada", "muster audit job/train --refused --since 1h", "bob").await;
    let lines = shell.ok("ada", "muster audit export job/train --user ada", "").await;
    let last: Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
    assert_eq!(
        ["/verb", "/user/username", "/impersonatedUser/username", "/requestURI"]
            .map(|field| last.pointer(field).unwrap()),
        ["delete", "muster-admin", "ada", "/apis/batch/v1/namespaces/cv/jobs/train"]
    );
}

async fn the_initial_administrator_is_replaced(shell: &Terminal) {
    shell.refused("admin", "muster user disable muster-admin", "without an administrator").await;
    shell
        .ok("admin", "kubectl create clusterrolebinding ada --clusterrole cluster-admin --user ada", "")
        .await;
    shell.ok("ada", "muster user disable muster-admin", "").await;
    shell.wait_for("admin", "muster get jobs", "is disabled").await;
    for line in [
        "kubectl delete clusterrolebinding ada",
        "kubectl delete clusterrole cluster-admin",
        "muster user revoke ada",
        "muster user disable ada",
    ] {
        shell.refused("ada", line, "muster user recover").await;
    }
    let recover = block("docs/operate/access.md", "muster user recover", &[("DIR", "hub")]);
    shell.ok("rescue.kubeconfig", &format!("{recover}; muster user enable muster-admin"), "enabled").await;
    shell.ok("admin", "muster get namespaces", "speech").await;
}

/// A replica without a quorum cannot learn of a revocation.
async fn a_lone_replica_ends_streams(shell: &Terminal, federation: &Federation) {
    shell.ok("admin", "muster user add ada -n cv --context muster-1 > lone", "").await;
    let mut watch = open(shell, "lone", "kubectl get jobs --watch").await;
    let _frozen = ["controller-2", "controller-3"].map(|name| Frozen::freeze(federation, name));
    tokio::time::timeout(PATIENCE, watch.wait()).await.expect("the end of the watch").unwrap();
}
