//! The scalars that a job's pods have logged, and the outputs of running pods.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Selects the curves of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CurvesQuery {
    /// A kind of work, such as `JobSet`.
    pub kind: Option<String>,
    /// Up to six tags, one on each line. Without any, the answer only lists the tags.
    pub tags: Option<String>,
    /// The number of pods to skip.
    pub offset: Option<u64>,
}

/// The curves of up to 100 pods of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobCurves {
    /// Up to 1,000 tags of these pods. Losses come first.
    pub tags: Vec<String>,
    /// Sorted by line, and then by age.
    pub pods: Vec<PodCurves>,
    /// The offset of the next page, if there is one.
    pub next: Option<u64>,
    /// The pods whose files are still being read. A later request has more of them.
    pub pending: u64,
    /// The pods whose files could not be read. The warnings say why.
    pub unread: u64,
    /// Sentences on everything that is left out.
    pub warnings: Vec<String>,
}

/// The selected series of one pod.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PodCurves {
    /// The same for a pod and those that replace it: their slot among the outputs, or empty in a job with one pod.
    pub line: String,
    /// Its index with the values of its sweep, or else its name.
    pub label: String,
    pub pod: String,
    pub cluster: String,
    pub is_running: bool,
    /// Whether the pod was stopped, or has failed.
    pub is_interrupted: bool,
    pub series: Vec<Series>,
}

/// The values of one tag in one folder, thinned to at most 482 points that include the extremes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Series {
    pub tag: String,
    /// The folder of its files within the outputs.
    pub folder: String,
    /// The number of values before thinning.
    pub count: u64,
    /// The value that was written last; null if it is not finite.
    pub last: Option<f64>,
    /// In ascending order.
    pub steps: Vec<i64>,
    /// One for each step; null for NaN and infinity.
    pub values: Vec<Option<f64>>,
    /// For each step, the mean of the finite values that were thinned together with it. Smooth these, because the
    /// extremes have another mean. Empty if nothing was thinned, or if an older agent sent the series.
    pub means: Vec<f64>,
}

/// A pod's part of [`JobCurves`], as its agent sends it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Selection {
    pub tags: Vec<String>,
    pub series: Vec<Series>,
    pub warnings: Vec<String>,
    /// Whether some bytes were not read yet.
    pub is_partial: bool,
}

/// The files that a running pod has in its outputs.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LiveOutputs {
    /// The slot that the pod's stored outputs will have.
    pub slot: String,
    /// Regular files whose names are UTF-8.
    pub files: Vec<LiveFile>,
}

/// A file of a running pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LiveFile {
    pub name: String,
    pub bytes: u64,
    /// Changes with each write.
    pub version: String,
}

/// Selects up to 1 MiB of a running pod's file.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct LiveFileQuery {
    /// The file's name within the outputs.
    pub path: Option<String>,
    pub offset: Option<u64>,
}

impl CurvesQuery {
    pub const TAGS_MAX: usize = 6;
}

impl Series {
    pub fn points(&self) -> impl Iterator<Item = (i64, Option<f64>)> {
        self.steps.iter().copied().zip(self.values.iter().copied())
    }

    /// Returns the name that tells this curve from the pod's others with its tag, such as `train` or `validation`.
    ///
    /// Trainers log into a new folder at each start, so a resumed run has several series for one curve. The name is
    /// therefore the folder without the parts that name a start. If two such series begin at the same step, neither
    /// continues the other, and each keeps its whole folder. The console's `lines.js` has the same rule.
    pub fn curve(&self, of_pod: &[Series]) -> String {
        let lasting = self.lasting_folder();
        let is_parallel = |other: &Series| {
            other.tag == self.tag
                && other.folder != self.folder
                && other.steps.first() == self.steps.first()
                && other.lasting_folder() == lasting
        };
        if of_pod.iter().any(is_parallel) { self.folder.clone() } else { lasting }
    }

    fn lasting_folder(&self) -> String {
        let names = self.folder.split('/').filter(|name| !names_a_start(name));
        Vec::from_iter(names).join("/")
    }
}

/// Whether a folder is named like Lightning's `version_3`, or has the digits of a date and a time.
fn names_a_start(name: &str) -> bool {
    const TIME_DIGITS_MIN: usize = 8;
    let is_version = name.strip_prefix("version_").is_some_and(|number| number.parse::<u32>().is_ok());
    let mut stretches = name.split(|it: char| !it.is_ascii_digit() && !"-_:T".contains(it));
    is_version
        || stretches.any(|stretch| stretch.matches(|it: char| it.is_ascii_digit()).count() >= TIME_DIGITS_MIN)
}
