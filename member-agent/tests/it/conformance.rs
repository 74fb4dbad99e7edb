//! The conformance suite. Its input is a backend with the capabilities that it reports.

use muster_backend::{
    BackendError, Capability, ExecOptions, ExecOutput, ExitReason, LogOptions, NodeQuery, PodId, PodState,
    RefusalReason,
};
use muster_proto::federation::ExecStreams;
use muster_shim::isolation::IsolationRequest;
use serde_json::json;

use crate::cluster_world::ClusterWorld;
use crate::worlds::{
    PATIENCE, ProcessWorld, Script, SimulatedWorld, World, await_end, await_log, await_start, await_state,
    grant, pod, read_log, state, stop,
};

/// Runs each case in each world. A case with a capability runs only if the world's backend reports it.
macro_rules! conformance {
    ($($case:ident $(: $needs:ident)?),* $(,)?) => {
        conformance!(@world process, Some(ProcessWorld::new()), $($case $($needs)?),*);
        conformance!(@world process_without_namespace, Some(ProcessWorld::with(IsolationRequest::Subreaper)), $($case $($needs)?),*);
        conformance!(@world images, crate::image_world::with_images().await, $($case $($needs)?),*);
        conformance!(@world simulated, Some(SimulatedWorld::new()), $($case $($needs)?),*);
        // It exists beside the real clusters that `cargo xtask kube` starts.
        conformance!(@world kubernetes, ClusterWorld::new(), $($case $($needs)?),*);
        conformance!(@world slurm, crate::slurm_world::SlurmWorld::new(), $($case $($needs)?),*);
    };
    (@world $name:ident, $world:expr, $($case:ident $($needs:ident)?),*) => {
        mod $name {
            use super::*;
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $case() {
                let Some(world) = $world else { return };
                $(if !world.open().await.capabilities().has(Capability::$needs) {
                    return;
                })?
                super::$case(&world).await;
            })*
        }
    };
}

conformance!(
    exit_codes_are_reported,
    a_running_pod_is_observed_with_its_identity,
    stop_ends_a_pod_that_obeys,
    stop_kills_a_pod_that_does_not_obey,
    starting_twice_starts_once,
    a_fence_is_kept_or_refused,
    a_new_agent_adopts_what_runs_and_what_ended,
    an_end_is_told_once_to_who_watches,
    only_an_ended_pod_can_be_removed,
    logs_are_served_and_followed,
    a_pod_that_is_not_here_is_said_so,
    a_late_start_runs_nothing,
    the_fence_ends_a_pod_for_good,
    a_renewal_keeps_a_pod_alive,
    a_renewal_needs_a_fence,
    commands_run_exactly_with_exec,
    nodes_are_listed_exactly_with_node_control,
    a_program_computes_its_log: Programs,
    a_container_sees_only_its_image: Images,
    a_container_ends_at_its_memory_limit: Limits,
);

/// Runs a script to its end, and returns its exit code and its log.
async fn run(world: &dyn World, script: &str, resources: serde_json::Value) -> (Option<i32>, String) {
    let backend = world.open().await;
    let mut template = Script { command: script.to_owned(), ..Script::exits(0, "") }.template();
    template["spec"]["containers"][0]["resources"] = resources;
    let spec = pod("script", template);
    backend.start(spec.clone()).await.unwrap();
    let exit = await_end(world, &*backend, &spec.id).await;
    (exit.code, read_log(&*backend, &spec.id, LogOptions::default()).await)
}

async fn a_program_computes_its_log(world: &dyn World) {
    let (code, log) = run(world, "echo $((6 * 7))", json!({})).await;
    assert!(code == Some(0) && log.ends_with("42\n"), "{code:?} {log}");
}

async fn a_container_sees_only_its_image(world: &dyn World) {
    let script = format!("test ! -e {}", env!("CARGO_MANIFEST_DIR"));
    assert_eq!(run(world, &script, json!({})).await.0, Some(0));
}

async fn a_container_ends_at_its_memory_limit(world: &dyn World) {
    let script = "exec dd if=/dev/zero of=/dev/null bs=256M count=1";
    assert_eq!(run(world, script, json!({"limits": {"memory": "64Mi"}})).await.0, Some(137));
}

async fn commands_run_exactly_with_exec(world: &dyn World) {
    let backend = world.open().await;
    let spec = pod("entered", Script::sleeps().template());
    backend.start(spec.clone()).await.unwrap();
    await_start(world, &*backend, &spec.id).await;
    let command = ["sh", "-c", "exit 7"].map(str::to_owned).to_vec();
    let streams = ExecStreams { stdout: true, ..ExecStreams::default() };
    let session = backend.exec(spec.id.clone(), ExecOptions { container: None, command, streams }).await;
    if !backend.capabilities().has(Capability::Exec) {
        return assert!(matches!(session, Err(BackendError::NoExec(_))), "{session:?}");
    }
    let end = tokio::time::timeout(PATIENCE, session.unwrap().output.recv()).await.unwrap();
    assert!(matches!(end, Some(ExecOutput::Exited(7))), "{end:?}");
}

