//! Stores the faults of one host on disk: one file each, written atomically and synced before and after the rename.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::clock::Moment;
use crate::record::FaultRecord;

/// File name suffix of a record.
const SUFFIX: &str = ".fault.json";

/// The folder could not be used.
#[derive(Debug, thiserror::Error)]
#[error("faults in {}", path.display())]
pub struct FolderError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

/// A folder of records.
#[derive(Clone, Debug)]
pub struct FaultFolder {
    path: PathBuf,
}

impl FaultFolder {
    /// Opens the `faults` folder in a state folder, creating it if needed.
    ///
    /// # Errors
    /// The folder cannot be created.
    pub fn open(state: &Path) -> Result<FaultFolder, FolderError> {
        FaultFolder::at(&state.join("faults"))
    }

    /// Opens the folder at `path`, creating it if needed.
    ///
    /// # Errors
    /// The folder cannot be created.
    pub fn at(path: &Path) -> Result<FaultFolder, FolderError> {
        let folder = FaultFolder { path: path.to_owned() };
        fs::create_dir_all(path).map_err(|error| folder.error(error))?;
        Ok(folder)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes a record; when this returns it is on disk.
    ///
    /// # Errors
    /// The record may not be on disk, so the fault must not be injected.
    pub fn store(&self, record: &FaultRecord) -> Result<(), FolderError> {
        let write = || {
            let temporary = self.path.join(format!("{}.tmp", record.id));
            let mut file = OpenOptions::new().write(true).create(true).truncate(true).open(&temporary)?;
            file.write_all(&serde_json::to_vec(record)?)?;
            file.sync_all()?;
            fs::rename(&temporary, self.file(&record.id))?;
            File::open(&self.path)?.sync_all()
        };
        write().map_err(|error| self.error(error))
    }

    /// Removes a record. A missing record is not an error.
    ///
    /// # Errors
    /// The record may still be on disk.
    pub fn remove(&self, id: &str) -> Result<(), FolderError> {
        let removed = match fs::remove_file(self.file(id)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => File::open(&self.path).and_then(|folder| folder.sync_all()),
        };
        removed.map_err(|error| self.error(error))
    }

    /// Returns the record of the fault `id`, if any.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn get(&self, id: &str) -> Result<Option<FaultRecord>, FolderError> {
        Ok(self.all()?.into_iter().find(|record| record.id == id))
    }

    /// Returns all records. An unreadable record is deleted with a warning: its meaning is unknown, and a fault is only
    /// in effect while something maintains it.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn all(&self) -> Result<Vec<FaultRecord>, FolderError> {
        let mut records = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(|error| self.error(error))? {
            let path = entry.map_err(|error| self.error(error))?.path();
            if !path.to_string_lossy().ends_with(SUFFIX) {
                continue;
            }
            match fs::read(&path).map_err(|error| error.to_string()).and_then(|bytes| parsed(&bytes)) {
                Ok(record) => records.push(record),
                Err(reason) => {
                    tracing::warn!(file = %path.display(), reason, "a fault's record is not readable; removed");
                    fs::remove_file(&path).map_err(|error| self.error(error))?;
                }
            }
        }
        records.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(records)
    }

    /// Returns the faults that are still in effect `slack_ms` after their deadline. There must be none.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn residue(&self, now: &Moment, slack_ms: u64) -> Result<Vec<FaultRecord>, FolderError> {
        Ok(self.all()?.into_iter().filter(|record| record.is_residue(now, slack_ms)).collect())
    }

    fn file(&self, id: &str) -> PathBuf {
        self.path.join(format!("{id}{SUFFIX}"))
    }

    pub(crate) fn error(&self, source: io::Error) -> FolderError {
        FolderError { path: self.path.clone(), source }
    }
}

fn parsed(bytes: &[u8]) -> Result<FaultRecord, String> {
    let record: FaultRecord = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if record.kind().is_none() || record.uid().is_none() || record.options().is_none() {
        return Err("unknown kind, or malformed uid or options".to_owned());
    }
    Ok(record)
}

#[cfg(test)]
mod tests {
    use muster_model::{Added, DurationMs, FaultKind, FaultOrder, TimeMs, Uid};

    use super::*;

    fn record(id: &str, now: &Moment, left_ms: u64) -> FaultRecord {
        let order = FaultOrder {
            id: id.into(),
            uid: Uid(7),
            kind: FaultKind::Partition,
            options: Added::default(),
            wanted: true,
            left: DurationMs(left_ms),
            expires: TimeMs(u64::MAX),
        };
        FaultRecord::new(&order, now)
    }

    #[test]
    fn what_was_stored_is_there_for_the_next_process() {
        let state = tempfile::tempdir().unwrap();
        let now = Moment::now().unwrap();
        let folder = FaultFolder::open(state.path()).unwrap();
        let (a, b) = (record("a", &now, 5_000), record("b", &now, 0));
        folder.store(&b).unwrap();
        folder.store(&a).unwrap();
        let again = FaultFolder::open(state.path()).unwrap();
        assert_eq!(again.all().unwrap(), [a, b.clone()]);
        assert_eq!(again.residue(&now, 0).unwrap(), std::slice::from_ref(&b));
        let done = b.ended(TimeMs(1));
        again.store(&done).unwrap();
        assert_eq!(folder.residue(&now, 0).unwrap(), []);
        folder.remove("a").unwrap();
        folder.remove("a").unwrap();
        assert_eq!(again.all().unwrap(), [done]);
    }

    #[test]
    fn a_record_without_options_keeps_the_released_form() {
        let released = concat!(
            r#"{"id":"f","uid":"00000000-0000-0000-0000-000000000007","kind":"partition","#,
            r#""deadline":{"boot_id":"a","boot_ms":1,"real_ms":2},"revertedMs":null}"#
        );
        assert_eq!(serde_json::to_string(&parsed(released.as_bytes()).unwrap()).unwrap(), released);
    }

    #[test]
    fn a_torn_or_strange_record_is_taken_away() {
        let state = tempfile::tempdir().unwrap();
        let folder = FaultFolder::open(state.path()).unwrap();
        let now = Moment::now().unwrap();
        folder.store(&record("good", &now, 1)).unwrap();
        let whole = fs::read(folder.file("good")).unwrap();
        fs::write(folder.file("torn"), &whole[..whole.len() / 2]).unwrap();
        fs::write(folder.file("strange"), String::from_utf8(whole).unwrap().replace("partition", "melt"))
            .unwrap();
        fs::write(folder.path().join("half.tmp"), "x").unwrap();
        let names: Vec<_> = folder.all().unwrap().into_iter().map(|record| record.id).collect();
        assert_eq!(names, ["good"]);
        assert!(!folder.file("torn").exists() && !folder.file("strange").exists());
    }
}
