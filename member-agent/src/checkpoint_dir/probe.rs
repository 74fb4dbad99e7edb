//! Reads a little of some files, where names and sizes cannot tell a whole file, a pointer or a log.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use muster_files::live::{Folder, PART_BYTES};
use muster_files::{Content, Error};
use serde_json::Value;

use super::formats::{is_among, is_log};
use super::merge::{Contents, Glimpse, Held};

/// The files that one look reads. The newest come first, because a program was last at work on them.
const FILES_MAX: usize = 64;
/// The longest text that may be a pointer, and the end of a growing file that is compared.
const TEXT_BYTES: u64 = 256;
/// A zip file ends with a record of 22 bytes, and a comment that trainers leave empty.
const ZIP_END_BYTES: u64 = 1024;
/// Files that are zip archives if PyTorch or NumPy wrote them.
const ARCHIVES: [&str; 7] = ["*.ckpt", "*.pt", "*.pth", "*.bin", "*.pkl", "*.npz", "*.keras"];

/// What earlier looks have read of each file.
#[derive(Default)]
pub(super) struct Probes(BTreeMap<PathBuf, Probe>);

#[derive(Clone)]
struct Probe {
    versions: u64,
    bytes: u64,
    glimpse: Glimpse,
    /// The file's last bytes, if it is text that has grown.
    end: Option<Bytes>,
}

impl Probes {
    /// Adds to each entry what its content shows. The files of the last checkpoint are known to be whole.
    pub async fn fill(
        &mut self,
        merged: &mut [Held],
        folders: &[Arc<dyn Folder>],
        stored: &Contents,
    ) -> Result<(), Error> {
        let before = std::mem::take(&mut self.0);
        let mut files: Vec<&mut Held> =
            merged.iter_mut().filter(|held| matches!(held.entry().content, Content::File { .. })).collect();
        files.sort_by_key(|held| std::cmp::Reverse((held.is_written, held.entry().modified())));
        let mut room = FILES_MAX;
        for held in files.into_iter().filter(|held| !is_log(held.name()) && !stored.has(held.entry())) {
            let earlier = before.get(held.name());
            let mut probe = Probe {
                versions: held.versions,
                bytes: held.entry().bytes(),
                glimpse: held.glimpse.clone(),
                end: None,
            };
            match earlier {
                Some(earlier) if earlier.versions == held.versions => probe = earlier.clone(),
                _ if room > 0 => {
                    room -= 1;
                    probe.read(&File { folder: &*folders[held.pod], held }, earlier).await?;
                }
                _ => {}
            }
            held.glimpse = probe.glimpse.clone();
            self.0.insert(held.name().to_owned(), probe);
        }
        Ok(())
    }
}

impl Probe {
    async fn read(&mut self, file: &File<'_>, earlier: Option<&Probe>) -> Result<(), Error> {
        self.glimpse.is_read = true;
        self.glimpse.is_cut_off = file.is_cut_off().await?;
        if self.bytes <= TEXT_BYTES {
            let text = file.read(0, TEXT_BYTES).await?;
            self.glimpse.text = (text.len() as u64 == self.bytes).then_some(text);
        }
        let Some(earlier) = earlier.filter(|earlier| earlier.bytes < self.bytes) else { return Ok(()) };
        let end = file.end(self.bytes, TEXT_BYTES).await?;
        let is_text = !end.iter().any(|byte| byte.is_ascii_control() && !b"\t\n\r\x1b".contains(byte));
        self.end = is_text.then_some(end);
        // A file that is rewritten with more in it, as a history in JSON is, no longer has its earlier end.
        if let Some(old) =
            earlier.end.as_ref().or(earlier.glimpse.text.as_ref()).filter(|old| is_text && !old.is_empty())
        {
            self.glimpse.is_log = file.end(earlier.bytes, old.len() as u64).await? == old;
        }
        Ok(())
    }
}

/// One file of a pod.
struct File<'a> {
    folder: &'a dyn Folder,
    held: &'a Held,
}

