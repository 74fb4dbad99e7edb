//! The merge and the judge.
//!
//! A folder is written as `NAME@SECOND` for each file, and `|` separates the pods. `!` after a file says that it is cut
//! off, `+` that it only grows, and `=TEXT` gives its content.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use muster_files::live::{Listed, Listing};
use muster_files::{Content, Entry};

use super::judge::{Choice, Evidence, Judge, Obstacle};
use super::merge::{Contents, merge};
use super::parts::Part;

const SETTLE: Duration = Duration::from_secs(10);

struct Watch {
    judge: Judge,
    restored: Contents,
    now: Instant,
}

/// Returns the name, the second and the remark of each file.
fn files(text: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    text.split_whitespace().filter_map(|word| {
        let (name, rest) = word.split_once('@')?;
        let (second, remark) = rest.split_at(rest.find(['!', '+', '=']).unwrap_or(rest.len()));
        Some((name, second, remark))
    })
}

fn listing(text: &str) -> Listing {
    let mut entries = BTreeMap::new();
    for (name, second, _) in files(text) {
        for (depth, name) in Path::new(name).ancestors().filter(|name| name.file_name().is_some()).enumerate()
        {
            let content = if depth == 0 { Content::File { bytes: 1 } } else { Content::Folder };
            let entry = Entry {
                name: name.into(),
                mode: 0o644,
                seconds: second.parse().unwrap(),
                nanoseconds: 0,
                content,
            };
            entries.insert(name, Listed { entry, version: second.parse().ok() });
        }
    }
    Listing { entries: entries.into_values().collect(), ..Listing::default() }
}

pub(super) fn contents(text: &str) -> Contents {
    Contents::of(listing(text).entries.into_iter().map(|listed| listed.entry))
}

fn shown(verdict: Result<Choice, Obstacle>) -> String {
    let choice = match verdict {
        Ok(choice) => choice,
        Err(obstacle) => return format!("{obstacle:?}").replace('"', ""),
    };
    let kept = choice.parts.iter().flat_map(|part| &part.entries).map(|held| held.entry().clone());
    let all = Contents::of(choice.carried.iter().cloned().chain(kept));
    let files = all.entries().filter(|entry| entry.content != Content::Folder);
    Vec::from_iter(files.map(|entry| format!("{}@{}", entry.name.display(), entry.seconds))).join(" ")
}

impl Watch {
    fn new(marker: Option<&str>, restored: &str) -> Watch {
        let mut judge = Judge::new(marker, SETTLE);
        judge.remember(contents(restored));
        Watch { judge, restored: contents(restored), now: Instant::now() }
    }

    fn look(&mut self, pods: &str) -> Vec<Part> {
        self.now += SETTLE;
        let listings: Vec<Listing> = pods.split('|').map(listing).collect();
        let mut merged = merge(&Vec::from_iter(listings.iter().map(|listing| (listing, &self.restored))));
        for (name, _, remark) in files(pods) {
            let Some(held) = merged.iter_mut().find(|held| held.name() == Path::new(name)) else { continue };
            held.glimpse.is_read = true;
            held.glimpse.is_cut_off = remark == "!";
            held.glimpse.is_log |= remark == "+";
            held.glimpse.text = remark.strip_prefix('=').map(|text| text.to_owned().into());
        }
        self.judge.look(merged, &[], self.now)
    }
}

/// Each row has the restored folder, two looks at a running program, and the verdict.
#[track_caller]
fn check(marker: Option<&str>, rows: &[[&str; 4]]) {
    for [restored, first, second, verdict] in rows {
        let second = if second.is_empty() { first } else { second };
        let mut watch = Watch::new(marker, restored);
        watch.look(first);
        let parts = watch.look(second);
        assert_eq!(
            shown(watch.judge.choose(&parts, Evidence::Running(watch.now))),
            *verdict,
            "{first} -> {second}"
        );
    }
}

/// Each row has the restored folder, the folder after the program's end, and the verdict.
#[track_caller]
fn check_end(marker: Option<&str>, evidence: Evidence, rows: &[[&str; 3]]) {
    for [restored, folder, verdict] in rows {
        let mut watch = Watch::new(marker, restored);
        let parts = watch.look(folder);
        assert_eq!(shown(watch.judge.choose(&parts, evidence)), *verdict, "{folder}");
    }
}

