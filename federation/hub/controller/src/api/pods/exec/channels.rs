//! Kubernetes' channel protocol on a WebSocket: the first byte of each message says which channel it is of.
//!
//! ```text
//!  client --0 stdin, 4 resize, 255 close (v5)--> frames
//!  client <--1 stdout, 2 stderr, 3 status ------ frames
//! ```

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::{Sink, SinkExt, Stream, StreamExt};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use muster_model::mutant;
use muster_proto::federation::{ExecFrame, StreamError, StreamErrorCode, TerminalSize};
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, mpsc};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::outcome;
use super::upgrade::Protocol;
use crate::members::{ExecPipe, broken};

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const RESIZE: u8 = 4;
/// Version 5 only: the second byte names the channel that the client has closed.
const CLOSE: u8 = 255;

/// The longest message of a client; kubectl sends 32 KiB.
const MESSAGE_MAX: usize = 1 << 20;
const TOO_LONG: &str = "a message may have 1 MiB at most; send the input in smaller parts";
/// The most bytes of one frame to the pod.
const PART_BYTES: usize = 32 << 10;
/// Interval between pings to the client.
const PING: Duration = Duration::from_secs(5);
/// How long a client may take to show that it reads.
const GREETING: Duration = Duration::from_millis(250);

/// Timeout for the client's side of the closing handshake.
const GOODBYE: Duration = Duration::from_secs(5);

/// Serves an exec session until either side ends it or the right is `withdrawn`. Dropping the pipe kills the command.
pub async fn serve(
    connection: Upgraded,
    protocol: Protocol,
    pipe: ExecPipe,
    withdrawn: impl Future<Output = ()>,
) {
    let socket =
        WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, Some(config())).await;
    let (mut to_client, mut from_client) = socket.split();
    let ExecPipe { to_pod, from_pod } = pipe;
    let heard = Notify::new();
    let said = tokio::select! {
        said = async {
            greet(&mut to_client, &heard).await?;
            speak(&mut to_client, from_pod).await
        } => said,
        () = withdrawn => {
            let Ok(said) = tokio::time::timeout(GOODBYE, dismiss(&mut to_client)).await else { return };
            said
        }
        wrong = listen(&mut from_client, protocol, to_pod, &heard) => match wrong {
            Some(TOO_LONG) => {
                let socket = to_client.reunite(from_client).expect("halves of one socket");
                let _waited = tokio::time::timeout(GOODBYE, refuse_long_message(socket)).await;
                return;
            }
            Some(reason) => close(&mut to_client, CloseCode::Protocol, reason).await,
            // The client is gone.
            None => return,
        },
    };
    if said.is_ok() {
        let goodbye = async { while let Some(Ok(_)) = from_client.next().await {} };
        let _waited = tokio::time::timeout(GOODBYE, goodbye).await;
    }
}

fn config() -> WebSocketConfig {
    WebSocketConfig::default().max_message_size(Some(MESSAGE_MAX)).max_frame_size(Some(MESSAGE_MAX))
}

/// Names the limit, and discards the rest of the input. A socket that closes with unread bytes is reset, and the client
/// would then lose the explanation.
async fn refuse_long_message(
    mut socket: WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
) -> Result<(), Error> {
    let error = StreamError { code: StreamErrorCode::Internal, message: TOO_LONG.to_owned() };
    socket.send(message_of(&outcome::failed(&error))).await?;
    close(&mut socket, CloseCode::Size, TOO_LONG).await?;
    tokio::io::copy(socket.get_mut(), &mut tokio::io::sink()).await?;
    Ok(())
}

async fn dismiss(client: &mut (impl Sink<Message, Error = Error> + Unpin)) -> Result<(), Error> {
    let message =
        "the credential or right for this connection is no longer valid; the command is killed".to_owned();
    client
        .send(message_of(&outcome::failed(&StreamError { code: StreamErrorCode::Internal, message })))
        .await?;
    close(client, CloseCode::Normal, "").await
}

