//! Orders the indexes of a sweep by a metric: a field of `metrics.json`, or else the last value of a curve.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use serde_json::{Map, Value, json};

use super::series;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::input::pick::JobName;
use crate::verbs::print::screen::harmless;

const NAMED_MAX: usize = 20;

/// The metrics of each index.
pub type Metrics = BTreeMap<u32, Map<String, Value>>;

/// `min:METRIC` or `max:METRIC`. Without a prefix, the smallest value comes first.
#[derive(Clone, Debug)]
pub struct Ranking {
    pub metric: String,
    pub is_largest_first: bool,
}

impl FromStr for Ranking {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Ranking, &'static str> {
        let metric = text.strip_prefix("min:").or(text.strip_prefix("max:")).unwrap_or(text);
        if metric.is_empty() {
            return Err("name a metric, as in min:loss or max:accuracy");
        }
        Ok(Ranking { metric: metric.to_owned(), is_largest_first: text.starts_with("max:") })
    }
}

impl Ranking {
    /// Parses a ranking whose direction must not be guessed.
    pub fn explicit(text: &str) -> Result<Ranking, &'static str> {
        if text.starts_with("min:") || text.starts_with("max:") {
            text.parse()
        } else {
            Err("write min:METRIC or max:METRIC")
        }
    }

    /// Adds the metric from the job's curves, for those of these indexes whose `metrics.json` lacks it.
    pub async fn complete(
        &self,
        api: &Api,
        job: &JobName,
        indexes: &[u32],
        metrics: &mut Metrics,
    ) -> Result<(), Failure> {
        let is_stated =
            |index: &u32| metrics.get(index).is_some_and(|fields| fields.contains_key(&self.metric));
        if !metrics.keys().any(is_stated) {
            return self.add_from_curves(api, job, metrics).await;
        }
        let lacking = BTreeSet::from_iter(indexes.iter().copied().filter(|index| !is_stated(index)));
        let mut logged = Metrics::new();
        // Without a fitting curve, these indexes have no value, and come last.
        if !lacking.is_empty() && self.add_from_curves(api, job, &mut logged).await.is_ok() {
            for (index, fields) in logged.into_iter().filter(|(index, _)| lacking.contains(index)) {
                metrics.entry(index).or_default().extend(fields);
            }
        }
        Ok(())
    }

    async fn add_from_curves(&self, api: &Api, job: &JobName, metrics: &mut Metrics) -> Result<(), Failure> {
        let mut known = series::fetch(api, job, &[]).await?.tags;
        // The tag may come after its folder.
        let mut tags = series::matching(&known, &self.metric);
        if tags.is_empty() {
            tags.extend(known.iter().filter(|tag| self.metric.ends_with(&format!("/{tag}"))).cloned());
        }
        let curves = series::fetch(api, job, &tags).await?;
        if curves.unread > 0 {
            return Err(Failure::unreachable(harmless(&curves.warnings.join("; "))));
        }
        let mut names = BTreeSet::new();
        for tag in &tags {
            for line in series::lines(&curves, tag) {
                let name =
                    line.folder.as_ref().map_or_else(|| tag.clone(), |folder| format!("{folder}/{tag}"));
                if let Ok(index) = line.slot.parse()
                    && name.ends_with(&self.metric)
                {
                    let value = line.last().map_or(json!("NaN"), Value::from);
                    metrics.entry(index).or_default().insert(self.metric.clone(), value);
                    names.insert(name);
                }
            }
        }
        known.extend(metrics.values().take(1).flat_map(|fields| fields.keys().cloned()));
        match names.len() {
            1 => Ok(()),
            0 => Err(self.unclear("is no metric of the job's indexes", known)),
            _ => {
                metrics.values_mut().for_each(|fields| drop(fields.remove(&self.metric)));
                Err(self.unclear("fits several curves", Vec::from_iter(names)))
            }
        }
    }

    /// Puts the best index first.
    pub fn sort(&self, indexes: &mut [u32], metrics: &Metrics) {
        indexes.sort_by(|one, other| self.compare(self.value(*one, metrics), self.value(*other, metrics)));
    }

    pub fn value(&self, index: u32, metrics: &Metrics) -> Option<f64> {
        metrics.get(&index)?.get(&self.metric)?.as_f64()
    }

    /// A missing or diverged value is the worst in both directions.
    pub fn compare(&self, one: Option<f64>, other: Option<f64>) -> Ordering {
        let rank = |value: Option<f64>| {
            value.map_or(f64::INFINITY, |value| if self.is_largest_first { -value } else { value })
        };
        rank(one).total_cmp(&rank(other))
    }

    fn unclear(&self, problem: &str, mut names: Vec<String>) -> Failure {
        names.truncate(NAMED_MAX);
        let next = if names.is_empty() {
            "write it to $MUSTER_OUTPUT/metrics.json".to_owned()
        } else {
            format!("choose one of {}", names.join(", "))
        };
        Failure::negative(harmless(&format!("{:?} {problem}; {next}", self.metric)))
    }
}
