//! A hub of `muster up`, with further replicas that the test starts from their pasted lines.
//!
//! Replica N is named `controller-N`, and has free ports in the block of `muster up`.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;

use http::Method;
use muster::client::{Api, Kubeconfig};
use muster_e2e::local::{Federation, Options, muster_exe, until, until_within};
use nix::sys::signal::Signal;
use serde_json::Value;
use tokio::process::{Child, Command};

const PATIENCE: Duration = Duration::from_secs(90);
const MEMBERS: &str = "members:
- {name: site, location: {provider: onprem, region: lab}, priceClass: onPrem,
   nodes: [{count: 1, cpu: '8', memory: 8Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 2}}]}";

pub struct Site {
    pub federation: Federation,
    /// The replica to which commands go.
    pub entry: u16,
    children: BTreeMap<u16, Child>,
    env: Vec<(String, String)>,
    pub folder: tempfile::TempDir,
}

impl Site {
    /// Starts a hub of one replica, with the member `site`.
    pub fn start(election_timeout_ms: u16) -> Site {
        Site::with_store(election_timeout_ms, r#"{"reserveMib": 0}"#, Vec::new())
    }

    /// Starts it with these settings of the store, and gives `env` to all replicas.
    pub fn with_store(election_timeout_ms: u16, store: &str, env: Vec<(String, String)>) -> Site {
        let folder = tempfile::tempdir().unwrap();
        let mut args =
            vec!["--controllers=1".to_owned(), format!("--election-timeout-ms={election_timeout_ms}")];
        for (flag, text) in [("members", MEMBERS), ("store-config", store)] {
            fs::write(folder.path().join(flag), text).unwrap();
            args.push(format!("--{flag}={}", folder.path().join(flag).display()));
        }
        let federation = Federation::start(&Options { args, env: env.clone(), ..Options::default() });
        Site { federation, entry: 1, children: BTreeMap::new(), env, folder }
    }

    /// Returns the address of the API port with this number.
    pub fn address(&self, number: u16) -> String {
        let (_, base) = self.federation.ready["front"].as_str().unwrap().rsplit_once(':').unwrap();
        format!("127.0.0.1:{}", base.parse::<u16>().unwrap() + number)
    }

    pub fn data_dir(&self, number: u16) -> PathBuf {
        self.folder.path().join(format!("controller-{number}"))
    }

    pub fn api(&self, number: u16) -> Api {
        Api::new(&Kubeconfig::parse(&self.kubeconfig(number)).unwrap().target(None).unwrap()).unwrap()
    }

    pub async fn get(&self, path: &str) -> Option<Value> {
        self.api(self.entry).request(Method::GET, path, None).await.ok()?.json().ok()
    }

    pub async fn shell(&self, line: &str) -> Output {
        let mut command = self.command(line);
        tokio::time::timeout(PATIENCE, command.output()).await.expect(line).unwrap()
    }

    /// Repeats a command until it succeeds, because a busy machine causes elections and refusals. Returns its output.
    pub async fn run(&self, line: &str) -> String {
        until_within(PATIENCE, line, || async {
            let output = self.shell(line).await;
            eprint!("{}", String::from_utf8_lossy(&output.stderr));
            output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
        })
        .await
    }

    /// Runs a command that must fail with these words, and returns its exit code.
    pub async fn refused(&self, line: &str, words: &str) -> Option<i32> {
        let output = self.shell(line).await;
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(words),
            "{line}: {output:?}"
        );
        output.status.code()
    }

    /// Adds a replica and runs the first half of its line. If an answer is lost, `replace` gives a new line.
    pub async fn enrol(&self, number: u16) {
        let replica = format!("controller-{number} --address {}", self.address(number));
        let invite = format!("muster replicas add {replica} || muster replicas replace {replica}");
        let second_half = format!(" && {}", start_line(number));
        self.run(&format!(r#"line=$({invite}) && eval "${{line%'{second_half}'}}""#)).await;
    }

    /// Adds the next replica, and waits until it votes.
    pub async fn add(&mut self, number: u16) {
        self.enrol(number).await;
        self.spawn(number);
        self.wait_for_voters(1..=number).await;
    }

    pub fn spawn(&mut self, number: u16) {
        let log = self.federation.dir.join(format!("logs/controller-{number}.log"));
        let mut command =
            self.command(&format!("exec {} --with-parent >> {} 2>&1", start_line(number), log.display()));
        self.children.insert(number, command.stdin(Stdio::piped()).spawn().unwrap());
    }

    pub async fn kill(&mut self, number: u16) {
        self.children.remove(&number).unwrap().kill().await.unwrap();
    }

    pub async fn restart(&mut self, number: u16) {
        if number == 1 {
            self.federation.signal("controller-1", Signal::SIGKILL);
            return;
        }
        self.kill(number).await;
        self.spawn(number);
    }

    pub async fn restart_leader(&mut self) {
        let leader = until("a leader", || async {
            self.get("/muster/v1/replica").await?["leader"]
                .as_str()?
                .strip_prefix("controller-")?
                .parse()
                .ok()
        });
        let leader = leader.await;
        self.restart(leader).await;
    }

    /// Waits until no change is under way, and exactly these replicas vote.
    pub async fn wait_for_voters(&self, numbers: impl IntoIterator<Item = u16>) {
        let wanted: Vec<String> = numbers.into_iter().map(|number| format!("controller-{number}")).collect();
        until_within(PATIENCE, &format!("the voters {wanted:?}"), || async {
            let list = self.get("/muster/v1/replicas").await?;
            (voters(&list)? == wanted).then_some(())
        })
        .await;
    }

    fn kubeconfig(&self, number: u16) -> String {
        let text = fs::read_to_string(self.federation.dir.join("kubeconfig")).unwrap();
        text.replace(&self.address(0), &self.address(number))
    }

    fn command(&self, line: &str) -> Command {
        let kubeconfig = self.folder.path().join(format!("kubeconfig-{}", self.entry));
        if !kubeconfig.exists() {
            fs::write(&kubeconfig, self.kubeconfig(self.entry)).unwrap();
        }
        let path = format!("{}:{}", muster_exe().parent().unwrap().display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(self.folder.path()).kill_on_drop(true);
        command.env("PATH", path).env("KUBECONFIG", kubeconfig).envs(self.env.clone());
        command
    }
}

/// Returns the names in an answer of `muster replicas` if one leads, all vote, and no change is under way.
pub fn voters(list: &Value) -> Option<Vec<&str>> {
    let replicas = list["replicas"].as_array()?;
    let all_vote =
        replicas.iter().all(|replica| replica["role"] == "leader" || replica["role"] == "follower");
    let is_settled = all_vote && list["change"].is_null() && list["leader"].is_string();
    is_settled.then(|| replicas.iter().filter_map(|replica| replica["name"].as_str()).collect())
}

pub fn start_line(number: u16) -> String {
    format!("muster controller --config controller-{number}/controller.json")
}