#[test]
fn an_unknown_layout_is_stored_once_all_but_its_logs_have_settled() {
    check(
        None,
        &[
            ["", "w@1", "", "w@1"],
            ["", "w@1", "w@2", "Changing(w)"],
            ["", "a@1 w@1", "w@1", "Changing(w)"],
            ["", "events.out.tfevents.1@1 w@1", "events.out.tfevents.1@2 w@1", "events.out.tfevents.1@2 w@1"],
            ["", "lightning_logs/w@1", "lightning_logs/w@2", "Changing(lightning_logs/w)"],
            ["", "m.json@1+ w@1", "m.json@2+ w@1", "m.json@2 w@1"],
            ["", "checkpoint-5/w@1", "", "checkpoint-5/w@1"],
            ["w@1", "w@1 train.log@5", "", "NothingNew"],
            ["w@1", "", "", "NothingNew"],
        ],
    );
}

#[test]
fn logs_are_the_progress_of_a_program_that_writes_nothing_else() {
    check(
        None,
        &[
            ["", "results.out@1", "results.out@2", "results.out@2"],
            ["a.yaml@1", "a.yaml@1 history.csv@2", "", "a.yaml@1 history.csv@2"],
            ["w@1", "done.txt@2+ w@1", "", "done.txt@2 w@1"],
            ["", "events.out.tfevents.1@1", "", "NothingNew"],
        ],
    );
}

#[test]
fn marked_saves_are_judged_one_by_one() {
    check(
        Some("ok"),
        &[
            ["", "1/ok@1 1/w@1 2/w@2", "", "1/ok@1 1/w@1"],
            ["", "1/ok@1 2/ok@2 2/w@2", "1/ok@1 2/ok@2 2/w@3", "1/ok@1"],
            ["", "run/1/ok@1 run/2/w@2", "", "run/1/ok@1"],
            ["", "ok@1 unet/w@1", "", "ok@1 unet/w@1"],
            ["", "final/w@1", "", "NoMarker"],
            ["1/ok@1", "2/w@2", "", "NoMarker"],
            ["last/ok@1", "best/ok@2 last/ok@2", "best/ok@2 last/ok@3", "best/ok@2 last/ok@1"],
        ],
    );
    check(
        Some("w/ok"),
        &[["", "a/c/x@1 a/w/ok@1 b/ok@1", "", "a/c/x@1 a/w/ok@1 b/ok@1"], ["", "a/ok@1", "", "NoMarker"]],
    );
}

#[test]
fn other_files_are_stored_when_they_settle_and_hold_back_no_save() {
    check(
        Some("ok"),
        &[
            ["", "1/ok@1 final/w@2 runs/x@1", "", "1/ok@1 final/w@2 runs/x@1"],
            ["", "1/ok@1 m.json@1", "1/ok@1 m.json@2", "1/ok@1"],
            ["1/ok@1 m.json@1", "2/ok@2 m.json@2", "2/ok@2 m.json@3", "2/ok@2 m.json@1"],
            ["1/ok@1", "1/ok@1 final/w@2", "", "1/ok@1 final/w@2"],
            // The pointer proves that its save is complete, and is stored as it was read.
            ["", "1/ok@1 latest@1=1", "2/ok@2 latest@2=2", "2/ok@2 latest@2"],
            ["1/ok@1 latest@1", "1/ok@1 2/ok@2 3/w@3 latest@3=3", "", "1/ok@1 2/ok@2 latest@1"],
        ],
    );
}

#[test]
fn common_trainers_need_no_marker_and_no_settling() {
    let rows = [
        [
            "checkpoint-1/m@1 checkpoint-1/trainer_state.json@1 checkpoint-2/m@2",
            "checkpoint-1/m@1 checkpoint-1/trainer_state.json@1",
        ],
        ["s/random_states_0.pkl@1", "s/random_states_0.pkl@1"],
        ["v/epoch=0.ckpt@1 v/epoch=1.ckpt@2! v/last.ckpt@1", "v/epoch=0.ckpt@1 v/last.ckpt@1"],
        ["step-1/.metadata@1 step-1/a.distcp@1 step-2/a.distcp@2", "step-1/.metadata@1 step-1/a.distcp@1"],
        ["a/0_model_states.pt@1 b/0_model_states.pt@3 latest@2=a", "a/0_model_states.pt@1 latest@2"],
        [
            "iter_01/m@1 iter_02/m@3 latest_checkpointed_iteration.txt@2=1",
            "iter_01/m@1 latest_checkpointed_iteration.txt@2",
        ],
        [
            "1/_CHECKPOINT_METADATA@1 2.orbax-checkpoint-tmp/_CHECKPOINT_METADATA@2",
            "1/_CHECKPOINT_METADATA@1",
        ],
        [
            "step=1/w/.metadata@1 step=2-unfinished@2 step=2/w/.metadata@2",
            "step=1/w/.metadata@1 step=2-unfinished@2",
        ],
    ];
    for [folder, verdict] in rows {
        check(None, &[["", "", folder, verdict]]);
        check_end(None, Evidence::Killed, &[["", folder, verdict]]);
    }
}

