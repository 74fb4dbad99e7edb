//! What layers can and cannot do.

use std::fs;
use std::io::Write;
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt};
use std::process::Command;

use tar::EntryType::{Char, Directory, GNULongName, Link, Regular, Symlink, XHeader};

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

#[tokio::test]
async fn sparse_files_of_gnu_tar_keep_their_name_and_content() {
    let world = World::new().await;
    let original = world.folder.path().join("table");
    let file = fs::File::create(&original).unwrap();
    // The file is larger than the cache, and its map longer than a block.
    file.set_len(8 << 20).unwrap();
    for run in 1..50 {
        file.write_all_at(format!("run {run}").as_bytes(), run << 17).unwrap();
    }
    for version in ["0.0", "0.1", "1.0"] {
        let mut tar = Command::new("tar");
        tar.args(["-c", "--format=pax", "--sparse-version", version, "table"]);
        let archive = tar.current_dir(&world.folder).output().unwrap().stdout;
        let image = world.push_and_pull(version, &[archive]).await.unwrap();
        let unpacked = fs::read(top_layer(&image).join("table")).unwrap();
        assert!(unpacked == fs::read(&original).unwrap(), "{version}");
        assert_eq!(top_layer(&image).read_dir().unwrap().count(), 1, "{version}");
    }
}

#[tokio::test]
async fn a_wrong_sparse_map_fails_the_pull() {
    let world = World::new().await;
    for (map, expected) in [
        ("0,2,1,2", "overlap"),
        ("0,2,8,2", "beyond its size"),
        ("0,2,4,3", "less data"),
        ("0,2,4,1", "more data"),
        ("0,2,444", "without a length"),
        ("0,2,4,x", "wrong number"),
    ] {
        let records = format!("21 GNU.sparse.size=9\n26 GNU.sparse.map={map}\n");
        let wrong = layer(&[("pax", XHeader, 0, records.as_bytes()), ("a", Regular, 0o644, b"data")]);
        let reason = world.push_and_pull("1", &[wrong]).await.err().unwrap();
        assert!(reason.contains(expected), "{reason}");
    }
}

#[tokio::test]
async fn an_old_layer_may_end_after_its_last_file_but_not_within_it() {
    let world = World::new().await;
    let whole = layer(&[("opt/", Regular, 0o755, b""), ("opt/file", Regular, 0o644, b"hello")]);
    let end = 2 * 512 + "hello".len();
    for length in [end, end + 100] {
        let image = world.push_and_pull("short", &[whole[..length].to_vec()]).await.unwrap();
        assert_eq!(fs::read_to_string(top_layer(&image).join("opt/file")).unwrap(), "hello");
    }
    for length in [end - 1, 1_000] {
        assert!(world.push_and_pull("cut", &[whole[..length].to_vec()]).await.is_err(), "{length}");
    }
}
