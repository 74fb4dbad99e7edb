//! Replicas are added, removed, replaced and moved while the hub serves.

mod clients;
mod site;

use std::fs;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::{Method, StatusCode};
use muster::client::Api;
use muster_e2e::local::{Federation, Options, Script, Seaweed, Witness, job, jobs_path, muster_exe, until};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use self::site::{Site, start_line, voters};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const SET: &str = "/muster/v1/replica/set";

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_grows_to_five_and_shrinks_to_its_newest_replica_under_writes_and_kills() {
    let mut site = Site::start(500);
    let witness = Witness::new(site.folder.path(), "long");
    site.federation.create(&jobs_path(), &job("long", &witness.script(Script::Endless), 1)).await;
    until("the job to run", || async { witness.is_alive().then_some(()) }).await;
    site.run("mkdir -p corpus && seq 50000 > corpus/part && muster dataset add corpus corpus").await;
    let is_done = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn(write((1..=5).map(|number| site.api(number)).collect(), Arc::clone(&is_done)));

    for number in 2..=5 {
        add_with_kills(&mut site, number).await;
    }
    site.entry = 5;
    for number in 1..=4 {
        remove_with_kills(&mut site, number).await;
    }

    is_done.store(true, Ordering::Relaxed);
    let acknowledged = writer.await.unwrap();
    println!("{} acknowledged writes", acknowledged.len());
    assert!(acknowledged.len() >= 10, "{acknowledged:?}");
    let stored = until("the list", || site.get(MAPS)).await;
    let items = stored["items"].as_array().unwrap();
    for name in &acknowledged {
        assert!(items.iter().any(|item| item["metadata"]["name"] == *name), "{name} is lost");
    }
    site.run("muster dataset get corpus --to fetched && cmp corpus/part fetched/part").await;
    site.run("muster audit verify").await;
    // The agent's flags name only the first replica, which is gone.
    assert!(site.federation.signal("site", Signal::SIGKILL));
    site.run("muster run --gpus 1 -- true").await;
    until("the job to run on", || async { witness.is_alive().then_some(()) }).await;
    assert_eq!(witness.lives().len(), 1, "{:?}", witness.lives());
}

/// Creates objects at one replica after another, and returns the names of those that were acknowledged.
async fn write(replicas: Vec<Api>, is_done: Arc<AtomicBool>) -> Vec<String> {
    let mut acknowledged = Vec::new();
    let mut pace = tokio::time::interval(Duration::from_millis(50));
    for (number, api) in replicas.iter().cycle().enumerate() {
        if is_done.load(Ordering::Relaxed) {
            break;
        }
        pace.tick().await;
        let name = format!("write-{number}");
        let object = json!({"metadata": {"name": name}});
        if api
            .request(Method::POST, MAPS, Some(&object))
            .await
            .is_ok_and(|reply| reply.status == StatusCode::CREATED)
        {
            acknowledged.push(name);
        }
    }
    acknowledged
}

/// Kills the leader after the invitation, the learner once it has a log, and the leader again at the promotion.
async fn add_with_kills(site: &mut Site, number: u16) {
    site.enrol(number).await;
    site.restart_leader().await;
    site.spawn(number);
    let api = site.api(number);
    let own_status = async || api.request(Method::GET, "/muster/v1/replica", None).await.ok()?.json().ok();
    until("a snapshot", || async { (own_status().await?["applied"] != 0).then_some(()) }).await;
    site.restart(number).await;
    until("the promotion", || async { (own_status().await?["role"] != "learner").then_some(()) }).await;
    site.restart_leader().await;
    site.wait_for_voters(1..=number).await;
}

