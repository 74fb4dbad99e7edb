//! Asks a cloud's metadata service about the machine that this process runs on.

use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, bail};
use http::StatusCode;
use muster_model::{DurationMs, Notice, TimeMs};
use reqwest::{Client, RequestBuilder};
use serde::Deserialize;

/// The link-local address at which all three clouds serve their metadata.
const DEFAULT_URL: &str = "http://169.254.169.254";
const PATIENCE: Duration = Duration::from_secs(2);
const ANSWER_MAX: usize = 256 << 10;
/// The lifetime of an IMDSv2 token, in seconds. An expired one is replaced.
const TOKEN_SECONDS: &str = "21600";
/// The time that a machine on Google Cloud has for its shutdown, which by default begins with the notice.
const GOOGLE_NOTICE: DurationMs = DurationMs::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cloud {
    Aws,
    /// Google Cloud names no time, so a notice is taken to last for `notice_period`.
    Gcp {
        notice_period: DurationMs,
    },
    Azure,
}

/// The metadata service to ask.
#[derive(Clone, Debug)]
pub struct MetadataConfig {
    pub cloud: Cloud,
    /// The service's address, if it is not the cloud's usual one.
    pub url: Option<reqwest::Url>,
}

pub(super) struct Metadata {
    cloud: Cloud,
    url: String,
    client: Client,
    /// AWS's session token, or the machine's name on Azure.
    identity: Option<String>,
}

impl FromStr for Cloud {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Cloud, &'static str> {
        match name {
            "aws" => Ok(Cloud::Aws),
            "gcp" => Ok(Cloud::Gcp { notice_period: GOOGLE_NOTICE }),
            "azure" => Ok(Cloud::Azure),
            _ => Err("use aws, gcp or azure"),
        }
    }
}

impl Metadata {
    pub(super) fn new(config: &MetadataConfig) -> anyhow::Result<Metadata> {
        let builder = Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
        let client = builder.tls_certs_only([]).timeout(PATIENCE).build().context("the metadata client")?;
        let url =
            config.url.as_ref().map_or(DEFAULT_URL, |url| url.as_str()).trim_end_matches('/').to_owned();
        Ok(Metadata { cloud: config.cloud, url, client, identity: None })
    }

    /// Returns the machine's current notice, as one about Node 0.
    pub(super) async fn notice(&mut self, now: TimeMs) -> anyhow::Result<Option<Notice>> {
        let found = match self.cloud {
            Cloud::Aws => self.aws().await,
            Cloud::Gcp { notice_period } => self.gcp(now.plus(notice_period)).await,
            Cloud::Azure => self.azure(now).await,
        };
        found.inspect_err(|_| self.identity = None).with_context(|| self.url.clone())
    }

    async fn aws(&mut self) -> anyhow::Result<Option<Notice>> {
        #[derive(Deserialize)]
        struct InstanceAction {
            action: String,
            time: String,
        }
        let ask = self.client.put(format!("{}/latest/api/token", self.url));
        let token = self.identity(ask.header("X-aws-ec2-metadata-token-ttl-seconds", TOKEN_SECONDS)).await?;
        let ask = |path| text(self.get(path).header("X-aws-ec2-metadata-token", &token));
        if let Some(answer) = ask("/latest/meta-data/spot/instance-action").await? {
            let InstanceAction { action, time } = serde_json::from_str(&answer).context("instance-action")?;
            return Ok(Some(final_notice(
                &format!("AWS spot interruption ({action})"),
                time.parse().ok().map(millis),
            )));
        }
        let advice = ask("/latest/meta-data/events/recommendations/rebalance").await?;
        Ok(advice.map(|_| Notice { is_final: false, ..final_notice("AWS rebalance recommendation", None) }))
    }

    async fn gcp(&self, until: TimeMs) -> anyhow::Result<Option<Notice>> {
        let ask = self.get("/computeMetadata/v1/instance/preempted").header("Metadata-Flavor", "Google");
        match text(ask).await?.as_deref().map(str::trim) {
            Some("TRUE") => Ok(Some(final_notice("Google Cloud preemption", Some(until)))),
            Some("FALSE") => Ok(None),
            _ => bail!("instance/preempted is neither TRUE nor FALSE: is this Google Cloud?"),
        }
    }

    /// Azure also lists the events of a machine's neighbours, and names no time once an event has started.
    async fn azure(&mut self, now: TimeMs) -> anyhow::Result<Option<Notice>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Schedule {
            events: Vec<Event>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Event {
            event_type: String,
            resources: Vec<String>,
            #[serde(default)]
            not_before: String,
        }
        let ask = self.get("/metadata/instance/compute/name?api-version=2021-02-01&format=text");
        let name = self.identity(ask.header("Metadata", "true")).await?;
        let ask = self.get("/metadata/scheduledevents?api-version=2020-07-01").header("Metadata", "true");
        let answer = text(ask).await?.context("scheduledevents is not there: is this Azure?")?;
        let Schedule { events } = serde_json::from_str(&answer).context("scheduledevents")?;
        let is_ours = |event: &&Event| {
            matches!(&*event.event_type, "Preempt" | "Terminate")
                && event.resources.iter().any(|resource| resource.eq_ignore_ascii_case(&name))
        };
        let notices = events.iter().filter(is_ours).map(|event| {
            let until = jiff::fmt::rfc2822::parse(&event.not_before).map_or(now, |at| millis(at.timestamp()));
            final_notice(&format!("Azure scheduled event ({})", event.event_type), Some(until))
        });
        Ok(notices.min_by_key(|notice| notice.until))
    }

    fn get(&self, path: &str) -> RequestBuilder {
        self.client.get(format!("{}{path}", self.url))
    }

    async fn identity(&mut self, ask: RequestBuilder) -> anyhow::Result<String> {
        if let Some(known) = &self.identity {
            return Ok(known.clone());
        }
        let answer =
            text(ask).await?.context("the service does not know this request: is the cloud right?")?;
        Ok(self.identity.insert(answer.trim().to_owned()).clone())
    }
}

/// Returns the body of the answer, or `None` for 404.
async fn text(ask: RequestBuilder) -> anyhow::Result<Option<String>> {
    let answer = ask.send().await?;
    if answer.status() == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    let (mut answer, mut body) = (answer.error_for_status()?, Vec::new());
    while let Some(chunk) = answer.chunk().await? {
        body.extend_from_slice(&chunk);
        anyhow::ensure!(body.len() <= ANSWER_MAX, "the answer is longer than {ANSWER_MAX} bytes");
    }
    Ok(Some(String::from_utf8(body)?))
}

fn final_notice(cause: &str, until: Option<TimeMs>) -> Notice {
    Notice { node: 0, is_final: true, until, cause: cause.into() }
}

fn millis(at: jiff::Timestamp) -> TimeMs {
    TimeMs(u64::try_from(at.as_millisecond()).unwrap_or(0))
}