#[test]
fn a_save_is_whole_or_absent() {
    let nemo = "step=1/context/io@1 step=1/weights/.metadata@2";
    let first = "checkpoint-1/pytorch_model_fsdp_0/.metadata@1";
    let nested = "checkpoint-1/global_step1/0_model_states.pt@1 checkpoint-1/latest@1=global_step1";
    check(Some(".metadata"), &[["", &format!("{nemo} step=2/context/io@3"), "", nemo]]);
    check(
        None,
        &[
            ["", "step-1/model/.metadata@1 step-1/optimizer/a.distcp@2", "", "Unfinished(step-1)"],
            ["", first, "", "Unfinished(checkpoint-1)"],
            ["", &format!("{nested} checkpoint-1/training_args.bin@1"), "", "Unfinished(checkpoint-1)"],
            ["", "1/a/.metadata@1 1/b/.metadata@1 2/a/.metadata@2", "", "1/a/.metadata@1 1/b/.metadata@1"],
            // The Trainer removes its only save before it writes the next.
            ["checkpoint-1/trainer_state.json@1", "checkpoint-2/m@2 notes@2", "", "Unfinished(checkpoint-2)"],
            [
                "",
                "run/checkpoint-1/trainer_state.json@1 run/checkpoint-2/m@3 run/trainer_state.json@2",
                "",
                "run/checkpoint-1/trainer_state.json@1 run/trainer_state.json@2",
            ],
        ],
    );
}

#[test]
fn a_save_that_is_being_overwritten_keeps_its_stored_version() {
    let sharded = |folder: &str, model: u32| {
        format!(
            "{folder}optimizer_0/.metadata@1 {folder}pytorch_model_fsdp_0/.metadata@{model} {folder}random_states_0.pkl@1"
        )
    };
    let rows = [
        [
            sharded("last/", 1),
            sharded("last/", 2),
            "Changing(last/pytorch_model_fsdp_0/.metadata)".to_owned(),
        ],
        [sharded("", 1), sharded("", 2), "Changing(pytorch_model_fsdp_0/.metadata)".to_owned()],
        ["a/.metadata@1 a/x.distcp@1", "a/.metadata@1 a/x.distcp@2", "Changing(a/x.distcp)"]
            .map(str::to_owned),
        ["last-v1.ckpt@1", "epoch=5.ckpt@8 last-v1.ckpt@9!", "Changing(last-v1.ckpt)"].map(str::to_owned),
        [
            "s/model.safetensors@1 s/random_states_0.pkl@3",
            "s/model.safetensors@4 s/random_states_0.pkl@3",
            "Changing(s/model.safetensors)",
        ]
        .map(str::to_owned),
        ["s/.metadata@2 s/meta.pt@3", "s/.metadata@5 s/meta.pt@3", "Changing(s/.metadata)"]
            .map(str::to_owned),
    ];
    for [stored, now, verdict] in &rows {
        check_end(None, Evidence::Killed, &[[stored, now, verdict]]);
        check_end(None, Evidence::Orderly, &[[stored, now, verdict]]);
    }
    check(
        None,
        &[
            [&rows[0][0], &rows[0][1], "", &rows[0][2]],
            ["", "copy/.metadata@1 copy/x.distcp@2", "", "copy/.metadata@1 copy/x.distcp@2"],
        ],
    );
}

#[test]
fn lightnings_last_save_is_stored_with_the_best_one_that_it_names() {
    let stored = "epoch=0.ckpt@1 last.ckpt@2";
    let between = "epoch=1.ckpt@3 last.ckpt@2";
    let after = "epoch=1.ckpt@3 last.ckpt@4";
    check(None, &[[stored, stored, between, "Changing(epoch=1.ckpt)"], [stored, between, after, after]]);
    check_end(
        None,
        Evidence::Killed,
        &[
            [stored, between, "Changing(epoch=1.ckpt)"],
            [
                "epoch=0.ckpt/.metadata@1 last.ckpt/.metadata@2",
                "epoch=1.ckpt/.metadata@3 last.ckpt/.metadata@2 last.ckpt/a.distcp@4",
                "Changing(last.ckpt/a.distcp)",
            ],
        ],
    );
}

