//! Forwards the connections to a local port, each through a WebSocket of its own to `pods/NAME/portforward`.

use futures::stream::FuturesUnordered;
use futures::{SinkExt, StreamExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::tungstenite::{Bytes, Message};

use super::pod::Pod;
use crate::exit::Failure;
use crate::verbs::screen::{harmless, warn};
use crate::verbs::url::escape;

const PROTOCOL: &str = "v4.channel.k8s.io";
/// Open connections. The hub allows a user no more on one member; further ones wait.
const CONNECTIONS_MAX: usize = 64;
/// The most bytes of one message to the pod.
const PART_BYTES: usize = 32 << 10;

/// Forwards connections to a port of the pod. Returns only if the listener fails.
pub async fn serve(listener: &TcpListener, pod: &Pod, port: u16) -> std::io::Error {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((local, _)) => connections.push(carry(local, pod, port)),
                Err(error) if error.kind() == std::io::ErrorKind::ConnectionAborted => {}
                Err(error) => return error,
            },
            Some(ended) = connections.next() => {
                if let Err(failure) = ended {
                    warn(&format!("muster: warning: a connection failed: {failure}"));
                }
            }
        }
    }
}

/// Carries bytes both ways until one side closes. The first byte of a message is its channel: 0 for data, 1 for an error.
async fn carry(mut local: TcpStream, pod: &Pod, port: u16) -> Result<(), Failure> {
    let namespace = escape(&pod.api.namespace);
    let path = format!("/api/v1/namespaces/{namespace}/pods/{}/portforward?ports={port}", escape(&pod.name));
    let socket = pod.api.upgrade(&path, PROTOCOL).await?.map_err(|reply| reply.failure())?;
    let (mut to_pod, mut from_pod) = socket.split();
    let (mut reader, mut writer) = local.split();
    let inward = async {
        let mut buffer = vec![0; 1 + PART_BYTES];
        while let Ok(length @ 1..) = reader.read(&mut buffer[1..]).await
            && to_pod.send(Message::Binary(Bytes::copy_from_slice(&buffer[..=length]))).await.is_ok()
        {
        }
    };
    let outward = async {
        // The first message of each channel only repeats the port.
        let mut greetings = 2;
        while let Some(Ok(message)) = from_pod.next().await {
            let Message::Binary(bytes) = message else { continue };
            if greetings > 0 {
                greetings -= 1;
                continue;
            }
            let Some((channel, data)) = bytes.split_first() else { continue };
            if *channel != 0 {
                return Err(Failure::negative(harmless(&String::from_utf8_lossy(data))));
            }
            if writer.write_all(data).await.is_err() {
                break;
            }
        }
        Ok(())
    };
    tokio::select! {
        () = inward => Ok(()),
        ended = outward => ended,
    }
}
