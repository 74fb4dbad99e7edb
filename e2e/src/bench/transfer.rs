//! `transfer`: `muster dataset` beside rclone with its defaults on the same S3 server, and the hub under a saturated store.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufWriter, Read, Write};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::context::Context;
use super::peer::PeerMissing;
use super::process::{Folder, peak_bytes};
use super::report::{Bound, Role, Sample, Summary, Target};
use crate::local::{Federation, Options, Seaweed, muster_exe};
use crate::tools::{Package, RCLONE, SEAWEEDFS};

const SMALL: &str = "10,000 files of 4 KiB";
const LARGE: &str = "one file of 2 GiB";
const EDIT: &str = "one-line edit";
const SATURATED: &str = "saturated store";
pub(super) const UPLOAD: &str = "upload";
pub(super) const DOWNLOAD: &str = "download";
pub(super) const MEMORY: &str = "peak memory";
const SENT: &str = "sent";
const ELECTIONS: &str = "elections";
const SUSPECTED: &str = "suspected members";
pub(super) const MIB: u64 = 1 << 20;
/// The clients that saturate the default store.
const WRITERS: usize = 4;
const REMOTE: &str = "s3:muster/files";
const CLUSTERS: &str = "/apis/muster.sh/v1alpha1/clusters";

/// The cost of one command.
pub(super) struct Usage {
    seconds: f64,
    peak_bytes: u64,
}

/// The same files, first for Muster and then for rclone.
pub(super) struct Files {
    pub case: &'static str,
    pub folder: Folder,
    pub bytes: u64,
}

/// Each program gets a new server, so that neither finds anything already there.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let install = |package: Package| package.path().map_err(|error| PeerMissing(format!("{error:#}")));
    let program = install(RCLONE)?;
    install(SEAWEEDFS)?;
    let cases = [(SMALL, context.amount(10_000, 20), 4 << 10), (LARGE, 1, context.amount(2048 * MIB, MIB))];
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        for (case, count, bytes) in cases {
            let files = Files { case, folder: Folder::new("transfer")?, bytes: count * bytes };
            write_files(files.folder.path(), count, bytes)?;
            samples.extend(with_muster(&files, &program)?);
            samples.extend(with_rclone(&files, &program)?);
        }
        samples.extend(saturate(context)?);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [
        summary.ratio_target(SMALL, UPLOAD, Bound::AtLeast(5.0)),
        summary.ratio_target(SMALL, DOWNLOAD, Bound::AtLeast(5.0)),
        summary.ratio_target(LARGE, UPLOAD, Bound::AtLeast(0.7)),
        summary.ratio_target(LARGE, DOWNLOAD, Bound::AtLeast(0.7)),
        summary.worst_target(LARGE, MEMORY, Bound::AtMost(200.0)),
        summary.worst_target(EDIT, SENT, Bound::Below(1024.0)),
        summary.worst_target(SATURATED, ELECTIONS, Bound::AtMost(0.0)),
        summary.worst_target(SATURATED, SUSPECTED, Bound::AtMost(0.0)),
    ];
    targets.into_iter().flatten().collect()
}

fn with_muster(files: &Files, rclone_program: &Path) -> anyhow::Result<Vec<Sample>> {
    let server = Seaweed::start(Ipv4Addr::LOCALHOST.into())?;
    let config = tempfile::NamedTempFile::new()?;
    fs::write(config.path(), r#"{"bucket": "s3://muster/files"}"#)?;
    let args = vec![format!("--store-config={}", config.path().display())];
    let federation = Federation::start(&Options { args, env: server.variables(), ..Options::default() });
    let folder = files.folder.path();
    let mut add = dataset(&federation);
    add.args(["add", "files"]).arg(folder);
    let mut get = dataset(&federation);
    get.args(["get", "files", "--to"]).arg(folder);
    let mut samples = files.round_trip(Role::Muster, &mut add, &mut get)?;

    if files.case == SMALL {
        // The packs that a second upload sends are the bucket's growth.
        File::options().append(true).open(folder.join("0/10"))?.write_all(b"rate = 0.01\n")?;
        let before = stored_bytes(rclone(rclone_program, &server))?;
        run(&mut add)?;
        let sent = stored_bytes(rclone(rclone_program, &server))?.saturating_sub(before);
        ensure!(sent > 0, "the edit did not reach the bucket");
        samples.push(Sample::new(Role::Muster, EDIT, SENT, "KiB", sent as f64 / 1024.0));
    }
    Ok(samples)
}

pub(super) fn with_rclone(files: &Files, program: &Path) -> anyhow::Result<Vec<Sample>> {
    let server = Seaweed::start(Ipv4Addr::LOCALHOST.into())?;
    let mut up = rclone(program, &server);
    up.arg("copy").arg(files.folder.path()).arg(REMOTE);
    let mut down = rclone(program, &server);
    down.arg("copy").arg(REMOTE).arg(files.folder.path());
    files.round_trip(Role::Peer, &mut up, &mut down)
}

impl Files {
    /// Uploads the files, deletes them, and downloads them again. The disk thus never has more than two copies.
    fn round_trip(
        &self,
        role: Role,
        upload: &mut Command,
        download: &mut Command,
    ) -> anyhow::Result<Vec<Sample>> {
        let digest = self.digest()?;
        self.sync()?;
        let up = run(upload)?;
        fs::remove_dir_all(self.folder.path())?;
        fs::create_dir(self.folder.path())?;
        self.sync()?;
        let down = run(download)?;
        ensure!(self.digest()? == digest, "the download differs from the upload");

        let mib = self.bytes as f64 / MIB as f64;
        Ok(vec![
            Sample::new(role, self.case, UPLOAD, "MiB/s", mib / up.seconds),
            Sample::new(role, self.case, DOWNLOAD, "MiB/s", mib / down.seconds),
            Sample::new(role, self.case, MEMORY, "MB", up.peak_bytes.max(down.peak_bytes) as f64 / 1e6),
        ])
    }

    fn digest(&self) -> anyhow::Result<Vec<u8>> {
        let output =
            Command::new(muster_exe()).args(["dataset", "digest"]).arg(self.folder.path()).output()?;
        ensure!(output.status.success(), "no digest: {}", String::from_utf8_lossy(&output.stderr));
        Ok(output.stdout)
    }

    /// Otherwise a command would pay for writing back the files of the one before it.
    fn sync(&self) -> anyhow::Result<()> {
        Ok(nix::unistd::syncfs(File::open(self.folder.path())?)?)
    }
}

pub(super) fn stored_bytes(mut rclone: Command) -> anyhow::Result<u64> {
    let output = rclone.args(["size", "--json", REMOTE]).stderr(Stdio::inherit()).output()?;
    let size: Value = serde_json::from_slice(&output.stdout).context("rclone size")?;
    size["bytes"].as_u64().context("rclone size has no bytes")
}

/// Returns rclone with the remote `s3`, and no other setting.
pub(super) fn rclone(program: &Path, server: &Seaweed) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(server.variables()).env("RCLONE_CONFIG", "/dev/null");
    command.env("RCLONE_CONFIG_S3_TYPE", "s3").env("RCLONE_CONFIG_S3_PROVIDER", "SeaweedFS");
    command.env("RCLONE_CONFIG_S3_ENV_AUTH", "true").env("RCLONE_CONFIG_S3_ENDPOINT", server.endpoint());
    command.env("AWS_EC2_METADATA_DISABLED", "true");
    command
}

