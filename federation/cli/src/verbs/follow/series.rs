//! Fetches all pages of a job's curves, and joins the series of pods that have replaced each other.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use muster_api::curves::{CurvesQuery, JobCurves, PodCurves, Series};
use muster_api::routes;

use super::tracked_job::POLL;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::harmless;

const NAMED_MAX: usize = 30;
/// The longest wait in which the hub finishes no further pod.
const PATIENCE: Duration = Duration::from_secs(300);

/// The values of one tag in one slot, across its interruptions.
pub struct Line<'a> {
    pub slot: &'a str,
    /// Set if a pod has several curves with the tag, as Keras has for `train` and `validation`.
    pub folder: Option<String>,
    /// The oldest pod comes first, and within a pod the series that begins first.
    pub parts: Vec<(&'a PodCurves, &'a Series)>,
}

/// Returns the series of these tags for all pods, or only the list of tags.
pub async fn fetch(api: &Api, job: &JobName, tags: &[String]) -> Result<JobCurves, Failure> {
    let mut groups: Vec<_> = tags.chunks(CurvesQuery::TAGS_MAX).map(|tags| Some(tags.join("\n"))).collect();
    if groups.is_empty() {
        groups.push(None);
    }
    let mut all = JobCurves::default();
    for tags in groups {
        let mut query = CurvesQuery { kind: job.kind.query().kind, tags, offset: Some(0) };
        while query.offset.is_some() {
            let page = wait_for_page(api, job, &query).await?;
            query.offset = page.next;
            all.unread += page.unread;
            all.tags.extend(page.tags);
            all.pods.extend(page.pods);
            all.warnings.extend(page.warnings);
        }
    }
    for list in [&mut all.tags, &mut all.warnings] {
        let mut seen = BTreeSet::new();
        list.retain(|text| seen.insert(text.clone()));
    }
    Ok(all)
}

async fn wait_for_page(api: &Api, job: &JobName, query: &CurvesQuery) -> Result<JobCurves, Failure> {
    let spinner = ProgressBar::new_spinner();
    let mut fewest = u64::MAX;
    let mut progressed = Instant::now();
    while progressed.elapsed() < PATIENCE {
        let page =
            api.call(&routes::CURVES).name(&job.namespace).name(&job.name).query(query.clone()).ask().await?;
        if page.pending == 0 {
            return Ok(page.into_typed());
        }
        if page.pending < fewest {
            fewest = page.pending;
            progressed = Instant::now();
        }
        spinner.set_message(format!("reading the files of {} more pods", page.pending));
        tokio::time::sleep(POLL / 10).await;
    }
    Err(Failure::unreachable("the hub is still reading the job's files; try again later"))
}

/// Returns the tags that a user's word means: that tag, or else all that end with it, as `train/loss` with `loss`.
pub fn matching(tags: &[String], word: &str) -> Vec<String> {
    if tags.iter().any(|tag| tag == word) {
        return vec![word.to_owned()];
    }
    tags.iter().filter(|tag| tag.ends_with(&format!("/{word}"))).cloned().collect()
}

/// Names some tags for a message.
pub fn listed<'a>(tags: impl Iterator<Item = &'a String>) -> String {
    let mut names: Vec<String> = tags.take(NAMED_MAX + 1).map(|tag| harmless(tag)).collect();
    if let Some(last) = names.get_mut(NAMED_MAX) {
        "...".clone_into(last);
    }
    names.join(", ")
}

/// Returns the lines of a tag, in the order of their slots.
pub fn lines<'a>(curves: &'a JobCurves, tag: &str) -> Vec<Line<'a>> {
    // Otherwise folders are ignored, because each pod may have named its own in a way that `curve` does not know.
    let has_folders = curves.pods.iter().any(|pod| has_several_curves(pod, tag));
    let mut lines: Vec<Line<'a>> = Vec::new();
    for pod in &curves.pods {
        for series in series_of(pod, tag) {
            let folder = has_folders.then(|| series.curve(&pod.series));
            let mut of_slot = lines.iter_mut().rev().take_while(|line| line.slot == pod.line);
            match of_slot.find(|line| line.folder == folder) {
                Some(line) => line.parts.push((pod, series)),
                None => lines.push(Line { slot: &pod.line, folder, parts: vec![(pod, series)] }),
            }
        }
    }
    lines
}

fn series_of<'a>(pod: &'a PodCurves, tag: &str) -> Vec<&'a Series> {
    let mut of_tag = Vec::from_iter(pod.series.iter().filter(|series| series.tag == tag));
    of_tag.sort_by_key(|series| series.steps.first());
    of_tag
}

fn has_several_curves(pod: &PodCurves, tag: &str) -> bool {
    let names = series_of(pod, tag).into_iter().map(|series| series.curve(&pod.series));
    BTreeSet::from_iter(names).len() > 1
}

impl Line<'_> {
    pub fn points(&self) -> impl Iterator<Item = (i64, Option<f64>)> {
        self.parts.iter().flat_map(|(_, series)| series.points())
    }

    pub fn last(&self) -> Option<f64> {
        self.parts.last()?.1.last
    }

    /// Returns the last step of each pod that was stopped or has failed.
    pub fn interruptions(&self) -> impl Iterator<Item = i64> {
        self.parts
            .iter()
            .filter(|(pod, _)| pod.is_interrupted)
            .filter_map(|(_, series)| series.steps.last().copied())
    }
}