impl File<'_> {
    async fn read(&self, offset: u64, limit: u64) -> Result<Bytes, Error> {
        self.folder.read(self.held.name().to_owned(), offset, limit).await
    }

    /// Reads the bytes before an offset.
    async fn end(&self, offset: u64, limit: u64) -> Result<Bytes, Error> {
        self.read(offset.saturating_sub(limit), limit.min(offset)).await
    }

    async fn is_cut_off(&self) -> Result<bool, Error> {
        let name = self.held.name();
        let bytes = self.held.entry().bytes();
        if is_among(&ARCHIVES, name) {
            let is_zip = self.read(0, 4).await? == b"PK\x03\x04"[..];
            let end = if is_zip { self.end(bytes, ZIP_END_BYTES).await? } else { Bytes::new() };
            return Ok(bytes == 0 || (is_zip && !end.windows(4).any(|window| window == b"PK\x05\x06")));
        }
        if is_among(&["*.safetensors"], name) {
            let Ok(length) = <[u8; 8]>::try_from(&*self.read(0, 8).await?) else { return Ok(true) };
            let length = u64::from_le_bytes(length);
            return Ok(length <= PART_BYTES && lacks_tensors(&self.read(8, length).await?, bytes));
        }
        if is_among(&["*.json"], name) && bytes <= PART_BYTES {
            return Ok(has_open_brackets(&self.read(0, bytes).await?));
        }
        Ok(false)
    }
}

/// Whether a safetensors file of this size is shorter than its header says.
fn lacks_tensors(header: &[u8], bytes: u64) -> bool {
    let Ok(Value::Object(tensors)) = serde_json::from_slice(header) else { return true };
    let end = tensors.values().filter_map(|tensor| tensor["data_offsets"][1].as_u64()).max().unwrap_or(0);
    bytes < end.saturating_add(8 + header.len() as u64)
}

/// Whether JSON ends early. A parser would refuse the `NaN` that Python writes.
fn has_open_brackets(text: &[u8]) -> bool {
    let mut depth = 0_i64;
    let mut is_in_string = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => drop(bytes.next()),
            b'{' | b'[' if !is_in_string => depth += 1,
            b'}' | b']' if !is_in_string => depth -= 1,
            _ => {}
        }
    }
    text.is_empty() || depth > 0
}

#[cfg(test)]
mod tests {
    use muster_files::live::LocalFolder;

    use super::super::merge::merge;
    use super::*;

    /// Writes each version of a file in turn, and returns what the last look found.
    #[tokio::main(flavor = "current_thread")]
    async fn glimpse(name: &str, versions: &[&[u8]]) -> Glimpse {
        let base = tempfile::tempdir().unwrap();
        let folder: Arc<dyn Folder> =
            Arc::new(LocalFolder::new(base.path().to_owned(), PathBuf::new(), PathBuf::new()));
        let mut probes = Probes::default();
        let mut found = Glimpse::default();
        for version in versions {
            std::fs::write(base.path().join(name), version).unwrap();
            let mut merged = merge(&[(&folder.list().await.unwrap(), &Contents::default())]);
            probes.fill(&mut merged, std::slice::from_ref(&folder), &Contents::default()).await.unwrap();
            found = merged.remove(0).glimpse;
        }
        found
    }

    #[test]
    fn each_beginning_of_a_known_format_counts_as_cut_off() {
        let header = br#"{"w":{"data_offsets":[0,4]}}"#;
        let tensors = [&(header.len() as u64).to_le_bytes()[..], header, b"1234"].concat();
        let wholes = [
            ("a.ckpt", &b"PK\x03\x04..PK\x05\x06"[..]),
            ("a.safetensors", &tensors),
            ("a.json", br#"{"a\"}": [NaN]}"#),
        ];
        for (name, whole) in wholes {
            assert!(!glimpse(name, &[whole]).is_cut_off, "{name}");
            for length in (4..whole.len()).chain([0]) {
                assert!(glimpse(name, &[&whole[..length]]).is_cut_off, "{length} bytes of {name}");
            }
        }
        assert!(!glimpse("a.bin", &[b"any other format"]).is_cut_off);
    }

    #[test]
    fn only_a_text_that_keeps_its_earlier_end_is_a_log() {
        assert!(glimpse("metrics.json", &[b"{}\n", b"{}\n{}\n"]).is_log);
        assert!(!glimpse("state.json", &[b"[1]\n", b"[1, 2]\n"]).is_log);
        assert!(!glimpse("weights", &[b"\0\x01", b"\0\x01\x02"]).is_log);
    }
}
