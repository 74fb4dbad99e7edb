//! `restore`: from the command `muster restore` to the first new job, for three replicas on one machine.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::ensure;

use super::context::Context;
use super::process::Folder;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::{front_of, time_client};
use super::{bodies, load, progress};
use crate::local::{Federation, Options, muster_exe};

const CASE: &str = "100,000 jobs and 1 GiB of files";
const SMOKE_CASE: &str = "50 jobs and 1 MiB of files";
const TO_FIRST_JOB: &str = "until a new job has run";

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let folder = Folder::new("restore")?;
    let state = folder.path().join("state");
    let options =
        Options { dir: Some(state.clone()), ..context.amount(Options::default(), Options::steady()) };
    let mut federation = Federation::start(&options);
    fill(&federation, context)?;

    let mut samples = Vec::new();
    for _ in 0..context.runs {
        // The members know the jobs of the run before, so each run has its own backup.
        time_client(&federation, &muster_exe(), &["backup", "hub.backup"])?;
        federation.stop();
        fs::remove_dir_all(state.join("controllers"))?;

        let start = Instant::now();
        restore(&state)?;
        samples.push(sample(context, "the command", start));
        federation = Federation::start(&options);
        time_client(&federation, &muster_exe(), &["run", "--", "true"])?;
        samples.push(sample(context, TO_FIRST_JOB, start));
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    Vec::from_iter(summary.worst_target(CASE, TO_FIRST_JOB, Bound::AtMost(60.0)))
}

fn fill(federation: &Federation, context: &Context) -> anyhow::Result<()> {
    let files = federation.dir.join("files");
    fs::create_dir(&files)?;
    let mut random = File::open("/dev/urandom")?.take(context.amount(1 << 30, 1 << 20));
    io::copy(&mut random, &mut File::create(files.join("part"))?)?;
    time_client(federation, &muster_exe(), &["dataset", "add", "files", "files"])?;
    fs::remove_dir_all(files)?;

    let jobs = context.amount(100_000, 50);
    let bar = progress::bar("jobs", jobs);
    context.wait(load::create_jobs(&front_of(federation)?, &bodies::waiting_job(), jobs, &bar)).map(drop)
}

fn restore(state: &Path) -> anyhow::Result<()> {
    let output = Command::new(muster_exe()).arg("restore").arg(state).arg("--state").arg(state).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn sample(context: &Context, metric: &str, start: Instant) -> Sample {
    let case = context.amount(CASE, SMOKE_CASE);
    Sample::new(Role::Muster, case, metric, "s", start.elapsed().as_secs_f64())
}
