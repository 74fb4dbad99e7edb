//! Bounds the text that placeholders add. A constant may name another one twice, so forty of them could fill the hub's memory.

use std::cell::Cell;

use muster_model::mutant;

use crate::error::StepError;

#[derive(Clone, Debug)]
pub struct Room {
    max_bytes: usize,
    used_bytes: Cell<usize>,
}

impl Room {
    pub fn new(max_bytes: usize) -> Room {
        Room { max_bytes, used_bytes: Cell::new(0) }
    }

    /// Returns a placeholder's text, or an empty one once the room is full. Call [`Room::check`] before any text is used.
    pub fn take(&self, text: impl FnOnce() -> String) -> String {
        if self.check().is_err() {
            return String::new();
        }
        let text = text();
        self.used_bytes.set(self.used_bytes() + text.len());
        text
    }

    pub fn used_bytes(&self) -> usize {
        self.used_bytes.get()
    }

    pub fn check(&self) -> Result<(), StepError> {
        if self.used_bytes() <= self.max_bytes || mutant!(placeholders_grow_freely) {
            return Ok(());
        }
        Err(StepError::TooMuchText { mib: self.max_bytes >> 20 })
    }
}