#[test]
fn a_pause_within_the_trainers_first_save_makes_no_checkpoint() {
    let shard = "checkpoint-5/model-1-of-2.safetensors";
    let indexed = format!("{shard}@1 checkpoint-5/model.safetensors.index.json@2");
    check(
        None,
        &[
            ["", "checkpoint-5/model.safetensors@2!", "", "Changing(checkpoint-5/model.safetensors)"],
            ["", &format!("{shard}@1"), "", &format!("Changing({shard})")],
            ["", &indexed, "", &indexed],
        ],
    );
}

#[test]
fn files_that_belong_to_a_save_come_with_it() {
    let megatron = "iter_2/m@2 latest_checkpointed_iteration.txt@4=2 latest_train_state.pt@3";
    let seeds =
        "1/checkpoint-5/trainer_state.json@1 1/trainer_state.json@1 2/checkpoint-5/trainer_state.json@2";
    let nemo = "step=1-last/.metadata@1 step=1-last-unfinished@3 step=2-last/.metadata@2";
    let linked = "epoch=1.ckpt/.metadata@2 last.ckpt@3=epoch=1.ckpt";
    check(
        None,
        &[
            ["", "", megatron, &megatron.replace("=2", "")],
            ["", seeds, "", seeds],
            ["step=1-last/.metadata@1", "", nemo, nemo],
            ["epoch=0.ckpt/.metadata@1 last.ckpt@1", "", linked, "epoch=1.ckpt/.metadata@2 last.ckpt@3"],
        ],
    );
}

#[test]
fn a_gang_merges_what_its_ranks_wrote() {
    check(
        None,
        &[
            ["r0@1 r1@1", "r0@2 r1@1 | r0@1 r1@2", "", "r0@2 r1@2"],
            // The last member's clock was ahead.
            ["r0@9 r1@9", "r0@2 r1@9 | r0@9 r1@2", "", "r0@2 r1@2"],
            ["1/w@1", "2/w@2 | 1/w@1", "", "2/w@2"],
            ["1/w@1", "2/w@2 | 1/w@1 1/x@2", "", "1/x@2 2/w@2"],
            ["", "a@2 | a/w@1", "", "a@2"],
        ],
    );
    check(
        Some("ok"),
        &[
            ["", "2/ok@2 2/r0@2 | 1/r1@1 2/r1@2", "", "2/ok@2 2/r0@2 2/r1@2"],
            ["", "1/ok@1 2/ok@2 | 1/r1@1", "", "1/ok@1 1/r1@1"],
        ],
    );
}

#[test]
fn a_gang_waits_for_one_unsettled_pod() {
    check(
        None,
        &[
            ["", "r0@1 | r1@1", "r0@1 | r1@2", "Changing(r1)"],
            ["", "", "1/.metadata@1 | 1/r1@2", "Changing(1/r1)"],
        ],
    );
}

#[test]
fn a_part_that_changed_during_its_upload_is_not_stored() {
    for (marker, before, unsent, after, verdict) in [
        (None, "a@2 b@1", "", "a@2 b@3", "Changing(a)"),
        (None, "a@1", "", "a@1 b@2", "Changing(a)"),
        (None, "e=1.ckpt@3 last.ckpt@2", "", "e=1.ckpt@3 last.ckpt@4", "Changing(e=1.ckpt)"),
        (None, "e=1.ckpt@3", "", "e=1.ckpt@3 last.ckpt@4", "Changing(e=1.ckpt)"),
        (None, "e=1.ckpt@3 last.ckpt@4", "", "e=2.ckpt@5 last.ckpt@6", "e=1.ckpt@3 last.ckpt@4"),
        (Some("ok"), "1/ok@1 2/ok@2", "", "3/ok@3", "1/ok@1 2/ok@2"),
        (Some("ok"), "1/ok@1 2/ok@2", "1/ok", "2/ok@2 3/ok@3", "2/ok@2"),
        (Some("ok"), "1/ok@1 2/ok@2", "", "1/ok@1 2/ok@2 2/w@3", "1/ok@1"),
        (Some("ok"), "1/ok@1 notes@1", "notes", "1/ok@1 notes@2", "1/ok@1"),
        (Some("ok"), "1/ok@1 2/ok@2 latest@2=2", "2/ok", "3/ok@3 latest@3=3", "Changing(2/ok)"),
    ] {
        let mut watch = Watch::new(marker, "");
        watch.look(before);
        let first = watch.look(before);
        let chosen = watch.judge.choose(&first, Evidence::Running(watch.now)).unwrap();
        let later = watch.look(after);
        let confirmed = watch.judge.confirm(&first, &chosen, &BTreeSet::from([unsent.into()]), &later);
        assert_eq!(shown(confirmed), verdict, "{before} -> {after}");
    }
}