async fn nodes_are_listed_exactly_with_node_control(world: &dyn World) {
    let backend = world.open().await;
    let nodes = match backend.node_control() {
        Some(cluster) => Some(cluster.nodes(NodeQuery::default()).await.unwrap()),
        None => None,
    };
    assert_eq!(nodes.is_some(), backend.capabilities().has(Capability::NodeControl));
}

async fn exit_codes_are_reported(world: &dyn World) {
    let backend = world.open().await;
    for (code, reason) in [(0, ExitReason::Completed), (3, ExitReason::Error)] {
        let spec = pod(&format!("exits{code}"), Script::exits(code, "hi").template());
        backend.start(spec.clone()).await.unwrap();
        let exit = await_end(world, &*backend, &spec.id).await;
        assert_eq!((exit.code, exit.signal, exit.reason), (Some(code), None, reason));
        assert!(exit.started_at_ms.is_some_and(|started_ms| started_ms <= exit.finished_at_ms));
    }
}

async fn a_running_pod_is_observed_with_its_identity(world: &dyn World) {
    let backend = world.open().await;
    let spec = pod("runs", Script::sleeps().template());
    backend.start(spec.clone()).await.unwrap();
    await_start(world, &*backend, &spec.id).await;
    let observed = backend.observe().await.unwrap();
    assert_eq!(observed.len(), 1);
    assert_eq!((&observed[0].id, &observed[0].identity), (&spec.id, &spec.identity));
    assert!(matches!(observed[0].state, PodState::Running { .. }), "{:?}", observed[0].state);
}

async fn stop_ends_a_pod_that_obeys(world: &dyn World) {
    let backend = world.open().await;
    let spec = pod("obeys", Script::sleeps().template());
    backend.start(spec.clone()).await.unwrap();
    await_start(world, &*backend, &spec.id).await;
    backend.stop(spec.id.clone(), stop(60_000)).await.unwrap();
    let exit = await_end(world, &*backend, &spec.id).await;
    assert_eq!((exit.code, exit.signal, exit.reason), (Some(143), Some(15), ExitReason::Stopped));
    backend.stop(spec.id.clone(), stop(0)).await.unwrap();
    assert_eq!(await_end(world, &*backend, &spec.id).await, exit);
}

async fn stop_kills_a_pod_that_does_not_obey(world: &dyn World) {
    let backend = world.open().await;
    let spec = pod("stubborn", Script::ignores_term().template());
    backend.start(spec.clone()).await.unwrap();
    await_start(world, &*backend, &spec.id).await;
    await_log(world, &*backend, &spec.id, "ready").await;
    let asked = world.now();
    backend.stop(spec.id.clone(), stop(300)).await.unwrap();
    let exit = await_end(world, &*backend, &spec.id).await;
    assert_eq!((exit.code, exit.signal, exit.reason), (Some(137), Some(9), ExitReason::Stopped));
    assert!(world.now().elapsed_ms(asked) >= 300, "the grace was cut");
}

async fn starting_twice_starts_once(world: &dyn World) {
    let backend = world.open().await;
    let spec = pod("twice", Script::exits(0, "once").template());
    backend.start(spec.clone()).await.unwrap();
    backend.start(spec.clone()).await.unwrap();
    let exit = await_end(world, &*backend, &spec.id).await;
    backend.start(spec.clone()).await.unwrap();
    world.open().await.start(spec.clone()).await.unwrap();
    assert_eq!(state(&*backend, &spec.id).await, Some(PodState::Ended(exit)));
    let log = read_log(&*backend, &spec.id, LogOptions::default()).await;
    assert_eq!(log.matches("once").count(), 1, "{log}");
}

/// A pod with a deadline is started under it, or, by a backend that offers none, refused.
async fn a_fence_is_kept_or_refused(world: &dyn World) {
    let backend = world.open().await;
    let mut spec = pod("deadline", Script::sleeps().template());
    spec.fence = Some(grant(world.now(), 60_000));
    let started = backend.start(spec.clone()).await;
    if started.is_ok() {
        return backend.renew(spec.id.clone(), grant(world.now(), 60_000)).await.unwrap();
    }
    assert!(!backend.can_fence(), "it is offered");
    let refused = matches!(&started, Err(BackendError::Refused { reason: RefusalReason::NoFence, .. }));
    assert!(refused, "{started:?}");
    assert_eq!(state(&*backend, &spec.id).await, None);
}

