//! GPUs of the agent's machine, played by a simulated NVML (`simulated_nvml.c`): no hardware is needed.

use std::path::{Path, PathBuf};
use std::process::Command;

use muster_model::*;
use tempfile::TempDir;

use super::hub::{Seen, TestHub};
use super::setup::{Agent, HUB, config, job, outcome, shell};

const A100: &str = "NVIDIA A100-SXM4-80GB";

/// A machine whose GPUs are lines of a file.
struct Machine(TempDir);

impl Machine {
    fn new(gpus: &[(&str, &str, &str)]) -> Machine {
        let machine = Machine(tempfile::tempdir().unwrap());
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/agent/simulated_nvml.c");
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", "-o"]).arg(machine.library()).arg(source);
        assert!(cc.status().expect("a C compiler is needed, as for the TLS library").success());
        machine.has(gpus);
        machine
    }

    fn library(&self) -> PathBuf {
        self.0.path().join("libnvidia-ml.so.1")
    }

    /// Sets the GPUs, in NVML's order: UUID, name and state.
    fn has(&self, gpus: &[(&str, &str, &str)]) {
        let lines = gpus.iter().map(|(uuid, name, state)| format!("{uuid};{name};{state}\n"));
        let file = self.0.path().join("gpus.new");
        std::fs::write(&file, lines.collect::<String>()).unwrap();
        std::fs::rename(file, self.0.path().join("gpus")).unwrap();
    }

    fn loses_its_driver(&self) {
        std::fs::remove_file(self.0.path().join("gpus")).unwrap();
    }

    /// An agent that offers this machine as it is found.
    fn agent(&self, hub: &TestHub) -> Agent {
        let mut config = config(&self.0.path().join("state"), hub, Backend::Process);
        (config.entry, config.nvml) = (None, Some(self.library()));
        Agent::start(config)
    }

    /// A job that writes down which GPUs it got.
    fn job(&self, epoch: u64, gpus: u64, then: &str) -> DesiredAttempt {
        let file = self.0.path().join(epoch.to_string());
        let script = format!(
            "echo $CUDA_VISIBLE_DEVICES $MUSTER_GPU_UUIDS > {0}.new; mv {0}.new {0}; {then}",
            file.display()
        );
        let mut job = job(epoch, &shell(&script));
        job.uid = Uid(u128::from(epoch) << 112);
        job.requests = vec![Resources { gpu_milli: gpus * 1000, ..Resources::default() }];
        job
    }

    async fn gpus_of(&self, hub: &TestHub, epoch: u64) -> String {
        let file = self.0.path().join(epoch.to_string());
        hub.until("the job's GPUs", |_| file.exists()).await;
        std::fs::read_to_string(file).unwrap().trim().to_owned()
    }
}

fn gpus(seen: &Seen) -> Option<(Option<&str>, u64)> {
    let shape = &seen.capacity.as_ref()?.shapes[0];
    Some((shape.gpu_model.as_ref().map(GpuModel::as_str), shape.allocatable.gpu_milli / 1000))
}

