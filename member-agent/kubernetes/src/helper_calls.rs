//! Runs the commands of `muster pod-files` in a Pod's helpers, and carries their streams.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt;
use muster_backend::exec::PART_BYTES;
use muster_backend::{
    COLLECTED_BYTES_MAX, Exec, ExecInput, ExecOptions, ExecOutput, FileAgent, PodId, TreeName,
};
use muster_files::Error;
use muster_files::live::{Folder, LocalFolder};
use muster_files::pipe::Pipe;
use muster_proto::federation::ExecStreams;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_util::io::{ReaderStream, StreamReader, SyncIoBridge};

use crate::api::calls::{Calls, Target, with_causes};
use crate::files::stream::{self, Intake, Unreadable};
use crate::files::{COMMAND, FolderCopy, KEEPER, LOADER, Source, staging};
use crate::objects::datasets::SHARED_CHECKPOINT;
use crate::streams::exec;
use crate::wrapper::{WRAPPER, write_stand_in};

/// A command counts as broken after this long without a byte.
const SILENCE: Duration = Duration::from_secs(60);
const BUFFER_BYTES: usize = 256 << 10;
/// The part of a command's error output that is kept.
const SAID_BYTES_MAX: usize = 512;
/// The limits of outputs that wait at the agent. The reserve protects its journal.
const OUTPUTS: Intake = Intake { bytes_max: COLLECTED_BYTES_MAX, reserve_bytes: 256 << 20, is_shared: false };

/// The helpers of one Pod.
pub(crate) struct HelperCalls<'a> {
    pub(crate) calls: &'a Calls,
    pub(crate) id: &'a PodId,
    pub(crate) pod: Target<'a>,
}

impl HelperCalls<'_> {
    /// Copies a folder into the Pod, unless an earlier call has.
    pub(crate) async fn load(&self, copy: &FolderCopy, agent: Option<&dyn FileAgent>) -> io::Result<()> {
        if self.run(LOADER, &["has", &copy.name]).await.is_ok() {
            return Ok(());
        }
        let access = if copy.is_shared { "shared" } else { "own" };
        match &copy.source {
            Source::Cached(folder) => {
                // This spares the API server. It fails without a dataset volume, and in an older helper.
                if copy.is_writable_input && self.run(LOADER, &["copy", &copy.name, &copy.path]).await.is_ok()
                {
                    return Ok(());
                }
                return push(self.open(LOADER, &["receive", &copy.name, access]).await?, folder.clone())
                    .await;
            }
            // The copy fails in an older helper, or if the agent has removed its own. The Pod then fetches the tree.
            Source::Stored(TreeName { sub_path: Some(_), .. })
                if self.run(LOADER, &["stage", &copy.name, SHARED_CHECKPOINT]).await.is_ok() => {}
            Source::Stored(tree) => {
                let agent = agent.ok_or_else(|| io::Error::other("the backend has no store"))?;
                Box::pin(self.load_tree(&copy.name, tree, agent)).await?;
            }
            Source::Empty => {}
        }
        self.run(LOADER, &["publish", &copy.name, access, &copy.place().to_string_lossy()]).await
    }

    /// Lets the loader copy itself, unless an earlier call has. Returns false if it is too old for that, and has got a
    /// stand-in from the folder `scratch` instead.
    pub(crate) async fn load_wrapper(&self, scratch: PathBuf) -> io::Result<bool> {
        if self.run(LOADER, &["has", WRAPPER]).await.is_ok() {
            return Ok(true);
        }
        match self.run(LOADER, &["install", WRAPPER]).await {
            Err(error) if error.to_string().contains("is unknown") => {}
            installed => return installed.map(|()| true),
        }
        write_stand_in(&scratch)?;
        push(self.open(LOADER, &["receive", WRAPPER, "shared"]).await?, scratch).await.map(|()| false)
    }

    /// Opens a folder through the keeper.
    pub(crate) async fn folder(&self, place: LocalFolder) -> io::Result<Box<dyn Folder>> {
        Ok(Box::new(pipe(self.open(KEEPER, &["serve"]).await?).into_folder(place)))
    }

    /// Lets the loader fetch a tree, and makes it fail if another try cannot help.
    async fn load_tree(&self, name: &str, tree: &TreeName, agent: &dyn FileAgent) -> io::Result<()> {
        let fetched = match agent.tree(self.pod.namespace.to_owned(), tree.name.clone()).await {
            Ok(tree) => pipe(self.open(LOADER, &["serve"]).await?).fetch(&tree, staging(name)).await,
            Err(error) => Err(error),
        };
        let Err(error) = fetched else { return Ok(()) };
        if !matches!(error, Error::Unavailable(_)) {
            self.run(LOADER, &["fail", &format!("{name} was not copied into the Pod: {error}")]).await?;
        }
        Err(io::Error::other(error))
    }

    async fn run(&self, container: &str, words: &[&str]) -> io::Result<()> {
        finish(self.open(container, words).await?, tokio::io::sink()).await
    }

    /// Copies the outputs to a new folder, which exists only once it is complete.
    pub(crate) async fn fetch(&self, folder: &Path) -> io::Result<()> {
        pull(self.open(KEEPER, &["send"]).await?, folder.to_owned()).await
    }

    /// Ends the keeper.
    pub(crate) async fn release(&self) -> io::Result<()> {
        self.run(KEEPER, &["release"]).await
    }

    async fn open(&self, container: &str, words: &[&str]) -> io::Result<Exec> {
        let streams = ExecStreams {
            stdin: matches!(words[0], "receive" | "serve"),
            stdout: true,
            stderr: true,
            tty: false,
        };
        let command = COMMAND.iter().chain(words).map(|word| (*word).to_owned()).collect();
        let options = ExecOptions { container: None, command, streams };
        let opened = exec::open(self.calls, (self.id, self.pod), container, &options).await;
        opened.map_err(|error| io::Error::other(with_causes(&error)))
    }
}