async fn a_late_start_runs_nothing(world: &dyn World) {
    let backend = world.open().await;
    let mut spec = pod("late", Script::exits(0, "ran").template());
    let sent = world.now();
    world.tick().await;
    // Grace and budget are 1.5 s of it: SIGTERM would be due at once.
    spec.fence = Some(grant(sent, 1_501));
    while world.now().elapsed_ms(sent) < 2 {
        world.tick().await;
    }
    let refused = backend.start(spec.clone()).await;
    assert!(matches!(&refused, Err(BackendError::TooLate(id)) if *id == spec.id), "{refused:?}");
    assert!(!matches!(state(&*backend, &spec.id).await, Some(PodState::Running { .. })));
}

/// Checks the time of death that was observed beside the pod. If a kubelet is slow to report it, the backend first gives
/// an end that it has only inferred from the deadline, without a signal.
async fn the_fence_ends_a_pod_for_good(world: &dyn World) {
    let backend = world.open().await;
    let mut spec = pod("fenced", Script::ignores_term().template());
    let mut sent = world.now();
    let after_ms = 3_000 * world.slower();
    spec.fence = Some(grant(sent, after_ms));
    backend.start(spec.clone()).await.unwrap();
    // A busy site may start the pod later than one grant lasts, so the test renews until then, as an agent does.
    let began = sent;
    while !matches!(state(&*backend, &spec.id).await, Some(PodState::Running { .. })) {
        assert!(u128::from(world.now().elapsed_ms(began)) < PATIENCE.as_millis(), "the pod does not start");
        if world.now().elapsed_ms(sent) > after_ms / 3 {
            sent = world.now();
            backend.renew(spec.id.clone(), grant(sent, after_ms)).await.unwrap();
        }
        world.tick().await;
    }
    let observed_end = |state: &PodState| match state {
        PodState::Ended(exit) if exit.code.is_some() || exit.signal.is_some() => Some(exit.clone()),
        _ => None,
    };
    let exit = await_state(world, &*backend, &spec.id, observed_end).await;
    let lived_ms = exit.finished_at_ms - sent.real_ms;
    let in_time = after_ms - 1_500..after_ms;
    assert!(
        in_time.contains(&lived_ms),
        "it ended {lived_ms} ms after its grant began, which held {after_ms}"
    );
    assert_eq!((exit.signal, exit.reason), (Some(9), ExitReason::Fenced));
    let late = backend.renew(spec.id.clone(), grant(world.now(), 60_000)).await;
    assert!(matches!(late, Err(BackendError::Fenced(_))), "{late:?}");
    assert_eq!(state(&*backend, &spec.id).await, Some(PodState::Ended(exit)));
}

async fn a_renewal_keeps_a_pod_alive(world: &dyn World) {
    let backend = world.open().await;
    let mut spec = pod("renewed", Script::sleeps().template());
    let sent = world.now();
    // SIGTERM would be due 1.5 s before its end, and the pod obeys it.
    let first_ms = 3_500 * world.slower();
    spec.fence = Some(grant(sent, first_ms));
    backend.start(spec.clone()).await.unwrap();
    backend.renew(spec.id.clone(), grant(world.now(), 60_000)).await.unwrap();
    // A reordered older ack does not shorten the deadline.
    backend.renew(spec.id.clone(), grant(sent, first_ms)).await.unwrap();
    await_start(world, &*backend, &spec.id).await;
    let past_first_deadline = |state: &PodState| {
        assert!(matches!(state, PodState::Running { .. }), "{state:?}");
        (world.now().elapsed_ms(sent) > first_ms - 1_200).then_some(())
    };
    await_state(world, &*backend, &spec.id, past_first_deadline).await;
}

async fn a_renewal_needs_a_fence(world: &dyn World) {
    let backend = world.open().await;
    let spec = pod("unfenced", Script::sleeps().template());
    backend.start(spec.clone()).await.unwrap();
    let refused = backend.renew(spec.id.clone(), grant(world.now(), 60_000)).await;
    assert!(matches!(refused, Err(BackendError::NotFenced(_))), "{refused:?}");
    backend.stop(spec.id.clone(), stop(0)).await.unwrap();
    await_end(world, &*backend, &spec.id).await;
    let ended = backend.renew(spec.id.clone(), grant(world.now(), 60_000)).await;
    assert!(matches!(ended, Err(BackendError::Ended(_))), "{ended:?}");
}

