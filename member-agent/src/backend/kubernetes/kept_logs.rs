//! Saves the last log lines of deleted or evicted Pods, because the kubelet removes their logs with the containers.
//!
//! ```text
//!  end asked for --> followed to the end --last lines--> file beside the pod's mark --> served when the cluster has none
//! ```
//!
//! The lines are kept until the hub releases the pod. Logs that the kubelet removed before the agent saw the end are
//! lost.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use jiff::Timestamp;
use kube::api::LogParams;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::calls::Calls;
use super::logs;
use super::marks::Marks;
use super::status::Seen;
use crate::backend::log_stream::{Following, stream_log};
use crate::backend::{BackendError, ContainerState, ExitReason, LogOptions, LogStream, PodId, PodState};
use crate::shim::log_line::{LogLine, Piece, Stream, stamp};

/// How much of a container's log is kept.
const KEPT_BYTES: usize = 16 << 10;
/// Number of existing lines to request before following the log.
const LINES: i64 = 200;
/// Logs that are followed at the same time; others wait, and may come too late.
const AT_ONCE: usize = 64;
/// Maximum time to follow a log; longer than any usual grace period.
const LONGEST: Duration = Duration::from_secs(3600);
/// How long a reader waits for a tail that is still being saved.
const SAVE_PATIENCE: Duration = Duration::from_secs(5);

/// The saved log tails of terminating Pods.
pub(super) struct KeptLogs {
    marks: Marks,
    /// A Pod's channel closes when all its logs are saved.
    begun: Mutex<BTreeMap<PodId, watch::Receiver<()>>>,
    places: Arc<Semaphore>,
    tasks: Mutex<JoinSet<()>>,
}

impl KeptLogs {
    /// Creates a store that saves logs next to the marks.
    pub(super) fn new(marks: Marks) -> KeptLogs {
        let places = Arc::new(Semaphore::new(AT_ONCE));
        KeptLogs { marks, begun: Mutex::default(), places, tasks: Mutex::default() }
    }

    /// Starts saving a Pod's log tail, once, if the kubelet may remove the log.
    pub(super) fn look_at(&self, calls: &Calls, seen: &Seen) {
        if !is_going(seen) {
            return;
        }
        let Some(saving) = self.begin(&seen.id) else { return };
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        while tasks.try_join_next().is_some() {}
        for container in seen.containers.iter().filter(|container| has_started(&container.state)) {
            let file = self.file(&seen.id, &container.name);
            if file.exists() {
                continue;
            }
            let (calls, places, name) = (calls.clone(), self.places.clone(), container.name.clone());
            let (id, identity) = (seen.id.clone(), seen.identity.clone());
            let saving = saving.clone();
            tasks.spawn(async move {
                let _saving = saving;
                let Ok(_place) = places.acquire().await else { return };
                let params = LogParams {
                    container: Some(name),
                    follow: true,
                    tail_lines: Some(LINES),
                    timestamps: true,
                    ..LogParams::default()
                };
                let pods = calls.pods(&identity.namespace);
                let kept = async {
                    let log = logs::open(&pods, &identity.name, &id, &params).await?;
                    keep(log, &file).await.map_err(|error| BackendError::System("keep last lines", error))
                };
                match tokio::time::timeout(LONGEST, kept).await {
                    Ok(Ok(())) => {}
                    Ok(Err(error)) => tracing::debug!(pod = %id, %error, "last log lines not saved"),
                    Err(_) => tracing::debug!(pod = %id, "last log lines not saved: the pod did not end"),
                }
            });
        }
    }

    /// Marks a Pod's logs as being saved until the returned sender is dropped. Returns `None` if they were marked before.
    fn begin(&self, id: &PodId) -> Option<watch::Sender<()>> {
        let mut begun = self.begun.lock().unwrap_or_else(PoisonError::into_inner);
        if begun.contains_key(id) {
            return None;
        }
        let (saving, saved) = watch::channel(());
        begun.insert(id.clone(), saved);
        Some(saving)
    }

    /// Returns the saved tail of a container's log, if any. The kubelet may remove the log before the tail is on disk.
    pub(super) async fn read(&self, id: &PodId, container: &str, options: LogOptions) -> Option<LogStream> {
        let saved = self.begun.lock().unwrap_or_else(PoisonError::into_inner).get(id).cloned();
        if let Some(mut saved) = saved {
            let _closed_or_late = tokio::time::timeout(SAVE_PATIENCE, saved.changed()).await;
        }
        let file = self.file(id, container);
        file.exists().then(|| stream_log(file, options, Following::new(Box::new(|| true))))
    }

    /// Forgets a pod that is removed together with its folder.
    pub(super) fn forget(&self, id: &PodId) {
        self.begun.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
    }

    fn file(&self, id: &PodId, container: &str) -> PathBuf {
        self.marks.folder(id).join(format!("last-{container}"))
    }
}

