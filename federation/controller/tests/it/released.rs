//! Logs and backups of released versions: every later version replays them to the same states and shows the same objects.
//!
//! ```text
//!  tests/released/COMMIT/raft          the log of a replica, without the zeros that its file is filled up with
//!                       /hub.backup    a backup of the same hub
//!                       /digests       index, revision and digest of the state after each entry
//!                       /objects.json  each object as clients saw it
//! ```
//!
//! `tests/released/record` makes log and backup. `digests` and `objects.json` are written by that release itself, with
//! `UPDATE_RELEASED=COMMIT cargo test -p muster-controller --test it`; a later version never rewrites them.

use std::fmt::Write;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use muster_consensus::log_store;
use muster_consensus::{EntryKind, LogEntry};
use muster_controller::backup::Backup;
use muster_core::State;
use muster_kubeapi::kinds::{Live, STORED, StoredKind, render, reread};
use muster_model::{Principal, kinds};
use muster_proto::log::decode_entry;
use serde_json::{Map, Value};
use tempfile::TempDir;

/// Kinds that the hub stores and does not serve as Kubernetes objects.
const INTERNAL: [&str; 7] = [
    kinds::INTERRUPTIONS,
    kinds::TERRAFORM_STATE,
    kinds::CHAOS_STOP,
    kinds::JOIN_TOKEN,
    kinds::CREDENTIAL,
    kinds::AUTHORITY,
    kinds::SEALING,
];

/// The stored files of one release.
struct Release {
    name: String,
    folder: PathBuf,
}

impl Release {
    fn all() -> Vec<Release> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
        let entries = fs::read_dir(&folder).expect("the folder").map(|entry| entry.expect("an entry").path());
        let folders = entries.filter(|path| path.is_dir());
        let name = |path: &Path| path.file_name().expect("a name").to_string_lossy().into_owned();
        let releases: Vec<_> = folders.map(|folder| Release { name: name(&folder), folder }).collect();
        assert!(!releases.is_empty(), "no release in {}", folder.display());
        releases
    }

    /// Returns a recorded file, rewriting it first if `UPDATE_RELEASED` names this release.
    fn recorded(&self, file: &str, found: &str) -> String {
        let path = self.folder.join(file);
        if std::env::var("UPDATE_RELEASED").is_ok_and(|name| name == self.name) {
            fs::write(&path, found).expect("written");
        }
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }

    /// Reads the release's log entries from copies padded to their full size.
    fn entries(&self) -> Vec<LogEntry> {
        let copy = TempDir::new().expect("a folder");
        for entry in fs::read_dir(self.folder.join("raft")).expect("the log") {
            let path = entry.expect("an entry").path();
            let to = copy.path().join(path.file_name().expect("a name"));
            fs::copy(&path, &to).expect("copied");
            if let Some(size) = segment_size(&path) {
                File::options().write(true).open(&to).and_then(|file| file.set_len(size)).expect("filled up");
            }
        }
        let found = log_store::inspect(copy.path()).expect("a log");
        found.log.unwrap_or_else(|refusal| panic!("{}: {refusal}", self.name)).entries
    }
}

/// The size of a segment as its header has it; `None` for other files.
fn segment_size(path: &Path) -> Option<u64> {
    const SIZE_AT: usize = 44;
    let bytes = fs::read(path).expect("readable");
    let size = bytes.get(SIZE_AT..SIZE_AT + 8).filter(|_| bytes.starts_with(b"mstrlog\0"))?;
    Some(u64::from_le_bytes(size.try_into().expect("8 bytes")))
}

/// Applies all entries; the text has one line for each.
fn replay(entries: &[LogEntry]) -> (State, String) {
    let (mut state, mut digests) = (State::new(0), String::new());
    for entry in entries.iter().filter(|entry| entry.kind == EntryKind::Normal && !entry.bytes.is_empty()) {
        let decoded = decode_entry(&entry.bytes).unwrap_or_else(|error| panic!("{}: {error}", entry.index));
        state.apply(&decoded);
        let (revision, digest) = (state.revision().0, state.digest());
        writeln!(digests, "{} {revision} {digest:032x}", entry.index).expect("text");
    }
    (state, digests)
}

