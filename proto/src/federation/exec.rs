//! Exec and attach: the hub's request, and the frames of the member's call.

use bytes::Bytes;

use super::field::{FieldError, UNKNOWN_VALUE, id_bytes, nonempty, required, uid};
use super::member_message::StreamError;
use super::pb;
use super::pb::exec_frame::Body;

/// The container that a request with a port names. An agent without port forwarding would take the request for an attach;
/// this makes it refuse, with the name in its message.
const NO_CONTAINER: &str = "(port forwarding needs a newer agent)";

/// A request to run a command in a pod, attach to a running container, or connect to a port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecRequest {
    /// Chosen by the hub, unique in a session.
    pub request: u64,
    /// Token that the member's call must present.
    pub ticket: u128,
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub pod: String,
    /// Name of the container; `None` selects the only one.
    pub container: Option<String>,
    /// Program and arguments; empty: attach.
    pub command: Vec<String>,
    /// The streams to connect.
    pub streams: ExecStreams,
    /// A TCP port of the pod, to which standard input and output are connected instead of to a process.
    pub port: Option<u16>,
}

/// Which streams of a command are connected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExecStreams {
    pub stdin: bool,
    pub stdout: bool,
    /// Standard error. Never with a terminal, which has one output.
    pub stderr: bool,
    /// Whether the streams use a terminal.
    pub tty: bool,
}

/// One frame of an exec stream, in either direction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecFrame {
    /// The member's first frame, which identifies the request that its call answers.
    Ticket {
        /// The request's number.
        request: u64,
        /// The ticket from the request.
        ticket: u128,
    },
    /// Input for the command.
    Stdin(Bytes),
    /// End of the command's input.
    StdinClosed,
    /// The terminal's size.
    Resize(TerminalSize),
    Stdout(Bytes),
    Stderr(Bytes),
    /// Final frame: the exit code, or 128 + signal if the command was killed.
    Exited(i32),
    /// Final frame: the command did not run, or its result is unknown.
    Failed(StreamError),
}

/// The size of a terminal in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TerminalSize {
    pub columns: u16,
    pub rows: u16,
}

impl From<&ExecRequest> for pb::ExecRequest {
    fn from(ask: &ExecRequest) -> Self {
        Self {
            request: ask.request,
            ticket: id_bytes(ask.ticket),
            namespace: ask.namespace.clone(),
            pod: ask.pod.clone(),
            container: ask.port.map(|_| NO_CONTAINER.to_owned()).or_else(|| ask.container.clone()),
            port: ask.port.map(u32::from),
            command: ask.command.clone(),
            stdin: ask.streams.stdin,
            stdout: ask.streams.stdout,
            stderr: ask.streams.stderr,
            tty: ask.streams.tty,
        }
    }
}

impl TryFrom<pb::ExecRequest> for ExecRequest {
    type Error = FieldError;

    fn try_from(ask: pb::ExecRequest) -> Result<Self, FieldError> {
        Ok(Self {
            request: ask.request,
            ticket: uid(&ask.ticket, "ticket")?.0,
            namespace: nonempty(ask.namespace, "namespace")?,
            pod: nonempty(ask.pod, "pod")?,
            container: ask.container.filter(|_| ask.port.is_none()),
            port: ask
                .port
                .map(u16::try_from)
                .transpose()
                .map_err(|_| FieldError::new("port", UNKNOWN_VALUE))?,
            command: ask.command,
            streams: ExecStreams { stdin: ask.stdin, stdout: ask.stdout, stderr: ask.stderr, tty: ask.tty },
        })
    }
}

impl From<ExecFrame> for pb::ExecFrame {
    fn from(frame: ExecFrame) -> Self {
        let body = match frame {
            ExecFrame::Ticket { request, ticket } => {
                Body::Ticket(pb::ExecTicket { request, ticket: id_bytes(ticket) })
            }
            ExecFrame::Stdin(bytes) => Body::Stdin(bytes),
            ExecFrame::StdinClosed => Body::StdinClosed(pb::StdinClosed {}),
            ExecFrame::Resize(TerminalSize { columns, rows }) => {
                Body::Resize(pb::TerminalSize { columns: columns.into(), rows: rows.into() })
            }
            ExecFrame::Stdout(bytes) => Body::Stdout(bytes),
            ExecFrame::Stderr(bytes) => Body::Stderr(bytes),
            ExecFrame::Exited(code) => Body::Exited(code),
            ExecFrame::Failed(error) => Body::Failed((&error).into()),
        };
        Self { body: Some(body) }
    }
}

impl TryFrom<pb::ExecFrame> for ExecFrame {
    type Error = FieldError;

    fn try_from(frame: pb::ExecFrame) -> Result<Self, FieldError> {
        let length = |length: u32| u16::try_from(length).unwrap_or(u16::MAX);
        Ok(match required(frame.body, "body")? {
            Body::Ticket(ticket) => {
                let shown = uid(&ticket.ticket, "ticket.ticket")?.0;
                ExecFrame::Ticket { request: ticket.request, ticket: shown }
            }
            Body::Stdin(bytes) => ExecFrame::Stdin(bytes),
            Body::StdinClosed(pb::StdinClosed {}) => ExecFrame::StdinClosed,
            Body::Resize(size) => {
                ExecFrame::Resize(TerminalSize { columns: length(size.columns), rows: length(size.rows) })
            }
            Body::Stdout(bytes) => ExecFrame::Stdout(bytes),
            Body::Stderr(bytes) => ExecFrame::Stderr(bytes),
            Body::Exited(code) => ExecFrame::Exited(code),
            Body::Failed(error) => {
                ExecFrame::Failed(error.try_into().map_err(|e: FieldError| e.inside("failed"))?)
            }
        })
    }
}
