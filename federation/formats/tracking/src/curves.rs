//! All series of one pod.

use std::collections::{BTreeMap, BTreeSet};

use muster_api::curves::{Selection, Series};

use crate::thinned::{Point, Thinned};

const SERIES_MAX: usize = 256;
/// The most bytes of a tag and its folder.
const NAME_BYTES_MAX: usize = 400;
/// The buckets that the series of a [`Curves::compact`] pod share.
const SHARED_BUCKETS: usize = 4096;
const WARNINGS_MAX: usize = 5;

/// One value in a file.
pub(crate) struct Scalar {
    pub tag: String,
    pub point: Point,
}

/// The scalars of one pod.
#[derive(Clone, Debug, Default)]
pub struct Curves {
    series: BTreeMap<Name, Thinned>,
    has_left_out: bool,
    warnings: BTreeSet<String>,
}

/// Short tags come first, so that `loss` is kept among a million tags for single layers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    tag_bytes: usize,
    tag: String,
    folder: String,
}

impl Curves {
    /// Returns all tags, and the series of the wanted ones.
    pub fn select(&self, wanted: &[String]) -> Selection {
        let chosen = self.series.iter().filter(|(name, _)| wanted.contains(&name.tag));
        let mut warnings = Vec::from_iter(self.warnings.iter().cloned());
        if self.has_left_out {
            warnings.push(format!(
                "some series are left out; up to {SERIES_MAX} with the shortest tags are kept"
            ));
        }
        Selection {
            tags: self.series.keys().map(|name| name.tag.clone()).collect(),
            series: chosen.map(|(name, thinned)| series(name, thinned)).collect(),
            warnings,
            is_partial: false,
        }
    }

    /// Returns a copy for a cache. Many series get fewer points each.
    pub fn compact(mut self) -> Curves {
        let buckets = SHARED_BUCKETS / self.series.len().max(1);
        for thinned in self.series.values_mut() {
            thinned.limit(buckets);
            // A clone has no spare capacity.
            *thinned = thinned.clone();
        }
        self
    }

    /// Estimates the memory that the series take.
    pub fn bytes(&self) -> usize {
        let each = self
            .series
            .iter()
            .map(|(name, thinned)| name.tag_bytes + name.folder.len() + thinned.heap_bytes());
        each.sum::<usize>() + (self.series.len() + WARNINGS_MAX) * 2 * size_of::<(Name, Thinned)>()
    }

    /// Notes that something could not be read.
    pub fn warn(&mut self, warning: &str) {
        if self.warnings.len() < WARNINGS_MAX {
            self.warnings.insert(warning.chars().take(NAME_BYTES_MAX).collect());
        }
    }

    pub(crate) fn add(&mut self, folder: &str, scalar: Scalar) {
        let Scalar { mut tag, point } = scalar;
        if tag.is_empty() || tag.len() + folder.len() > NAME_BYTES_MAX {
            self.has_left_out = true;
            return;
        }
        // Queries have one tag on each line.
        if tag.contains(['\n', '\r']) {
            tag = tag.replace(['\n', '\r'], " ");
        }
        let name = Name { tag_bytes: tag.len(), tag, folder: folder.to_owned() };
        self.series
            .entry(name)
            .and_modify(|thinned| thinned.add(point))
            .or_insert_with(|| Thinned::new(point));
        if self.series.len() > SERIES_MAX {
            self.series.pop_last();
            self.has_left_out = true;
        }
    }
}

fn series(name: &Name, thinned: &Thinned) -> Series {
    let points = thinned.points();
    let is_whole = points.len() as u64 >= thinned.count;
    let means = points.iter().map(|point| thinned.mean_around(*point));
    Series {
        tag: name.tag.clone(),
        folder: name.folder.clone(),
        count: thinned.count,
        last: thinned.last.finite().map(shortest),
        steps: points.iter().map(|point| point.step).collect(),
        values: points.iter().map(|point| point.finite().map(shortest)).collect(),
        means: if is_whole { Vec::new() } else { means.collect() },
    }
}

/// Event files have 32-bit numbers, whose 0.1 would be printed as 0.10000000149011612.
fn shortest(value: f64) -> f64 {
    let single = value as f32;
    if f64::from(single) != value || value.fract() == 0.0 {
        return value;
    }
    single.to_string().parse().unwrap_or(value)
}
