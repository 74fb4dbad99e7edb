//! The event trace: always hashed, printed only on request.

use std::fmt;
use std::hash::Hasher;

use siphasher::sip::SipHasher13;

/// Where lines go besides the hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Show {
    /// Lines are only hashed.
    Nothing,
    /// Lines are printed to stdout.
    Lines,
}

/// The lines of one run.
pub struct Trace {
    hasher: SipHasher13,
    show: Show,
    line: String,
}

impl Trace {
    /// No lines yet.
    pub fn new(show: Show) -> Trace {
        Trace { hasher: SipHasher13::new(), show, line: String::new() }
    }

    /// Records one event in columns: time, actor, action and details. The hash covers the content, not the layout.
    pub fn line(&mut self, now_ms: u64, who: &str, what: &str, rest: fmt::Arguments<'_>) {
        use fmt::Write;
        self.line.clear();
        // Writing to a String cannot fail.
        let _ = self.line.write_fmt(rest);
        self.hasher.write_u64(now_ms);
        for part in [who, what, &self.line] {
            self.hasher.write(part.as_bytes());
            self.hasher.write_u8(b'\n');
        }
        self.show(now_ms, who, what, rest);
    }

    /// Records a raft message. Most events are these, so the numbers are hashed directly and text is formatted only for
    /// display.
    pub fn message(&mut self, now_ms: u64, from: &str, to: &str, bytes: &[u8]) {
        let sum = crc32c::crc32c(bytes);
        self.hasher.write_u64(now_ms);
        self.hasher.write(from.as_bytes());
        self.hasher.write(to.as_bytes());
        self.hasher.write_u32(sum);
        self.show(now_ms, from, "raft", format_args!("to {to} {} bytes {sum:08x}", bytes.len()));
    }

    fn show(&self, now_ms: u64, who: &str, what: &str, rest: fmt::Arguments<'_>) {
        if self.show == Show::Lines {
            println!("{:>6}.{:03} {who:<9} {what:<11} {rest}", now_ms / 1_000, now_ms % 1_000);
        }
    }

    /// The hash over all lines so far.
    pub fn hash(&self) -> u64 {
        self.hasher.finish()
    }
}