/// Removes the leader, and kills it during the change. Kills its successor afterwards.
async fn remove_with_kills(site: &mut Site, number: u16) {
    site.run(&format!("muster replicas transfer-leader controller-{number}")).await;
    let path = format!("/muster/v1/replicas/controller-{number}/remove");
    until("the removal to begin", || async {
        let reply = site.api(site.entry).request(Method::POST, &path, Some(&json!({}))).await.ok()?;
        [StatusCode::OK, StatusCode::NOT_FOUND].contains(&reply.status).then_some(())
    })
    .await;
    site.restart(number).await;
    site.wait_for_voters(number + 1..=5).await;
    site.restart_leader().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unsafe_changes_and_wrong_replicas_are_refused_with_the_reason() {
    let mut site = Site::start(2000);
    site.refused("muster replicas remove controller-1", "only voter").await;
    site.refused("muster replicas remove nobody", "no hub replica \"nobody\"").await;
    site.refused("muster replicas add b --address https://b", "give a reachable host").await;
    site.refused("muster replicas join cut --state b", "copy the whole line").await;
    add_two_at_once_and_start_none(&site).await;
    for number in 2..=3 {
        site.add(number).await;
    }
    site.run("muster replicas transfer-leader controller-1").await;
    move_a_replica(&mut site).await;
    replace_a_replica_that_comes_back(&mut site).await;
    empty_the_founders_folder(&site).await;
}

async fn add_two_at_once_and_start_none(site: &Site) {
    let lines = [6, 7]
        .map(|number| format!("muster replicas add absent-{number} --address {}", site.address(number)));
    let (first, second) = tokio::join!(site.shell(&lines[0]), site.shell(&lines[1]));
    let (name, won, lost) =
        if first.status.success() { ("absent-6", first, second) } else { ("absent-7", second, first) };
    assert!(
        won.status.success() && String::from_utf8_lossy(&lost.stderr).contains("another change"),
        "{won:?} {lost:?}"
    );

    let line = String::from_utf8(won.stdout).unwrap();
    let (join, _) = line.split_once(" && ").unwrap();
    let guess =
        site.api(1).request(Method::POST, "/muster/v1/replicas/join", Some(&json!({"token": "wrong"}))).await;
    assert_eq!(guess.unwrap().status, StatusCode::FORBIDDEN);
    site.run(join).await;
    site.refused(join, "wrong, used, or older").await;

    site.run(&format!("muster replicas | grep '{name} is joining: it does not answer'")).await;
    site.run("mkdir -p files && echo 1 > files/part && muster dataset add files files").await;
    site.run(&format!("muster replicas remove {name}")).await;
}

async fn move_a_replica(site: &mut Site) {
    site.refused(
        &format!("muster replicas move controller-3 --address {}", site.address(2)),
        "controller-2 has it",
    )
    .await;
    site.run(&format!("muster replicas move controller-3 --address {}", site.address(4))).await;
    let file = site.data_dir(3).join("controller.json");
    let mut config = fs::read_to_string(&file).unwrap();
    for offset in [0, 11, 21] {
        config = config.replace(&site.address(3 + offset), &site.address(4 + offset));
    }
    fs::write(file, config).unwrap();
    site.restart(3).await;
    site.wait_for_voters(1..=3).await;
}

async fn replace_a_replica_that_comes_back(site: &mut Site) {
    site.kill(3).await;
    site.refused("muster replicas remove controller-2", "which is no quorum").await;
    site.refused("muster replicas transfer-leader controller-3", "up to date").await;
    let line = site.run("muster replicas replace controller-3").await;
    let (join, _) = line.split_once(" && ").unwrap();
    assert_eq!(site.refused(&format!("exec {}", start_line(3)), "was removed from the hub").await, Some(65));
    site.refused(join, "holds a replica already").await;
    fs::remove_dir_all(site.data_dir(3)).unwrap();
    site.run(join).await;
    site.spawn(3);
    site.wait_for_voters(1..=3).await;
    let id = site.get(SET).await.unwrap()["replicas"][2]["id"].as_u64();
    assert!(id > Some(4), "{id:?} was used before");
}

/// The first replica's configuration still describes a hub of one.
async fn empty_the_founders_folder(site: &Site) {
    let folder = site.federation.dir.join("controllers/controller-1");
    assert!(site.federation.signal("controller-1", Signal::SIGSTOP));
    fs::rename(folder.join("raft"), folder.join("lost")).unwrap();
    fs::remove_file(folder.join("replicas.json")).unwrap();
    assert!(site.federation.signal("controller-1", Signal::SIGKILL));
    let log = site.federation.dir.join("logs/controller-1.log");
    site.run(&format!("grep 'other replicas of this hub are running' {}", log.display())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_of_another_hub_is_never_promoted() {
    let site = Site::start(2000);
    let mut other = Site::start(2000);
    other.enrol(2).await;
    other.spawn(2);
    // Both hubs know it by the same name, id and address.
    site.run(&format!("muster replicas add controller-2 --address {}", other.address(2))).await;
    other.wait_for_voters(1..=2).await;
    site.run("muster replicas | grep 'controller-2 is joining: it does not answer'").await;
    site.run("muster replicas remove controller-2").await;
    other.wait_for_voters(1..=2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_with_a_bucket_grows_during_a_game_day_and_shrinks_after_it() {
    let bucket = Seaweed::start(Ipv4Addr::LOCALHOST.into()).unwrap();
    let mut site = Site::with_store(2000, r#"{"bucket": "s3://muster/store"}"#, bucket.variables());
    site.run("mkdir -p files && seq 1000 > files/part && muster dataset add files files").await;
    let fault =
        json!({"kind": "delay", "delay": "10ms", "for": "10m", "targets": {"members": {"names": ["site"]}}});
    let day = json!({"metadata": {"name": "slow"}, "spec": {"faults": [fault]}});
    site.federation.create("/apis/muster.sh/v1alpha1/gamedays", &day).await;
    let plan: Value = serde_json::from_str(&site.run("muster gameday plan slow -o json").await).unwrap();
    site.run(&format!("muster gameday run slow --plan-hash {}", plan["planHash"])).await;

    site.add(2).await;
    site.entry = 2;
    site.refused("muster replicas remove controller-1", "a game day").await;
    site.run("muster gameday abort slow").await;
    site.run("muster replicas remove controller-1").await;
    site.run("muster dataset get files --to fetched && cmp files/part fetched/part").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_and_the_preemption_of_another_teams_spread_job_outlast_all_their_replicas() {
    let mut site = Site::start(2000);
    site.federation.create("/api/v1/namespaces", &json!({"metadata": {"name": "guests"}})).await;
    site.run("muster queue create owners --gpus 2 --borrow --default").await;
    site.run("muster queue create guests --gpus 0 --borrow --default -n guests").await;
    let folder = site.folder.path().display().to_string();
    let on_signal = "echo >> saving; until test -e saved; do sleep 0.1; done; exit 1";
    let script = format!(
        "cd {folder}; trap '{on_signal}' TERM; echo >> starts; test -e saved && exit; sleep 600 & wait"
    );
    let mut sweep = job("sweep", &script, 1);
    sweep["metadata"]["annotations"] = json!({"muster.sh/gang": "false"});
    sweep["spec"]["parallelism"] = json!(2);
    sweep["spec"]["completions"] = json!(2);
    sweep["spec"]["backoffLimit"] = json!(0);
    sweep["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(300);
    site.federation.create("/apis/batch/v1/namespaces/guests/jobs", &sweep).await;
    site.run("test $(wc -l < starts) = 2").await;
    site.federation.create(&jobs_path(), &job("owner", &format!("test -e {folder}/undrained"), 2)).await;
    site.run("test $(wc -l < saving) = 2").await;
    site.run("muster cluster drain site").await;

    site.add(2).await;
    site.entry = 2;
    site.run("muster replicas remove controller-1").await;

    site.run("touch saved && muster cluster drain site --wait").await;
    site.run("muster why owner | grep -i drain").await;
    site.run("touch undrained && muster cluster undrain site").await;
    site.run("muster wait job/owner && muster wait job/sweep -n guests").await;
    assert_eq!(site.run("wc -l < starts").await, "4\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_replica_that_a_silent_agent_knows_stays() {
    let mut site = Site::start(2000);
    assert!(site.federation.signal("site", Signal::SIGSTOP));
    site.add(2).await;
    site.entry = 2;
    site.run("muster replicas transfer-leader controller-2").await;
    site.refused("muster replicas remove controller-1", "the agent of site is out of contact").await;
    assert!(site.federation.signal("site", Signal::SIGCONT));
    site.run("muster replicas remove controller-1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn up_resizes_an_existing_hub_whose_backup_then_founds_another_set() {
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("state");
    fs::create_dir(&state).unwrap();
    let start = |flags: &[&str]| {
        let args = ["--simulate=1"].iter().chain(flags).map(ToString::to_string).collect();
        Federation::start(&Options { dir: Some(state.clone()), args, ..Options::steady() })
    };
    let muster = |line: &str| {
        let mut command = std::process::Command::new(muster_exe());
        let output = command.args(line.split(' ')).current_dir(folder.path()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    start(&["--controllers=1"]).create(MAPS, &json!({"metadata": {"name": "kept"}})).await;
    // Each start has other ports.
    assert_eq!(settled_set(&start(&["--controllers=3"]), 3).await["lastId"], 3);
    settled_set(&start(&["--controllers=1"]), 1).await;
    assert_eq!(settled_set(&start(&["--controllers=3"]), 3).await["lastId"], 5);
    let federation = start(&[]);
    settled_set(&federation, 3).await;

    muster("backup hub.backup --kubeconfig state/kubeconfig");
    drop(federation);
    fs::remove_dir_all(state.join("controllers")).unwrap();
    muster("restore hub.backup --state state --controllers 1");
    muster("restore hub.backup --state other --controllers 3 --secrets-key state/keys/secrets.key");
    let group = |hub: &str| fs::read(folder.path().join(hub).join("controllers/controller-1/group")).unwrap();
    assert_ne!(group("state"), group("other"), "replicas with different founders must not meet");
    assert_eq!(settled_set(&start(&["--controllers=3"]), 3).await["lastId"], 3);
}

/// Waits until so many replicas run and vote, and the first write is read. Returns their set.
async fn settled_set(federation: &Federation, count: usize) -> Value {
    until("the replicas", || async {
        let list = federation.get("/muster/v1/replicas").await?;
        federation.get(&format!("{MAPS}/kept")).await?;
        let is_settled = voters(&list)?.len() == count && federation.names("controller").len() == count;
        is_settled.then_some(federation.get(SET).await?)
    })
    .await
}
