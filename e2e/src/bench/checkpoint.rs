//! `checkpoint`: a checkpoint folder on a process member and on a cluster, beside rclone on the same S3 server.
//!
//! One job writes the files and ends, and the hub's record gives the time of their upload. A second job resumes, and
//! changes a tenth of them. Its restore is timed from the submission, so it includes the start of a pod. Memory is the
//! sum of the peaks of the agent and of the Pod's helper. The cost of watching is the difference to the same job without
//! a checkpoint folder.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::context::Context;
use super::process::{Folder, cpu_ms, peak_bytes};
use super::report::{Bound, Role, Sample, Summary, Target};
use super::transfer::{DOWNLOAD, Files, MEMORY, MIB, UPLOAD, rclone, stored_bytes, with_rclone, write_files};
use crate::kube::{Handle, MUSTER, clusters};
use crate::local::{Federation, MemberAgent, Options, Seaweed, Valve, muster_exe};
use crate::tools::RCLONE;

const PROCESS: &str = "process member";
const CLUSTER: &str = "Kubernetes member";
const RESENT: &str = "sent after a tenth changed";
const THROUGH_API: &str = "through the API server";
const WATCHING: &str = "watching 10,000 files";
const FILES: u64 = 40;
/// The first cluster's API server, and its Node's address in the network of its Pods.
const API_SERVER: &str = "10.77.1.2:6443";
const FENCE: &str = "10.88.1.1:7469";
const WATCHED_FOR: Duration = Duration::from_secs(40);

/// A hub with a new bucket, and one member that can run the jobs.
struct Site {
    agent: MemberAgent,
    federation: Federation,
    server: Seaweed,
    api_server: Valve,
}

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let clusters =
        clusters().context("there are no clusters here: `cargo xtask bench checkpoint` starts one")?;
    let _route = clusters[0].route_pods_outside();
    let program = RCLONE.path()?;
    let file_bytes = context.amount(4096 * MIB, 40 * MIB) / FILES;
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        for case in [PROCESS, CLUSTER] {
            let site = context.wait(Site::start(&clusters[0], case))?;
            samples.extend(site.round_trip(case, file_bytes, &program)?);
            let watching = site.busy_share("watched", "--checkpoint-dir out --checkpoint-every 10s")?
                - site.busy_share("plain", "")?;
            samples.push(Sample::new(Role::Muster, case, WATCHING, "% of a core", watching * 100.0));
            drop(site);
            let files = Files { case, folder: Folder::new("checkpoint")?, bytes: FILES * file_bytes };
            write_files(files.folder.path(), FILES, file_bytes)?;
            samples.extend(with_rclone(&files, &program)?);
        }
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [PROCESS, CLUSTER].map(|case| {
        [
            summary.ratio_target(case, UPLOAD, Bound::AtLeast(0.7)),
            summary.ratio_target(case, DOWNLOAD, Bound::AtLeast(0.7)),
            summary.worst_target(case, MEMORY, Bound::AtMost(300.0)),
            summary.worst_target(case, RESENT, Bound::AtMost(15.0)),
            summary.worst_target(case, WATCHING, Bound::Below(1.0)),
        ]
    });
    targets.into_iter().flatten().flatten().collect()
}

