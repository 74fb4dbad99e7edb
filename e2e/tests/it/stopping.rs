//! Stopping `muster up` ends all pods, even if its agents are dead, restarting or frozen.

use muster_e2e::local::{Federation, Options, job, jobs_path, until};
use nix::sys::signal::Signal;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn nothing_runs_on_whatever_the_agents_do_when_a_federation_stops() {
    let dir = tempfile::tempdir().expect("a folder");
    let options = Options { dir: Some(dir.path().join("state")), ..Options::steady() };
    std::fs::create_dir_all(options.dir.as_ref().expect("set above")).expect("a folder");
    for name in ["dead", "starting", "waiting", "frozen"] {
        let mut federation = Federation::start(&options);
        let file = dir.path().join(name);
        let mut runs = job(name, &format!("echo $$ >> {}; exec sleep 1000", file.display()), 1);
        runs["spec"]["parallelism"] = json!(4);
        runs["spec"]["completions"] = json!(4);
        federation.create(&jobs_path(), &runs).await;
        until("all its pods run", || async {
            let said = std::fs::read_to_string(&file).unwrap_or_default();
            (said.lines().count() == 4).then_some(())
        })
        .await;
        match name {
            "dead" => signal_agents(&federation, Signal::SIGKILL),
            "starting" => start_again(&federation).await,
            "waiting" => {
                start_again(&federation).await;
                signal_agents(&federation, Signal::SIGKILL);
            }
            _ => signal_agents(&federation, Signal::SIGSTOP),
        }
        federation.stop();
    }
}

fn signal_agents(federation: &Federation, signal: Signal) {
    for agent in federation.names("agent") {
        federation.signal(&agent, signal);
    }
}

/// Kills all agents and returns as soon as each has restarted.
async fn start_again(federation: &Federation) {
    let agents = federation.names("agent");
    let lives =
        || agents.iter().map(|agent| federation.process(agent)["restarts"].as_u64()).collect::<Vec<_>>();
    let before = lives();
    signal_agents(federation, Signal::SIGKILL);
    until("a next life of each agent", || async {
        let is_next = lives().iter().zip(&before).all(|(now, before)| now > before);
        (is_next && agents.iter().all(|agent| federation.pid(agent) > 0)).then_some(())
    })
    .await;
}