/// Counts elections and suspected members, while several clients upload to the replicas' own disks.
fn saturate(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let folder = Folder::new("saturate")?;
    let bytes = context.amount(256 * MIB, MIB);
    let names: Vec<String> = (0..WRITERS).map(|writer| format!("writer-{writer}")).collect();
    names.iter().try_for_each(|name| write_files(&folder.path().join(name), 1, bytes))?;
    nix::unistd::syncfs(File::open(folder.path())?)?;
    let federation = Federation::start(&Options::default());
    let get = |path: &str| context.wait(federation.get(path)).with_context(|| format!("no answer at {path}"));
    let term = || get("/muster/v1/replicas")?["term"].as_u64().context("no term");
    let first_term = term()?;
    let before = ready_since(&get(CLUSTERS)?);
    ensure!(!before.is_empty(), "no member is ready");

    let began = Instant::now();
    std::thread::scope(|scope| {
        let mut writers = Vec::new();
        for name in &names {
            let mut add = dataset(&federation);
            add.arg("add").arg(name).arg(folder.path().join(name));
            writers.push(scope.spawn(move || run(&mut add).map(drop)));
        }
        writers.into_iter().try_for_each(|writer| writer.join().expect("a writer does not panic"))
    })?;
    let rate = (bytes / MIB) as f64 * WRITERS as f64 / began.elapsed().as_secs_f64();
    let after = ready_since(&get(CLUSTERS)?);
    let suspected = before.keys().filter(|name| after.get(*name) != before.get(*name)).count();
    Ok(vec![
        Sample::new(Role::Muster, SATURATED, UPLOAD, "MiB/s", rate),
        Sample::new(Role::Muster, SATURATED, ELECTIONS, "count", term()?.saturating_sub(first_term) as f64),
        Sample::new(Role::Muster, SATURATED, SUSPECTED, "count", suspected as f64),
    ])
}

/// Returns the time since which each ready member has been ready. A suspicion changes it, however short it is.
fn ready_since(list: &Value) -> BTreeMap<String, Value> {
    let mut times = BTreeMap::new();
    for cluster in list["items"].as_array().into_iter().flatten() {
        let mut conditions = cluster["status"]["conditions"].as_array().into_iter().flatten();
        let ready =
            conditions.find(|condition| condition["type"] == "Ready" && condition["status"] == "True");
        if let Some(ready) = ready {
            times.insert(cluster["metadata"]["name"].to_string(), ready["lastTransitionTime"].clone());
        }
    }
    times
}

pub(super) fn dataset(federation: &Federation) -> Command {
    let mut command = Command::new(muster_exe());
    command.env("KUBECONFIG", federation.dir.join("kubeconfig")).arg("dataset");
    command
}

/// Runs a command to its end. Its errors go to this program's.
pub(super) fn run(command: &mut Command) -> anyhow::Result<Usage> {
    let began = Instant::now();
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?;
    let mut peak = 0;
    loop {
        // The kernel keeps the peak only while the process lives.
        peak = peak_bytes(child.id().cast_signed()).max(peak);
        if let Some(status) = child.try_wait()? {
            ensure!(status.success(), "{} failed ({status})", command.get_program().display());
            return Ok(Usage { seconds: began.elapsed().as_secs_f64(), peak_bytes: peak });
        }
        std::thread::park_timeout(Duration::from_millis(5));
    }
}

/// Writes files of random bytes, a hundred in each folder.
pub(super) fn write_files(folder: &Path, files: u64, bytes: u64) -> anyhow::Result<()> {
    let random = File::open("/dev/urandom")?;
    for number in 0..files {
        let parent = folder.join((number / 100).to_string());
        fs::create_dir_all(&parent)?;
        let mut file = BufWriter::new(File::create(parent.join(number.to_string()))?);
        std::io::copy(&mut (&random).take(bytes), &mut file)?;
        file.flush()?;
    }
    Ok(())
}
