//! `muster pod-files`: the program of both helper containers, and of the commands that the agent runs in them.
//!
//! | Words | Effect |
//! |---|---|
//! | `wait NAME..` | the loader: succeeds once these folders exist |
//! | `has NAME` | succeeds if the folder exists |
//! | `receive NAME own\|shared` | reads a stream, and gives the folder its name once the hash is right |
//! | `serve` | lists, sends and fetches trees for the agent; see [`muster_files::pipe`] |
//! | `publish NAME own\|shared PLACE` | moves a fetched tree to its place, or creates an empty folder there |
//! | `fail REASON` | makes the loader fail |
//! | `keep` | the keeper: runs until `release`, also after SIGTERM |
//! | `send` | writes the outputs as a stream |
//! | `release` | ends the keeper |
//! | `install NAME` | copies this executable into the folder |
//! | `wrap OPTIONS WORD..`, `enter - WORD..` | run in the user's container; see `wrapper` |

use std::fs;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use muster_files::live::LocalFolder;
use muster_shim::file_tree;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

use super::cache::CacheUse;
use super::inputs::staging_name;
use super::stream::{self, Intake, Unreadable};
use super::{FILES_PATH, MARKERS_PATH, OUTPUT};
use crate::wrapper;

/// Marker file: the reason why the folders will never arrive.
const FAILED: &str = "failed";
/// Marker file: bytes have arrived since the loader last removed it.
const PROGRESS: &str = "progress";
/// Marker file: the agent is done with the outputs.
const RELEASED: &str = "released";
/// The most streams that may begin for one folder.
const TRIES_MAX: u32 = 20;
/// The loader fails after this long without a byte.
const PATIENCE: Duration = Duration::from_secs(30 * 60);
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// The agent gives up on a command that is silent for a minute.
const SIGN_OF_LIFE: Duration = Duration::from_secs(10);

static IS_TERMINATED: AtomicBool = AtomicBool::new(false);

/// The two volumes of the helpers. The markers are in memory, so that a full disk can still be reported.
struct Volumes {
    files: PathBuf,
    markers: PathBuf,
}

/// A reader that tells the loader about its progress.
struct Reporting<R> {
    input: R,
    marker: PathBuf,
    reported: Option<Instant>,
}

/// Runs `muster pod-files ARGS..`. It blocks.
///
/// # Errors
/// The words are unknown, or the command failed.
pub fn run_files_helper(args: &[String]) -> anyhow::Result<ExitCode> {
    match args {
        [verb, options, command @ ..] if verb == "wrap" => wrapper::wrap(options, command),
        [verb, _, command @ ..] if verb == "enter" => wrapper::enter(command),
        _ => run_in_helper(args).map(|()| ExitCode::SUCCESS),
    }
}

fn run_in_helper(args: &[String]) -> anyhow::Result<()> {
    let volumes = Volumes { files: FILES_PATH.into(), markers: MARKERS_PATH.into() };
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["wait", names @ ..] => catch_sigterm().and_then(|()| volumes.wait(names, PATIENCE)),
        ["has", name] => volumes.has(name),
        ["install", name] => wrapper::install(&volumes.files.join(name)),
        ["serve"] => volumes.serve(),
        ["publish", name, access, place] => {
            Ok(volumes.publish(name, *access == "shared", Path::new(place))?)
        }
        ["fail", reason] => Ok(volumes.give_up(reason)?),
        ["receive", name, access] => volumes.receive(io::stdin().lock(), name, *access == "shared"),
        ["copy", name, from] => volumes.copy(name, from.into()),
        ["stage", name, from] => volumes.stage(name, Path::new(from)),
        ["keep"] => catch_sigterm().map(|()| volumes.keep()),
        ["send"] => Ok(volumes.send()?),
        ["release"] => Ok(fs::write(volumes.markers.join(RELEASED), "")?),
        _ => bail!("pod-files {words:?} is unknown; the member's fence.image must have the agent's version"),
    }
}

impl Volumes {
    fn wait(&self, names: &[&str], patience: Duration) -> anyhow::Result<()> {
        let mut progressed = Instant::now();
        while !names.iter().all(|name| self.files.join(name).exists()) {
            if let Ok(reason) = fs::read_to_string(self.markers.join(FAILED)) {
                bail!("{reason}");
            }
            ensure!(!IS_TERMINATED.load(Ordering::Relaxed), "the Pod was ended before its files had arrived");
            if fs::remove_file(self.markers.join(PROGRESS)).is_ok() {
                progressed = Instant::now();
            }
            ensure!(
                progressed.elapsed() < patience,
                "the agent has sent no files for {} minutes; its log names the cause",
                patience.as_secs() / 60
            );
            std::thread::sleep(LOOK_AGAIN);
        }
        Ok(())
    }

