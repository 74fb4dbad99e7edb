//! Maps a Job's indexes to the values of its sweep, and a retry's indexes to those of the original Job.
//! Both are annotations, so that later commands show the same labels.

use muster_model::annotation;
use serde_json::Value;

use super::sweep::{self, Axis};
use crate::manifests::retry;

/// Characters of a folder's name. File systems allow 255 bytes.
const FOLDER_CHARS_MAX: usize = 120;

/// The meaning of one Job's indexes.
pub struct Indexes {
    pub axes: Vec<Axis>,
    /// Empty unless the Job is a retry.
    originals: Vec<u32>,
}

impl Indexes {
    /// Reads the annotations. Malformed ones count as absent.
    pub fn of(job: &Value) -> Indexes {
        let annotation = job["metadata"]["annotations"][annotation::SWEEP].as_str().unwrap_or_default();
        let texts: Vec<String> = serde_json::from_str(annotation).unwrap_or_default();
        let axes: Option<Vec<Axis>> = texts.iter().map(|text| Axis::parse(text).ok()).collect();
        Indexes {
            axes: axes.filter(|axes| sweep::combinations(axes).is_ok()).unwrap_or_default(),
            originals: retry::originals(job),
        }
    }

    /// Returns the index that the program saw.
    pub fn original(&self, index: u32) -> u32 {
        self.originals.get(index as usize).copied().unwrap_or(index)
    }

    /// Returns the index whose program saw `original`, or `None` if a retry has no such index.
    pub fn position(&self, original: u32) -> Option<usize> {
        if self.originals.is_empty() {
            return Some(original as usize);
        }
        self.originals.iter().position(|index| *index == original)
    }

    /// Gives a retry one more index, which stands for one that an earlier Job has completed.
    pub fn add(&mut self, original: u32) -> usize {
        self.originals.push(original);
        self.originals.len() - 1
    }

    /// Returns the value of each axis.
    pub fn values(&self, index: u32) -> Vec<String> {
        sweep::values_at(&self.axes, self.original(index))
    }

    /// Returns a label for log lines, such as `3 lr=0.1 seed=2`.
    pub fn label(&self, index: u32) -> String {
        self.words(index).join(" ")
    }

    /// Returns a name for the folder of outputs, such as `3_lr=0.1_seed=2`.
    pub fn folder(&self, index: u32) -> String {
        let plain = |c: char| if c.is_ascii_alphanumeric() || "=.+-".contains(c) { c } else { '_' };
        self.words(index).join("_").chars().map(plain).take(FOLDER_CHARS_MAX).collect()
    }

    fn words(&self, index: u32) -> Vec<String> {
        let mut words = vec![self.original(index).to_string()];
        for (axis, value) in self.axes.iter().zip(self.values(index)) {
            words.push(format!("{}={value}", axis.name));
        }
        words
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn labels_and_folders_name_the_values() {
        let sweep = r#"["lr=0.1,../a b", "seed=1..2"]"#;
        for (sweep, retried, index, label, folder) in [
            ("", "", 3, "3", "3"),
            ("[1]", "x", 3, "3", "3"),
            (sweep, "", 1, "1 lr=0.1 seed=2", "1_lr=0.1_seed=2"),
            (sweep, "0,2", 1, "2 lr=../a b seed=1", "2_lr=.._a_b_seed=1"),
        ] {
            let annotations =
                json!({muster_model::annotation::SWEEP: sweep, muster_model::annotation::INDEXES: retried});
            let indexes = Indexes::of(&json!({"metadata": {"annotations": annotations}}));
            assert_eq!(indexes.label(index), label);
            assert_eq!(indexes.folder(index), folder);
        }
    }
}
