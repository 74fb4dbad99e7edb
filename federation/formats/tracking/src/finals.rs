//! The final metrics of one tree: the numbers in its `metrics.json`, and the last value of each curve.

use std::collections::BTreeMap;

use muster_api::curves::Series;
use prost::Message;

use crate::lines;

/// The hub keeps the final metrics of all trees in memory.
const METRICS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 128;

/// The final metrics of one tree.
#[derive(Clone, PartialEq, Message)]
pub struct Finals {
    /// The numbers in `metrics.json`. Nested names are joined with `/`.
    #[prost(message, repeated, tag = "1")]
    pub stated: Vec<Metric>,
    /// The last values of the curves.
    #[prost(message, repeated, tag = "2")]
    pub logged: Vec<Metric>,
    /// A sentence on what is left out.
    #[prost(string, optional, tag = "3")]
    pub problem: Option<String>,
}

/// One final value. It is NaN if it is not finite.
#[derive(Clone, PartialEq, Message)]
pub struct Metric {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(double, tag = "2")]
    pub value: f64,
}

impl Finals {
    /// The file at the top of a tree in which a program states its results.
    pub const FILE: &str = "metrics.json";
    pub const FILE_BYTES_MAX: u64 = 64 << 10;

    /// The series of one tag must be adjacent. `file` is empty if the tree has none.
    pub(crate) fn new(series: &[Series], file: &[u8]) -> Finals {
        let numbers = lines::numbers(file);
        let mut problem = numbers.is_none().then(|| format!("{} is not a JSON object", Finals::FILE));
        let numbers = numbers.into_iter().flatten();
        let mut stated = Vec::from_iter(numbers.map(|it| Metric { name: it.tag, value: it.point.value }));
        let mut logged =
            Vec::from_iter(series.chunk_by(|one, other| one.tag == other.tag).flat_map(last_values));
        for metrics in [&mut stated, &mut logged] {
            let count = metrics.len();
            metrics.retain(|metric| metric.name.len() <= NAME_BYTES_MAX);
            metrics.sort_by_key(|metric| metric.name.len());
            metrics.truncate(METRICS_MAX);
            if metrics.len() < count {
                problem = Some(format!(
                    "only {METRICS_MAX} metrics with the shortest names, of up to {NAME_BYTES_MAX} bytes, are kept"
                ));
            }
        }
        Finals { stated, logged, problem }
    }
}

/// Returns the metrics of one tag: for each of its curves, the value of the series that begins last.
///
/// Several curves, such as Keras' `train` and `validation`, are named by their folders. If one of them also had the plain
/// tag, a search would rank it against another curve of a run that has ended earlier.
fn last_values(of_tag: &[Series]) -> Vec<Metric> {
    let mut in_order = Vec::from_iter(of_tag);
    in_order.sort_by_key(|series| series.steps.first());
    let latest = BTreeMap::from_iter(in_order.into_iter().map(|series| (series.curve(of_tag), series)));
    let mut metrics = Vec::new();
    for (curve, series) in &latest {
        let is_plain = latest.len() == 1 || curve.is_empty();
        let name = if is_plain { series.tag.clone() } else { format!("{curve}/{}", series.tag) };
        metrics.push(Metric { name, value: series.last.unwrap_or(f64::NAN) });
    }
    metrics
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(metrics: &[Metric]) -> String {
        Vec::from_iter(metrics.iter().map(|metric| format!("{}={}", metric.name, metric.value))).join(" ")
    }

    #[test]
    fn a_resumed_curve_is_one_metric_and_parallel_ones_are_several() {
        let series = |folder: &str, first: i64, last: f64| Series {
            tag: "loss".to_owned(),
            folder: folder.to_owned(),
            steps: vec![first, 9],
            last: Some(last),
            ..Series::default()
        };
        for (one, other, first_step, expected) in [
            ("runs/Feb01_00-10-00_b", "runs/Jan31_23-00-00_a", 5, "loss=1"),
            ("logs/version_10", "logs/version_9", 5, "loss=1"),
            ("20270201-001000/train", "20270131-230000/train", 5, "loss=1"),
            ("version_0", "version_1", 1, "version_0/loss=1 version_1/loss=2"),
            ("valid", "train", 1, "train/loss=2 valid/loss=1"),
            ("valid", "train", 5, "train/loss=2 valid/loss=1"),
            ("fold_1", "fold_0", 5, "fold_0/loss=2 fold_1/loss=1"),
            ("eval", "", 5, "loss=2 eval/loss=1"),
        ] {
            let both = [series(one, first_step, 1.0), series(other, 1, 2.0)];
            assert_eq!(shown(&Finals::new(&both, b"").logged), expected);
        }
    }

    #[test]
    fn what_a_file_loses_is_told() {
        let finals = Finals::new(&[], br#"{"loss": NaN, "epoch": 3, "eval": {"f1": 0.5}, "note": "x"}"#);
        assert_eq!(shown(&finals.stated), "loss=NaN epoch=3 eval/f1=0.5");
        assert_eq!(finals.problem, None);
        assert!(Finals::new(&[], b"[1]").problem.unwrap().contains("not a JSON object"));
        let many = Vec::from_iter((0..200).map(|number| format!("\"layer{number}\": 1,"))).concat();
        let finals = Finals::new(&[], format!("{{{many} \"loss\": 2}}").as_bytes());
        assert_eq!(shown(&finals.stated[..1]), "loss=2");
        assert!(finals.problem.unwrap().contains("only 100 metrics"));
    }
}
