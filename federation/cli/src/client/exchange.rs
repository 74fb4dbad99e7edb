//! Carries one request to the hub, with further tries where they are safe (decision 0143).
//!
//! A request whose connection failed has not left, so it may always go to another replica. After that moment only its
//! [`Effect`] allows a second try. A write that may have arrived never ends in a message that says it has not.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use http_body_util::BodyExt;
use hyper::body::Frame;
use muster_api::sessions::REPLICAS_HEADER;
use reqwest::{Body, Request, Response};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;
use tower::BoxError;

use super::login::{Connections, Credential, cause};
use super::repeat::Effect;
use super::replicas::{Choice, PROBE_LIFE, Replica, Replicas};
use super::{expiry, ways};
use crate::exit::Failure;

const TRIES_MAX: u32 = 4;
/// A try that fails later than this after the start is the last.
const REPEAT_WINDOW: Duration = Duration::from_secs(30);
/// The time for which a failed replica may still answer a write that cannot be repeated. The hub gives up after 10 s.
const LAST_WORDS: Duration = Duration::from_secs(12);
/// A stream that has brought data within this time is kept, whatever the probes say.
const STREAM_SILENCE: Duration = Duration::from_secs(4);
const ABANDONED: &str = "the replica has stopped answering, or has lost its peers";

/// One request with all its tries.
pub struct Exchange<'a> {
    pub replicas: &'a Arc<Replicas>,
    pub credential: &'a Credential,
    pub connections: Connections,
    pub request: Request,
    pub effect: Effect,
    pub reading: Reading,
}

/// The way in which the caller reads the answer.
#[derive(Clone, Copy)]
pub enum Reading {
    /// A try includes the body, so an interrupted one is asked for again.
    Whole,
    /// The body breaks off when its replica fails, and the caller may resume it.
    Stream,
    /// The caller takes over the connection.
    Upgrade,
}

/// The end of one try.
enum Outcome {
    Answered(Response),
    /// The hub answered 503 or 504, as it does when its leader fails.
    Unavailable(Response),
    NotSent(reqwest::Error),
    /// The request may have arrived. The text is the cause.
    Lost(String),
}

/// A body that fails together with its replica.
struct Watched {
    body: Body,
    replicas: Arc<Replicas>,
    replica: Arc<Replica>,
    last_frame: Instant,
    /// A task, because probes are shared and must not wait for a slow reader of this body.
    failure: Option<AbortOnDropHandle<()>>,
}

