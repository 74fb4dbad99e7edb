//! Pulls from a registry that misbehaves, and layers that try to leave their folder. `e2e/shell/images` has a real registry.

mod layers;
mod pulls;
mod registry;

use std::path::PathBuf;
use std::time::Duration;

use muster_container::UserIds;
use muster_images::{Lease, Logins, Registries, Request, Store};
use registry::Registry;

/// A member's images, and their registry.
struct World {
    registry: Registry,
    store: Store,
    folder: tempfile::TempDir,
}

impl World {
    async fn new() -> World {
        let registry = Registry::start().await;
        let folder = tempfile::tempdir().unwrap();
        let store = open(&folder, registries(&registry));
        World { registry, store, folder }
    }

    fn request(&self, tag: &str, login: Option<&str>) -> Request {
        let mut logins = Logins::default();
        if let Some(auth) = login {
            let file = serde_json::json!({"auths": {&self.registry.host: {"auth": auth}}});
            logins.add(file.to_string().as_bytes()).unwrap();
        }
        Request::new(&format!("{}/team/app:{tag}", self.registry.host), logins).unwrap()
    }

    async fn pull(&self, tag: &str) -> Result<Lease, String> {
        self.store.pull(&self.request(tag, None)).finished().await.map_err(|error| error.to_string())
    }

    async fn push_and_pull(&self, tag: &str, layers: &[Vec<u8>]) -> Result<Lease, String> {
        self.registry.push(tag, registry::ARCHITECTURE, layers);
        self.pull(tag).await
    }

    /// Counts the entries of `layers` or `incoming`.
    fn count(&self, part: &str) -> usize {
        self.folder.path().join("images").join(part).read_dir().unwrap().count()
    }
}

fn registries(registry: &Registry) -> Registries {
    Registries {
        plain_http: vec![registry.host.clone()],
        patience: Duration::from_secs(5),
        ..Registries::default()
    }
}

/// Opens a cache of 1 MiB.
fn open(folder: &tempfile::TempDir, registries: Registries) -> Store {
    Store::open(&folder.path().join("images"), 1 << 20, registries, UserIds::One).unwrap()
}

fn top_layer(image: &Lease) -> PathBuf {
    image.root.folder.join(&image.root.layers[0])
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_images_are_caught() {
    muster_mutant::mutants::assert_each_is_caught(&[
        ("paths_leave_their_jail", layers::no_entry_reaches_the_machine),
        ("hard_links_leave_the_layer", layers::a_hard_link_cannot_name_a_file_of_the_machine),
        ("whiteouts_are_ignored", layers::deletions_become_marks_of_the_overlay),
        ("layers_are_not_verified", pulls::a_layer_with_a_wrong_digest_is_not_kept),
        ("broken_downloads_are_given_up", pulls::a_broken_download_goes_on),
        ("cached_tags_are_not_checked", pulls::a_tag_is_pulled_again_only_when_it_has_moved),
        ("private_images_are_shared", pulls::a_private_image_is_cached_only_for_logins_that_pulled_it),
        ("teams_get_layers_with_owners", pulls::teams_get_layers_of_their_own),
        ("layers_in_use_are_evicted", pulls::room_is_made_from_the_oldest_unused_image),
    ]);
}