impl Site {
    async fn start(cluster: &Handle, case: &str) -> anyhow::Result<Site> {
        let address = cluster.our_address();
        let server = Seaweed::start(address.parse()?)?;
        let config = tempfile::NamedTempFile::new()?;
        fs::write(config.path(), r#"{"bucket": "s3://muster/files"}"#)?;
        let args = vec![
            "--simulate=1".to_owned(),
            format!("--listen={address}"),
            format!("--store-config={}", config.path().display()),
        ];
        let federation = Federation::start(&Options { args, env: server.variables(), ..Options::steady() });
        fs::create_dir(federation.dir.join("project"))?;
        fs::write(federation.dir.join("project/code"), "")?;
        let api_server = Valve::before(API_SERVER.parse()?, cluster.network())?;
        let kubeconfig = federation.dir.join("cluster-kubeconfig");
        let direct = fs::read_to_string(cluster.file("../kubeconfig"))?;
        fs::write(&kubeconfig, direct.replace(API_SERVER, &api_server.address.to_string()))?;
        let mut entry = match case {
            CLUSTER => {
                json!({"backend": "kubernetes", "context": cluster.name, "fence": {"address": FENCE, "image": MUSTER}})
            }
            _ => json!({"nodes": [{"count": 1, "cpu": "4", "memory": "8Gi"}]}),
        };
        entry["name"] = json!("member");
        entry["location"] = json!({"provider": "onprem", "region": "here"});
        entry["priceClass"] = json!("onPrem");
        let flag = format!("--kubeconfig={}", kubeconfig.display());
        let agent = MemberAgent::join_from(&federation, cluster.network(), &entry, &[&flag]).await;
        Ok(Site { agent, federation, server, api_server })
    }

    fn round_trip(&self, case: &'static str, file_bytes: u64, program: &Path) -> anyhow::Result<Vec<Sample>> {
        let write = |files: u64| {
            format!(
                "for n in $(busybox seq {files}); do head -c {file_bytes} /dev/urandom > out/$n; done; busybox sync"
            )
        };
        // Only the programs' ends store checkpoints.
        let flags = "--checkpoint-dir out --checkpoint-settle 1h";
        let mut peak = self.finish(self.run("first", flags, &write(FILES))?)?;
        let why: Value = serde_json::from_slice(&self.muster("why first -o json").output()?.stdout)?;
        let upload_ms = why["checkpoints"]["uploadMs"].as_f64().context("no checkpoint")?;
        let before = stored_bytes(rclone(program, &self.server))?;
        nix::unistd::sync();

        let script = format!(
            "echo restored; test $(cat out/* | wc -c) = {} || exit; {}",
            FILES * file_bytes,
            write(FILES / 10)
        );
        let began = Instant::now();
        let mut second = self.run("second", &format!("{flags} --resume-from first"), &script)?;
        let output = second.stdout.take().context("no pipe")?;
        let restored =
            std::thread::spawn(move || BufReader::new(output).lines().next().map(|_| began.elapsed()));
        peak = peak.max(self.finish(second)?);
        let restore = restored.join().ok().flatten().context("the job printed nothing")?;
        let resent = stored_bytes(rclone(program, &self.server))? - before;
        let mib = (FILES * file_bytes) as f64 / MIB as f64;
        Ok(vec![
            Sample::new(Role::Muster, case, UPLOAD, "MiB/s", mib * 1000.0 / upload_ms),
            Sample::new(Role::Muster, case, DOWNLOAD, "MiB/s", mib / restore.as_secs_f64()),
            Sample::new(Role::Muster, case, MEMORY, "MB", (peak + peak_bytes(self.agent.pid())) as f64 / 1e6),
            Sample::new(Role::Muster, case, RESENT, "%", 100.0 * resent as f64 / before as f64),
            Sample::new(Role::Muster, case, THROUGH_API, "MB", self.api_server.passed_bytes() as f64 / 1e6),
        ])
    }

    /// Returns the share of a core that agent and helper take beside a job with many quiet files.
    fn busy_share(&self, name: &str, flags: &str) -> anyhow::Result<f64> {
        // The line comes after the first checkpoint and its interval, when the agent looks for the next one.
        let script = "busybox mkdir -p out; for n in $(busybox seq 10000); do echo $n > out/$n; done; sleep 25; echo quiet; sleep 600";
        let mut job = self.run(name, flags, script)?;
        BufReader::new(job.stdout.as_mut().context("no pipe")?)
            .lines()
            .next()
            .context("the job printed nothing")??;
        job.kill()?;
        job.wait()?;
        let pids = [helpers(), vec![self.agent.pid()]].concat();
        let before = cpu_ms(&pids);
        std::thread::park_timeout(WATCHED_FOR);
        let share = (cpu_ms(&pids) - before) / WATCHED_FOR.as_millis() as f64;
        ensure!(self.muster(&format!("cancel {name}")).output()?.status.success(), "the job stays");
        Ok(share)
    }

    fn run(&self, name: &str, flags: &str, script: &str) -> anyhow::Result<Child> {
        let pod = "--gpus 0 --cpus 0.1 --grace 1s --image docker.io/local/busybox:1 --workdir project";
        Ok(self
            .muster(&format!("run --name {name} {pod} {flags} -- sh -c"))
            .arg(script)
            .stdout(Stdio::piped())
            .spawn()?)
    }

    /// Waits for a job's success, and returns the most memory that a helper had.
    fn finish(&self, mut job: Child) -> anyhow::Result<u64> {
        let mut peak = 0;
        loop {
            peak = helpers().into_iter().map(peak_bytes).fold(peak, u64::max);
            if let Some(status) = job.try_wait()? {
                ensure!(status.success(), "a job failed ({status}): {}", self.federation.logs());
                return Ok(peak);
            }
            std::thread::park_timeout(Duration::from_millis(250));
        }
    }

    fn muster(&self, line: &str) -> Command {
        let mut command = Command::new(muster_exe());
        command.env("KUBECONFIG", self.federation.dir.join("kubeconfig")).current_dir(&self.federation.dir);
        command.args(line.split_whitespace()).stdin(Stdio::null());
        command
    }
}

/// Returns the processes that move files within Pods.
fn helpers() -> Vec<i32> {
    let all = fs::read_dir("/proc").into_iter().flatten().flatten();
    let serving = all.filter(|entry| {
        fs::read(entry.path().join("cmdline")).is_ok_and(|line| line.ends_with(b"pod-files\0serve\0"))
    });
    serving.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}
