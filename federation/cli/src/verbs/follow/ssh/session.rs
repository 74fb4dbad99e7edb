//! One session channel: a shell, a command, or SFTP.

use std::sync::Arc;

use futures::{SinkExt, StreamExt};
use muster_model::mutant;
use russh::server::Msg;
use russh::{Channel, ChannelMsg, ChannelReadHalf, ChannelWriteHalf};
use tokio::io::AsyncWriteExt;
use tokio_tungstenite::tungstenite::Message;

use super::remote::Remote;
use super::sftp::Sftp;
use crate::exit::Failure;
use crate::verbs::follow::conversation::{END_OF_INPUT, PART_BYTES, listen, message, size_message};

pub const SFTP: &str = "sftp";
/// Runs bash or sh with the arguments. It is no login shell, whose profile would reset the image's PATH.
const SHELL: &str = r#""$(command -v bash || echo /bin/sh)" "$@""#;
/// The exit code by which ssh reports a failure of its own.
const BROKEN: u8 = 255;
const STANDARD_ERROR: u32 = 1;

struct Session {
    remote: Arc<Remote>,
    from_client: ChannelReadHalf,
    to_client: ChannelWriteHalf<Msg>,
    /// The type of the client's terminal, and the message with its size.
    terminal: Option<(String, Message)>,
}

pub async fn serve(remote: Arc<Remote>, channel: Channel<Msg>) {
    let (from_client, to_client) = channel.split();
    let mut session = Session { remote, from_client, to_client, terminal: None };
    let ended = Box::pin(session.run()).await;
    let _client_is_gone = session.close(ended).await;
}

/// While a command does not read, the library joins the client's packets. The hub refuses a message that large.
fn input_messages(data: &[u8]) -> Vec<Message> {
    let part_bytes = if mutant!(ssh_input_is_sent_whole) { usize::MAX } else { PART_BYTES };
    data.chunks(part_bytes).map(|part| message(0, part)).collect()
}

impl Session {
    async fn run(&mut self) -> Result<u8, Failure> {
        while let Some(request) = self.from_client.wait().await {
            match request {
                ChannelMsg::RequestPty { term, col_width, row_height, .. } => {
                    self.terminal = Some((term, size_message(col_width, row_height)))
                }
                ChannelMsg::RequestShell { .. } => return self.shell(&[]).await,
                ChannelMsg::Exec { command, .. } => {
                    let command =
                        String::from_utf8(command).map_err(|_| Failure::usage("the command is not UTF-8"))?;
                    return self.shell(&["-c", &command]).await;
                }
                ChannelMsg::RequestSubsystem { name, .. } if name == SFTP => return self.sftp().await,
                _ => {}
            }
        }
        Ok(BROKEN)
    }

    async fn shell(&mut self, arguments: &[&str]) -> Result<u8, Failure> {
        let (kind, size) = self.terminal.take().unzip();
        let script = kind.map_or(SHELL.to_owned(), |kind| {
            format!("export TERM={}; exec {SHELL}", super::remote::quoted(&kind))
        });
        let has_terminal = size.is_some();
        let (mut to_pod, mut from_pod) = self.remote.open(&script, arguments, has_terminal).await?.split();
        let inward = async {
            let mut next = Vec::from_iter(size);
            loop {
                for message in next {
                    // The command's output and exit code may still be on their way.
                    let _has_ended = to_pod.send(message).await;
                }
                next = match self.from_client.wait().await {
                    Some(ChannelMsg::Data { data }) => input_messages(&data),
                    // The end of a terminal's input would hang up on the command.
                    Some(ChannelMsg::Eof) if !has_terminal => vec![END_OF_INPUT],
                    Some(ChannelMsg::WindowChange { col_width, row_height, .. }) => {
                        vec![size_message(col_width, row_height)]
                    }
                    Some(ChannelMsg::Close) | None => return,
                    Some(_) => Vec::new(),
                };
            }
        };
        let output = Box::pin(self.to_client.make_writer());
        let errors = Box::pin(self.to_client.make_writer_ext(Some(STANDARD_ERROR)));
        tokio::select! {
            ended = listen(&mut from_pod, output, errors) => ended,
            () = inward => Ok(BROKEN),
        }
    }

    async fn sftp(&mut self) -> Result<u8, Failure> {
        let handler = Sftp::start(Arc::clone(&self.remote)).await.map_err(Failure::negative)?;
        // The library does not tell when it has ended, but scp waits for an exit code.
        let (near, far) = tokio::io::duplex(1 << 20);
        russh_sftp::server::run(far, handler).await;
        let (mut answers, mut requests) = tokio::io::split(near);
        let inward = async {
            tokio::io::copy(&mut Box::pin(self.from_client.make_reader()), &mut requests).await?;
            requests.shutdown().await
        };
        let mut output = Box::pin(self.to_client.make_writer());
        Ok(tokio::try_join!(inward, tokio::io::copy(&mut answers, &mut output)).map_or(BROKEN, |_| 0))
    }

    async fn close(self, ended: Result<u8, Failure>) -> Result<(), russh::Error> {
        // Input that nobody reads would block the connection.
        drop(self.from_client);
        if let Err(failure) = &ended {
            self.to_client.extended_data_bytes(STANDARD_ERROR, format!("muster: {failure}\r\n")).await?;
        }
        self.to_client.exit_status(ended.unwrap_or(BROKEN).into()).await?;
        self.to_client.eof().await?;
        self.to_client.close().await
    }
}
