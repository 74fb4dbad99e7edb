//! Members that fall silent or change their entry, as users of `muster` and kubectl see them.

use muster_e2e::local::{
    Federation, Frozen, MemberAgent, Options, TestNetwork, condition, job, job_path, jobs_path, runs_of,
    until,
};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

use crate::chaos::verbs::{self, muster};
use crate::kubectl::run::Kubectl;
use crate::manual::block;
use crate::terminal::Terminal;

/// Standard output and standard error of `muster`.
fn output_of(federation: &Federation, line: &str) -> String {
    let output = muster(federation, &line.split(' ').collect::<Vec<_>>());
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

async fn wait_for_pods(kubectl: &Kubectl, job: &str, want: &[&str]) {
    until(&format!("pods of {job} to be {want:?}"), || async {
        let pods = kubectl.get(&format!("pods -l job-name={job}")).await;
        let mut phases: Vec<_> =
            pods["items"].as_array()?.iter().filter_map(|pod| pod["status"]["phase"].as_str()).collect();
        phases.sort_unstable();
        (phases == want).then_some(())
    })
    .await;
}

async fn every_view_reports(federation: &Federation, kubectl: &Kubectl, member: &str) {
    let check = |line: &str, text: String| {
        for part in [&format!("{member} has been out of contact"), "is unknown", "muster declare-lost "] {
            assert!(text.contains(part), "`{line}` lacks {part:?}:\n{text}");
        }
    };
    for line in ["why lost", "status", "top", "events lost"] {
        check(line, output_of(federation, line));
    }
    for line in
        ["get jobs", "get pods", "get events", "describe job lost", "logs job/lost", "exec job/lost -- true"]
    {
        check(line, output_of(federation, line));
        let said = kubectl.run_line(line).await;
        assert!(!said.err.contains("SPDY"), "{}", said.err);
        check(line, said.out + &said.err);
    }
    check("condition", condition(&kubectl.get("job lost").await, "InContact").expect("a condition").1);
    assert!(kubectl.ok("get job lost").await.contains("Unknown"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_member_shows_in_every_view_and_one_of_its_jobs_is_released() {
    let Some([exe]) = tools::or_skip([Tool::Kubectl134]) else { return };
    let federation = Federation::start(&Options::steady());
    let kubectl = Kubectl::new(exe, &federation, "default");
    for name in ["lost", "kept"] {
        federation.create(&jobs_path(), &job(name, "echo epoch $MUSTER_EPOCH; exec sleep 600", 1)).await;
        wait_for_pods(&kubectl, name, &["Running"]).await;
    }
    let member = runs_of(&federation, "lost").await.remove(0).cluster;
    let refusal = verbs::refusal(&federation, &["declare-lost", &format!("cluster/{member}"), "--yes"]);
    assert!(refusal.contains("no job was released"), "{refusal}");

    let frozen = Frozen::freeze(&federation, &member);
    wait_for_pods(&kubectl, "lost", &["Unknown"]).await;
    every_view_reports(&federation, &kubectl, &member).await;

    assert_eq!(
        output_of(&federation, "declare-lost job/lost --yes"),
        format!("job/lost declared lost on {member}\n")
    );
    wait_for_pods(&kubectl, "lost", &["Failed", "Running"]).await;
    let second = format!("epoch {}\n", runs_of(&federation, "lost").await[1].epoch);
    until("the log of the live attempt", || async {
        (kubectl.ok("logs job/lost").await == second).then_some(())
    })
    .await;
    assert_eq!(output_of(&federation, "logs job/lost"), second);
    wait_for_pods(&kubectl, "kept", &["Unknown"]).await;

    frozen.thaw();
    wait_for_pods(&kubectl, "kept", &["Running"]).await;
    assert_eq!(condition(&federation.get(&job_path("kept")).await.expect("the job"), "InContact"), None);
    assert_eq!(runs_of(&federation, "kept").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_and_then_its_member_are_declared_lost_at_a_terminal() {
    let federation = Federation::start(&Options::steady());
    let Some(shell) = Terminal::new(&federation).await else { return };
    for name in ["train", "other"] {
        federation.create(&jobs_path(), &job(name, "exec sleep 600", 1)).await;
        shell.wait_for("admin", &format!("muster get pods -l job-name={name}"), "Running").await;
    }
    let member = runs_of(&federation, "other").await.remove(0).cluster;
    let _frozen = Frozen::freeze(&federation, &member);
    shell.wait_for("admin", "muster get job other", "Unknown").await;
    shell.write("block", &block("docs/run/placement.md", "muster declare-lost", &[("berlin", &member)]));
    // `script` provides the terminal at which both questions are answered.
    shell.ok("admin", "printf 'y\\ny\\n' | script -qec 'bash -e block' /dev/null", "declared lost").await;
    for name in ["train", "other"] {
        until("a second attempt", || async { (runs_of(&federation, name).await.len() == 2).then_some(()) })
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edited_entry_takes_effect_when_the_agent_restarts() {
    let federation = Federation::start(&Options::steady());
    let entry = |provider: &str, class: &str, labels: Value| json!({"name": "m", "location": {"provider": provider, "region": "r"}, "priceClass": class, "labels": labels});
    let mut agent = MemberAgent::join(
        &federation,
        TestNetwork::here().hub,
        &entry("onprem", "onPrem", json!({"hall": "a"})),
    )
    .await;
    output_of(&federation, "cluster cordon m");
    agent.kill();
    std::fs::write(agent.dir.join("entry.json"), entry("aws", "spot", json!({"rack": "b"})).to_string())
        .expect("a file");
    agent.start();
    let cluster = until("the new price class", || async {
        federation
            .get("/apis/muster.sh/v1alpha1/clusters/m")
            .await
            .filter(|it| it["spec"]["priceClass"] == "spot")
    })
    .await;
    assert_eq!(cluster["spec"]["location"]["provider"], "aws");
    assert_eq!(cluster["metadata"]["labels"], json!({"rack": "b"}));
    assert_eq!(cluster["spec"]["unschedulable"], true);
}
