//! An arbitrary backup. Its verdict must not depend on how it is read, and no snapshot may crash the reader.
//!
//! The input is read as a file, and also as the snapshot after a label with its right hash.

#![no_main]

use muster_controller::backup::{Backup, Check};
use muster_files::Pack;

fn is_valid(file: &[u8], part_bytes: usize) -> bool {
    let mut check = Check::default();
    file.chunks(part_bytes).all(|part| check.take(part).is_ok()) && check.finish().is_ok()
}

fn with_label(snapshot: &[u8], records: &[u8]) -> Vec<u8> {
    let hash = Pack::of(snapshot).digest.to_string().replace("sha256:", "");
    let origin = r#""format":"muster-backup","version":2,"writtenBy":"","clusterId":"1","applied":1,"revision":1,"time":"""#;
    let sizes = format!(r#""bytes":{},"storeBytes":{}"#, snapshot.len(), records.len());
    let label = format!("{{{origin},{sizes},\"sha256\":\"{hash}\"}}\n");
    [label.as_bytes(), snapshot, records].concat()
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    for file in [input.to_vec(), with_label(input, &[]), with_label(&[], input)] {
        let is_whole = is_valid(&file, usize::MAX);
        assert_eq!(is_valid(&file, 7), is_whole);
        if is_whole {
            let saved = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&saved, &file).unwrap();
            let _ = Backup::read(saved.path());
        }
    }
});
