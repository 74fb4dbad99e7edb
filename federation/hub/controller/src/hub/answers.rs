//! Keeps the answers of recent entries, for requests that were forwarded to the leader.
//!
//! The leader replies with an entry's index, and the request then looks up the answer that this replica has found for it.
//! An answer holds its object, also after a deletion. Answers therefore expire, or a quiet hub would grow for hours.

use std::collections::VecDeque;

use muster_model::{Answer, DurationMs, TimeMs, mutant};
use parking_lot::Mutex;

const ANSWERS_MAX: usize = 16_384;
/// No request waits so long.
const AGE_MAX: DurationMs = DurationMs::from_secs(120);
/// So many stay whatever their age, because the log's time can jump.
const ANSWERS_MIN: usize = 256;

/// The answers of the last entries, by index.
#[derive(Default)]
pub struct RecentAnswers(Mutex<VecDeque<Kept>>);

struct Kept {
    index: u64,
    time: TimeMs,
    /// `None` stands for the most frequent one, [`Answer::Done`].
    answer: Option<Box<Answer>>,
}

impl RecentAnswers {
    /// Returns the answer of an entry, if it was applied here not too long ago.
    pub fn get(&self, index: u64) -> Option<Answer> {
        let answers = self.0.lock();
        let at = answers.binary_search_by_key(&index, |kept| kept.index).ok()?;
        Some(answers[at].answer.as_deref().cloned().unwrap_or(Answer::Done))
    }

    pub(super) fn push(&self, index: u64, time: TimeMs, answer: Answer) {
        let has_expired = |kept: &Kept| time.since(kept.time) > AGE_MAX && !mutant!(answers_never_expire);
        let mut answers = self.0.lock();
        while answers.len() >= ANSWERS_MAX || (answers.len() >= ANSWERS_MIN && has_expired(&answers[0])) {
            answers.pop_front();
        }
        let answer = (answer != Answer::Done).then(|| Box::new(answer));
        answers.push_back(Kept { index, time, answer });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_answers_expire_unless_they_are_the_newest() {
        for (step_ms, expected) in [(0, ANSWERS_MAX), (100, 1_201), (3_600_000, ANSWERS_MIN)] {
            let answers = RecentAnswers::default();
            for index in 0..20_000 {
                answers.push(index, TimeMs(index * step_ms), Answer::Done);
            }
            let kept = (0..20_000).rev().take_while(|index| answers.get(*index).is_some());
            assert_eq!(kept.count(), expected, "an entry every {step_ms} ms");
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_keeps_old_answers_is_caught() {
        let test: fn() = old_answers_expire_unless_they_are_the_newest;
        muster_model::mutants::assert_each_is_caught(&[("answers_never_expire", test)]);
    }
}
