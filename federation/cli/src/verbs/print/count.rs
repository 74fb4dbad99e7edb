//! Formats a number with its noun.

/// Returns `1 job` or `2 jobs`. The noun's plural must end in a plain `s`.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
