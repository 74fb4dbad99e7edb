//! A replica's history streams and ledger totals, with their persisted metadata.
//!
//! `progress.json` records the durable keys and the missing ones. Once retention
//! has dropped segments of a chained stream, its `anchor.json` holds the chain head before the first remaining segment.

mod export;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use muster_core::{ChainHead, State};
use muster_proto::history::{decode_audit, decode_booking};
use serde::{Deserialize, Serialize};

pub use self::export::ExportedFile;
use super::books::Books;
use super::frame;
use super::item::Encoded;
use super::segment::{SegmentName, StreamName};
use super::stream::{Page, Stream, StreamConfig, write_by_rename};

/// Retention limits of all history streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HistoryConfig {
    /// The audit log, by default 400 days and 1 GiB.
    pub audit: StreamConfig,
    /// The records of cost, by default 400 days and 512 MiB.
    pub ledger: StreamConfig,
    /// Events, by default 14 days and 256 MiB.
    pub events: StreamConfig,
}

const DAY_MS: u64 = 24 * 3600 * 1000;

impl Default for HistoryConfig {
    /// Thirteen months of audit and ledger, two weeks of events; about 2 GiB at most.
    fn default() -> HistoryConfig {
        HistoryConfig {
            audit: StreamConfig { keep_ms: 400 * DAY_MS, max_bytes: 1 << 30 },
            ledger: StreamConfig { keep_ms: 400 * DAY_MS, max_bytes: 512 << 20 },
            events: StreamConfig { keep_ms: 14 * DAY_MS, max_bytes: 256 << 20 },
        }
    }
}

impl HistoryConfig {
    fn of(&self, name: StreamName) -> StreamConfig {
        match name {
            StreamName::Audit => self.audit,
            StreamName::Ledger => self.ledger,
            StreamName::Events => self.events,
        }
    }
}

/// The last key of each stream according to a state. After a restore, history must reach these keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Heads {
    /// Head of the audit chain.
    pub audit: ChainHead,
    /// Head of the ledger.
    pub ledger: ChainHead,
    /// Events up to this revision were emitted.
    pub revision: u64,
}

impl Heads {
    pub fn of(state: &State) -> Heads {
        Heads { audit: state.audit(), ledger: state.ledger(), revision: state.revision().0 }
    }

    /// The last key of a stream.
    pub fn last_key(&self, name: StreamName) -> u64 {
        match name {
            StreamName::Audit => self.audit.sequence,
            StreamName::Ledger => self.ledger.sequence,
            StreamName::Events => self.revision,
        }
    }
}

/// An inclusive range of keys that are missing, because a snapshot has skipped them or their file is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub from: u64,
    pub to: u64,
}

impl Gap {
    /// Returns `None` for an empty range.
    pub fn new(from: u64, to: u64) -> Option<Gap> {
        (from <= to).then_some(Gap { from, to })
    }
}

/// The contents of `progress.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Progress {
    /// By stream: everything up to this key that was emitted here is durable.
    synced: BTreeMap<String, u64>,
    /// Missing key ranges by stream.
    gaps: BTreeMap<String, Vec<Gap>>,
}

/// The chain head before the first retained segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Anchor {
    sequence: u64,
    hash: String,
}

/// All streams of a replica.
#[derive(Debug)]
pub struct Store {
    root: PathBuf,
    streams: BTreeMap<StreamName, Stream>,
    books: Books,
    progress: Progress,
    /// The revision up to which events were handed over.
    revision: u64,
}

