//! The renames and deletions that the pods of a gang repeat. Folders are written as in `judge_tests`.

use muster_files::live::Change;

use super::echo::{Disk, find, leftovers};
use super::judge_tests::contents;

/// Each row has the pods at the last look, the pods now, and what the second pod has to do.
#[track_caller]
fn check(rows: &[[&str; 3]]) {
    for [before, now, expected] in rows {
        let [before, all] = [before, now].map(|pods| Vec::from_iter(pods.split('|').map(contents)));
        let disks = Vec::from_iter(all.iter().zip(&before).map(|(now, before)| Disk { now, before }));
        let echo = find(&disks, |disk, folder| disk.is_unchanged(folder));
        let changes = echo.changes.iter().map(|(pod, change)| match change {
            Change::Remove(name) => format!("{pod}: rm {}", name.display()),
            Change::Rename { from, to } => format!("{pod}: mv {} {}", from.display(), to.display()),
        });
        let waits = echo.incomplete.iter().map(|save| format!("wait for {}", save.display()));
        assert_eq!(Vec::from_iter(changes.chain(waits)).join(", "), *expected, "{now}");
    }
}

#[test]
fn a_removed_save_goes_from_all_pods() {
    check(&[
        ["step-1/a@1 | step-1/b@1", " | step-1/b@1", "1: rm step-1"],
        ["step-1/a@1 | step-1/b@1", "step-1/a@1 | ", "0: rm step-1"],
        [
            " | step-1/b@1 step-2/b@2",
            "step-3/a@3 | step-1/b@1 step-2/b@2 step-3/b@3",
            "1: rm step-1, 1: rm step-2",
        ],
        [
            " | 1.orbax-checkpoint-tmp/b@1",
            "2/a@2 | 1.orbax-checkpoint-tmp/b@1 2.orbax-checkpoint-tmp/b@2",
            "1: rm 1.orbax-checkpoint-tmp, 1: mv 2.orbax-checkpoint-tmp 2",
        ],
    ]);
}

#[test]
fn what_only_one_rank_writes_stays() {
    check(&[
        [" | ", "step-1/a@1 | step-1/b@1 step-2/b@2", ""],
        [" | ", "step-1/a@1 step-2/a@2 | step-2/b@2", ""],
        [" | ", "rank0-step-2/a@2 | rank1-step-1/b@1 rank1-step-2/b@2", ""],
        ["cache/a@1 | cache/b@1", " | cache/b@1", ""],
        ["step-1/a@1 | step-1/b@1", " | step-1/b@2", ""],
        [" | ", "final/a@1 | tmp/b@1", ""],
        [" | loss=1-step=2/b@2", "loss=2-step=1/a@1 | loss=1-step=2/b@2 loss=2-step=1/b@1", ""],
    ]);
}

#[test]
fn a_renamed_save_takes_the_shards_of_all_pods() {
    check(&[
        [" | ", "checkpoint-5/a@1 | tmp-checkpoint-5/b@1", "1: mv tmp-checkpoint-5 checkpoint-5"],
        [" | ", "run/step-5/a@1 | run/step-5.tmp/b@1", "1: mv run/step-5.tmp run/step-5"],
        ["step-5/a@1 | step-5/b@1", "best/a@1 | step-5/b@1", "1: mv step-5 best"],
        [" | ", "step-5/a@1 | tmp/b@1", "wait for step-5"],
        [" | tmp/b@1", "step-5/a@1 | tmp/b@1", "1: mv tmp step-5"],
        ["last/a@1 | last/b@1", "last/a@2 | last.tmp/b@2 last/b@1", "wait for last"],
    ]);
}

#[test]
fn the_newest_save_goes_from_all_pods_if_the_trainer_removes_it_at_its_end() {
    let all = [
        "checkpoint-1/trainer_state.json@1",
        "checkpoint-1/rng_1@1 checkpoint-2/rng_1@2 checkpoint-3/trainer_state.json@3 own/checkpoint-2/w@2",
    ]
    .map(contents);
    let disks = Vec::from_iter(all.iter().map(|now| Disk { now, before: now }));
    assert_eq!(leftovers(&disks), [(1, Change::Remove("checkpoint-2".into()))]);
}