/// Signals that the streams are open with an empty message, as Kubernetes does, once the client is reading.
///
/// kubectl before 1.34 starts reading before it has created its streams and drops messages in between. By the time its
/// pong arrives, the streams exist.
async fn greet(
    client: &mut (impl Sink<Message, Error = Error> + Unpin),
    heard: &Notify,
) -> Result<(), Error> {
    client.send(Message::Ping(Bytes::new())).await?;
    if !mutant!(greeted_unheard) {
        let _late = tokio::time::timeout(GREETING, heard.notified()).await;
    }
    client.send(message(STDOUT, &[])).await
}

/// Forwards output to the client until the command ends.
async fn speak(
    client: &mut (impl Sink<Message, Error = Error> + Unpin),
    mut from_pod: mpsc::Receiver<ExecFrame>,
) -> Result<(), Error> {
    let mut ping = tokio::time::interval(PING);
    loop {
        let frame = tokio::select! {
            frame = from_pod.recv() => frame.unwrap_or_else(|| broken("the way to the command broke")),
            _ = ping.tick() => {
                // The ping detects a dead client on an idle connection. The unsolicited pong keeps a client alive whose
                // own pings are queued behind input that the command does not read.
                client.feed(Message::Ping(Bytes::new())).await?;
                client.send(Message::Pong(Bytes::new())).await?;
                continue;
            }
        };
        match frame {
            ExecFrame::Stdout(bytes) => client.send(message(STDOUT, &bytes)).await?,
            ExecFrame::Stderr(bytes) => client.send(message(STDERR, &bytes)).await?,
            ExecFrame::Exited(code) => {
                client.send(message_of(&outcome::exited(code))).await?;
                return close(client, CloseCode::Normal, "").await;
            }
            ExecFrame::Failed(error) => {
                client.send(message_of(&outcome::failed(&error))).await?;
                return close(client, CloseCode::Normal, "").await;
            }
            ExecFrame::Ticket { .. }
            | ExecFrame::Stdin(_)
            | ExecFrame::StdinClosed
            | ExecFrame::Resize(_) => {}
        }
    }
}

async fn close(
    client: &mut (impl Sink<Message, Error = Error> + Unpin),
    code: CloseCode,
    reason: &'static str,
) -> Result<(), Error> {
    client.send(Message::Close(Some(CloseFrame { code, reason: reason.into() }))).await
}

/// Forwards client input until the client disconnects or sends an invalid message.
async fn listen(
    client: &mut (impl Stream<Item = Result<Message, Error>> + Unpin),
    protocol: Protocol,
    to_pod: mpsc::Sender<ExecFrame>,
    heard: &Notify,
) -> Option<&'static str> {
    while let Some(message) = client.next().await {
        let message = match message {
            Ok(message) => message,
            Err(Error::Capacity(_)) => return Some(TOO_LONG),
            Err(error) => {
                tracing::debug!(%error, "the client's stream broke");
                return None;
            }
        };
        heard.notify_one();
        let bytes = match message {
            Message::Binary(bytes) => bytes,
            Message::Text(text) => text.into(),
            Message::Close(_) => return None,
            Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => continue,
        };
        let frames = match read(protocol, bytes) {
            Ok(frames) => frames,
            Err(reason) => return Some(reason),
        };
        for frame in frames {
            if to_pod.send(frame).await.is_err() {
                // The command accepts no more input but may still produce output.
                break;
            }
        }
    }
    None
}

/// Parses a client message into frames.
fn read(protocol: Protocol, mut bytes: Bytes) -> Result<Vec<ExecFrame>, &'static str> {
    let Some(channel) = bytes.first().copied() else { return Ok(Vec::new()) };
    let rest = bytes.split_off(1);
    match channel {
        STDIN => Ok(parts(rest)),
        RESIZE => resize(&rest).map(|size| vec![ExecFrame::Resize(size)]),
        CLOSE if protocol == Protocol::V5 && rest.len() == 1 => {
            Ok(if rest[0] == STDIN { vec![ExecFrame::StdinClosed] } else { Vec::new() })
        }
        _ => Err("a client may use channels 0 and 4, and in version 5 channel 255"),
    }
}

fn parts(mut bytes: Bytes) -> Vec<ExecFrame> {
    let mut parts = Vec::new();
    while !bytes.is_empty() {
        parts.push(ExecFrame::Stdin(bytes.split_to(PART_BYTES.min(bytes.len()))));
    }
    parts
}

