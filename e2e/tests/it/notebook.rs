//! `muster notebook` is suspended when idle, and resumes with its folder.
//!
//! A small file server stands in for JupyterLab. `MUSTER_JUPYTER=FOLDER` takes the program `jupyter` of that folder instead.

use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::Duration;

use http::Method;
use muster_e2e::local::{Federation, job, job_path, until_within};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout};
use tokio::time::timeout;

use crate::idle::{sampled, team_member};
use crate::kubectl::run::Kubectl;
use crate::manual;

const PATIENCE: Duration = Duration::from_secs(120);

/// A running `muster notebook`.
struct Notebook {
    child: Child,
    links: Lines<BufReader<ChildStdout>>,
}

/// The address and the token that the command printed.
struct Link {
    address: String,
    token: String,
}

impl Notebook {
    fn open(hub: &Federation, muster: &Kubectl) -> Notebook {
        let documented = manual::block("docs/run/notebooks.md", "muster notebook", &[]);
        let mut command = muster.command(&documented.split(' ').skip(1).collect::<Vec<_>>());
        let setup = format!("export HOME={} PATH={}:$PATH", hub.dir.display(), jupyter_folder(hub));
        command.args(["-n", "cv", "--port", "0", "--setup", &setup]).env("USER", "Ada");
        let mut child = command.stdin(Stdio::null()).spawn().unwrap();
        let links = BufReader::new(child.stdout.take().unwrap()).lines();
        Notebook { child, links }
    }

    async fn link(&mut self) -> Link {
        let Some(line) = timeout(PATIENCE, self.links.next_line()).await.expect("a link").unwrap() else {
            panic!("no link: {}", self.messages().await);
        };
        let (address, token) = line.trim_start_matches("http://").split_once("/lab?token=").expect(&line);
        Link { address: address.to_owned(), token: token.to_owned() }
    }

    /// Waits for the command's end, and returns its standard error.
    async fn messages(&mut self) -> String {
        let mut text = String::new();
        let errors = self.child.stderr.as_mut().unwrap();
        timeout(PATIENCE, errors.read_to_string(&mut text)).await.expect("the command ends").unwrap();
        text
    }
}

impl Link {
    /// Returns the whole HTTP answer to a request for a file of the notebook.
    async fn fetch(&self, file: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        let request =
            format!("GET /files/{file}?token={} HTTP/1.0\r\nHost: {}\r\n\r\n", self.token, self.address);
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        timeout(PATIENCE, stream.read_to_string(&mut answer)).await.expect("an answer").unwrap();
        answer
    }
}

fn jupyter_folder(hub: &Federation) -> String {
    if let Ok(folder) = std::env::var("MUSTER_JUPYTER") {
        return folder;
    }
    let program = hub.dir.join("jupyter");
    std::fs::write(&program, include_str!("notebook/jupyter.py")).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    hub.dir.display().to_string()
}

async fn in_folder(muster: &Kubectl, script: &str) {
    let script = format!("cd \"$MUSTER_OUTPUT\" && {script}");
    let said = muster.run(&["exec", "-n", "cv", "job/notebook-ada", "--", "sh", "-c", &script], "").await;
    assert_eq!(said.code, Some(0), "{}", said.err);
}

/// The window is short only while the test waits for the suspension.
async fn set_window(hub: &Federation, window: &str) {
    let patch = json!({"metadata": {"annotations": {"muster.sh/suspend-when-idle": window}}});
    let body = Some(("application/merge-patch+json", patch.to_string().into()));
    let path = job_path("notebook-ada").replace("default", "cv");
    hub.api().request_as(Method::PATCH, &path, "application/json", body).await.unwrap().json().unwrap();
}

/// Drains the notebook's member. Returns in the pod's grace period, or after it on a slow machine.
async fn drain_and_wait_for_signal(hub: &Federation, admin: &Kubectl) {
    let page = "/muster/v1/namespaces/cv/jobs/notebook-ada";
    let member = hub.get(page).await.unwrap()["clusters"][0].take();
    admin.ok(&format!("cluster drain {}", member.as_str().unwrap())).await;
    until_within(PATIENCE, "the pod's signal", || async {
        let job = hub.get("/apis/batch/v1/namespaces/cv/jobs/notebook-ada").await?;
        let has_left = hub.get(page).await?["clusters"][0] != member;
        (job["status"]["terminating"] == 1 || has_left).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_folder_outlasts_a_drain_a_suspension_and_its_job() {
    let (hub, admin) = sampled(&["--controllers=1"]);
    let ada = team_member(&hub, &admin, "cv").await;
    let mut notebook = Notebook::open(&hub, &ada);
    let first = notebook.link().await;
    in_folder(&ada, "mkdir work && echo before the drain > work/notes.txt").await;
    assert!(first.fetch("work/notes.txt").await.ends_with("\r\n\r\nbefore the drain\n"));
    let stranger = Link { address: first.address.clone(), token: "wrong".to_owned() };
    assert!(!stranger.fetch("work/notes.txt").await.contains("before the drain"));
    assert!(!ada.ok("get job notebook-ada -o yaml").await.contains(&first.token));

    let member = ada.get("runs").await["items"][0]["spec"]["cluster"].as_str().unwrap().to_owned();
    admin.ok(&format!("cluster drain {member}")).await;
    let moved = notebook.link().await;
    assert!(moved.fetch("work/notes.txt").await.ends_with("before the drain\n"));
    in_folder(&ada, "echo after the drain >> work/notes.txt").await;

    set_window(&hub, "4s").await;
    let messages = notebook.messages().await;
    assert!(notebook.child.wait().await.unwrap().success(), "{messages}");
    assert!(
        messages.contains("the notebook is suspended; `muster notebook --name notebook-ada"),
        "{messages}"
    );
    set_window(&hub, "1h").await;

    let mut notebook = Notebook::open(&hub, &ada);
    let resumed = notebook.link().await;
    assert!(resumed.fetch("work/notes.txt").await.ends_with("before the drain\nafter the drain\n"));
    assert_ne!(resumed.token, first.token);
    assert_eq!(ada.get("job notebook-ada").await["status"]["failed"].as_u64().unwrap_or(0), 0);

    notebook.child.kill().await.unwrap();
    drain_and_wait_for_signal(&hub, &admin).await;
    let mut notebook = Notebook::open(&hub, &ada);
    let next = notebook.link().await;
    assert_ne!(next.token, resumed.token, "the link leads to the stopping pod");
    assert!(next.fetch("work/notes.txt").await.ends_with("after the drain\n"));

    in_folder(&ada, "echo before the end > muster.log").await;
    notebook.child.kill().await.unwrap();
    ada.ok("cancel notebook-ada").await;
    let mut notebook = Notebook::open(&hub, &ada);
    assert!(notebook.link().await.fetch("muster.log").await.ends_with("before the end\n"));

    ada.ok_with("apply -f -", job("train", "true", 0)).await;
    assert!(ada.refused("notebook --name train --port 0", "").await.contains("is no notebook"));
}
