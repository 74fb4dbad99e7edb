//! A Pod's log, streamed from its kubelet through the API server.

use bytes::Bytes;
use futures::{AsyncReadExt, StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, LogParams};
use muster_backend::{BackendError, LogOptions, LogStream, PodId};

const CHUNK_BYTES: usize = 32 << 10;

/// Converts log options to the kubelet's request parameters.
pub(crate) fn params(options: &LogOptions) -> LogParams {
    let number = |value: Option<u64>| value.map(|value| i64::try_from(value).unwrap_or(i64::MAX));
    LogParams {
        container: options.container.clone(),
        follow: options.follow,
        previous: options.previous,
        limit_bytes: number(options.limit_bytes),
        tail_lines: number(options.tail_lines),
        timestamps: options.timestamps,
        // The API accepts only one of `sinceTime` and `sinceSeconds`.
        since_time: options.since(jiff::Timestamp::now()).map(api_time),
        ..LogParams::default()
    }
}

/// The client's types have an older version of `jiff`.
fn api_time(time: jiff::Timestamp) -> k8s_openapi::jiff::Timestamp {
    k8s_openapi::jiff::Timestamp::from_nanosecond(time.as_nanosecond()).unwrap_or_default()
}

/// Prefixes of the errors that a kubelet returns as log content when the container or its log file is gone.
const EXCUSES: [&[u8]; 2] =
    [b"unable to retrieve container logs for ", b"failed to try resolving symlinks in path "];

/// Returns `NotFound` if the log of an ended Pod is only the kubelet's error message.
pub(crate) async fn unless_gone(log: LogStream, pod: &PodId) -> Result<LogStream, BackendError> {
    // An empty log ends here and is polled again later.
    let mut log = log.fuse();
    let first = log.next().await;
    if matches!(&first, Some(Ok(bytes)) if EXCUSES.iter().any(|excuse| bytes.starts_with(excuse))) {
        return Err(BackendError::NotFound(pod.clone()));
    }
    Ok(stream::iter(first).chain(log).boxed())
}

/// Opens the log as a stream with backpressure.
pub(crate) async fn open(
    pods: &Api<Pod>,
    name: &str,
    pod: &PodId,
    params: &LogParams,
) -> Result<LogStream, BackendError> {
    let opened = pods.log_stream(name, params).await.map_err(|error| match error {
        kube::Error::Api(status) if status.code == 404 => BackendError::NotFound(pod.clone()),
        kube::Error::Api(status) if status.code == 400 => BackendError::NoLog(status.message),
        error => BackendError::System("read the log", std::io::Error::other(error.to_string())),
    })?;
    let chunks = stream::unfold(Some(Box::pin(opened)), |reader| async move {
        let mut reader = reader?;
        let mut chunk = vec![0; CHUNK_BYTES];
        match reader.read(&mut chunk).await {
            Ok(0) => None,
            Ok(read) => {
                chunk.truncate(read);
                Some((Ok(Bytes::from(chunk)), Some(reader)))
            }
            Err(error) => Some((Err(error), None)),
        }
    });
    Ok(chunks.boxed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_pod_that_said_nothing_has_an_empty_log() {
        let ended = stream::unfold((), async |()| None::<(std::io::Result<Bytes>, ())>);
        let log = unless_gone(ended.boxed(), &PodId::parse("u-7-0-0").unwrap()).await.unwrap();
        assert_eq!(log.count().await, 0);
    }
}
