//! Registries, logins and the cache.

use std::collections::BTreeMap;

use muster_images::{Error, Logins, Registries, Request, Resolver, Store};
use tar::EntryType::Regular;

use crate::registry::{ARCHITECTURE, Registry, layer};
use crate::{World, open, registries, top_layer};

/// A layer with one file of 400 kB. Two fit the cache.
fn large(byte: u8) -> Vec<u8> {
    layer(&[("file", Regular, 0o644, &vec![byte; 400_000])])
}

#[tokio::test]
pub async fn a_layer_with_a_wrong_digest_is_not_kept() {
    let world = World::new().await;
    let digests = world.registry.push("1", ARCHITECTURE, &[large(1)]);
    world.registry.content.lock().unwrap().objects.insert(digests[0].clone(), large(2));
    assert!(world.pull("1").await.is_err_and(|reason| reason.contains("does not match its digest")));
    assert_eq!((world.count("layers"), world.count("incoming")), (0, 0));
}

#[tokio::test]
pub async fn teams_get_layers_of_their_own() {
    let mut world = World::new().await;
    let earlier = top_layer(&world.push_and_pull("1", &[large(1)]).await.unwrap());
    let names = world.store.names();

    let folder = world.folder.path().join("images");
    world.store = Store::open_for_teams(&folder, 1 << 20, registries(&world.registry)).unwrap();
    assert!(world.store.cached(&world.request("1", None)).is_none() && world.store.names().is_empty());
    assert_ne!(top_layer(&world.pull("1").await.unwrap()), earlier);
    assert_eq!(world.store.names(), names);

    world.store = open(&world.folder, registries(&world.registry));
    assert_eq!(top_layer(&world.store.cached(&world.request("1", None)).unwrap()), earlier);
    assert_eq!(world.store.names(), names);
}

#[tokio::test]
async fn a_manifest_must_have_the_digest_that_names_it() {
    let world = World::new().await;
    let digest = format!("sha256:{}", "0".repeat(64));
    world.registry.push(&digest, ARCHITECTURE, &[large(1)]);
    let refused = world.pull(&format!("1@{digest}")).await;
    assert!(refused.is_err_and(|reason| reason.contains("Invalid digest")));
}

#[tokio::test]
pub async fn a_private_image_is_cached_only_for_logins_that_pulled_it() {
    let mut world = World::new().await;
    world.registry.push("1", ARCHITECTURE, &[large(1)]);
    world.registry.content.lock().unwrap().login = Some("Basic YTpi");
    let owner = world.request("1", Some("YTpi"));
    world.store.pull(&owner).finished().await.unwrap();

    world.store = open(&world.folder, registries(&world.registry));
    assert!(world.store.cached(&owner).is_some());
    for other in [None, Some("YTpj")].map(|login| world.request("1", login)) {
        assert!(world.store.cached(&other).is_none());
        let error = world.store.pull(&other).finished().await.err().unwrap();
        assert!(matches!(&*error, Error::NoSource(errors) if matches!(errors[0], Error::Denied)), "{error}");
    }
}

#[tokio::test]
pub async fn room_is_made_from_the_oldest_unused_image() {
    let world = World::new().await;
    let running = world.push_and_pull("running", &[large(1)]).await.unwrap();
    drop(world.push_and_pull("unused", &[large(2)]).await.unwrap());
    let _new = world.push_and_pull("new", &[large(3)]).await.unwrap();
    assert!(top_layer(&running).join("file").is_file());
    assert!(world.store.cached(&world.request("unused", None)).is_none());
    assert!(world.pull("unused").await.is_err_and(|reason| reason.contains("beside the images in use")));
}

#[tokio::test]
async fn images_share_their_layers_and_pods_their_pulls() {
    let world = World::new().await;
    let base = world.registry.push("1", ARCHITECTURE, &[large(1)]).remove(0);
    world.registry.push("2", ARCHITECTURE, &[large(1), large(2)]);
    let pulls = futures::future::join_all(["1", "1", "2", "2"].map(|tag| world.pull(tag))).await;
    assert!(pulls.iter().all(Result::is_ok));
    let requests = world.registry.content.lock().unwrap().requests.clone();
    let count = |name: &str| requests.iter().filter(|asked| *asked == name).count();
    assert_eq!((count(&base), count("1")), (1, 1));
}

#[tokio::test]
async fn a_failed_pull_says_why_and_the_next_keeps_its_layers() {
    let world = World::new().await;
    let digests = world.registry.push("1", ARCHITECTURE, &[large(1), large(2)]);
    world.registry.push("other", "riscv64", &[large(3)]);
    for (tag, expected) in [("other", "built for linux/riscv64"), ("missing", "does not have it")] {
        assert!(world.pull(tag).await.is_err_and(|reason| reason.contains(expected)), "{tag}");
    }
    world.registry.content.lock().unwrap().stalls = Some(digests[1].clone());
    let stalled = world.pull("1").await.err().unwrap();
    assert!(stalled.contains("timed out"), "{stalled}");
    assert_eq!((world.count("layers"), world.count("incoming")), (1, 0));

    world.registry.content.lock().unwrap().is_overloaded = true;
    assert!(world.pull("1").await.is_err_and(|reason| reason.contains("limits the rate")));
    let mut content = world.registry.content.lock().unwrap().objects.clone();
    content.remove(&digests[0]);
    *world.registry.content.lock().unwrap() =
        crate::registry::Content { objects: content, ..Default::default() };
    assert!(world.pull("1").await.is_ok());
}

