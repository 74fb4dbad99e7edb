//! Measures a process member's waits: for a distant hub, a gang's checkpoint, and the previous job's upload.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Instant, SystemTime};

use anyhow::{Context as _, ensure};
use serde_json::json;

use super::context::Context;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::transfer::MIB;
use crate::local::{Federation, MemberAgent, Options, muster_exe};

const DISTANT: &str = "100 ms of round trip";
const GANG: &str = "gang of eight";
const NEXT: &str = "next job";
const UPLOAD_RATE: &str = "upload rate / without delay";
const DOWNLOAD_RATE: &str = "download rate / without delay";
const RECEIVED: &str = "read from the store / checkpoint";
const HANDOVER: &str = "start after the program's end";

/// A hub of one replica, and a member with eight simulated GPUs.
struct Site {
    _agent: MemberAgent,
    federation: Federation,
    bytes: u64,
}

pub(super) fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let site = context.wait(Site::start(context.amount(512 * MIB, MIB)))?;
    let handover = site.handover()?;
    let near = site.round_trip("near")?;
    let received = site.restore_gang("near")?;
    site.muster("chaos delay member --delay 50ms --for 1h", None)?;
    let far = site.round_trip("far")?;
    let mib = (site.bytes / MIB) as f64;
    Ok(vec![
        Sample::new(Role::Muster, NEXT, HANDOVER, "s", handover),
        Sample::new(Role::Muster, GANG, RECEIVED, "times", received),
        Sample::new(Role::Muster, DISTANT, "upload", "MiB/s", mib / far[0]),
        Sample::new(Role::Muster, DISTANT, "download", "MiB/s", mib / far[1]),
        Sample::new(Role::Muster, DISTANT, UPLOAD_RATE, "times", near[0] / far[0]),
        Sample::new(Role::Muster, DISTANT, DOWNLOAD_RATE, "times", near[1] / far[1]),
    ])
}

pub(super) fn targets(summary: &Summary) -> [Option<Target>; 4] {
    [
        summary.worst_target(NEXT, HANDOVER, Bound::AtMost(1.0)),
        summary.worst_target(GANG, RECEIVED, Bound::AtMost(1.2)),
        summary.median_target(DISTANT, UPLOAD_RATE, Bound::AtLeast(0.8)),
        summary.median_target(DISTANT, DOWNLOAD_RATE, Bound::AtLeast(0.8)),
    ]
}

impl Site {
    async fn start(bytes: u64) -> anyhow::Result<Site> {
        let args = ["--controllers=1", "--simulate=1"].map(str::to_owned).to_vec();
        let federation = Federation::start(&Options { args, ..Options::steady() });
        let nodes =
            json!([{"count": 1, "cpu": "16", "memory": "64Gi", "gpu": {"model": "NVIDIA-L4", "count": 8}}]);
        let location = json!({"provider": "onprem", "region": "here"});
        let entry = json!({"name": "member", "location": location, "priceClass": "onPrem", "nodes": nodes});
        let agent = MemberAgent::join_with(&federation, &entry, &[]).await;
        Ok(Site { _agent: agent, federation, bytes })
    }

    /// Returns the seconds from the end of a program with large outputs to the start of the next on its GPUs.
    fn handover(&self) -> anyhow::Result<f64> {
        let [go, ended, started] =
            ["go", "ended", "started"].map(|name| self.file(name).display().to_string());
        let write = format!("head -c {} /dev/urandom > $MUSTER_OUTPUT/file", self.bytes);
        self.run(
            "writer",
            "--detach --gpus 8",
            &format!("{write}; until test -e {go}; do sleep 0.1; done; touch {ended}"),
        )?;
        self.run("next", "--detach --gpus 8", &format!("touch {started}"))?;
        fs::write(go, "")?;
        self.muster("wait job/writer", None)?;
        self.muster("wait job/next", None)?;
        Ok(self.time_of("started")?.duration_since(self.time_of("ended")?)?.as_secs_f64())
    }

    /// Stores one large file as a checkpoint and restores it. Returns the seconds of both, each with its job's end or start.
    fn round_trip(&self, name: &str) -> anyhow::Result<[f64; 2]> {
        let mark = self.file(name).display().to_string();
        let flags = "--checkpoint-dir out --checkpoint-settle 1h";
        self.run(
            name,
            flags,
            &format!("head -c {} /dev/urandom > out/file; sync; touch {mark}", self.bytes),
        )?;
        let upload = self.time_of(name)?.elapsed()?;
        let began = Instant::now();
        self.run(
            &format!("{name}-resumed"),
            &format!("{flags} --resume-from {name}"),
            &format!("rm out/file; touch {mark}"),
        )?;
        let download = began.elapsed().saturating_sub(self.time_of(name)?.elapsed()?);
        Ok([upload.as_secs_f64(), download.as_secs_f64()])
    }

    /// Restores a job's checkpoint in eight pods, and returns how many times its size the replica has read meanwhile.
    fn restore_gang(&self, source: &str) -> anyhow::Result<f64> {
        let replica = self.federation.names("controller").pop().context("no replica")?;
        let read_bytes = || -> anyhow::Result<f64> {
            let io = fs::read_to_string(format!("/proc/{}/io", self.federation.pid(&replica)))?;
            Ok(io.lines().find_map(|line| line.strip_prefix("rchar: ")).context("no rchar")?.parse()?)
        };
        let before = read_bytes()?;
        let script = format!("test $(stat -c %s out/file) = {}; rm out/file", self.bytes);
        self.run(
            "gang",
            &format!("--nodes 8 --gpus 1 --checkpoint-dir out --resume-from {source}"),
            &script,
        )?;
        Ok((read_bytes()? - before) / self.bytes as f64)
    }

    fn run(&self, name: &str, flags: &str, script: &str) -> anyhow::Result<()> {
        self.muster(&format!("run --name {name} --region here --cpus 0.1 {flags} -- sh -ec"), Some(script))
    }

    fn muster(&self, line: &str, last: Option<&str>) -> anyhow::Result<()> {
        let mut command = Command::new(muster_exe());
        command.env("KUBECONFIG", self.file("kubeconfig")).args(line.split_whitespace()).args(last);
        let output = command.stdin(Stdio::null()).output()?;
        ensure!(output.status.success(), "muster {line}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    fn file(&self, name: &str) -> PathBuf {
        self.federation.dir.join(name)
    }

    fn time_of(&self, name: &str) -> anyhow::Result<SystemTime> {
        Ok(fs::metadata(self.file(name))?.modified()?)
    }
}