    /// The question shows that the agent is alive, so the loader keeps waiting through an outage of the store.
    fn has(&self, name: &str) -> anyhow::Result<()> {
        fs::write(self.markers.join(PROGRESS), "")?;
        fs::metadata(self.files.join(name)).map(drop).context("the folder is missing")
    }

    fn serve(&self) -> anyhow::Result<()> {
        let _is_first = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let marker = self.markers.join(PROGRESS);
        runtime.spawn(async move {
            while fs::write(&marker, "").is_ok() {
                tokio::time::sleep(PATIENCE / 10).await;
            }
        });
        let ended = runtime.block_on(muster_files::pipe::serve(tokio::io::stdin(), tokio::io::stdout()));
        // A read of standard input cannot be cancelled.
        runtime.shutdown_background();
        Err(ended.into())
    }

    /// The folder `name` appears last, because the loader waits for it.
    fn publish(&self, name: &str, is_shared: bool, place: &Path) -> io::Result<()> {
        let fetched = self.files.join(staging_name(name));
        let is_nested = place != Path::new(name);
        let mut content = fetched.clone();
        if is_nested {
            let folder = LocalFolder::new(self.files.clone(), place.to_owned(), PathBuf::new()).create()?;
            if fetched.exists() {
                file_tree::remove(&folder)?;
                fs::rename(&fetched, &folder)?;
            }
            // The folders above it may be new too.
            content = self.files.join(place.iter().take(2).collect::<PathBuf>());
        }
        fs::create_dir_all(&fetched)?;
        if is_shared {
            file_tree::walk(&content, |path, seen| {
                file_tree::allow(path, seen, (seen.mode() >> 6 & 0o7) * 0o111)
            })?;
        }
        fs::rename(fetched, self.files.join(name))
    }

    fn give_up(&self, reason: &str) -> io::Result<()> {
        let temporary = self.markers.join("failed.tmp");
        fs::write(&temporary, reason)?;
        fs::rename(temporary, self.markers.join(FAILED))
    }

    fn receive(&self, input: impl Read, name: &str, is_shared: bool) -> anyhow::Result<()> {
        let input = Reporting { input, marker: self.markers.join(PROGRESS), reported: None };
        let intake = Intake { bytes_max: u64::MAX, reserve_bytes: 0, is_shared };
        let received = self.begin_try(name).and_then(|partial| {
            stream::receive(input, &partial, intake)?;
            fs::rename(partial, self.files.join(name))
        });
        received.or_else(|error| self.fail(name, error))
    }

    /// Receives a folder that the loader has mounted. Its threads end with the process.
    fn copy(&self, name: &str, from: PathBuf) -> anyhow::Result<()> {
        ensure!(from.is_dir(), "{} is not mounted", from.display());
        std::thread::spawn(|| {
            while io::Write::write_all(&mut io::stdout(), b"copying\n").is_ok() {
                std::thread::sleep(SIGN_OF_LIFE);
            }
        });
        let (reader, writer) = io::pipe()?;
        // A stream that breaks off is an error of its receiver.
        std::thread::spawn(move || stream::send(&from, writer, Unreadable::Fail));
        self.receive(reader, name, true)
    }

    /// Copies a folder that the loader has mounted to where a fetched tree would lie.
    fn stage(&self, name: &str, from: &Path) -> anyhow::Result<()> {
        // A kubelet mounts an empty folder in place of a missing one, and no checkpoint is empty.
        ensure!(fs::read_dir(from)?.next().is_some(), "{} is empty", from.display());
        let marker = self.markers.join(PROGRESS);
        std::thread::spawn(move || {
            while io::Write::write_all(&mut io::stdout(), b"copying\n").is_ok() {
                let _only_shortens_the_wait = fs::write(&marker, "");
                std::thread::sleep(SIGN_OF_LIFE);
            }
        });
        let partial = self.begin_try(name)?;
        if let Err(error) = file_tree::copy(from, &partial) {
            discard(&partial);
            return Err(error.into());
        }
        let staging = self.files.join(staging_name(name));
        file_tree::remove(&staging)?;
        Ok(fs::rename(partial, staging)?)
    }

    /// Returns a new path for the folder, and deletes what earlier streams left. Those may still be running.
    fn begin_try(&self, name: &str) -> io::Result<PathBuf> {
        for number in 0..TRIES_MAX {
            let folder = self.files.join(format!("{name}.try-{number}"));
            match fs::create_dir(&folder) {
                Ok(()) => return Ok(folder.join("partial")),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => discard(&folder),
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::new(ErrorKind::TimedOut, format!("{TRIES_MAX} streams broke off")))
    }

    /// Returns the error, and makes the loader fail if another stream cannot help.
    fn fail(&self, name: &str, error: io::Error) -> anyhow::Result<()> {
        let next = match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free space on the Node, or send less",
            ErrorKind::TimedOut => "the agent's log names the cause",
            _ => return Err(error.into()),
        };
        self.give_up(&format!("{name} was not copied into the Pod: {error}; {next}"))?;
        Err(error.into())
    }

