//! Pods in images on a member with a uid range. These tests need root and busybox.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::time::Instant;

use muster_backend::{Backend, BackendError, LogOptions, PodSpec, Started};
use muster_backend_process::{ProcessBackend, SharedPath, UidRange};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use serde_json::json;
use tempfile::TempDir;

use crate::image_world::with_images;
use crate::worlds::{IMAGE, PATIENCE, ProcessWorld, World, await_end, read_log, shell};

const RANGE: UidRange = UidRange { first: 700_000, last: 700_001 };

/// A member with a writable shared folder, which scripts know as `$SHARED`.
struct Machine {
    world: ProcessWorld,
    shared: TempDir,
}

/// A file system without idmapped mounts.
struct Ramfs(PathBuf);

impl Machine {
    async fn new(range: Option<UidRange>) -> Option<Machine> {
        if !nix::unistd::geteuid().is_root() {
            eprintln!("skipped: a uid range needs root");
            return None;
        }
        let mut world = with_images().await?;
        let shared = tempfile::tempdir().unwrap();
        fs::set_permissions(&shared, Permissions::from_mode(0o1777)).unwrap();
        world
            .config
            .images
            .as_mut()?
            .shared
            .push(SharedPath { path: shared.path().into(), is_writable: true });
        world.config.uid_range = range;
        Some(Machine { world, shared })
    }

    /// Runs a script to its end under a new agent. Returns its warnings and its log.
    async fn run(&self, namespace: &str, user: u32, script: &str) -> String {
        let mut pod = shell("pod", &format!("SHARED={}; {script}", self.shared.path().display()));
        pod.identity.namespace = namespace.to_owned();
        pod.template["spec"]["containers"][0]["image"] = IMAGE.into();
        pod.template["spec"]["securityContext"] = json!({"runAsUser": user});
        let backend = self.world.backend();
        let started = self.wait_for_end(&backend, &pod).await;
        let log = read_log(&backend, &pod.id, LogOptions::default()).await;
        backend.remove(pod.id).await.unwrap();
        started.warnings.join("\n") + &log
    }

    async fn wait_for_end(&self, backend: &ProcessBackend, pod: &PodSpec) -> Started {
        let deadline = Instant::now() + PATIENCE;
        let started = loop {
            match backend.start(pod.clone()).await {
                // The image is still being pulled.
                Err(BackendError::Unavailable { .. }) if Instant::now() < deadline => self.world.tick().await,
                started => break started.unwrap(),
            }
        };
        await_end(&self.world, backend, &pod.id).await;
        started
    }
}

impl Ramfs {
    fn at(folder: PathBuf) -> Ramfs {
        mount(Some("ramfs"), &folder, Some("ramfs"), MsFlags::empty(), Some("mode=0700")).unwrap();
        Ramfs(folder)
    }
}

impl Drop for Ramfs {
    fn drop(&mut self) {
        umount2(&self.0, MntFlags::MNT_DETACH).unwrap();
    }
}

#[tokio::test]
async fn a_private_file_is_closed_to_the_other_team() {
    let Some(machine) = Machine::new(Some(RANGE)).await else { return };
    assert_eq!(machine.run("speech", 0, "umask 077; echo private >$SHARED/notes").await, "");
    let owner = machine.shared.path().join("notes").metadata().unwrap().uid();
    for user in [0, owner] {
        let said = machine.run("vision", user, "cat $SHARED/notes; rm -f $SHARED/notes").await;
        assert!(said.contains("Permission denied") && said.contains("not permitted"), "{said}");
    }
    assert_eq!(machine.run("speech", 1_000, "cat $SHARED/notes").await, "private\n");
}

#[tokio::test]
async fn a_cache_passes_to_its_team_and_works_without_the_range_again() {
    let Some(mut machine) = Machine::new(None).await else { return };
    let append =
        "umask 077; cd $MUSTER_CACHE; mkdir -p pip; ln -sfn $SHARED link; id -u >>pip/file; cat pip/file";
    assert_eq!(machine.run("vision", 0, append).await, "0\n");
    assert_eq!(machine.run("vision", 5, append).await, "5\n");

    machine.world.config.uid_range = Some(RANGE);
    assert_eq!(machine.run("vision", 0, append).await, "0\n0\n");
    assert_eq!(machine.run("vision", 5, append).await, "5\n5\n");
    assert_eq!(machine.shared.path().metadata().unwrap().uid(), 0);

    machine.world.config.uid_range = None;
    assert_eq!(machine.run("vision", 5, append).await, "5\n");
}

#[tokio::test]
async fn shared_folders_are_read_only_without_idmapped_layers() {
    let Some(machine) = Machine::new(Some(RANGE)).await else { return };
    let _layers = Ramfs::at(machine.world.config.state.join("images"));
    let said = machine.run("vision", 0, "touch $SHARED/file").await;
    assert!(said.contains("Linux 5.19") && said.contains("Read-only file system"), "{said}");
}

#[tokio::test]
async fn a_fault_of_the_disk_does_not_make_teams_root() {
    let Some(machine) = Machine::new(Some(RANGE)).await else { return };
    fs::write(machine.world.config.state.join("images/team-trial"), "").unwrap();
    let opened = ProcessBackend::open(machine.world.config.clone());
    assert!(matches!(opened, Err(BackendError::NoImages(reason)) if reason.contains("idmapped")));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_teams_in_images_are_caught() {
    if !nix::unistd::geteuid().is_root() {
        eprintln!("skipped: a uid range needs root");
        return;
    }
    muster_model::mutants::assert_each_is_caught(&[
        ("images_ignore_the_uid_range", a_private_file_is_closed_to_the_other_team),
        ("caches_keep_their_old_owners", a_cache_passes_to_its_team_and_works_without_the_range_again),
        ("root_writes_shared_folders_of_teams", shared_folders_are_read_only_without_idmapped_layers),
    ]);
}
