//! Finds the packs behind a part of one file, so that it can be read without keeping the manifest.

use std::ops::Range;
use std::path::Path;

use bytes::Bytes;

use crate::entry::{Content, Entry};
use crate::error::Error;
use crate::manifest::{Manifest, read_pack};
use crate::pack::{Pack, ReadPacks};

/// Some bytes of one pack.
#[derive(Clone, Debug)]
pub struct Slice {
    pack: Pack,
    within: Range<usize>,
}

impl Slice {
    /// Reads the pack, and checks its digest.
    pub async fn read(self, source: &dyn ReadPacks) -> Result<Bytes, Error> {
        Ok(read_pack(source, self.pack).await?.slice(self.within))
    }
}

impl Manifest {
    /// Returns the place of a file among the bytes of all packs, or `None` if they hold no such file.
    pub fn place_of(&self, name: &Path) -> Option<Range<u64>> {
        let number = self.entries.binary_search_by(|entry| entry.name.as_path().cmp(name)).ok()?;
        let Content::File { bytes } = self.entries[number].content else { return None };
        let before =
            self.entries[..number].iter().filter(|entry| matches!(entry.content, Content::File { .. }));
        let start: u64 = before.map(Entry::bytes).sum();
        Some(start..start + bytes)
    }

    /// Returns the slices that make up a range of the bytes of all packs.
    pub fn slices(&self, place: Range<u64>) -> Vec<Slice> {
        let mut slices = Vec::new();
        let mut offset = 0;
        for pack in &self.packs {
            let start = place.start.saturating_sub(offset);
            let end = place.end.saturating_sub(offset).min(pack.bytes.into());
            if start < end {
                slices.push(Slice { pack: *pack, within: start as usize..end as usize });
            }
            offset += u64::from(pack.bytes);
        }
        slices
    }
}
