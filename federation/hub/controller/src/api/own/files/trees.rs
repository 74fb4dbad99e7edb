//! Shows, reads and removes stored trees.

use bytes::Bytes;
use muster_api::common::Success;
use muster_api::files::{PackQuery, StoredTree, UrlQuery};
use muster_files::PackKey;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Key, Object, TreePurpose, kinds, mutant};

use crate::api::http::query;
use crate::api::http::refusal::invalid;
use crate::api::storage::caller::{Caller, StoreCall, forbidden, json, parse_digest};
use crate::store::{Store, status_of, template_folders};

pub async fn show(call: &StoreCall<'_>, name: &str) -> Result<Bytes, Status> {
    call.readable(name)?;
    let object =
        call.state.get(&Key::new(kinds::TREE, call.namespace, name)).ok_or_else(|| call.no_tree(name))?;
    Ok(json(&describe(call.store, object).await?))
}

pub async fn remove(call: &StoreCall<'_>, name: &str) -> Result<Bytes, Status> {
    let key = Key::new(kinds::TREE, call.namespace, name);
    if name.starts_with("upload:") {
        call.lease(&key)?;
    } else if matches!(call.caller, Caller::Member(_)) {
        return Err(forbidden("a member may end only its own uploads"));
    }
    // An unknown name needs no entry in the log.
    if call.state.tree(&key).is_none() {
        return Err(call.no_tree(name));
    }
    // Apply knows only the working folders of jobs.
    if name.starts_with("sha256:") && template_folders(&call.state).contains(&key) {
        return Err(forbidden("a CronJob or another owner of jobs uses these files"));
    }
    call.remove(key).await?;
    Ok(json(&Success::new()))
}

pub async fn pack(call: &StoreCall<'_>, name: &str, digest: &str, query: &str) -> Result<Bytes, Status> {
    let PackQuery { unverified } = query::read(query)?;
    let key = pack_in_tree(call, name, digest).await?;
    if unverified == Some(true) {
        return call.store.read_unverified(&key).await.map_err(status_of);
    }
    call.store.read(&key).await.map_err(status_of)
}

pub async fn url(call: &StoreCall<'_>, name: &str, query: &str) -> Result<Bytes, Status> {
    let UrlQuery { pack, object } = query::read(query)?;
    let signed = match (pack, object) {
        (Some(digest), None) => {
            let key = pack_in_tree(call, name, &digest).await?;
            let bucket = call.store.bucket.as_ref();
            let bucket = bucket
                .ok_or_else(|| invalid("pack", "the store has no bucket; read the pack from the hub"))?;
            bucket.read_url(&key).await
        }
        (None, Some(object)) => {
            let (tree, _) = call.readable(name)?;
            let TreePurpose::Bucket(source) = &tree.purpose else {
                return Err(invalid("object", "these files are not in a team's bucket"));
            };
            let bucket = call.store.team_bucket(&call.state, call.namespace, source).map_err(status_of)?;
            if *source.is_object { bucket.own_url().await } else { bucket.object_url(&object).await }
        }
        _ => return Err(Status::bad_request("give either pack or object")),
    };
    Ok(json(&signed.map_err(status_of)?))
}

/// Describes a committed tree.
pub async fn describe(store: &Store, object: &Object) -> Result<StoredTree, Status> {
    let committed = object.tree().and_then(|tree| Some((tree, tree.root?)));
    let (tree, root) = committed.ok_or_else(|| Status::internal("the tree has no root"))?;
    let in_bucket = store.is_in_bucket(&PackKey::new(&object.key.namespace, root)).await;
    Ok(StoredTree {
        name: object.key.name.to_string(),
        root: root.to_string(),
        bytes: tree.bytes,
        expires: tree.expires.to_string(),
        in_bucket: in_bucket.map_err(status_of)?,
    })
}

/// The right to one tree must not open the namespace's other packs.
async fn pack_in_tree(call: &StoreCall<'_>, name: &str, digest: &str) -> Result<PackKey, Status> {
    let digest = parse_digest("pack", digest)?;
    let (_, root) = call.readable(name)?;
    let root = PackKey::new(call.namespace, root);
    let index = call.store.index(&root).await.map_err(status_of)?;
    if !index.contains(digest) && !mutant!(any_pack_is_served) {
        return Err(Status::new(
            Reason::NotFound,
            format!("these files have no pack {digest}; they may have been replaced"),
        ));
    }
    Ok(root.sibling(digest))
}