/// Connects to `serve`. It writes to its error output only when it fails.
fn pipe(exec: Exec) -> Pipe {
    let Exec { input, output } = exec;
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    tokio::spawn(async move {
        let mut parts = ReaderStream::with_capacity(far, PART_BYTES);
        while let Some(Ok(part)) = parts.next().await {
            if input.send(ExecInput::Stdin(part)).await.is_err() {
                return;
            }
        }
    });
    let bytes = tokio_stream::wrappers::ReceiverStream::new(output).map(|part| match part {
        ExecOutput::Stdout(bytes) => Ok(bytes),
        ExecOutput::Stderr(said) => {
            Err(io::Error::other(String::from_utf8_lossy(&said[..said.len().min(SAID_BYTES_MAX)]).trim()))
        }
        ExecOutput::Exited(code) => Err(io::Error::other(format!("it exited with {code}"))),
        ExecOutput::Failed(why) => Err(io::Error::other(why)),
    });
    Pipe::new(StreamReader::new(bytes), near)
}

/// Sends a folder to a command's input.
async fn push(exec: Exec, folder: PathBuf) -> io::Result<()> {
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let far = SyncIoBridge::new(far);
    let sending = spawn_blocking(move || stream::send(&folder, far, Unreadable::Fail));
    let parts = ReaderStream::with_capacity(near, PART_BYTES).map(|part| part.map(ExecInput::Stdin));
    let mut parts = parts.chain(futures::stream::iter([Ok(ExecInput::StdinClosed)]));
    while let Some(part) = parts.next().await {
        if timeout(SILENCE, exec.input.send(part?)).await?.is_err() {
            break;
        }
    }
    drop(parts);
    match sending.await? {
        // A broken pipe means that the command ended first, and it knows why.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error),
        _ => finish(exec, tokio::io::sink()).await,
    }
}

/// Receives a folder from a command's output.
async fn pull(exec: Exec, folder: PathBuf) -> io::Result<()> {
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let far = SyncIoBridge::new(far);
    let receiving = spawn_blocking(move || receive_whole(far, &folder));
    let finished = finish(exec, near).await;
    match receiving.await? {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => finished.and(Err(error)),
        // The hash proves that the folder is complete, even if the exit code was lost.
        received => received,
    }
}

fn receive_whole(input: impl io::Read, folder: &Path) -> io::Result<()> {
    let partial = folder.with_extension("partial");
    let _nothing_left = std::fs::remove_dir_all(&partial);
    if let Err(error) = stream::receive(input, &partial, OUTPUTS) {
        let _goes_with_the_pod = std::fs::remove_dir_all(&partial);
        return Err(error);
    }
    // The Pod's copy is about to go, so this one must survive a crash. An empty folder is not worth the wait.
    if std::fs::read_dir(&partial)?.next().is_some() {
        nix::unistd::syncfs(std::fs::File::open(&partial)?)?;
    }
    std::fs::rename(partial, folder)
}

/// Forwards a command's output until it exits. An error has the beginning of its error output.
async fn finish(mut exec: Exec, mut output: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut said: Vec<u8> = Vec::new();
    loop {
        match timeout(SILENCE, exec.output.recv()).await? {
            Some(ExecOutput::Stdout(bytes)) => output.write_all(&bytes).await?,
            Some(ExecOutput::Stderr(bytes)) => said.extend(bytes.iter().take(SAID_BYTES_MAX - said.len())),
            Some(ExecOutput::Exited(0)) => return Ok(()),
            Some(ExecOutput::Exited(code)) => {
                let said = String::from_utf8_lossy(&said);
                return Err(io::Error::other(format!("the helper exited with {code}: {:?}", said.trim())));
            }
            Some(ExecOutput::Failed(why)) => return Err(io::Error::other(why)),
            None => return Err(io::Error::other("the connection to the helper closed")),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tokio::sync::mpsc;

    use super::*;

    /// Returns a command that has printed these parts, and the receiver of its input.
    fn command(parts: Vec<ExecOutput>) -> (Exec, mpsc::Receiver<ExecInput>) {
        let (input, typed) = mpsc::channel(16);
        let (printed, output) = mpsc::channel(16);
        parts.into_iter().for_each(|part| printed.try_send(part).unwrap());
        (Exec { input, output }, typed)
    }

    #[tokio::test]
    async fn a_fetched_folder_exists_only_when_its_stream_was_complete() {
        let (source, state) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        std::fs::write(source.path().join("model"), "weights").unwrap();
        let (exec, mut typed) = command(vec![ExecOutput::Exited(0)]);
        push(exec, source.path().to_owned()).await.unwrap();
        let mut sent = Vec::new();
        while let Some(ExecInput::Stdin(part)) = typed.recv().await {
            sent.extend_from_slice(&part);
        }

        let folder = state.path().join("outputs");
        let short = ExecOutput::Stdout(Bytes::copy_from_slice(&sent[..sent.len() - 1]));
        let killed = vec![short, ExecOutput::Stderr(Bytes::from_static(b"\x1b[2J")), ExecOutput::Exited(137)];
        let error = pull(command(killed).0, folder.clone()).await.unwrap_err();
        assert_eq!(error.to_string(), r#"the helper exited with 137: "\u{1b}[2J""#);
        assert_eq!(std::fs::read_dir(state.path()).unwrap().count(), 0);

        pull(command(vec![ExecOutput::Stdout(sent.into())]).0, folder.clone()).await.unwrap();
        assert_eq!(std::fs::read(folder.join("model")).unwrap(), b"weights");
    }
}