#[test]
fn a_killed_program_leaves_a_checkpoint_only_with_a_new_marker() {
    let old = "1/ok@1 1/w@1";
    check_end(None, Evidence::Killed, &[[old, "1/ok@3 1/w@2", "Changing(1/ok)"]]);
    check_end(
        Some("ok"),
        Evidence::Killed,
        &[
            [old, "2/ok@3 2/w@2 3/w@4", "2/ok@3 2/w@2"],
            [old, "2/ok@2 2/w@3", "Changing(2/w)"],
            [old, "1/ok@1 1/w@2", "Changing(1/w)"],
            [old, "2/ok@3 2/w@2 latest@4=2", "2/ok@3 2/w@2 latest@4"],
            // It was killed while it removed the old save.
            [old, "1/ok@1 2/ok@3 2/w@2", "1/ok@1 1/w@1 2/ok@3 2/w@2"],
            [old, "2/ok@3 2/w@2 early@2 late@4", "2/ok@3 2/w@2 early@2"],
        ],
    );
}

#[test]
fn a_save_that_lacks_the_last_file_of_a_rank_is_not_kept() {
    let old = "checkpoint-1/rng_1.pth@1 checkpoint-1/trainer_state.json@1";
    check_end(
        None,
        Evidence::Killed,
        &[
            [old, "checkpoint-2/trainer_state.json@2", "Changing(checkpoint-2/trainer_state.json)"],
            [
                old,
                "checkpoint-2/rng_1.pth@3! checkpoint-2/trainer_state.json@2",
                "Changing(checkpoint-2/rng_1.pth)",
            ],
            [
                old,
                "checkpoint-2/rng_1.pth@3 checkpoint-2/trainer_state.json@2",
                "checkpoint-2/rng_1.pth@3 checkpoint-2/trainer_state.json@2",
            ],
            ["last.ckpt@1", "epoch=1.ckpt@2 last.ckpt@3!", "Changing(last.ckpt)"],
        ],
    );
}

#[test]
fn a_program_that_handles_the_signal_keeps_an_unmarked_save() {
    check_end(
        None,
        Evidence::Orderly,
        &[
            ["w@1", "w@2", "w@2"],
            ["w.pt@1", "w.pt@2!", "Changing(w.pt)"],
            // A launcher has handled the signal, and ended a Trainer within its first save.
            ["", "checkpoint-1/config.json@1", "Changing(checkpoint-1/config.json)"],
            ["checkpoint-1/w@1", "checkpoint-2/w@2", "checkpoint-2/w@2"],
        ],
    );
    check_end(None, Evidence::CleanExit, &[["", "checkpoint-1/w@1", "checkpoint-1/w@1"]]);
    check_end(Some("ok"), Evidence::Orderly, &[["1/ok@1", "1/ok@1 2/w@2", "NoMarker"]]);
}

#[test]
fn a_success_stores_the_whole_folder() {
    let all = "1/ok@1 2/w@2 final/w@3 train.log@3";
    check_end(
        Some("ok"),
        Evidence::Finished,
        &[["", all, all], ["1/ok@1", "1/ok@1", "1/ok@1"], ["1/ok@1", "", "NothingNew"]],
    );
}

#[test]
fn mutants_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("only_the_first_rank_settles", a_gang_waits_for_one_unsettled_pod),
        ("changed_folders_are_stored", a_part_that_changed_during_its_upload_is_not_stored),
        ("parts_of_a_save_are_judged_apart", a_save_is_whole_or_absent),
        ("cut_off_files_are_stored", a_save_that_lacks_the_last_file_of_a_rank_is_not_kept),
    ]);
}