/// A resize message, such as `{"Width":80,"Height":24}`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Size {
    width: u16,
    height: u16,
}

fn resize(json: &[u8]) -> Result<TerminalSize, &'static str> {
    let size: Size =
        serde_json::from_slice(json).map_err(|_| "a resize is {\"Width\":COLUMNS,\"Height\":ROWS}")?;
    Ok(TerminalSize { columns: size.width, rows: size.height })
}

fn message(channel: u8, bytes: &[u8]) -> Message {
    let mut message = BytesMut::with_capacity(1 + bytes.len());
    message.put_u8(channel);
    message.put_slice(bytes);
    Message::Binary(message.freeze())
}

fn message_of(status: &serde_json::Value) -> Message {
    message(STATUS, status.to_string().as_bytes())
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;

    fn check(protocol: Protocol, message: &[u8], want: &Expect) {
        want.assert_eq(&format!("{:?}", read(protocol, Bytes::copy_from_slice(message))));
    }

    #[test]
    fn channels_are_read() {
        let v5 = Protocol::V5;
        check(v5, b"", &expect!["Ok([])"]);
        check(v5, b"\0", &expect!["Ok([])"]);
        check(v5, b"\0abc", &expect![[r#"Ok([Stdin(b"abc")])"#]]);
        check(
            v5,
            b"\x04{\"Width\":80,\"Height\":24}",
            &expect!["Ok([Resize(TerminalSize { columns: 80, rows: 24 })])"],
        );
        check(v5, b"\xff\0", &expect!["Ok([StdinClosed])"]);
        check(v5, b"\xff\x01", &expect!["Ok([])"]);
        check(v5, b"\x04{}", &expect![[r#"Err("a resize is {\"Width\":COLUMNS,\"Height\":ROWS}")"#]]);
        let wrong = expect![[r#"Err("a client may use channels 0 and 4, and in version 5 channel 255")"#]];
        check(Protocol::V4, b"\xff\0", &wrong);
        check(v5, b"\x01abc", &wrong);
    }

    #[tokio::test]
    async fn a_client_is_told_nothing_before_it_reads() {
        let (to_client, mut client) = futures::channel::mpsc::unbounded();
        let mut to_client = to_client.sink_map_err(|_gone| Error::ConnectionClosed);
        let heard = Notify::new();
        let as_client = async {
            assert_eq!(client.next().await, Some(Message::Ping(Bytes::new())));
            assert!(client.try_recv().is_err(), "more than a ping");
            heard.notify_one();
            client.next().await
        };
        let (greeted, told) = tokio::join!(greet(&mut to_client, &heard), as_client);
        assert!(greeted.is_ok());
        assert_eq!(told, Some(message(STDOUT, &[])));
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_speaks_first_is_caught() {
        let caught_by = ("greeted_unheard", a_client_is_told_nothing_before_it_reads as fn());
        muster_model::mutants::assert_each_is_caught(&[caught_by]);
    }

    #[tokio::test]
    async fn a_message_above_the_limit_is_refused_with_the_reason() {
        let (near, far) = tokio::io::duplex(2 * MESSAGE_MAX);
        let mut client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
        let mut server = WebSocketStream::from_raw_socket(far, Role::Server, Some(config())).await;
        client.send(message(STDIN, &vec![0; MESSAGE_MAX])).await.unwrap();
        let (to_pod, _pod) = mpsc::channel(1);
        assert_eq!(listen(&mut server, Protocol::V5, to_pod, &Notify::new()).await, Some(TOO_LONG));
    }

    #[test]
    fn a_long_message_goes_on_in_parts() {
        let mut message = vec![STDIN];
        message.resize(1 + PART_BYTES * 2 + 1, b'a');
        let lengths: Vec<usize> = read(Protocol::V4, message.into())
            .unwrap()
            .iter()
            .map(|frame| match frame {
                ExecFrame::Stdin(bytes) => bytes.len(),
                _ => 0,
            })
            .collect();
        assert_eq!(lengths, [PART_BYTES, PART_BYTES, 1]);
    }
}
