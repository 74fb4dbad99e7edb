//! An arbitrary manifest of a dataset, as another member could offer it. Its paths must stay inside the dataset's folder.

#![no_main]

use std::path::{Component, Path};

use muster_files::dataset::Manifest;

libfuzzer_sys::fuzz_target!(|input: &str| {
    let Ok(manifest) = Manifest::read(&format!("muster-dataset 1\n{input}")) else { return };
    assert_eq!(Manifest::read(&manifest.text()).unwrap(), manifest);
    assert_eq!(manifest.places().iter().map(|(place, _)| place.bytes).sum::<u64>(), manifest.bytes());
    for (path, _) in manifest.files() {
        assert!(Path::new(path).components().all(|part| matches!(part, Component::Normal(_))), "{path:?}");
    }
});
