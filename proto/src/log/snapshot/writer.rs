//! Writes a snapshot.

use std::collections::HashMap;
use std::hash::Hash;
use std::io::{self, Write};
use std::ops::Deref;
use std::sync::Arc;

use muster_model::{JobSpec, Key, Object};

use super::{Header, MAGIC, MAX_RECORD_BYTES, SNAPSHOT_VERSION};
use crate::log::durable::Durable;
use crate::log::objects::object_form;
use crate::log::pb::{self, record::Record, shared_job_spec, text};
use crate::log::sharing::{Inline, Share, inline_text};

/// Shorter texts are stored inline, because a separate record would save nothing.
const MIN_SHARED_TEXT_BYTES: usize = 64;
/// Writer and reader hold all shared texts and specs. Beyond these limits new ones are stored inline, so that archived
/// jobs do not return to memory.
const MAX_SHARED_TEXT_BYTES: usize = 64 << 20;
const MAX_SHARED_SPECS: usize = 1 << 16;
/// Each record begins with its length and its checksum.
const FRAME_BYTES: usize = 8;
/// Records are passed on together, because the checksum of one long run of bytes is faster than that of many short ones.
const BUFFER_BYTES: usize = 32 << 10;

/// Writes a snapshot: the header, then objects in key order, then [`SnapshotWriter::finish`]. Without the last the
/// stream is refused as truncated. The same state gives the same bytes.
#[derive(Debug)]
pub struct SnapshotWriter<W: Write> {
    output: Output<W>,
    shares: Shares,
    last: Option<Key>,
    objects: u64,
}

impl<W: Write> SnapshotWriter<W> {
    /// Begins a snapshot. `writer` need not be buffered.
    ///
    /// # Errors
    /// Fails if `writer` fails.
    pub fn begin(writer: W, header: &Header) -> io::Result<Self> {
        let mut output = Output { writer, crc32c: 0, buffer: MAGIC.to_vec() };
        output.buffer.extend(SNAPSHOT_VERSION.to_le_bytes());
        output.record(&Record::Header(header.form()))?;
        let shares =
            Shares { texts: Numbers::new(), specs: Numbers::new(), text_bytes: 0, pending: Vec::new() };
        Ok(SnapshotWriter { output, shares, last: None, objects: 0 })
    }

    /// Writes the next object.
    ///
    /// # Errors
    /// Fails if the writer fails, or with `InvalidInput` if the object exceeds the record size limit.
    ///
    /// # Panics
    /// Panics if the key is not greater than the previous one, since readers would reject the snapshot.
    pub fn object(&mut self, object: &Object) -> io::Result<()> {
        let last = self.last.replace(object.key.clone());
        assert!(last.is_none_or(|last| last < object.key), "objects come in key order");
        let record = Record::Object(object_form(object, &mut self.shares));
        for shared in self.shares.pending.drain(..) {
            self.output.record(&shared)?;
        }
        self.objects += 1;
        self.output.record(&record)
    }

    /// Writes the end, flushes, and gives the writer back.
    ///
    /// # Errors
    /// Fails if the writer fails.
    pub fn finish(mut self) -> io::Result<W> {
        self.output.flush()?;
        let end = pb::End { objects: self.objects, crc32c: self.output.crc32c };
        self.output.record(&Record::End(end))?;
        self.output.flush()?;
        Ok(self.output.writer)
    }
}

/// Writes a whole snapshot. `objects` come in key order.
///
/// # Errors
/// Fails if `writer` fails, or with `InvalidInput` if an object exceeds the record size limit.
pub fn write_snapshot(
    writer: impl Write,
    header: &Header,
    objects: impl IntoIterator<Item = impl Deref<Target = Object>>,
) -> io::Result<()> {
    let mut snapshot = SnapshotWriter::begin(writer, header)?;
    objects.into_iter().try_for_each(|object| snapshot.object(&object))?;
    snapshot.finish().map(drop)
}

/// Writes framed records and keeps a running checksum.
#[derive(Debug)]
struct Output<W: Write> {
    writer: W,
    /// The checksum of all bytes before those in `buffer`.
    crc32c: u32,
    buffer: Vec<u8>,
}

impl<W: Write> Output<W> {
    fn record(&mut self, record: &Record) -> io::Result<()> {
        let start = self.buffer.len();
        self.buffer.extend([0; FRAME_BYTES]);
        record.encode(&mut self.buffer);
        let (frame, payload) = self.buffer[start..].split_at_mut(FRAME_BYTES);
        let Ok(length @ ..=MAX_RECORD_BYTES) = u32::try_from(payload.len()) else {
            let reason = format!("a record of {} bytes", payload.len());
            self.buffer.truncate(start);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        };
        let length = length.to_le_bytes();
        let crc32c = crc32c::crc32c_append(crc32c::crc32c(&length), payload);
        frame.copy_from_slice([length, crc32c.to_le_bytes()].as_flattened());
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.write_all(&self.buffer)?;
        self.crc32c = crc32c::crc32c_append(self.crc32c, &self.buffer);
        self.buffer.clear();
        Ok(())
    }
}

/// The texts and specs written so far.
#[derive(Debug)]
struct Shares {
    texts: Numbers<str>,
    specs: Numbers<JobSpec>,
    text_bytes: usize,
    pending: Vec<Record>,
}

impl Share for Shares {
    fn text(&mut self, text: &Arc<str>) -> pb::Text {
        if text.len() < MIN_SHARED_TEXT_BYTES {
            return inline_text(text);
        }
        let number = match self.texts.get(text) {
            Some(number) => number,
            None if self.text_bytes >= MAX_SHARED_TEXT_BYTES => return inline_text(text),
            None => {
                self.text_bytes += text.len();
                self.pending.push(Record::Text(text.form()));
                self.texts.add(text)
            }
        };
        pb::Text { text: Some(text::Text::Shared(number)) }
    }

    fn spec(&mut self, spec: &Arc<JobSpec>) -> pb::SharedJobSpec {
        let number = match self.specs.get(spec) {
            Some(number) => number,
            None if self.specs.by_content.len() >= MAX_SHARED_SPECS => return Inline.spec(spec),
            None => {
                self.pending.push(Record::JobSpec(spec.form()));
                self.specs.add(spec)
            }
        };
        pb::SharedJobSpec { spec: Some(shared_job_spec::Spec::Shared(number)) }
    }
}

/// Gives equal values one number, so that the bytes depend only on the state.
#[derive(Debug)]
struct Numbers<T: ?Sized> {
    by_content: HashMap<Arc<T>, u32>,
    /// The addresses of the keys above, which cannot be reused meanwhile. Similar jobs share one copy of a value, so most
    /// contents need not be hashed.
    by_address: HashMap<usize, u32>,
}

impl<T: ?Sized + Eq + Hash> Numbers<T> {
    fn new() -> Self {
        Numbers { by_content: HashMap::new(), by_address: HashMap::new() }
    }

    fn get(&self, value: &Arc<T>) -> Option<u32> {
        let same_copy = self.by_address.get(&Arc::as_ptr(value).addr());
        same_copy.or_else(|| self.by_content.get(value)).copied()
    }

    fn add(&mut self, value: &Arc<T>) -> u32 {
        let number = u32::try_from(self.by_content.len()).expect("a state has fewer than 2^32 objects");
        self.by_content.insert(Arc::clone(value), number);
        self.by_address.insert(Arc::as_ptr(value).addr(), number);
        number
    }
}
