//! A rolling upgrade of a federation that works: from a released executable to this one, replica by replica and agent by
//! agent, with jobs that run and clients that write.
//!
//! ```text
//!  old hub, jobs run --new executable--> each replica, the leader last --one goes back, and comes again-->
//!  all agents but one --> `muster upgrade finish` --> shares run on the old agent --> that agent --> jobs end, each after one attempt
//! ```
//!
//! `muster up` restarts an exited process from its own executable's path. Replacing that file and stopping the process
//! therefore mimics an administrator's upgrade.

mod clients;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use http::Method;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::local::{Federation, Options, condition, job, job_path, jobs_path, runs_of, until_within};
use clients::Clients;

/// Timeout for one process to restart.
const PATIENCE: Duration = Duration::from_secs(60);
/// Jobs that run through the whole upgrade.
const JOBS: usize = 8;
/// Completions of the spread Job; enough for batches of several indexes.
const INDEXES: u32 = 20;

/// Upgrade a running federation, replica by replica and agent by agent
#[derive(Parser)]
struct Args {
    /// The released executable
    #[arg(long, value_name = "FILE")]
    old: PathBuf,
    /// The executable under test
    #[arg(long, value_name = "FILE")]
    new: PathBuf,
}

/// Runs the upgrade and prints the result.
pub fn main() -> ExitCode {
    let args = Args::parse();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(run(&args));
    println!("1 passed, 0 failed");
    ExitCode::SUCCESS
}

/// The federation and the executable that its processes are started from.
struct Upgrade {
    federation: Federation,
    exe: PathBuf,
}

async fn run(args: &Args) {
    let folder = tempfile::tempdir().expect("a folder");
    let exe = folder.path().join("muster");
    install(&args.old, &exe);
    let options = Options { exe: Some(exe.clone()), ..Options::default() };
    let upgrade = Upgrade { federation: Federation::start(&options), exe };
    let gate = folder.path().join("gate");
    upgrade.start_jobs(&gate).await;
    // A new hub can run jobs before it has left level 0.
    let level = until_within(PATIENCE, "the released hub has its feature level", || async {
        Some(upgrade.level().await).filter(|level| *level > 0)
    })
    .await;
    say(&format!("{JOBS} jobs run on the released version, at feature level {level}"));
    let clients = Clients::start(&upgrade.federation);

    install(&args.new, &upgrade.exe);
    for name in upgrade.replicas_leader_last().await {
        upgrade.replace(&name).await;
    }
    assert_eq!(upgrade.level().await, level, "replicas can still go back");
    let back = upgrade.replicas_leader_last().await.remove(0);
    install(&args.old, &upgrade.exe);
    upgrade.replace(&back).await;
    install(&args.new, &upgrade.exe);
    upgrade.replace(&back).await;
    say(&format!("{back} went back to the released version, and came again"));

    let mut agents = upgrade.federation.names("agent");
    let last = agents.pop().expect("a member");
    for name in agents {
        upgrade.replace(&name).await;
        upgrade.member_is_ready(&name).await;
    }
    upgrade.finish(level).await;
    upgrade.run_shares_on(&last, folder.path()).await;
    upgrade.replace(&last).await;
    upgrade.member_is_ready(&last).await;
    upgrade.end_jobs(&gate).await;
    let (written, retried) = clients.stop().await;
    say(&format!(
        "{written} writes were acknowledged, {retried} requests were repeated, none was refused for good"
    ));
}

fn say(text: &str) {
    println!("{text}");
}

/// Replaces an executable atomically.
fn install(from: &Path, to: &Path) {
    let beside = to.with_extension("new");
    std::fs::copy(from, &beside).unwrap_or_else(|error| panic!("{}: {error}", from.display()));
    std::fs::rename(&beside, to).expect("one step");
}

impl Upgrade {
    /// Jobs that run until the gate is open, two of them on GPUs of each member.
    async fn start_jobs(&self, gate: &Path) {
        let script = format!("while [ ! -e {} ]; do sleep 0.1; done", gate.display());
        for number in 0..JOBS {
            self.federation.create(&jobs_path(), &job(&format!("long-{number}"), &script, 4)).await;
        }
        for number in 0..JOBS {
            let name = format!("long-{number}");
            until_within(PATIENCE, &format!("{name} runs"), || async {
                let job = self.federation.get(&job_path(&name)).await?;
                (job["status"]["ready"] == 1).then_some(())
            })
            .await;
        }
    }