/// Returns whether the kubelet may remove the Pod's log before the hub releases the Pod.
fn is_going(seen: &Seen) -> bool {
    let evicted = |reason| matches!(reason, ExitReason::Evicted | ExitReason::Lost);
    let was_ended = matches!(&seen.state, PodState::Ended(end) if evicted(end.reason));
    seen.node.is_some() && (seen.deletion.is_some() || was_ended)
}

fn has_started(state: &ContainerState) -> bool {
    !matches!(state, ContainerState::Waiting { .. })
}

/// Reads a log to its end and writes down its last lines.
async fn keep(mut log: LogStream, file: &std::path::Path) -> std::io::Result<()> {
    let mut last = LastLines::default();
    while let Some(bytes) = log.next().await {
        // If the connection breaks, keep the lines received so far.
        let Ok(bytes) = bytes else { break };
        last.push(&bytes);
    }
    let entries = last.entries();
    if entries.is_empty() {
        return Ok(());
    }
    let (file, temporary) = (file.to_owned(), file.with_extension("tmp"));
    let written = move || std::fs::write(&temporary, entries).and_then(|()| std::fs::rename(temporary, file));
    tokio::task::spawn_blocking(written).await.map_err(std::io::Error::other)?
}

/// The end of a log in lines, each with its time before it.
#[derive(Default)]
struct LastLines {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The beginning of a line whose end was not there yet.
    partial: Vec<u8>,
}

impl LastLines {
    fn push(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let room = KEPT_BYTES.saturating_sub(self.partial.len());
            self.partial.extend_from_slice(&piece[..piece.len().min(room)]);
            if piece.ends_with(b"\n") {
                self.end_line();
            }
        }
    }

    fn end_line(&mut self) {
        let mut line = std::mem::take(&mut self.partial);
        line.pop_if(|last| *last == b'\n');
        self.bytes += line.len();
        self.lines.push_back(line);
        while self.bytes > KEPT_BYTES {
            self.bytes -= self.lines.pop_front().map_or(0, |line| line.len());
        }
    }

    /// Encodes the lines in the on-disk log format. Skips other text, such as a kubelet error message.
    fn entries(mut self) -> Vec<u8> {
        if !self.partial.is_empty() {
            self.end_line();
        }
        let mut entries = Vec::new();
        for line in &self.lines {
            let mut fields = line.splitn(2, |byte| *byte == b' ');
            let time = fields.next().and_then(|time| std::str::from_utf8(time).ok());
            let time = time.and_then(|time| Timestamp::from_str(time).ok());
            if let (Some(time), Some(text)) = (time, fields.next()) {
                let line = LogLine { stamp: &stamp(time), stream: Stream::Stdout, piece: Piece::Full, text };
                line.append_to(&mut entries);
            }
        }
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(pieces: &[&[u8]]) -> String {
        let mut last = LastLines::default();
        pieces.iter().for_each(|piece| last.push(piece));
        String::from_utf8(last.entries()).unwrap()
    }

    #[test]
    fn lines_are_kept_with_their_times() {
        let said = entries(&[
            b"2026-01-02T03:04:05.5Z one\n2026-01-02T03:04:06Z tw",
            b"o\n",
            b"2026-01-02T03:04:07Z end",
        ]);
        assert_eq!(
            said,
            "2026-01-02T03:04:05.500000000Z stdout F one\n2026-01-02T03:04:06.000000000Z stdout F two\n\
             2026-01-02T03:04:07.000000000Z stdout F end\n"
        );
        assert_eq!(entries(&[b"unable to retrieve container logs for containerd://0a1b"]), "");
    }

    #[tokio::test]
    async fn a_reader_waits_for_a_tail_that_is_being_saved() {
        let folder = tempfile::tempdir().unwrap();
        let (logs, id) =
            (KeptLogs::new(Marks::open(folder.path()).unwrap()), PodId::new("u", "1", 0, "a").unwrap());
        let saving = logs.begin(&id).unwrap();
        let mut read = std::pin::pin!(logs.read(&id, "main", LogOptions::default()));
        assert!(futures::poll!(&mut read).is_pending());
        std::fs::create_dir_all(logs.marks.folder(&id)).unwrap();
        std::fs::write(logs.file(&id, "main"), entries(&[b"2026-01-02T03:04:05Z last\n"])).unwrap();
        drop(saving);
        assert_eq!(read.await.unwrap().next().await.unwrap().unwrap(), "last\n");
    }

    #[test]
    fn only_the_end_is_kept() {
        let line = format!("2026-01-02T03:04:05Z {}\n", "x".repeat(100));
        let many: Vec<&[u8]> = vec![line.as_bytes(); 1000];
        let kept = entries(&many);
        assert!((100..KEPT_BYTES / 100).contains(&kept.lines().count()), "{}", kept.lines().count());
        let endless = vec![b'x'; 4 * KEPT_BYTES];
        assert_eq!(entries(&[b"2026-01-02T03:04:05Z ", &endless, b"\n"]).len(), KEPT_BYTES + 20);
    }
}