#[tokio::test]
pub async fn a_broken_download_goes_on() {
    for (ignores_ranges, requests) in [(false, 5), (true, 2)] {
        let world = World::new().await;
        let digest = world.registry.push("1", ARCHITECTURE, &[large(1)]).remove(0);
        world.registry.content.lock().unwrap().bytes_per_answer = Some(100_000);
        world.registry.content.lock().unwrap().ignores_ranges = ignores_ranges;
        let image = world.pull("1").await.unwrap();
        assert!(std::fs::read(top_layer(&image).join("file")).unwrap() == vec![1; 400_000]);
        let content = world.registry.content.lock().unwrap();
        assert_eq!(content.requests.iter().filter(|asked| **asked == digest).count(), requests);
    }
}

/// Lets the tag `latest` name a list of platforms, as that of most public images does.
fn push_list(registry: &Registry, layer: Vec<u8>) {
    registry.push("latest", ARCHITECTURE, &[layer]);
    let manifest = registry.content.lock().unwrap().objects["latest"].clone();
    let kind = "application/vnd.oci.image.index.v1+json";
    let list =
        serde_json::json!({"schemaVersion": 2, "mediaType": kind, "manifests": [registry.blob(&manifest)]});
    registry.content.lock().unwrap().objects.insert("latest".to_owned(), list.to_string().into());
}

#[tokio::test]
pub async fn a_tag_is_pulled_again_only_when_it_has_moved() {
    let mut world = World::new().await;
    let resolver = Resolver::new(registries(&world.registry));
    for version in [1, 2] {
        push_list(&world.registry, large(version));
        for expected in [4, 0, 0] {
            world.store = open(&world.folder, registries(&world.registry));
            let image = world.pull("latest").await.unwrap();
            let resolved = resolver.resolve(&world.request("latest", None)).await.unwrap();
            assert_eq!(resolved.digest, image.digest);
            assert_eq!(std::fs::read(top_layer(&image).join("file")).unwrap()[0], version);
            assert_eq!(std::mem::take(&mut world.registry.content.lock().unwrap().counted_pulls), expected);
        }
    }
}

#[tokio::test]
async fn a_mirror_comes_first_and_gets_no_login_of_the_registry() {
    let mut world = World::new().await;
    let mirror = Registry::start().await;
    let mirrors = BTreeMap::from([(world.registry.host.clone(), vec![format!("{}/cache", mirror.host)])]);
    let plain_http = vec![mirror.host.clone(), world.registry.host.clone()];
    world.store = open(&world.folder, Registries { mirrors, plain_http, ..Registries::default() });
    mirror.push("1", ARCHITECTURE, &[large(1)]);
    world.pull("1").await.unwrap();
    assert!(world.registry.content.lock().unwrap().requests.is_empty());
    world.push_and_pull("2", &[large(2)]).await.unwrap();

    mirror.content.lock().unwrap().login = Some("Basic YTpi");
    let refused = world.store.pull(&world.request("1", Some("YTpi"))).finished().await;
    let reason = refused.err().unwrap().to_string();
    assert!(reason.contains("at the mirror") && reason.contains("denies access"));
}

#[tokio::test]
async fn a_login_buys_a_token() {
    let world = World::new().await;
    world.registry.push("1", ARCHITECTURE, &[large(1)]);
    world.registry.content.lock().unwrap().login = Some("Basic YTpi");
    world.registry.content.lock().unwrap().has_tokens = true;
    assert!(world.pull("1").await.is_err_and(|reason| reason.contains("denies access")));
    assert!(world.store.pull(&world.request("1", Some("YTpi"))).finished().await.is_ok());
}

#[tokio::test]
async fn an_endless_manifest_is_given_up() {
    assert!(World::new().await.pull("endless").await.is_err_and(|reason| reason.contains("far too large")));
}

#[tokio::test]
async fn a_registry_without_tls_must_be_named() {
    let mut world = World::new().await;
    world.store = open(&world.folder, Registries::default());
    let reason = world.push_and_pull("1", &[large(1)]).await.err().unwrap();
    assert!(reason.contains("images.plainHttp"), "{reason}");
}

#[test]
fn only_an_image_without_a_version_is_pulled_for_every_pod() {
    let is_latest = |name: &str| Request::new(name, Logins::default()).map(|request| request.is_latest());
    assert_eq!(
        ["python", "lab:5000/a", "python:3"].map(|name| is_latest(name).unwrap()),
        [true, true, false]
    );
    assert!(is_latest("Python 3").is_err());
}
