//! Records the attempt that made a model's version, in a form that outlives its job.

use std::collections::BTreeSet;

use muster_api::provenance::Provenance;
use muster_core::State;
use muster_model::{Added, DataUse, Epoch, Lineage, MemberName, Object, level};

use crate::provenance;

const IMAGES_MAX: usize = 8;
const TEXT_CHARS_MAX: usize = 256;
/// All versions of a model are one stored object.
const RECORD_BYTES_MAX: usize = 4 << 10;

/// The pod that wrote a version's files.
pub struct Maker<'a> {
    /// Its attempt.
    pub epoch: Epoch,
    /// The attempt's member.
    pub member: &'a MemberName,
    /// The pod's index, if it is known.
    pub index: Option<u32>,
    /// The datasets that the attempt read.
    pub inputs: Vec<DataUse>,
}

/// Returns the lineage of files that a pod of this job wrote.
pub fn of(state: &State, job: &Object, maker: Maker<'_>) -> Option<Lineage> {
    let provenance = provenance::of_job(state, job, maker.index)?;
    let images = BTreeSet::from_iter(provenance.images.iter().map(|image| shortened(&image.name)));
    let is_recorded = state.feature_level() >= level::PROVENANCE;
    Some(Lineage {
        job: job.key.clone(),
        epoch: maker.epoch,
        member: maker.member.clone(),
        user: job.meta.creator.0.clone(),
        images: images.into_iter().take(IMAGES_MAX).map(Into::into).collect(),
        workdir: job.job()?.spec.rules.files.as_ref().and_then(|files| files.workdir),
        inputs: maker.inputs,
        provenance: Added(is_recorded.then(|| record(provenance).into())),
    })
}

/// Takes something out of a record that is too large.
type Cut = fn(&mut Provenance);

/// Encodes a provenance within the limit. Each cut leaves a warning.
fn record(mut provenance: Provenance) -> String {
    let cuts: [(&str, Cut); 6] = [
        ("the ends of long texts", shorten_texts),
        ("the variables", |it| it.variables.clear()),
        ("the outputs of other jobs", |it| it.inputs.clear()),
        ("the datasets", |it| it.datasets.clear()),
        ("the command", |it| it.command.clear()),
        ("all but the code", |it| *it = Provenance { code: it.code.take(), ..Provenance::default() }),
    ];
    for (part, cut) in cuts {
        let bytes = encoded(&provenance).len();
        if bytes <= RECORD_BYTES_MAX {
            break;
        }
        cut(&mut provenance);
        if encoded(&provenance).len() != bytes {
            provenance.warnings.push(format!("the record would exceed 4 KiB, so it lacks {part}"));
        }
    }
    encoded(&provenance)
}

fn encoded(provenance: &Provenance) -> String {
    muster_api::to_json(provenance).to_string()
}

fn shorten_texts(provenance: &mut Provenance) {
    let Provenance { command, setup, variables, sweep, values, .. } = provenance;
    let of_variables = variables.iter_mut().filter_map(|variable| variable.value.as_mut());
    for text in of_variables.chain(command).chain(setup).chain(sweep).chain(values.values_mut()) {
        *text = shortened(text);
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_record_says_what_it_lacks() {
        for (words, letters, want_words, want) in
            [(3, 300, 3, ""), (3, 9_000, 3, "the ends of long texts"), (900, 9, 0, "the command")]
        {
            let text =
                record(Provenance { command: vec!["é".repeat(letters); words], ..Provenance::default() });
            assert!(text.len() <= RECORD_BYTES_MAX);
            let read: Provenance = serde_json::from_str(&text).unwrap();
            assert_eq!(read.command.len(), want_words);
            assert_eq!(
                read.warnings.concat().replace("the record would exceed 4 KiB, so it lacks ", ""),
                want
            );
        }
    }
}
