//! The merge and the judge. A folder is written as `NAME@SECOND` for each file, and `|` separates the pods.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_files::live::{Listed, Listing};
use muster_files::{Content, Entry};

use super::judge::{Evidence, Judge, Obstacle, Part};
use super::merge::{Contents, merge};

const SETTLE: Duration = Duration::from_secs(10);

struct Watch {
    judge: Judge,
    restored: Contents,
    now: Instant,
}

fn listing(text: &str) -> Listing {
    let mut entries = BTreeMap::new();
    for (name, second) in text.split_whitespace().map(|word| word.split_once('@').unwrap()) {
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

fn shown(verdict: Result<Vec<Part>, Obstacle>) -> String {
    let parts = match verdict {
        Ok(parts) => parts,
        Err(obstacle) => return format!("{obstacle:?}").replace('"', ""),
    };
    let files = parts.iter().flat_map(|part| &part.entries).filter(|held| !held.is_folder());
    Vec::from_iter(files.map(|held| format!("{}@{}", held.entry().name.display(), held.entry().seconds)))
        .join(" ")
}

impl Watch {
    fn new(marker: Option<&str>, restored: &str) -> Watch {
        let restored = Contents::of(listing(restored).entries.into_iter().map(|listed| listed.entry));
        let mut judge = Judge::new(marker.map(Into::into), SETTLE);
        judge.stored = restored.clone();
        Watch { judge, restored, now: Instant::now() }
    }

    fn look(&mut self, pods: &str) -> Vec<Part> {
        self.now += SETTLE;
        let listings: Vec<Listing> = pods.split('|').map(listing).collect();
        let merged = merge(&Vec::from_iter(listings.iter().map(|listing| (listing, &self.restored))));
        self.judge.look(merged, self.now)
    }

    fn choose(&mut self, first: &str, second: &str) -> Result<Vec<Part>, Obstacle> {
        self.look(first);
        let parts = self.look(second);
        self.judge.choose(&parts, Evidence::Settled(self.now))
    }
}

/// Each row has the restored folder, two looks, and the verdict.
#[track_caller]
fn check(marker: Option<&str>, rows: &[[&str; 4]]) {
    for [restored, first, second, verdict] in rows {
        let second = if second.is_empty() { first } else { second };
        assert_eq!(
            shown(Watch::new(marker, restored).choose(first, second)),
            *verdict,
            "{first} -> {second}"
        );
    }
}

#[test]
fn a_folder_is_stored_once_all_but_its_logs_have_settled() {
    check(
        None,
        &[
            ["", "w@1", "", "w@1"],
            ["", "w@1", "w@2", "Changing(w)"],
            ["", "a@1 w@1", "w@1", "Changing(w)"],
            ["", "events.out.tfevents.1@1 w@1", "events.out.tfevents.1@2 w@1", "events.out.tfevents.1@2 w@1"],
            ["", "lightning_logs/w@1", "lightning_logs/w@2", "Changing(lightning_logs/w)"],
            ["w@1", "w@1 train.log@5", "", "NothingNew"],
            ["w@1", "", "", "NothingNew"],
        ],
    );
}

#[test]
fn subfolders_are_judged_one_by_one() {
    check(
        Some("ok"),
        &[
            ["", "1/ok@1 1/w@1 2/w@2", "", "1/ok@1 1/w@1"],
            ["", "1/ok@1 2/ok@2 2/w@2", "1/ok@1 2/ok@2 2/w@3", "1/ok@1"],
            ["", "run/1/ok@1 run/2/w@2", "", "run/1/ok@1"],
            ["", "ok@1 unet/w@1", "", "ok@1 unet/w@1"],
            ["", "1/ok@1 latest@1", "1/ok@1 latest@2", "Changing(latest)"],
            ["1/ok@1", "2/w@2", "", "NoMarker"],
            ["last/ok@1", "best/ok@2 last/ok@2", "best/ok@2 last/ok@3", "Changing(last/ok)"],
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
    check(Some("ok"), &[["", "2/ok@2 2/r0@2 | 1/r1@1 2/r1@2", "", "2/ok@2 2/r0@2 2/r1@2"]]);
}

#[test]
fn a_gang_waits_for_one_unsettled_pod() {
    check(None, &[["", "r0@1 | r1@1", "r0@1 | r1@2", "Changing(r1)"]]);
}

#[test]
fn a_part_that_changed_during_its_upload_is_not_stored() {
    for (marker, before, after, verdict) in [
        (None, "a@1 b@1", "a@2 b@1", "Changing(a)"),
        (None, "a@1", "a@1 b@2", "Changing(b)"),
        (Some("ok"), "1/ok@1 2/ok@2", "2/ok@2 3/ok@3", "2/ok@2"),
        (Some("ok"), "1/ok@1 2/ok@2", "1/ok@1 2/ok@2 2/w@3", "1/ok@1"),
    ] {
        let mut watch = Watch::new(marker, "");
        let sent = watch.choose(before, before).unwrap();
        let later = watch.look(after);
        assert_eq!(shown(watch.judge.confirm(sent, &later)), verdict, "{before} -> {after}");
    }
}

#[test]
fn a_killed_program_leaves_a_checkpoint_only_with_a_new_marker() {
    for (marker, folder, verdict) in [
        (None, "1/ok@3 1/w@2", "Changing(1/ok)"),
        (Some("ok"), "2/ok@3 2/w@2 3/w@4", "2/ok@3 2/w@2"),
        (Some("ok"), "2/ok@2 2/w@3", "Changing(2/w)"),
        (Some("ok"), "1/ok@1 1/w@2", "Changing(1/w)"),
    ] {
        let mut watch = Watch::new(marker, "1/ok@1 1/w@1");
        let parts = watch.look(folder);
        assert_eq!(shown(watch.judge.choose(&parts, Evidence::NewMarker)), verdict, "{folder}");
    }
}

#[test]
fn mutants_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("only_the_first_rank_settles", a_gang_waits_for_one_unsettled_pod),
        ("changed_folders_are_stored", a_part_that_changed_during_its_upload_is_not_stored),
    ]);
}