/// Every served object by kind and name, as JSON.
fn shown(state: &State) -> Value {
    let mut shown = Map::new();
    for object in state.objects() {
        let Some(kind) = StoredKind::of(&object.key.kind) else { continue };
        let text = render::object(kind, object, &Live::default());
        shown.insert(object.key.to_string(), serde_json::from_str(&text).expect("JSON"));
    }
    shown.into()
}

/// Returns the first path at which a value of `old` is missing or different. Additions in `new` are allowed.
fn difference(old: &Value, new: &Value, at: &str) -> Option<String> {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => old.iter().find_map(|(name, value)| {
            difference(value, new.get(name).unwrap_or(&Value::Null), &format!("{at}/{name}"))
        }),
        (Value::Array(old), Value::Array(new)) if old.len() <= new.len() => old
            .iter()
            .zip(new)
            .enumerate()
            .find_map(|(index, (old, new))| difference(old, new, &format!("{at}/{index}"))),
        _ => (old != new).then(|| format!("{at}: {old} became {new}")),
    }
}

#[test]
fn logs_of_releases_give_the_same_state_after_each_entry() {
    for release in Release::all() {
        let entries = release.entries();
        let (_, digests) = replay(&entries);
        let recorded = release.recorded("digests", &digests);
        let differs = recorded.lines().zip(digests.lines()).find(|(old, new)| old != new);
        assert_eq!(differs, None, "{}: index, revision, digest", release.name);
        assert_eq!(recorded.lines().count(), digests.lines().count(), "{}", release.name);
    }
}

#[test]
fn objects_of_releases_are_shown_whole() {
    for release in Release::all() {
        let (state, _) = replay(&release.entries());
        let shown = shown(&state);
        let text = serde_json::to_string_pretty(&shown).expect("JSON") + "\n";
        let recorded = serde_json::from_str(&release.recorded("objects.json", &text)).expect("JSON");
        assert_eq!(difference(&recorded, &shown, ""), None, "{}", release.name);

        let has = |kind: &str| state.objects().any(|object| object.key.kind.as_str() == kind);
        let is_newer = |kind: &str| release.name == "9d9a8e9" && KINDS_AFTER_9D9A8E9.contains(&kind);
        let served = STORED
            .iter()
            .filter(|kind| !is_newer(kind.resource.kind))
            .map(|kind| kind.model_kind().to_string());
        let internal = INTERNAL.into_iter().filter(|kind| !is_newer(kind)).map(str::to_owned);
        let missing: Vec<String> = served.chain(internal).filter(|kind| !has(kind)).collect();
        assert_eq!(missing, Vec::<String>::new(), "{}: kinds without an object", release.name);
    }
}

/// Kinds that the first release did not have.
const KINDS_AFTER_9D9A8E9: [&str; 28] = [
    "CustomResourceDefinition",
    kinds::INTERRUPTIONS,
    "Lease",
    "Pod",
    "CertificateSigningRequest",
    "ServiceAccount",
    "PersistentVolumeClaim",
    "CronJob",
    "PodDisruptionBudget",
    "NetworkPolicy",
    "Role",
    "RoleBinding",
    "ClusterRole",
    "ClusterRoleBinding",
    "Budget",
    "SchedulingPolicy",
    "ClusterQueue",
    "Cohort",
    "LocalQueue",
    "Workload",
    "ResourceFlavor",
    "WorkloadPriorityClass",
    "PriorityClass",
    "Topology",
    "AdmissionCheck",
    "MultiKueueCluster",
    "MultiKueueConfig",
    "ProvisioningRequestConfig",
];

/// After an upgrade stored objects are read again, in the background: none of them may be refused then.
#[test]
fn objects_of_releases_are_accepted_by_this_version() {
    for release in Release::all() {
        let (state, _) = replay(&release.entries());
        for object in state.objects() {
            let Some(kind) = StoredKind::of(&object.key.kind) else { continue };
            let read = reread(kind, object, Principal::new("system:hub"));
            assert!(read.is_ok(), "{}: {}: {read:?}", release.name, object.key);
        }
    }
}

#[test]
fn backups_of_releases_are_read() {
    for release in Release::all() {
        let backup = Backup::read(&release.folder.join("hub.backup")).expect("a backup");
        let (state, _) = replay(&release.entries());
        let of_backup = shown(backup.state());
        let named = |objects: &Value| objects.as_object().expect("objects").len();
        assert!(named(&of_backup) >= 20 && named(&of_backup) <= named(&shown(&state)), "{}", release.name);
    }
}
