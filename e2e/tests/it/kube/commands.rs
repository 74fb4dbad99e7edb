//! Commands in Pods of a cluster, as in pods of any member: `exec`, `attach` and `cp` over its API server.

use serde_json::json;

use super::World;
use crate::exec::{self, attach, terminal};

pub(super) async fn all(world: &World) {
    let (kubectl, federation) = (&world.kubectl, &world.federation);
    let host = pod(world, "host", "while :; do echo tick; sleep 0.1; done", &[]).await;
    tokio::join!(
        exec::a_command_tells_its_output_and_code(kubectl, &host),
        exec::input_comes_back_whole(kubectl, &host),
        exec::attach_shows_what_is_written(kubectl, &host),
        exec::muster_exec_ends_with_its_code(federation, &kubectl.namespace, &host),
        terminal::has_the_size_of_ours(kubectl, &host),
        files_are_copied_both_ways(world, &host),
        what_is_wrong_is_said(world, &host),
        async {
            let talk = pod(world, "talk", attach::ECHO, &["stdin"]).await;
            attach::stays_open_between_clients(kubectl, &talk).await;
        },
        async {
            let once = pod(world, "once", attach::ECHO, &["stdin", "stdinOnce"]).await;
            attach::ends_with_the_first_client(kubectl, &once).await;
        },
        async {
            let shown = pod(world, "shown", attach::ASKING, &["stdin", "stdinOnce", "tty"]).await;
            attach::a_terminal_of_the_container(kubectl, &shown).await;
        },
    );
    kubectl.ok("delete job host talk once shown --timeout=60s").await;
}

/// Starts a job on the first cluster with `fields` set to true on its container, and returns the pod's name.
async fn pod(world: &World, name: &str, script: &str, fields: &[&str]) -> String {
    let mut job = world.job_on(name, script, &world.clusters[0]);
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    for field in fields {
        job["spec"]["template"]["spec"]["containers"][0][field] = json!(true);
    }
    let kubectl = &world.kubectl;
    kubectl.ok_with("apply -f -", job).await;
    kubectl.ok(&format!("wait --for=jsonpath={{.status.ready}}=1 job/{name} --timeout=90s")).await;
    let pods = kubectl.get(&format!("pods -l job-name={name}")).await;
    pods["items"][0]["metadata"]["name"].as_str().expect("a name").to_owned()
}

/// `kubectl cp` uses tar.
async fn files_are_copied_both_ways(world: &World, pod: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let (own, back) = (folder.path().join("own"), folder.path().join("back"));
    let bytes: Vec<u8> = (0..(1_u32 << 20)).map(|i| u8::try_from(i * 31 % 255).expect("small")).collect();
    std::fs::write(&own, &bytes).expect("written");
    world.kubectl.ok(&format!("cp {} {pod}:/tmp/there", own.display())).await;
    world.kubectl.ok(&format!("cp {pod}:/tmp/there {}", back.display())).await;
    assert!(std::fs::read(&back).expect("copied") == bytes);
}

async fn what_is_wrong_is_said(world: &World, pod: &str) {
    let side = world.kubectl.refused(&format!("exec {pod} -c side -- true"), "").await;
    assert!(side.contains("container side is not valid") && side.contains("main"), "{side}");
    let missing = world.kubectl.run(&["exec", pod, "--", "/no/such/program"], "").await;
    assert!(missing.code != Some(0) && missing.err.contains("/no/such/program"), "{}", missing.err);
}
