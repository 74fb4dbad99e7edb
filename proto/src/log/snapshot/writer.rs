//! Writes a snapshot.

use std::collections::HashMap;
use std::hash::Hash;
use std::io::{self, BufWriter, Write};
use std::ops::Deref;
use std::sync::Arc;

use muster_model::{JobSpec, Key, Object};
use prost::Message;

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
        let mut output = Output { writer: BufWriter::new(writer), crc32c: 0, buffer: Vec::new() };
        output.write(&MAGIC)?;
        output.write(&SNAPSHOT_VERSION.to_le_bytes())?;
        output.record(Record::Header(header.form()))?;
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
        let form = object_form(object, &mut self.shares);
        for record in self.shares.pending.drain(..) {
            self.output.record(record)?;
        }
        self.objects += 1;
        self.output.record(Record::Object(form))
    }

    /// Writes the end, flushes, and gives the writer back.
    ///
    /// # Errors
    /// Fails if the writer fails.
    pub fn finish(mut self) -> io::Result<W> {
        let end = pb::End { objects: self.objects, crc32c: self.output.crc32c };
        self.output.record(Record::End(end))?;
        self.output.writer.into_inner().map_err(io::IntoInnerError::into_error)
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
    writer: BufWriter<W>,
    crc32c: u32,
    buffer: Vec<u8>,
}

impl<W: Write> Output<W> {
    fn record(&mut self, record: Record) -> io::Result<()> {
        let mut payload = std::mem::take(&mut self.buffer);
        payload.clear();
        pb::Record { record: Some(record) }.encode_raw(&mut payload);
        let length = u32::try_from(payload.len())
            .ok()
            .filter(|length| *length <= MAX_RECORD_BYTES)
            .ok_or_else(|| {
                io::Error::new(io::ErrorKind::InvalidInput, format!("a record of {} bytes", payload.len()))
            })?;
        let length = length.to_le_bytes();
        let crc32c = crc32c::crc32c_append(crc32c::crc32c(&length), &payload);
        self.write(&length)?;
        self.write(&crc32c.to_le_bytes())?;
        self.write(&payload)?;
        self.buffer = payload;
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.crc32c = crc32c::crc32c_append(self.crc32c, bytes);
        self.writer.write_all(bytes)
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
