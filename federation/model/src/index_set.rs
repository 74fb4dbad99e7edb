//! Completion indexes of an Indexed job, written as `0-3,7`.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;

/// A set of completion indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexSet(BTreeSet<u32>);

impl IndexSet {
    /// Parses `0-3,7`, skipping non-numbers and indexes from `limit` on. The hub wrote the text, and a bad one must not
    /// allocate more indexes than the job has.
    pub fn parse(text: &str, limit: u32) -> IndexSet {
        ranges(text).flat_map(|range| range.take_while(|index| *index < limit)).collect()
    }

    /// Whether a text such as `0-3,7` contains `index`.
    pub fn has(text: &str, index: u32) -> bool {
        ranges(text).any(|range| range.contains(&index))
    }

    /// Adds an index.
    pub fn insert(&mut self, index: u32) {
        self.0.insert(index);
    }

    /// Removes all indexes.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns the indexes below `limit`, for a job that was scaled down.
    pub fn below(&self, limit: u32) -> IndexSet {
        IndexSet(self.0.range(..limit).copied().collect())
    }

    /// Iterates in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter().copied()
    }

    /// Returns the size of the intersection.
    pub fn common(&self, other: &IndexSet) -> u32 {
        u32::try_from(self.0.intersection(&other.0).count()).unwrap_or(u32::MAX)
    }

    /// Whether the set contains `index`.
    pub fn contains(&self, index: u32) -> bool {
        self.0.contains(&index)
    }

    /// Returns the number of indexes.
    pub fn len(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn ranges(text: &str) -> impl Iterator<Item = RangeInclusive<u32>> {
    text.split(',').filter_map(|part| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(first.parse().ok()?..=last.parse().ok()?)
    })
}

impl FromIterator<u32> for IndexSet {
    fn from_iter<T: IntoIterator<Item = u32>>(indexes: T) -> IndexSet {
        IndexSet(indexes.into_iter().collect())
    }
}

impl fmt::Display for IndexSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.0.iter().copied().peekable();
        let mut separator = "";
        while let Some(first) = rest.next() {
            let mut last = first;
            while let Some(next) = rest.next_if(|next| *next == last + 1) {
                last = next;
            }
            match last - first {
                0 => write!(f, "{separator}{first}")?,
                1 => write!(f, "{separator}{first},{last}")?,
                _ => write!(f, "{separator}{first}-{last}")?,
            }
            separator = ",";
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_set_agree() {
        for (text, len) in [("", 0), ("0", 1), ("0,1", 2), ("0-3,7", 5), ("1,3,5-9", 7)] {
            let set = IndexSet::parse(text, 100);
            assert_eq!((set.to_string().as_str(), set.len()), (text, len));
            assert!((0..10).all(|index| IndexSet::has(text, index) == set.contains(index)), "{text}");
        }
        assert_eq!(IndexSet::parse("0-4294967295", 3).to_string(), "0-2");
        assert_eq!(IndexSet::parse("x,2-1,5-,4", 100).to_string(), "4");
    }
}
