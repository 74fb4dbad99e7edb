//! The room that an upload finds. Each letter is a pack of 1 MiB.

use std::collections::{BTreeMap, BTreeSet};

use muster_core::{RestoreError, State};
use muster_model::*;
use muster_store::{Arrival, Limit, Limits, PackSizes, Usage, spare_trees};

const MIB: u64 = 1 << 20;
const LIMITS: Limits = Limits { quota_bytes: 4 * MIB, cap_bytes: 6 * MIB };

/// A stored tree: its namespace, its role and its packs.
type Stored = (&'static str, Role, &'static str);

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Unused,
    InTemplate,
    Outputs,
    /// The outputs that the upload replaces.
    Replaced,
    /// Another open upload.
    Open,
}

use Role::{InTemplate, Open, Outputs, Replaced, Unused};

fn packs(letters: &str) -> PackSizes {
    letters.bytes().map(|letter| (ContentDigest([letter; 32]), MIB)).collect()
}

/// Returns a tree whose name is its packs. A later `position` means a later last use.
fn tree(stored: Stored, position: u8) -> Object {
    let (namespace, role, letters) = stored;
    let output = Output {
        job: Key::job(namespace, "train"),
        job_uid: Uid(1),
        epoch: Epoch(1),
        member: MemberName::new("site"),
        slot: "0".into(),
        pod: "train-0".into(),
        exit_code: None,
        inputs: Added::default(),
        details: Added::default(),
    };
    let tree = Tree {
        purpose: if matches!(role, Outputs | Replaced) {
            TreePurpose::Output(output)
        } else {
            TreePurpose::Folder
        },
        root: (role != Open).then_some(ContentDigest([position; 32])),
        bytes: letters.len() as u64 * MIB,
        places: Vec::new(),
        keep: DurationMs::HOUR,
        expires: TimeMs(DurationMs::HOUR.0 + u64::from(position)),
        source: muster_model::Added::default(),
    };
    let meta = Meta::new(Uid(position.into()), TimeMs(0));
    let key = Key::new(kinds::TREE, namespace, letters);
    Object { key, meta, document: Document::default(), status: Status::Tree(tree.into()) }
}

fn state_with(objects: &[Object]) -> State {
    let mut header = State::new(1).header();
    // A snapshot is the shortest way to a state with outputs. It needs the digest that its objects give.
    if let Err(RestoreError::DigestDiffers { found, .. }) = State::restore(&header, objects.iter().cloned()) {
        header.digest = found;
    }
    State::restore(&header, objects.iter().cloned()).unwrap()
}

/// Returns the trees that give way to an upload of the namespace `own`.
fn decide(stored: &[Stored], upload: &'static str) -> Result<Vec<String>, Limit> {
    let all: Vec<Stored> = stored.iter().copied().chain([("own", Open, upload)]).collect();
    let objects: Vec<Object> =
        all.iter().zip(1..).map(|(stored, position)| tree(*stored, position)).collect();
    let keys_of = |wanted: Role| {
        let pairs = all.iter().zip(&objects).filter(move |((_, role, _), _)| *role == wanted);
        pairs.map(|(_, object)| object.key.clone())
    };
    let state = state_with(&objects);
    let upload = &objects[stored.len()].key;

    let mut usage = Usage::default();
    for namespace in LIMITS.namespaces_to_measure(&state, upload) {
        for (key, root) in usage.unmeasured(&state, &namespace) {
            let sizes = packs(&key.name);
            usage.measure(key, root, &sizes);
        }
    }
    let offered: BTreeMap<Key, PackSizes> =
        keys_of(Open).map(|key| (key.clone(), packs(&key.name))).collect();
    let replaced = keys_of(Replaced).next();
    let arrival = Arrival { upload, replaces: replaced.as_ref(), offered: &offered };
    let spare = spare_trees(&state, &BTreeSet::from_iter(keys_of(InTemplate)), &TreePurpose::Folder);
    let removals = usage.make_room(&state, LIMITS, &arrival, &spare).map_err(|shortage| shortage.limit)?;
    Ok(removals.iter().map(|key| key.name.to_string()).collect())
}

#[track_caller]
fn check(stored: &[Stored], upload: &'static str, expected: Result<&[&str], Limit>) {
    let expected = expected.map(|names| names.iter().map(ToString::to_string).collect());
    assert_eq!(decide(stored, upload), expected);
}

#[test]
fn shared_packs_count_once_in_their_namespace() {
    check(&[("own", Outputs, "abc"), ("own", Outputs, "ab")], "abcd", Ok(&[]));
    check(&[("own", Outputs, "abc")], "abde", Err(Limit::Quota));
    check(&[("own", Open, "abc")], "abcd", Ok(&[]));
    check(&[("own", Open, "abc")], "de", Err(Limit::Quota));
    check(&[("other", Outputs, "abcd")], "abc", Err(Limit::Cap));
}

#[test]
fn a_replacement_needs_room_only_for_the_difference() {
    check(&[("own", Replaced, "abc")], "defg", Ok(&[]));
    // Another tree keeps a pack of the replaced one.
    check(&[("own", Replaced, "abc"), ("own", Outputs, "a")], "defg", Err(Limit::Quota));
    check(&[("own", Replaced, "abc"), ("own", Outputs, "x")], "abcd", Err(Limit::Quota));
}

#[test]
fn unused_folders_give_way_from_the_oldest() {
    check(&[("own", Unused, "z"), ("own", Unused, "b"), ("own", Unused, "c")], "de", Ok(&["z"]));
    check(&[("own", Unused, "ab"), ("own", Unused, "ac")], "def", Ok(&["ab", "ac"]));
    check(&[("other", Unused, "ab"), ("own", Unused, "c"), ("other", Outputs, "de")], "fg", Ok(&["c"]));
    check(&[("other", Unused, "ab"), ("other", Outputs, "de")], "fgh", Ok(&["ab"]));
    check(&[("other", Unused, "a"), ("own", Outputs, "bcd")], "ef", Err(Limit::Quota));
}

#[test]
fn outputs_and_the_folders_of_templates_never_give_way() {
    check(&[("own", Outputs, "ab"), ("own", InTemplate, "cd")], "e", Err(Limit::Quota));
}

#[test]
fn the_quota_limits_the_number_of_trees_that_share_everything() {
    let mut objects: Vec<Object> = Vec::new();
    let mut usage = Usage::default();
    for number in 0..64 {
        let mut object = tree(("own", Outputs, "a"), number);
        object.key = Key::new(kinds::TREE, "own", &number.to_string());
        usage.measure(object.key.clone(), ContentDigest([number; 32]), &packs("a"));
        objects.push(object);
    }
    let arrival = Arrival { upload: &Key::upload("own", "new"), replaces: None, offered: &BTreeMap::new() };
    assert!(usage.make_room(&state_with(&objects), LIMITS, &arrival, &[]).is_err());

    let state = state_with(&objects[1..]);
    assert_eq!(usage.unmeasured(&state, "own"), []);
    assert_eq!(usage.make_room(&state, LIMITS, &arrival, &[]), Ok(Vec::new()));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_the_quota_are_caught() {
    mutants::assert_each_is_caught(&[
        ("shared_packs_count_twice", shared_packs_count_once_in_their_namespace as fn()),
        ("outputs_give_way", outputs_and_the_folders_of_templates_never_give_way),
    ]);
}