impl Exchange<'_> {
    pub async fn run(self) -> Result<Response, Failure> {
        let deadline = Instant::now() + REPEAT_WINDOW;
        let mut doubt = None;
        let mut tries = 1;
        loop {
            let Choice { replica, is_last_resort } = self.replicas.choose().await;
            // On a congested line, probes fail at random. An abandoned try therefore always has a successor, and the
            // last try runs to its end.
            if tries == TRIES_MAX {
                let outcome = self.send_to(&replica).await?;
                return self.conclude(&replica, outcome, doubt);
            }
            let ended = self.try_at(&replica).await?;
            let has_time = ended.is_none() || Instant::now() < deadline;
            let outcome = ended.unwrap_or_else(|| Outcome::Lost(ABANDONED.to_owned()));
            // If no replica was ready, a refusal is final. A lost try may have been abandoned for a new leader.
            let has_hope = !is_last_resort || matches!(outcome, Outcome::Lost(_));
            if self.replicas.is_pinned() || !has_time || !has_hope || !self.may_repeat(&outcome) {
                return self.conclude(&replica, outcome, doubt);
            }
            // A probe from before the failure must not count.
            sleep(PROBE_LIFE).await;
            match outcome {
                Outcome::Lost(cause) => doubt = Some(self.lost(&replica, &cause)),
                Outcome::Unavailable(response) if response.status() == StatusCode::GATEWAY_TIMEOUT => {
                    doubt = Some(self.lost(&replica, "the leader gave none in time"));
                }
                _ => {}
            }
            tries += 1;
        }
    }

    fn may_repeat(&self, outcome: &Outcome) -> bool {
        match outcome {
            Outcome::Answered(_) => false,
            // A lone address that drops connections would only multiply the timeout.
            Outcome::NotSent(error) => !error.is_timeout() || self.replicas.addresses().len() > 1,
            Outcome::Unavailable(_) | Outcome::Lost(_) => self.effect != Effect::Write,
        }
    }

    /// Turns the last try into the result. `doubt` describes an earlier try that may have been executed.
    fn conclude(
        &self,
        replica: &Replica,
        last: Outcome,
        doubt: Option<Failure>,
    ) -> Result<Response, Failure> {
        match (last, doubt) {
            (Outcome::Answered(response), _) if settles_doubt(response.status()) => Ok(response),
            (_, Some(doubt)) if self.effect != Effect::Read => Err(doubt),
            (Outcome::Answered(response) | Outcome::Unavailable(response), _) => Ok(response),
            (Outcome::NotSent(error), _) => Err(self.unreachable(&error)),
            (Outcome::Lost(cause), _) => Err(self.lost(replica, &cause)),
        }
    }

    /// Returns `None` if the try is abandoned because its replica seems to have failed.
    async fn try_at(&self, replica: &Arc<Replica>) -> Result<Option<Outcome>, Failure> {
        let abandoned = async {
            Arc::clone(self.replicas).failure_of(Arc::clone(replica)).await;
            if self.effect == Effect::Write {
                sleep(LAST_WORDS).await;
            }
        };
        tokio::select! {
            biased;
            outcome = self.send_to(replica) => outcome.map(Some),
            () = abandoned => Ok(None),
        }
    }

    async fn send_to(&self, replica: &Arc<Replica>) -> Result<Outcome, Failure> {
        let mut request = self.request.try_clone().expect("bodies are in memory");
        *request.url_mut() = replica.url(self.request.url().path(), self.request.url().query());
        let answer = match self.credential.send(request, self.connections).await? {
            Ok(response) => self.read(replica, response).await,
            Err(error) => match expiry::refused_handshake(&error) {
                Some(refusal) => return Err(refusal),
                None => Err(error),
            },
        };
        Ok(match answer {
            Ok(response) if is_unavailable(response.status()) => Outcome::Unavailable(response),
            Ok(response) => Outcome::Answered(response),
            Err(error) if error.is_connect() => Outcome::NotSent(error),
            Err(error) => Outcome::Lost(cause(&error)),
        })
    }

    async fn read(&self, replica: &Arc<Replica>, mut response: Response) -> reqwest::Result<Response> {
        expiry::announce(&mut response);
        if let Some(listed) = response.headers().get(REPLICAS_HEADER).and_then(|value| value.to_str().ok()) {
            self.replicas.learn(listed);
        }
        match self.reading {
            Reading::Upgrade => Ok(response),
            Reading::Whole => {
                let (head, body) = http::Response::<Body>::from(response).into_parts();
                Ok(http::Response::from_parts(head, body.collect().await?.to_bytes()).into())
            }
            Reading::Stream => {
                let (head, body) = http::Response::<Body>::from(response).into_parts();
                let watched = Watched {
                    body,
                    replicas: Arc::clone(self.replicas),
                    replica: Arc::clone(replica),
                    last_frame: Instant::now(),
                    failure: None,
                };
                Ok(http::Response::from_parts(head, Body::wrap(watched)).into())
            }
        }
    }

    fn unreachable(&self, error: &reqwest::Error) -> Failure {
        let advice = match error.url().and_then(ways::advice) {
 Some(advice) => format!("{}; {advice}", cause(error)),
            None if error.is_timeout() => "no answer within 5 s; the hub or the network is slow, or a firewall drops the connection; try again".to_owned(),
            None => format!("{}; {}", cause(error), expiry::next_step(error)),
        };
        Failure::unreachable(format!(
            "cannot reach the hub at {}: {advice}",
            self.replicas.addresses().join(", ")
        ))
    }

    fn lost(&self, replica: &Replica, cause: &str) -> Failure {
        let address = &replica.address;
        Failure::unreachable(match self.effect {
            Effect::Read => format!("cannot reach the hub at {address}: {cause}; try again"),
            _ => format!(
                "no answer from {address}: {cause}; the outcome is unknown, so check it before you retry"
            ),
        })
    }
}

impl hyper::body::Body for Watched {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            self.last_frame = Instant::now();
            return Poll::Ready(frame.map(|frame| frame.map_err(BoxError::from)));
        }
        let Watched { replicas, replica, last_frame, failure, .. } = &mut *self;
        loop {
            let task = failure.get_or_insert_with(|| {
                AbortOnDropHandle::new(tokio::spawn(Arc::clone(replicas).failure_of(Arc::clone(replica))))
            });
            let Poll::Ready(ended) = Pin::new(task).poll(context) else { return Poll::Pending };
            *failure = None;
            if ended.is_err() || last_frame.elapsed() >= STREAM_SILENCE {
                return Poll::Ready(Some(Err(ABANDONED.into())));
            }
        }
    }
}

/// Whether an answer also tells the outcome of earlier tries. The hub gives other refusals before it looks at the key.
fn settles_doubt(status: StatusCode) -> bool {
    status.is_success() || status == StatusCode::CONFLICT
}

/// Whether an answer may stem from a failed leader.
pub fn is_unavailable(status: StatusCode) -> bool {
    matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT)
}