impl Store {
    /// Opens the store in this folder. Reads the whole ledger, to add it up.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn open(root: &Path, config: &HistoryConfig) -> io::Result<Store> {
        fs::create_dir_all(root)?;
        let progress: Progress = read_json(&root.join("progress.json"))?.unwrap_or_default();
        let mut streams = BTreeMap::new();
        for name in StreamName::ALL {
            let synced = progress.synced.get(name.as_str()).copied().unwrap_or_default();
            streams.insert(name, Stream::open(root, name, config.of(name), synced)?);
        }
        for name in StreamName::ALL {
            let missing =
                progress.gaps.get(name.as_str()).and_then(|gaps| gaps.iter().map(|gap| gap.to).max());
            if let (Some(to), Some(stream)) = (missing, streams.get_mut(&name)) {
                stream.skip_to(to);
            }
        }
        let revision = progress.synced.get(StreamName::Events.as_str()).copied().unwrap_or_default();
        let mut store = Store { root: root.to_owned(), streams, books: Books::default(), progress, revision };
        store.add_up()?;
        Ok(store)
    }

    fn add_up(&mut self) -> io::Result<()> {
        self.books = Books::default();
        for page in self.pages(StreamName::Ledger) {
            for record in frame::records(&page.read()?) {
                self.book(record.payload);
            }
        }
        Ok(())
    }

    /// Returns the ledger totals.
    pub fn books(&self) -> &Books {
        &self.books
    }

    /// Segments of a stream, oldest first.
    pub fn pages(&self, name: StreamName) -> Vec<Page> {
        self.streams.get(&name).map(Stream::pages).unwrap_or_default()
    }

    /// One segment of a stream.
    pub fn page(&self, name: StreamName, segment: SegmentName) -> Option<Page> {
        self.streams.get(&name)?.page(segment)
    }

    /// The last key of a stream, and its bytes on disk.
    pub fn extent(&self, name: StreamName) -> (u64, u64) {
        self.streams.get(&name).map_or((0, 0), |stream| (stream.last_key(), stream.bytes()))
    }

    /// Returns a stream's missing key ranges.
    pub fn gaps(&self, name: StreamName) -> Vec<Gap> {
        self.progress.gaps.get(name.as_str()).cloned().unwrap_or_default()
    }

    /// Where a chained stream starts: the link before its first segment.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn anchor(&self, name: StreamName) -> io::Result<ChainHead> {
        let Some(stream) = self.streams.get(&name) else { return Ok(ChainHead::default()) };
        let anchor: Option<Anchor> = read_json(&stream.folder().join("anchor.json"))?;
        Ok(anchor.map_or_else(ChainHead::default, |anchor| ChainHead {
            sequence: anchor.sequence,
            hash: hash_of(&anchor.hash),
        }))
    }

    /// Appends records in the order in which apply emitted them.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn append(&mut self, records: Vec<Encoded>) -> io::Result<()> {
        let mut by_stream: BTreeMap<StreamName, Vec<Encoded>> = BTreeMap::new();
        for record in records {
            by_stream.entry(record.stream).or_default().push(record);
        }
        for (name, records) in by_stream {
            let Some(stream) = self.streams.get_mut(&name) else { continue };
            let new = stream.append(&records)?;
            if name == StreamName::Ledger {
                let payloads: Vec<Vec<u8>> = new.iter().map(|record| record.payload.clone()).collect();
                payloads.iter().for_each(|payload| self.book(payload));
            }
            self.retain(name)?;
        }
        Ok(())
    }

    /// Records that all events up to `revision` were passed to the store.
    pub fn handed_over(&mut self, revision: u64) {
        self.revision = self.revision.max(revision);
    }

    /// Records as gaps the keys that a restored state has and history lacks. Gaps are persisted before later records
    /// are written.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn restored(&mut self, heads: &Heads) -> io::Result<()> {
        let mut is_changed = false;
        for name in StreamName::ALL {
            let known = self.known(name);
            let to = heads.last_key(name);
            if to > known {
                let gaps = self.progress.gaps.entry(name.as_str().to_owned()).or_default();
                gaps.push(Gap { from: known + 1, to });
                is_changed = true;
                if let Some(stream) = self.streams.get_mut(&name) {
                    stream.skip_to(to);
                }
            }
        }
        self.revision = self.revision.max(heads.revision);
        if is_changed { self.remember() } else { Ok(()) }
    }

    /// The last key that was handed over, whether it is there or known to be missing.
    fn known(&self, name: StreamName) -> u64 {
        let last = self.extent(name).0;
        let missing = self.gaps(name).iter().map(|gap| gap.to).max().unwrap_or_default();
        let told = if name == StreamName::Events { self.revision } else { 0 };
        last.max(missing).max(told)
    }

    /// Syncs all streams and persists the synced keys.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn sync(&mut self) -> io::Result<()> {
        for stream in self.streams.values_mut() {
            stream.sync()?;
        }
        for name in StreamName::ALL {
            let known = self.known(name);
            self.progress.synced.insert(name.as_str().to_owned(), known);
        }
        self.remember()
    }

    /// Merges the missing records from a peer's segment and returns their number.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn merge(&mut self, name: StreamName, segment: SegmentName, bytes: &[u8]) -> io::Result<usize> {
        let Some(stream) = self.streams.get_mut(&name) else { return Ok(0) };
        let new = stream.merge(segment, bytes)?;
        if name == StreamName::Ledger {
            new.iter().for_each(|record| self.book(&record.payload));
        }
        Ok(new.len())
    }

    /// Removes a gap that has been filled as far as possible.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn close(&mut self, name: StreamName, gap: Gap) -> io::Result<()> {
        if let Some(gaps) = self.progress.gaps.get_mut(name.as_str()) {
            gaps.retain(|open| *open != gap);
        }
        self.remember()
    }

    /// Records lost keys as gaps.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn add_gaps(&mut self, name: StreamName, lost: &[Gap]) -> io::Result<()> {
        self.progress.gaps.entry(name.as_str().to_owned()).or_default().extend(lost);
        if name == StreamName::Ledger {
            // The sums may still include the lost bookings, and a merge adds them again.
            self.add_up()?;
        }
        // A restart skips the keys before a gap, so they must be durable.
        self.sync()
    }

    /// Starts a chained stream behind `anchor`, because retention has dropped the earlier records on a peer.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn start_behind(&mut self, name: StreamName, anchor: ChainHead) -> io::Result<()> {
        let is_later = anchor.sequence > self.anchor(name)?.sequence;
        let (true, Some(stream)) = (is_later, self.streams.get_mut(&name)) else { return Ok(()) };
        write_anchor(stream, anchor)?;
        for page in stream.pages().iter().filter(|page| page.name.0 + name.span() <= anchor.sequence + 1) {
            stream.drop_segment(page.name)?;
        }
        self.add_up()
    }

    fn remember(&self) -> io::Result<()> {
        let bytes = serde_json::to_vec(&self.progress).map_err(io::Error::other)?;
        write_by_rename(&self.root.join("progress.json"), &bytes)
    }

    /// Drops expired segments, persisting the chain anchor first.
    fn retain(&mut self, name: StreamName) -> io::Result<()> {
        let Some(stream) = self.streams.get_mut(&name) else { return Ok(()) };
        for page in stream.expired() {
            let bytes = page.read()?;
            let last = frame::records(&bytes).last().map(|record| record.payload.to_vec());
            if let Some(head) = last.and_then(|payload| head_of(name, &payload)) {
                write_anchor(stream, head)?;
            }
            stream.drop_segment(page.name)?;
            if name == StreamName::Ledger {
                let bookings =
                    frame::records(&bytes).filter_map(|record| decode_booking(record.payload).ok());
                bookings.for_each(|booked| self.books.forget(&booked));
            }
        }
        Ok(())
    }

    fn book(&mut self, payload: &[u8]) {
        match decode_booking(payload) {
            Ok(booked) => self.books.add(&booked),
            Err(error) => tracing::error!(%error, "a booking cannot be read"),
        }
    }
}

