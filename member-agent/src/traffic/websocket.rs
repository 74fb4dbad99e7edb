//! Opens a WebSocket at a pod. In the tunnel, the bodies of the request and of its answer carry the two directions.

use axum::body::Body;
use futures::TryStreamExt;
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, Request, Response, StatusCode};
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use muster_api::gateway::tunnel;
use tokio::io::AsyncWriteExt;
use tokio_util::io::{ReaderStream, StreamReader};
use tokio_util::task::AbortOnDropHandle;

/// Returns the pod's refusal, or an answer of 200 whose body has the pod's bytes.
pub(super) async fn open(
    mut pod: SendRequest<Body>,
    request: Request<Body>,
) -> hyper::Result<Response<Body>> {
    let (mut head, from_caller) = request.into_parts();
    head.headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    head.headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    let mut response = pod.send_request(Request::from_parts(head, Body::empty())).await?;
    response.headers_mut().remove(tunnel::WEBSOCKET);
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Ok(response.map(Body::new));
    }
    let (from_pod, mut to_pod) = tokio::io::split(TokioIo::new(hyper::upgrade::on(&mut response).await?));
    let mut from_caller = StreamReader::new(from_caller.into_data_stream().map_err(std::io::Error::other));
    let sending = AbortOnDropHandle::new(tokio::spawn(async move {
        let _either_side_has_left = tokio::io::copy(&mut from_caller, &mut to_pod).await;
        let _already_closed = to_pod.shutdown().await;
    }));
    // The answer's body owns the task, so both directions end together.
    let received = ReaderStream::new(from_pod).inspect_ok(move |_| {
        let _task = &sending;
    });
    *response.status_mut() = StatusCode::OK;
    response.headers_mut().insert(tunnel::WEBSOCKET, HeaderValue::from_static("true"));
    Ok(response.map(|_| Body::from_stream(received)))
}
