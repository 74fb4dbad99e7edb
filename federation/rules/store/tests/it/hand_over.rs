//! When a leader without room hands over, and to whom.

use muster_model::TimeMs;
use muster_store::{Candidate, HandOver, ROOM_BYTES_MIN, successor};

fn at(term: u64, seconds: u64) -> HandOver {
    HandOver { term, time: TimeMs(seconds * 1_000) }
}

fn with_room(id: u64, mib: u64) -> Candidate {
    Candidate { id, room_bytes: mib << 20, has_all_trees: true, has_wrong_clock: false }
}

#[test]
fn leaders_without_room_hand_over_at_most_every_ten_minutes() {
    for (case, room_bytes, last, is_due) in [
        ("it has room", ROOM_BYTES_MIN, None, false),
        ("the first time", ROOM_BYTES_MIN - 1, None, true),
        ("soon after another leader", 0, Some(at(6, 401)), false),
        ("ten minutes after another leader", 0, Some(at(6, 400)), true),
        ("soon after its own failed try", 0, Some(at(7, 941)), false),
        ("a minute after its own failed try", 0, Some(at(7, 940)), true),
        ("the last leader's clock was a little ahead", 0, Some(at(6, 1_005)), false),
        ("the last leader's clock was far ahead", 0, Some(at(6, 90_000)), true),
    ] {
        assert_eq!(at(7, 1_000).is_due(room_bytes, last), is_due, "{case}");
    }
}

#[test]
fn the_successor_has_room_and_can_lead() {
    let behind = Candidate { has_all_trees: false, ..with_room(3, 900) };
    let wrong_clock = Candidate { has_wrong_clock: true, ..with_room(3, 900) };
    for (candidates, expected) in [
        ([with_room(2, 0), with_room(3, 31)], None),
        ([with_room(2, 900), with_room(3, 32)], Some(2)),
        ([with_room(2, 32), behind], Some(2)),
        ([with_room(2, 0), behind], Some(3)),
        ([with_room(2, 0), wrong_clock], None),
    ] {
        assert_eq!(successor(&candidates), expected, "{candidates:?}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_the_hand_over_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("full_leaders_take_turns", leaders_without_room_hand_over_at_most_every_ten_minutes as fn()),
        ("successor_has_no_room", the_successor_has_room_and_can_lead),
    ]);
}
