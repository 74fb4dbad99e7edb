//! Counts the tests of a stage from the summaries in its output.

use std::ops::AddAssign;

/// Numbers of passed and failed tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub passed: u64,
    pub failed: u64,
}

impl Totals {
    /// Adds up a stage's summaries. A stage without one counts as one test, and a stage that failed has at least one
    /// failure.
    pub fn of_stage(output: &str, has_passed: bool) -> Totals {
        let mut totals = Totals::default();
        output.lines().filter_map(summary).for_each(|summary| totals += summary);
        if has_passed {
            // Tests may print the summary of another run, which was meant to fail.
            return Totals { passed: totals.passed.max(1), failed: 0 };
        }
        Totals { failed: totals.failed.max(1), ..totals }
    }
}

impl AddAssign for Totals {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
    }
}

/// Reads nextest's `Summary [ 1.2s] 7 tests run: 5 passed (1 slow), 1 failed, 1 timed out, 3 skipped`.
fn summary(line: &str) -> Option<Totals> {
    let (_, counts) = line.trim().strip_prefix("Summary [")?.split_once("] ")?;
    let (run, results) = counts.split_once(" run: ")?;
    // An interrupted run says `5/7 tests`.
    let run: u64 = run.split([' ', '/']).next()?.parse().ok()?;
    let passed: u64 = results.split_once(" passed")?.0.parse().ok()?;
    Some(Totals { passed, failed: run.saturating_sub(passed) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_are_counted_and_no_stage_fails_silently() {
        let three = "     Summary [   0.1s] 3 tests run: 3 passed (1 slow), 9 skipped\n";
        let broken = "Summary [ 61.0s] 7 tests run: 5 passed, 1 failed, 1 timed out, 0 skipped\n";
        for (output, has_passed, passed, failed) in [
            ("ok\n", true, 1, 0),
            ("error\n", false, 0, 1),
            (three, true, 3, 0),
            (three, false, 3, 1),
            (broken, false, 5, 2),
            (&format!("{three}other lines\n{broken}"), false, 8, 2),
            ("Summary [ 1.0s] 1/7 test run: 0 passed, 1 failed\n", false, 0, 1),
        ] {
            assert_eq!(Totals::of_stage(output, has_passed), Totals { passed, failed }, "{output}");
        }
    }
}