fn write_anchor(stream: &Stream, head: ChainHead) -> io::Result<()> {
    let anchor = Anchor { sequence: head.sequence, hash: hex(&head.hash) };
    write_by_rename(&stream.folder().join("anchor.json"), &serde_json::to_vec(&anchor)?)
}

/// Returns the chain head stored in a record of a chained stream.
pub fn head_of(name: StreamName, payload: &[u8]) -> Option<ChainHead> {
    match name {
        StreamName::Audit => {
            decode_audit(payload).ok().map(|r| ChainHead { sequence: r.sequence, hash: r.chain })
        }
        StreamName::Ledger => decode_booking(payload)
            .ok()
            .map(|b| ChainHead { sequence: b.booking.sequence, hash: b.booking.chain }),
        StreamName::Events => None,
    }
}

/// A hash as text.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Reads a hash from its text.
pub fn hash_of(text: &str) -> [u8; 32] {
    let mut hash = [0; 32];
    for (at, byte) in hash.iter_mut().enumerate() {
        *byte = text.get(at * 2..at * 2 + 2).and_then(|d| u8::from_str_radix(d, 16).ok()).unwrap_or_default();
    }
    hash
}

fn read_json<T: for<'a> Deserialize<'a>>(path: &Path) -> io::Result<Option<T>> {
    match fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(io::Error::other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
