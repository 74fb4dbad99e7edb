//! Pods that users create, with kubectl on real processes: `run`, `port-forward`, and their end.

use std::io::{Read, Write};
use std::process::Stdio;

use muster_e2e::local::{Federation, Options, until};
use muster_e2e::tools::{self, Tool};
use nix::pty::openpty;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::kubectl::run::Kubectl;

/// Prints its port, and then echoes each client's bytes.
const ECHO_SERVER: &str = "
import socketserver
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(65536): self.request.sendall(data)
server = socketserver.ThreadingTCPServer(('127.0.0.1', 0), Echo)
print(server.server_address[1], flush=True)
server.serve_forever()";
/// More than all buffers on the way together.
const BYTES: u32 = 5 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn pods_run_under_their_own_name() {
    let Some([new, old]) = tools::or_skip([Tool::Kubectl134, Tool::Kubectl132]) else { return };
    // A forwarded connection ends with its leader.
    let federation = Federation::start(&Options::steady());
    let (new, old) = (Kubectl::new(new, &federation, "p134"), Kubectl::new(old, &federation, "p132"));
    let runs_pods = async |kubectl: &Kubectl| {
        kubectl.ok(&format!("create namespace {}", kubectl.namespace)).await;
        tokio::join!(a_shell_on_a_terminal(kubectl, "busybox"), ports_are_forwarded(kubectl));
    };
    tokio::join!(runs_pods(&new), runs_pods(&old));
    the_final_state_outlives_member_and_leader(&new, &federation).await;
}

/// `kubectl run -it --rm`, whose Pod has the restart policy `Always`.
pub async fn a_shell_on_a_terminal(kubectl: &Kubectl, image: &str) {
    let terminal = openpty(None, None).expect("a terminal");
    let half = || Stdio::from(terminal.slave.try_clone().expect("shared"));
    let mut command = kubectl.command(&["run", "shell", "-it", "--rm", "--image", image, "--", "sh"]);
    let mut child = command.stdin(half()).stdout(half()).stderr(half()).spawn().expect("kubectl starts");
    drop((command, terminal.slave));
    let mut master = std::fs::File::from(terminal.master);
    master.write_all(b"echo I am $HOSTNAME; exit\n").expect("typed");
    let shown = tokio::task::spawn_blocking(move || {
        let mut shown = Vec::new();
        // The read fails once the last process has closed the terminal.
        let _end = master.read_to_end(&mut shown);
        String::from_utf8_lossy(&shown).into_owned()
    });
    let status = tokio::time::timeout(std::time::Duration::from_secs(120), child.wait()).await;
    drop(child);
    let shown = shown.await.expect("read");
    assert!(status.is_ok_and(|status| status.is_ok_and(|status| status.success())), "{shown}");
    assert!(shown.contains("I am shell") && shown.contains("deleted"), "{shown}");
    kubectl.ok("wait --for=delete pod/shell --timeout=90s").await;
    assert!(kubectl.refused("get pod shell", "").await.contains("NotFound"));
}

/// Uses every replica, so that the leader is asked directly and through the others, and both transports.
async fn ports_are_forwarded(kubectl: &Kubectl) {
    kubectl.run(&["run", "echo", "--image=python", "--", "python3", "-c", ECHO_SERVER], "").await;
    kubectl.ok("wait --for=condition=Ready pod/echo --timeout=60s").await;
    let port = kubectl.start("logs -f echo").line().await.expect("its port");
    for (context, websocket) in [("muster-1", "true"), ("muster-2", "false"), ("muster-3", "true")] {
        let mut command =
            kubectl.command(&["--context", context, "port-forward", "echo", &format!(":{port}")]);
        let mut child =
            command.env("KUBECTL_PORT_FORWARD_WEBSOCKETS", websocket).spawn().expect("kubectl starts");
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let line = lines.next_line().await.expect("text").expect("it listens");
        let address = line.split_whitespace().nth(2).expect("Forwarding from ADDRESS");
        tokio::join!(echoes(address, BYTES), echoes(address, 1));
    }
    let mut closed = kubectl.start("port-forward echo :1");
    let line = closed.line_with("Forwarding from").await;
    let _connection = TcpStream::connect(line.split_whitespace().nth(2).expect("an address")).await;
    assert_eq!(closed.end().await, Some(1), "nothing listens there");
    kubectl.ok("delete pod echo").await;
}

async fn echoes(address: &str, length: u32) {
    let sent: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
    let (mut reader, mut writer) = TcpStream::connect(address).await.expect("kubectl listens").into_split();
    let mut received = Vec::new();
    let send = async { writer.write_all(&sent).await.and(writer.shutdown().await) };
    tokio::try_join!(send, reader.read_to_end(&mut received)).expect("the connection lasts");
    assert!(received == sent, "{} of {length} bytes came back", received.len());
}

async fn the_final_state_outlives_member_and_leader(kubectl: &Kubectl, federation: &Federation) {
    let failing = [
        "run",
        "once",
        "--attach",
        "--restart=Never",
        "--image=busybox",
        "--",
        "sh",
        "-c",
        "echo $MUSTER_JOB; exit 3",
    ];
    assert_eq!(kubectl.run(&failing, "").await.code, Some(3));
    assert_eq!(kubectl.ok("logs once").await, "p134/once\n");
    let end = |pod: &Value| {
        json!([
            pod["status"]["phase"],
            pod["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"]
        ])
    };
    assert_eq!(end(&kubectl.get("pod once").await), json!(["Failed", 3]));
    let member =
        kubectl.ok("get runs --field-selector spec.job=once -o jsonpath={.items[*].spec.cluster}").await;
    let path = "/api/v1/namespaces/p134/pods/once";
    let (leader, before) = (federation.leader().await, kubectl.get("pod once").await);
    assert!(federation.signal(&member, Signal::SIGSTOP) && federation.signal(&leader, Signal::SIGKILL));
    let is_new = |pod: &Value| pod["metadata"]["resourceVersion"] != before["metadata"]["resourceVersion"];
    let after = until("the next leader's Pod", || async { federation.get(path).await.filter(is_new) }).await;
    assert!(federation.signal(&member, Signal::SIGCONT));
    assert_eq!(end(&after), json!(["Failed", 3]));
}
