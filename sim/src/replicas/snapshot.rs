//! Writing and reading snapshots of the hub's state.

use std::io;
use std::io::{Read, Write};
use std::sync::{Arc, Mutex, PoisonError};

use muster_consensus::{FrozenState, MachineError};
use muster_core::State;
use muster_model::Object;
use muster_proto::log;

/// A state that is written out later.
pub struct Frozen {
    pub(crate) state: Arc<State>,
    pub(crate) written: Arc<Mutex<Written>>,
}

impl FrozenState for Frozen {
    fn write_to(self, out: &mut dyn Write) -> io::Result<()> {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let digest = self.state.digest();
        if written.digest != digest || written.bytes.is_empty() {
            *written = Written { digest, bytes: Vec::with_capacity(written.bytes.len()) };
            write_state(&self.state, &mut written.bytes)?;
        }
        out.write_all(&written.bytes)
    }
}

/// The snapshot that was written last, and the digest of its state: replicas take theirs after the same entries.
#[derive(Default)]
pub struct Written {
    pub(crate) digest: u128,
    bytes: Vec<u8>,
}

/// The state before the first entry: of generation 1.
pub fn empty_state() -> State {
    State::new(1)
}

/// Writes a snapshot.
pub fn write_state(state: &State, out: &mut dyn Write) -> io::Result<()> {
    let objects = state.objects().map(|object| -> &Object { object });
    log::write_snapshot(out, &state.header(), objects)
}

/// Reads a snapshot.
pub fn read_state(reader: &mut dyn Read) -> Result<State, MachineError> {
    let (header, objects) = log::read_snapshot(reader)?;
    Ok(State::restore(&header, objects.into_iter())?)
}