    fn send(&self) -> io::Result<()> {
        let folder = self.files.join(OUTPUT);
        // The kubelet creates the folder only when it starts the program.
        fs::create_dir_all(&folder)?;
        stream::send(&folder, io::stdout().lock(), Unreadable::Note)
    }

    fn keep(&self) {
        let cache = CacheUse::of_keeper();
        while !self.markers.join(RELEASED).exists() {
            std::thread::sleep(LOOK_AGAIN);
        }
        if let Some(Err(error)) = cache.map(|cache| cache?.end()) {
            eprintln!("the size of the cache is not checked: {error}");
        }
    }
}

/// Deletes the files of an earlier try. The rename comes first, so that its stream cannot publish a part of them.
fn discard(folder: &Path) {
    let discarded = folder.join("discarded");
    let _nothing_left = fs::rename(folder.join("partial"), &discarded);
    let _only_costs_space = fs::remove_dir_all(discarded);
}

impl<R: Read> Read for Reporting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        if length > 0 && self.reported.is_none_or(|reported| reported.elapsed() > LOOK_AGAIN) {
            self.reported = Some(Instant::now());
            fs::write(&self.marker, "")?;
        }
        Ok(length)
    }
}

/// Without a handler, SIGTERM would be ignored by process 1, and fatal in a shared process namespace.
fn catch_sigterm() -> anyhow::Result<()> {
    extern "C" fn note(_signal: std::ffi::c_int) {
        IS_TERMINATED.store(true, Ordering::Relaxed);
    }
    let action = SigAction::new(SigHandler::Handler(note), SaFlags::SA_RESTART, SigSet::empty());
    // SAFETY: the handler only stores to an atomic, and the previous handler is not used.
    unsafe { sigaction(Signal::SIGTERM, &action) }.context("cannot handle SIGTERM")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// Returns empty volumes, and the stream of a folder with one file.
    fn setup(folder: &TempDir) -> (Volumes, Vec<u8>) {
        let [files, markers, source] = ["files", "markers", "source"].map(|name| folder.path().join(name));
        [&files, &markers, &source].into_iter().for_each(|path| fs::create_dir(path).unwrap());
        fs::write(source.join("train.py"), "print(1)").unwrap();
        let mut sent = Vec::new();
        stream::send(&source, &mut sent, Unreadable::Fail).unwrap();
        (Volumes { files, markers }, sent)
    }

    #[test]
    fn a_broken_stream_never_releases_the_pod_and_the_next_one_starts_again() {
        let folder = tempfile::tempdir().unwrap();
        let (volumes, sent) = setup(&folder);
        assert!(volumes.receive(&sent[..sent.len() - 1], "workdir", false).is_err());
        let waited = volumes.wait(&["workdir"], Duration::ZERO).unwrap_err().to_string();
        assert!(waited.contains("has sent no files"), "{waited}");

        volumes.receive(sent.as_slice(), "workdir", false).unwrap();
        volumes.wait(&["workdir"], Duration::ZERO).unwrap();
        assert_eq!(fs::read(volumes.files.join("workdir/train.py")).unwrap(), b"print(1)");
        assert_eq!(fs::read_dir(volumes.files.join("workdir.try-0")).unwrap().count(), 0);
        assert!(volumes.wait(&["workdir", "dataset-0"], Duration::ZERO).is_err());
    }

    #[test]
    fn the_loader_fails_after_too_many_streams() {
        let folder = tempfile::tempdir().unwrap();
        let (volumes, _) = setup(&folder);
        for _ in 0..=TRIES_MAX {
            assert!(volumes.receive(io::empty(), "workdir", false).is_err());
        }
        let waited = volumes.wait(&["workdir"], Duration::ZERO).unwrap_err().to_string();
        assert!(waited.contains("20 streams broke off"), "{waited}");
    }

    #[test]
    fn the_loader_fails_when_the_volume_is_full() {
        let folder = tempfile::tempdir().unwrap();
        let (volumes, _) = setup(&folder);
        assert!(volumes.fail("dataset-0", nix::errno::Errno::ENOSPC.into()).is_err());
        let waited = volumes.wait(&["dataset-0"], Duration::ZERO).unwrap_err().to_string();
        assert!(waited.starts_with("dataset-0 was not copied into the Pod: No space left"), "{waited}");
    }
}