#[tokio::test(flavor = "multi_thread")]
async fn each_gpu_is_offered_by_itself_and_jobs_get_uuids_if_indexes_are_uncertain() {
    let machine = Machine::new(&[
        ("GPU-t", "Tesla T4", "ok"),
        ("GPU-a", A100, "ok"),
        ("GPU-b", A100, "unopenable"),
        ("GPU-c", A100, "mig"),
        ("GPU-d", A100, "ok"),
    ]);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    let seen = hub.until("a hello", |seen| !seen.hellos.is_empty()).await;
    assert_eq!(gpus(&seen), Some((Some("NVIDIA-A100-SXM4-80GB"), 2)));
    hub.want(vec![machine.job(7, 2, "")]).await;
    assert_eq!(machine.gpus_of(&hub, 7).await, "GPU-a,GPU-d GPU-a,GPU-d");
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gpu_without_memory_of_its_own_is_offered() {
    let machine = Machine::new(&[("GPU-s", "NVIDIA GB10", "ok")]);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    let seen = hub.until("a hello", |seen| !seen.hellos.is_empty()).await;
    assert_eq!(gpus(&seen), Some((Some("NVIDIA-GB10"), 1)));
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_agent_keeps_the_gpus_of_running_pods() {
    let machine = Machine::new(&[("GPU-a", A100, "ok"), ("GPU-b", A100, "ok")]);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    let (first, second) = (machine.job(7, 1, "exec sleep 600"), machine.job(8, 1, ""));
    hub.want(vec![first.clone()]).await;
    assert_eq!(machine.gpus_of(&hub, 7).await, "0 GPU-a");
    agent.kill().await;
    machine.has(&[("GPU-b", A100, "ok"), ("GPU-a", A100, "ok")]);
    let agent = machine.agent(&hub);
    hub.want(vec![first, second]).await;
    assert_eq!(machine.gpus_of(&hub, 8).await, "0 GPU-b");
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_count_for_as_long_as_the_agent_lives_and_a_lost_driver_may_come_back() {
    let both = [("GPU-a", A100, "ok"), ("GPU-b", A100, "ok")];
    let machine = Machine::new(&both);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    let has = |count| move |seen: &Seen| gpus(seen).is_some_and(|(_, gpus)| gpus == count);
    hub.until("both GPUs", has(2)).await;
    machine.loses_its_driver();
    hub.until("no GPU", has(0)).await;
    machine.has(&both);
    hub.until("both GPUs again", has(2)).await;
    machine.has(&[("GPU-a", A100, "ecc"), ("GPU-b", A100, "ok")]);
    hub.until("one GPU", has(1)).await;
    // The first GPU's ECC counts persist across later checks.
    machine.has(&[("GPU-a", A100, "ecc"), ("GPU-b", A100, "ecc")]);
    hub.until("none is left", has(0)).await;
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_of_hardware_are_signals_even_in_a_flood_of_others() {
    let machine = Machine::new(&[("GPU-a", A100, "ok"), ("GPU-b", A100, "ok")]);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    let harmless = "0 13\n0 31\n0 43\n0 45\n0 94\n0 999\n".repeat(200);
    std::fs::write(machine.0.path().join("events"), harmless + "1 79\n1 79\n0 0\n").unwrap();
    let seen = hub
        .until("two signals", |seen| seen.capacity.as_ref().is_some_and(|it| it.hardware.signals.len() > 1))
        .await;
    let hardware = seen.capacity.unwrap().hardware;
    let messages: Vec<&str> = hardware.signals.iter().map(|signal| &*signal.message).collect();
    assert_eq!(messages, ["XID 79 on GPU 1: it has fallen off the bus", "uncorrected ECC errors on GPU 0"]);
    assert_eq!(hardware.driver.as_ref().unwrap().to_string(), "580.0 (simulated) (CUDA 13.0)");
    agent.stop().await;
}

/// Returns the last report on an attempt's GPUs.
fn use_of(seen: &Seen, epoch: u64) -> Option<&AttemptUse> {
    seen.uses.last()?.attempts.iter().find(|attempt| attempt.epoch == Epoch(epoch))
}

/// Returns the pid of `tail -f FILE` as NVML names it. In the pod's own PID namespace it has another.
fn follower_of(file: &Path) -> Option<u32> {
    let line = format!("tail\0-f\0{}\0", file.display());
    let mut processes = std::fs::read_dir("/proc").unwrap().flatten();
    let found = processes.find(|process| {
        std::fs::read(process.path().join("cmdline")).is_ok_and(|its| its == line.as_bytes())
    })?;
    found.file_name().to_str()?.parse().ok()
}

async fn until_percents(hub: &TestHub, epoch: u64, expected: &[Option<u8>]) -> Seen {
    let is_expected = |used: &AttemptUse| used.gpus.iter().map(GpuUse::percent).eq(expected.iter().copied());
    hub.until(&format!("{expected:?}"), |seen| use_of(seen, epoch).is_some_and(is_expected)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nvml_gives_each_gpu_its_activity_and_no_answer_is_not_idle() {
    let machine = Machine::new(&[("GPU-a", A100, "0"), ("GPU-b", A100, "87")]);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    hub.want(vec![machine.job(7, 2, "exec sleep 600")]).await;
    let seen = until_percents(&hub, 7, &[Some(0), Some(87)]).await;
    let used = use_of(&seen, 7).unwrap();
    assert_eq!(seen.uses.last().unwrap().source, Some(UseSource::Nvml));
    assert_eq!((used.gpus[1].memory_bytes, used.gpus[1].memory_total_bytes), (Some(1 << 30), Some(80 << 30)));
    assert_eq!(used.quiet.at_most(IDLE_PERCENT), None);

    let only_decodes = "0+40";
    machine.has(&[("GPU-a", A100, "0"), ("GPU-b", A100, only_decodes)]);
    until_percents(&hub, 7, &[Some(0), Some(40)]).await;

    machine.has(&[("GPU-a", A100, "0"), ("GPU-b", A100, "ok")]);
    let seen = until_percents(&hub, 7, &[Some(0), None]).await;
    assert_eq!(use_of(&seen, 7).unwrap().quiet.at_most(100), None);
    assert!(seen.uses.last().unwrap().problem.contains("no activity for GPU 1"));
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn halves_of_a_gpu_have_the_activity_of_their_own_processes() {
    let machine = Machine::new(&[("GPU-a", A100, "70")]);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    let file = |epoch: u64| machine.0.path().join(epoch.to_string());
    let half = |epoch: u64| {
        let mut job = machine.job(epoch, 1, &format!("exec tail -f {}", file(epoch).display()));
        job.requests[0].gpu_milli = 500;
        job
    };
    hub.want(vec![half(7), half(8)]).await;
    until_percents(&hub, 7, &[Some(70)]).await;
    hub.until("both programs", |_| follower_of(&file(7)).is_some() && follower_of(&file(8)).is_some()).await;
    let [busy, idle] = [7, 8].map(|epoch| follower_of(&file(epoch)).unwrap());
    std::fs::write(machine.0.path().join("processes"), format!("{busy} 68\n{idle} 2\n")).unwrap();
    until_percents(&hub, 7, &[Some(68)]).await;
    until_percents(&hub, 8, &[Some(2)]).await;
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_agent_continues_the_totals_and_starts_the_quiet_period_anew() {
    let machine = Machine::new(&[("GPU-a", A100, "0")]);
    let hub = TestHub::start(HUB).await;
    let agent = machine.agent(&hub);
    hub.want(vec![machine.job(7, 1, "exec sleep 600")]).await;
    let has_rested = |used: &AttemptUse| used.quiet.at_most(0) >= Some(DurationMs::from_secs(3));
    hub.until("three idle seconds", |seen| use_of(seen, 7).is_some_and(has_rested)).await;
    agent.kill().await;

    let agent = machine.agent(&hub);
    let seen =
        hub.until("the new agent's report", |seen| seen.hellos.len() > 1 && use_of(seen, 7).is_some()).await;
    let first = seen.uses.iter().find_map(|report| report.attempts.first()).unwrap();
    assert!(first.quiet.at_most(0) < Some(DurationMs::from_secs(3)), "{first:?}");
    assert!(first.totals.idle_gpu_ms > 0, "{first:?}");
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_hub_gets_no_samples() {
    let machine = Machine::new(&[("GPU-a", A100, "50")]);
    let hub = TestHub::start(HUB).await;
    *hub.shared.takes_use.lock().unwrap() = false;
    let agent = machine.agent(&hub);
    // The job ends once the agent has measured it.
    let totals = machine.0.path().join("state/gpu-use.json");
    let script =
        format!("until grep -qs 'measured_gpu_ms\": *[1-9]' {}; do sleep 0.1; done", totals.display());
    hub.want(vec![machine.job(7, 1, &script)]).await;
    let seen = hub.until("the end", |seen| outcome(seen.reports.get(&Epoch(7))).is_some()).await;
    assert_eq!(seen.reports[&Epoch(7)].gpu_use.as_ref().unwrap().percent(), Some(50));
    assert!(seen.uses.is_empty());
    agent.stop().await;
}
