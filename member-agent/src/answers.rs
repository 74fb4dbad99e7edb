//! Chunked, flow-controlled responses to the hub's requests for logs, outputs and Nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use muster_backend::{Backend, BackendError, LogOptions, PodId};
use muster_model::mutant;
use muster_proto::federation::{
    ANSWER_WINDOW, LogRequest, MemberMessage, StreamChunk, StreamError, StreamErrorCode,
};
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

use crate::hub_calls::{LogCall, Outbox};

/// The largest chunk.
const CHUNK_BYTES: usize = 64 << 10;

/// The answers under way, by session and request.
#[derive(Default)]
pub(crate) struct Answers {
    open: BTreeMap<(u64, u64), Answer>,
}

/// The subject of an answer. Each has its own limit, so that followed logs cannot block the others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Log,
    Nodes,
    Eviction,
    Outputs,
}

struct Answer {
    purpose: Purpose,
    task: AbortHandle,
    window: Arc<Semaphore>,
}

/// The sender for the chunks of one response.
pub(crate) struct Reply {
    outbox: Outbox,
    request: u64,
    /// Number of chunks that may be sent before the hub asks for more.
    window: Arc<Semaphore>,
}

impl Purpose {
    fn open_max(self) -> usize {
        match self {
            // The hub shares a lower number between its users.
            Purpose::Log | Purpose::Outputs => 512,
            Purpose::Nodes | Purpose::Eviction => 64,
        }
    }
}

impl Answers {
    /// Begins to send a log; `pod` is none if there is no such pod.
    pub(crate) fn log(&mut self, call: LogCall, pod: Option<PodId>, backend: Arc<dyn Backend>) {
        let LogCall { request, outbox } = call;
        self.begin(Purpose::Log, outbox, request.request, async move |reply: Reply| {
            let missing = || format!("pod {} is not on this member", request.pod);
            let pod = pod.ok_or_else(|| error(StreamErrorCode::NotFound, missing()))?;
            send(&request, &reply, pod, &*backend).await
        });
    }

    /// Spawns a task that sends a response.
    pub(crate) fn begin<A>(
        &mut self,
        purpose: Purpose,
        outbox: Outbox,
        request: u64,
        answer: impl FnOnce(Reply) -> A,
    ) where
        A: Future<Output = Result<(), StreamError>> + Send + 'static,
    {
        self.open.retain(|_, answer| !answer.task.is_finished());
        let key = (outbox.session, request);
        let open = self.open.values().filter(|answer| answer.purpose == purpose).count();
        let too_many = open >= purpose.open_max();
        let window = Arc::new(Semaphore::new(ANSWER_WINDOW as usize));
        let answer = answer(Reply { outbox: outbox.clone(), request, window: window.clone() });
        let task = tokio::spawn(async move {
            let why = "this member is serving too many requests; try again later";
            let result = match too_many {
                true => Err(error(StreamErrorCode::TooMany, why.to_owned())),
                false => answer.await,
            };
            let last = StreamChunk { request, data: Bytes::new(), eof: true, error: result.err() };
            // If the session is over nobody waits for it.
            let _ = outbox.bulk.send(MemberMessage::Chunk(last)).await;
        });
        self.open.insert(key, Answer { purpose, task: task.abort_handle(), window });
    }

    /// Extends a response's window by the chunks that the reader consumed.
    pub(crate) fn more(&self, session: u64, request: u64, chunks: u32) {
        if let Some(answer) = self.open.get(&(session, request)) {
            answer.window.add_permits(chunks.min(ANSWER_WINDOW) as usize);
        }
    }

    /// Aborts a response that is no longer needed.
    pub(crate) fn cancel(&mut self, session: u64, request: u64) {
        if let Some(answer) = self.open.remove(&(session, request)) {
            answer.task.abort();
        }
    }

    /// Aborts all responses of a lost session.
    pub(crate) fn session_lost(&mut self, session: u64) {
        self.open.retain(|(of, _), answer| {
            if *of == session {
                answer.task.abort();
            }
            *of != session
        });
    }
}

impl Reply {
    /// Sends part of the response within the window. Returns false if the receiver is gone.
    pub(crate) async fn send(&self, mut piece: Bytes) -> bool {
        while !piece.is_empty() {
            if !mutant!(answers_wait_at_the_hub) {
                match self.window.acquire().await {
                    Ok(permit) => permit.forget(),
                    Err(_) => return false,
                }
            }
            let data = piece.split_to(CHUNK_BYTES.min(piece.len()));
            let chunk = StreamChunk { request: self.request, data, eof: false, error: None };
            if self.outbox.bulk.send(MemberMessage::Chunk(chunk)).await.is_err() {
                return false;
            }
        }
        true
    }
}

