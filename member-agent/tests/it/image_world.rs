//! Pods in their images, with limits. The machine needs Debian's static busybox.

use std::collections::BTreeMap;

use muster_backend_process::{ImageSettings, Registries, check_machine};
use muster_images::{Logins, Request, Store};
use tar::EntryType::{Regular, Symlink};

use self::registry::{ARCHITECTURE, Registry, layer};
use crate::worlds::{IMAGE, ProcessWorld};

#[path = "../../images/tests/it/registry.rs"]
mod registry;

/// Returns a world that has the image already, so that no start waits for a pull.
pub async fn with_images() -> Option<ProcessWorld> {
    let mut world = ProcessWorld::new();
    let state = world.config.state.clone();
    let Some(busybox) = check_machine(&state).ok().and_then(|_| std::fs::read("/bin/busybox").ok()) else {
        eprintln!("skipped: this machine runs no containers, or lacks busybox");
        return None;
    };
    let registry = Registry::start().await;
    let programs =
        layer(&[("bin/busybox", Regular, 0o755, &busybox), ("bin/sh", Symlink, 0o777, b"busybox")]);
    registry.push("1", ARCHITECTURE, &[programs]);
    let registries = Registries {
        mirrors: BTreeMap::from([("docker.io".to_owned(), vec![registry.host.clone()])]),
        plain_http: vec![registry.host],
        ..Registries::default()
    };
    let store =
        Store::open(&state.join("images"), u64::MAX, registries.clone(), muster_container::UserIds::One)
            .unwrap();
    store.pull(&Request::new(IMAGE, Logins::default()).unwrap()).finished().await.unwrap();
    world.config.images = Some(ImageSettings { registries, ..ImageSettings::default() });
    world.config.has_limits = true;
    Some(world)
}