    /// Every job completes after the attempt that it had before the upgrade.
    async fn end_jobs(&self, gate: &Path) {
        std::fs::write(gate, "").expect("the gate");
        for number in 0..JOBS {
            let name = format!("long-{number}");
            let job = self.finished(&name).await;
            let runs = runs_of(&self.federation, &name).await;
            assert_eq!((runs.len(), &job["status"]["succeeded"]), (1, &1.into()), "{job:#} {runs:?}");
            assert!(job["status"]["failed"].as_u64().unwrap_or(0) == 0, "{job:#}");
        }
        say(&format!("{JOBS} jobs completed, each after one attempt"));
    }

    /// Runs a spread Job on one member. Each index succeeds once, and index 3 fails first.
    async fn run_shares_on(&self, member: &str, folder: &Path) {
        let fail_once = "if [ $JOB_COMPLETION_INDEX = 3 ] && mkdir failed; then exit 1; fi";
        let script = format!("cd {}; {fail_once}; echo $JOB_COMPLETION_INDEX >> indexes", folder.display());
        let mut job = job("spread", &script, 0);
        job["spec"]["completionMode"] = json!("Indexed");
        job["spec"]["completions"] = json!(INDEXES);
        job["spec"]["parallelism"] = json!(2);
        job["spec"]["template"]["spec"]["nodeSelector"] = json!({"muster.sh/cluster": member});
        self.federation.create(&jobs_path(), &job).await;
        let job = self.finished("spread").await;
        assert!(job["status"]["succeeded"] == INDEXES && job["status"]["failed"] == 1, "{job:#}");
        let written = std::fs::read_to_string(folder.join("indexes")).expect("the pods wrote it");
        let mut indexes: Vec<u32> = written.lines().flat_map(str::parse).collect();
        indexes.sort_unstable();
        assert_eq!(indexes, Vec::from_iter(0..INDEXES));
        let runs = runs_of(&self.federation, "spread").await;
        assert!(runs.len() > 2 && runs.iter().all(|run| run.cluster == member), "{runs:?}");
        say(&format!("the released agent of {member} ran {INDEXES} indexes in {} shares", runs.len()));
    }

    async fn finished(&self, name: &str) -> Value {
        until_within(PATIENCE, &format!("{name} completes"), || async {
            let job = self.federation.get(&job_path(name)).await?;
            condition(&job, "Complete").or_else(|| condition(&job, "Failed")).map(|_| job)
        })
        .await
    }

    async fn replicas(&self) -> Value {
        until_within(PATIENCE, "the hub answers", || async {
            self.federation.get("/muster/v1/replicas").await
        })
        .await
    }

    async fn level(&self) -> u64 {
        self.replicas().await["featureLevel"].as_u64().expect("a level")
    }

    async fn replicas_leader_last(&self) -> Vec<String> {
        let leader = self.federation.leader().await;
        let mut names = self.federation.names("controller");
        names.sort_by_key(|name| *name == leader);
        names
    }

    /// Ends a process and waits until it has restarted and, if it is a replica, caught up.
    async fn replace(&self, name: &str) {
        let old = self.federation.pid(name);
        let is_replica = self.federation.names("controller").iter().any(|replica| replica == name);
        // SIGTERM would make an agent stop its pods. After SIGKILL they keep running, and the next agent adopts them.
        let signal = if is_replica { Signal::SIGTERM } else { Signal::SIGKILL };
        assert!(self.federation.signal(name, signal), "{name} runs");
        until_within(PATIENCE, &format!("{name} is started again"), || async {
            let pid = self.federation.pid(name);
            (pid != old && pid != 0).then_some(())
        })
        .await;
        if !is_replica {
            return;
        }
        until_within(PATIENCE, &format!("{name} has caught up"), || async {
            let all = self.replicas().await;
            let replicas = all["replicas"].as_array()?;
            let own = replicas.iter().find(|replica| replica["name"] == name)?;
            let committed = replicas.iter().filter_map(|replica| replica["committed"].as_u64()).max()?;
            let has_leader = all["leader"].is_string();
            (has_leader && own["applied"].as_u64()? + 20 >= committed).then_some(())
        })
        .await;
        say(&format!("{name} was replaced"));
    }

    async fn member_is_ready(&self, name: &str) {
        let path = format!("/apis/muster.sh/v1alpha1/clusters/{name}");
        until_within(PATIENCE, &format!("{name} is ready"), || async {
            let cluster = self.federation.get(&path).await?;
            (condition(&cluster, "Ready")?.0 == "True").then_some(())
        })
        .await;
        say(&format!("{name} was replaced"));
    }

    async fn finish(&self, old: u64) {
        let api = self.federation.api();
        let reply = api.request(Method::POST, "/muster/v1/upgrade/finish", None).await.expect("an answer");
        let answer = reply.json().expect("it is finished");
        let level = answer["featureLevel"].as_u64().expect("a level");
        assert!(level >= old && answer["risesAt"].is_null(), "{answer}");
        say(&format!("the upgrade is finished: the feature level was {old} and is {level}"));
    }
}