async fn a_new_agent_adopts_what_runs_and_what_ended(world: &dyn World) {
    let first = world.open().await;
    let ended = pod("ended", Script::exits(7, "").template());
    let running = pod("running", Script::sleeps().template());
    first.start(ended.clone()).await.unwrap();
    first.start(running.clone()).await.unwrap();
    await_start(world, &*first, &running.id).await;
    drop(first);
    let second = world.open().await;
    assert_eq!(await_end(world, &*second, &ended.id).await.code, Some(7));
    let adopted = state(&*second, &running.id).await;
    assert!(matches!(adopted, Some(PodState::Running { .. })), "{adopted:?}");
    second.stop(running.id.clone(), stop(1_000)).await.unwrap();
    assert_eq!(await_end(world, &*second, &running.id).await.reason, ExitReason::Stopped);
}

/// The cost of an observation must not grow with the number of ended pods. Skipped on clusters.
async fn an_end_is_told_once_to_who_watches(world: &dyn World) {
    let backend = world.open().await;
    if world.starts_later() {
        return;
    }
    let (ended, running) =
        (pod("over", Script::exits(7, "").template()), pod("on", Script::sleeps().template()));
    backend.start(ended.clone()).await.unwrap();
    await_end(world, &*backend, &ended.id).await;
    backend.start(running.clone()).await.unwrap();
    for backend in [backend, world.open().await] {
        let changed = async || -> Vec<PodId> {
            backend.observe_changed().await.unwrap().into_iter().map(|pod| pod.id).collect()
        };
        let mut all = vec![ended.id.clone(), running.id.clone()];
        all.sort();
        assert_eq!(changed().await, all, "nobody was told before");
        assert_eq!(changed().await, std::slice::from_ref(&running.id));
        assert_eq!(changed().await, std::slice::from_ref(&running.id));
        assert_eq!(backend.observe().await.unwrap().len(), 2);
    }
}

async fn only_an_ended_pod_can_be_removed(world: &dyn World) {
    let backend = world.open().await;
    let spec = pod("removed", Script::sleeps().template());
    backend.start(spec.clone()).await.unwrap();
    await_start(world, &*backend, &spec.id).await;
    let refused = backend.remove(spec.id.clone()).await;
    assert!(matches!(refused, Err(BackendError::NotEnded(_))), "{refused:?}");
    backend.stop(spec.id.clone(), stop(0)).await.unwrap();
    await_end(world, &*backend, &spec.id).await;
    backend.remove(spec.id.clone()).await.unwrap();
    backend.remove(spec.id.clone()).await.unwrap();
    assert_eq!(backend.observe().await.unwrap(), []);
    assert_eq!(world.open().await.observe().await.unwrap(), []);
}

async fn logs_are_served_and_followed(world: &dyn World) {
    let backend = world.open().await;
    let script = Script { output: "one\ntwo\nthree", ..Script::exits(0, "one\\ntwo\\nthree") };
    let spec = pod("logs", script.template());
    backend.start(spec.clone()).await.unwrap();
    let following = read_log(&*backend, &spec.id, LogOptions { follow: true, ..LogOptions::default() });
    let time_passes = async {
        loop {
            world.tick().await;
            tokio::task::yield_now().await;
        }
    };
    let followed = tokio::select! {
        log = tokio::time::timeout(PATIENCE, following) => log.unwrap(),
        () = time_passes => unreachable!("time does not end"),
    };
    assert!(followed.ends_with("one\ntwo\nthree\n"), "{followed}");
    let tail =
        LogOptions { tail_lines: Some(2), container: Some("main".to_owned()), ..LogOptions::default() };
    assert_eq!(read_log(&*backend, &spec.id, tail).await, "two\nthree\n");
    let wrong = LogOptions { container: Some("sidecar".to_owned()), ..LogOptions::default() };
    let refused = backend.logs(spec.id.clone(), wrong).await.err();
    assert!(matches!(&refused, Some(BackendError::NoSuchContainer { .. })), "{refused:?}");
}

async fn a_pod_that_is_not_here_is_said_so(world: &dyn World) {
    let backend = world.open().await;
    let id = pod("nobody", Script::sleeps().template()).id;
    let answers = [
        backend.stop(id.clone(), stop(0)).await.err(),
        backend.renew(id.clone(), grant(world.now(), 60_000)).await.err(),
        backend.logs(id.clone(), LogOptions::default()).await.err(),
        backend.exec(id.clone(), ls()).await.err(),
    ];
    for answer in answers {
        assert!(matches!(answer, Some(BackendError::NotFound(_))), "{answer:?}");
    }
    assert_eq!(state(&*backend, &id).await, None);
}

fn ls() -> ExecOptions {
    ExecOptions { container: None, command: vec!["ls".to_owned()], streams: ExecStreams::default() }
}
