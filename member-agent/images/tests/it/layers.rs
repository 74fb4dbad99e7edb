//! What layers can and cannot do.

use std::fs;
use std::io::Write;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use tar::EntryType::{Char, Directory, GNULongName, Link, Regular, Symlink};

use crate::registry::layer;
use crate::{World, top_layer};

#[tokio::test]
pub async fn no_entry_reaches_the_machine() {
    let world = World::new().await;
    let machine = world.folder.path().join("machine");
    fs::create_dir(&machine).unwrap();
    fs::write(machine.join("key"), "secret").unwrap();
    let absolute = machine.to_str().unwrap();
    let hostile = layer(&[
        ("../../../machine/by-dots", Regular, 0o644, b"x"),
        (&format!("{absolute}/by-path"), Regular, 0o644, b"x"),
        ("absolute", Symlink, 0o777, absolute.as_bytes()),
        ("absolute/by-link", Regular, 0o644, b"x"),
        ("relative", Symlink, 0o777, b"../../../machine"),
        ("relative/.wh.key", Regular, 0o644, b""),
        ("file", Symlink, 0o777, format!("{absolute}/key").as_bytes()),
        ("file", Regular, 0o6755, b"replaced"),
        ("disk", Char, 0o666, b""),
    ]);
    let image = world.push_and_pull("1", &[hostile]).await.unwrap();

    assert_eq!(machine.read_dir().unwrap().count(), 1);
    assert_eq!(fs::read_to_string(machine.join("key")).unwrap(), "secret");
    let top = top_layer(&image);
    assert!(top.join("machine/by-dots").is_file() && !top.join("disk").exists());
    assert_eq!(fs::symlink_metadata(top.join("file")).unwrap().mode(), 0o100_755);
}

#[tokio::test]
pub async fn a_hard_link_cannot_name_a_file_of_the_machine() {
    let world = World::new().await;
    fs::write(world.folder.path().join("key"), "secret").unwrap();
    let refused = world.push_and_pull("1", &[layer(&[("copy", Link, 0o644, b"../../../key")])]).await;
    assert!(refused.is_err_and(|reason| reason.contains("must be a file of the same layer")));
    assert_eq!((world.count("layers"), world.count("incoming")), (0, 0));
}

#[tokio::test]
pub async fn deletions_become_marks_of_the_overlay() {
    let world = World::new().await;
    let lower = layer(&[("tmp", Directory, 0o1777, b""), ("tmp/old", Regular, 0o644, b"x")]);
    let upper = layer(&[
        ("tmp/.wh.old", Regular, 0, b""),
        ("kept", Regular, 0o644, b"x"),
        (".wh.kept", Regular, 0, b""),
    ]);
    let image = world.push_and_pull("1", &[lower.clone(), upper.clone(), upper]).await.unwrap();

    let top = top_layer(&image);
    assert!(fs::metadata(top.join("tmp/old")).unwrap().file_type().is_char_device());
    assert!(top.join("kept").is_file());
    assert_eq!(image.root.layers.len(), 2);
    assert_eq!(image.root.modes[0].mode, 0o041_777);
    let fresh =
        world.push_and_pull("2", &[lower, layer(&[(".wh..wh..opq", Regular, 0, b"")])]).await.unwrap();
    assert_eq!(fresh.root.layers.len(), 1);
}

#[tokio::test]
async fn a_layer_that_unpacks_to_a_terabyte_deletes_nothing() {
    let world = World::new().await;
    drop(world.push_and_pull("small", &[layer(&[("a", Regular, 0o644, b"x")])]).await.unwrap());
    for (kind, expected) in [(Regular, "raise images.cacheSize"), (GNULongName, "1 MiB of headers")] {
        let mut header = tar::Header::new_gnu();
        header.set_path("zeros").unwrap();
        header.set_entry_type(kind);
        header.set_size(1 << 40);
        header.set_cksum();
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(header.as_bytes()).unwrap();
        packed.write_all(&vec![0; 4 << 20]).unwrap();
        let reason = world.push_and_pull("bomb", &[packed.finish().unwrap()]).await.err().unwrap();
        assert!(reason.contains(expected), "{reason}");
    }
    assert_eq!((world.count("layers"), world.count("incoming")), (1, 0));
}

#[tokio::test]
async fn empty_files_count_towards_the_limit() {
    let world = World::new().await;
    let names: Vec<String> = (0..300).map(|number| number.to_string()).collect();
    let flood: Vec<_> = names.iter().map(|name| (name.as_str(), Regular, 0o644, &b""[..])).collect();
    assert!(
        world.push_and_pull("1", &[layer(&flood)]).await.is_err_and(|reason| reason.contains("does not fit"))
    );
}