async fn send(
    request: &LogRequest,
    reply: &Reply,
    pod: PodId,
    backend: &dyn Backend,
) -> Result<(), StreamError> {
    let internal = |message: String| error(StreamErrorCode::Internal, message);
    let mut stream = backend.logs(pod, options(request)?).await.map_err(|failed| match &failed {
        BackendError::NotFound(_) => error(StreamErrorCode::NotFound, failed.to_string()),
        BackendError::NoSuchContainer { .. } | BackendError::NoLog(_) => {
            error(StreamErrorCode::BadRequest, failed.to_string())
        }
        BackendError::System(_, cause) => internal(format!("{failed}: {cause}")),
        _ => internal(failed.to_string()),
    })?;
    while let Some(piece) = stream.next().await {
        let piece = piece.map_err(|failed| internal(failed.to_string()))?;
        if !reply.send(piece).await {
            return Ok(());
        }
    }
    Ok(())
}

fn options(request: &LogRequest) -> Result<LogOptions, StreamError> {
    let since = request.since.map(|since| {
        let ms = i64::try_from(since.0).map_err(|e| e.to_string())?;
        jiff::Timestamp::from_millisecond(ms).map_err(|e| e.to_string())
    });
    Ok(LogOptions {
        container: request.container.clone(),
        follow: request.follow,
        previous: request.previous,
        tail_lines: request.tail_lines,
        since_seconds: None,
        since_time: since
            .transpose()
            .map_err(|m| error(StreamErrorCode::BadRequest, format!("sinceTime: {m}")))?,
        until_time: None,
        output: None,
        timestamps: request.timestamps,
        limit_bytes: request.limit_bytes,
    })
}

pub(crate) fn error(code: StreamErrorCode, message: String) -> StreamError {
    StreamError { code, message }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::dial::Replica;
    use crate::tls::pinned;

    fn outbox(bulk: mpsc::Sender<MemberMessage>) -> Outbox {
        let (control, _) = mpsc::channel(1);
        let tls = pinned(&format!("sha256:{}", "0".repeat(64)), crate::tls::Times::Checked).unwrap();
        Outbox {
            session: 1,
            control,
            bulk,
            replica: Replica { address: String::new(), tls, effects: Default::default() },
        }
    }

    #[tokio::test]
    async fn followed_logs_leave_room_for_nodes() {
        let (bulk, mut sent) = mpsc::channel(8);
        let outbox = outbox(bulk);
        let mut answers = Answers::default();
        for request in 0..=512 {
            answers.begin(Purpose::Log, outbox.clone(), request, |_reply| std::future::pending());
        }
        let Some(MemberMessage::Chunk(refused)) = sent.recv().await else { panic!("a last chunk") };
        assert_eq!(refused.request, 512);
        assert_eq!(refused.error.map(|error| error.code), Some(StreamErrorCode::TooMany));
        answers.begin(Purpose::Nodes, outbox, 600, |_reply| std::future::ready(Ok(())));
        let Some(MemberMessage::Chunk(served)) = sent.recv().await else { panic!("a last chunk") };
        assert_eq!((served.request, served.error), (600, None));
    }

    #[tokio::test]
    async fn an_answer_that_nobody_reads_waits_at_the_member() {
        let (bulk, mut sent) = mpsc::channel(1_000);
        let mut answers = Answers::default();
        answers.begin(Purpose::Log, outbox(bulk), 7, async |reply: Reply| {
            while reply.send(Bytes::from_static(b"line\n")).await {}
            Ok(())
        });
        let mut took = async |chunks: u32| {
            for _ in 0..chunks {
                assert!(matches!(sent.recv().await, Some(MemberMessage::Chunk(chunk)) if !chunk.eof));
            }
            // On a single thread, yielding lets the task run until it blocks.
            tokio::task::yield_now().await;
            sent.is_empty()
        };
        assert!(took(ANSWER_WINDOW).await, "no more than the window");
        answers.more(1, 7, 5);
        assert!(took(5).await, "as many as were read");
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_waits_at_the_hub_is_caught() {
        muster_model::mutants::assert_each_is_caught(&[(
            "answers_wait_at_the_hub",
            an_answer_that_nobody_reads_waits_at_the_member as fn(),
        )]);
    }
}
