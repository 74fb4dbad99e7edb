//! Later releases may only add to the JSON that a release answers at `/muster/v1` and prints with `-o json`.
//!
//! ```text
//!  scenario -> recorder -> record of this build --must contain--> released/SCENARIO.txt
//!  router's source, clap's command tree -> catalog --must be named in--> released/*.txt
//! ```
//!
//! `MUSTER_BLESS=1` adds the fields of a run to the files, and never removes one. Use it for a release only, with
//! `MUSTER_EXE` naming the released executable. A route or verb that is not released yet needs a call in a scenario, and
//! its heading without fields in that scenario's file.
//!
//! A scenario must record only states that last until its next step. A field that appears by timing makes the test flaky.

mod burst;
mod catalog;
mod console;
mod faults;
mod files;
mod forecasts;
mod gateway;
mod gpu_use;
mod hub;
mod idle;
mod jobs;
mod nodes;
mod provider;
mod record;
mod recorder;
mod replicas;
mod sessions;
mod store;

use std::collections::BTreeSet;

use record::Record;

/// The names of the files in `released`.
const SCENARIOS: [&str; 14] = [
    "burst",
    "console",
    "faults",
    "files",
    "forecasts",
    "gateway",
    "gpu_use",
    "hub",
    "idle",
    "jobs",
    "nodes",
    "replicas",
    "sessions",
    "store",
];

/// Routes without a JSON answer, each with a description of its answer.
const UNRECORDED: [(&str, &str); 5] = [
    ("GET /muster/v1/backup", "streams the state as a binary file"),
    ("GET /muster/v1/history/*/*", "answers with the bytes of a segment"),
    ("GET /muster/v1/namespaces/*/trees/*/packs/*", "answers with the bytes of a pack"),
    ("GET /muster/v1/namespaces/*/trees/*/file", "answers with the bytes of a file"),
    ("GET /muster/v1/namespaces/*/pods/*/outputs/file", "answers with the bytes of a file"),
];

/// Each scenario checks that it produces all headings of its file, so a heading proves a call.
#[test]
fn scenarios_cover_every_route_and_json_verb() {
    let mut covered = BTreeSet::from(UNRECORDED.map(|(source, _)| source.to_owned()));
    for scenario in SCENARIOS {
        let text = std::fs::read_to_string(recorder::released_path(scenario)).unwrap();
        covered.extend(Record::parse(&text).sources().map(str::to_owned));
    }
    let mut existing = catalog::json_verbs();
    existing.extend(catalog::routes());

    let uncovered: Vec<_> = existing.difference(&covered).collect();
    assert!(
        uncovered.is_empty(),
        "call these in a scenario of e2e/tests/it/answers, and add their headings to its file: {uncovered:#?}"
    );
    // This direction also fails if the catalog no longer understands the router's source.
    let unknown: Vec<_> = covered.difference(&existing).collect();
    assert!(unknown.is_empty(), "the catalog does not find these released routes and verbs: {unknown:#?}");
}
