//! The value of the annotation that asks for a signal before an interruption.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Slurm's default for `--signal`.
const USUAL_LEAD_SECONDS: u32 = 60;
/// The signals of Linux, from number 1. The client's own system may have other names and numbers than the pod's.
const SIGNALS: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE",
    "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ",
    "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
];

/// The signal by which a program wants to hear of an interruption, some time before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlySignal {
    pub number: i32,
    pub lead_seconds: u32,
}

impl FromStr for EarlySignal {
    type Err = &'static str;

    /// Reads Slurm's `[B:]SIGNAL[@SECONDS]`.
    fn from_str(text: &str) -> Result<EarlySignal, &'static str> {
        const SHAPE: &str = "write a signal and the seconds before the time limit, such as USR1@120";
        let text = text.rsplit(':').next().unwrap_or_default().to_ascii_uppercase();
        let (name, lead_seconds) = match text.split_once('@') {
            Some((name, lead)) => (name, lead.parse().map_err(|_| SHAPE)?),
            None => (text.as_str(), USUAL_LEAD_SECONDS),
        };
        let number = number_of(name).ok_or(SHAPE)?;
        Ok(EarlySignal { number, lead_seconds })
    }
}

fn number_of(signal: &str) -> Option<i32> {
    for (number, name) in (1..).zip(SIGNALS) {
        if signal.trim_start_matches("SIG") == name || signal.parse() == Ok(number) {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_have_the_numbers_of_linux() {
        for (text, number, lead_seconds) in
            [("B:USR1@120", 10, 120), ("sigusr2", 12, 60), ("PWR", 30, 60), ("31@5", 31, 5)]
        {
            assert_eq!(text.parse(), Ok(EarlySignal { number, lead_seconds }));
        }
        for text in ["", "0", "32", "INFO", "USR1@soon"] {
            assert!(text.parse::<EarlySignal>().is_err(), "{text}");
        }
    }
}
