//! The steps of an upload: open, offer, put and commit.

use bytes::Bytes;
use muster_api::common::Success;
use muster_api::files::{CommitRequest, OpenedUpload, PackOffer, UploadRequest};
use muster_files::{PACK_BYTES_MAX, Pack, PackKey};
use muster_kubeapi::status::{Reason, Status};
use muster_model::{
    Answer, CommitUpload, DatasetSpec, DurationMs, Key, Relay, Tree, TreeCommand, TreePurpose,
};

use super::trees::describe;
use super::{checkpoints, pod_outputs};
use crate::api::http::call::parsed;
use crate::api::http::refusal::invalid;
use crate::api::storage::caller::{Caller, StoreCall, forbidden, json, parse_digest};
use crate::clock::now;
use crate::store::status_of;

const OFFER_PACKS_MAX: usize = 64;

pub async fn open(call: &StoreCall<'_>, id: &str, body: &[u8]) -> Result<Bytes, Status> {
    let upload = upload_key(call, id)?;
    // Another caller's upload is never replaced.
    call.lease(&upload)?;
    let request: UploadRequest = parsed(body)?;
    let purpose = Box::pin(purpose(call, &request)).await?;
    check_regions(call, request.dataset_regions.as_deref().unwrap_or_default())?;
    // A Dataset or a transfer keeps such a tree for as long as it is needed.
    let keep = if request.dataset_regions.is_some() || request.relay_of.is_some() {
        DurationMs::HOUR
    } else {
        call.store.config.retention(request.output.is_some() || request.checkpoint.is_some())
    };
    let disk_room_bytes = call.uploads.room.disks_short_of(&call.state, request.bytes).await;
    let is_tight =
        disk_room_bytes.is_some() || call.uploads.room.is_tight(&call.state, call.namespace, request.bytes);
    call.open(upload, purpose, request.bytes, keep).await?;
    Ok(json(&OpenedUpload { status: Success::new().status, is_tight, disk_room_bytes }))
}

pub async fn offer(call: &StoreCall<'_>, id: &str, body: &[u8]) -> Result<Bytes, Status> {
    let offer: PackOffer = parsed(body)?;
    if offer.packs.len() > OFFER_PACKS_MAX {
        return Err(invalid("packs", &format!("must be at most {OFFER_PACKS_MAX}")));
    }
    let mut packs = Vec::new();
    for (digest, bytes) in &offer.packs {
        packs.push(pack_of(digest, *bytes)?);
    }
    let (upload, lease) = continued(call, id).await?;
    let missing = call.uploads.offer(&upload, lease, packs).await.map_err(status_of)?;
    Ok(json(&missing))
}

pub async fn put(call: &StoreCall<'_>, id: &str, digest: &str, body: Bytes) -> Result<Bytes, Status> {
    let pack = pack_of(digest, body.len() as u64)?;
    let (upload, lease) = continued(call, id).await?;
    call.uploads.put(&upload, lease, pack, body).await.map_err(status_of)?;
    Ok(json(&Success::new()))
}

pub async fn commit(call: &StoreCall<'_>, id: &str, body: &[u8]) -> Result<Bytes, Status> {
    let request: CommitRequest = parsed(body)?;
    let root = parse_digest("root", &request.root)?;
    let (upload, lease) = continued(call, id).await?;
    let bytes = call.uploads.await_check(&upload, lease, &PackKey::new(call.namespace, root)).await?;
    let answer = call.propose(TreeCommand::Commit(CommitUpload { upload, root, bytes })).await?;
    let Answer::Stored(tree) = answer else { return Err(Status::internal("the commit stored no tree")) };
    Ok(json(&describe(call.store, &tree).await?))
}

/// Returns the caller's lease, and renews it once half of it is gone.
async fn continued<'a>(call: &'a StoreCall<'_>, id: &str) -> Result<(Key, &'a Tree), Status> {
    let upload = upload_key(call, id)?;
    let closed = || Status::new(Reason::NotFound, "the upload is not open; open it again");
    let lease = call.lease(&upload)?.ok_or_else(closed)?;
    if lease.expires.since(now()).0 < Tree::LEASE.0 / 2 {
        call.propose(TreeCommand::Renew(upload.clone())).await?;
    }
    Ok((upload, lease))
}

fn upload_key(call: &StoreCall<'_>, id: &str) -> Result<Key, Status> {
    if id.len() != 32 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(Status::bad_request("id: must be 32 hexadecimal digits"));
    }
    Ok(Key::upload(call.namespace, id))
}

fn pack_of(digest: &str, bytes: u64) -> Result<Pack, Status> {
    if bytes == 0 || bytes > PACK_BYTES_MAX as u64 {
        return Err(invalid("packs", &format!("a pack must have 1 to {PACK_BYTES_MAX} bytes")));
    }
    Ok(Pack { digest: parse_digest("digest", digest)?, bytes: bytes as u32 })
}

async fn purpose(call: &StoreCall<'_>, request: &UploadRequest) -> Result<TreePurpose, Status> {
    if let Some(origin) = &request.checkpoint {
        let Caller::Member(member) = call.caller else {
            return Err(forbidden("only members may set checkpoint"));
        };
        return checkpoints::stored(call, member, origin).map(TreePurpose::Checkpoint);
    }
    match (call.caller, &request.output, &request.relay_of) {
        (Caller::User(_), None, None) => Ok(TreePurpose::Folder),
        (Caller::User(_), ..) => Err(forbidden("only members may set output or relayOf")),
        (Caller::Member(member), Some(origin), None) => pod_outputs::purpose(call, member, origin).await,
        (Caller::Member(member), None, Some(digest)) => {
            Ok(TreePurpose::Relay(Relay { digest: parse_digest("relayOf", digest)?, member: member.clone() }))
        }
        (Caller::Member(_), ..) => Err(forbidden("a member must set either output or relayOf")),
    }
}

/// Refuses a dataset that must not be in the store, before its first byte arrives.
fn check_regions(call: &StoreCall<'_>, regions: &[String]) -> Result<(), Status> {
    let dataset = DatasetSpec {
        version: "".into(),
        size_bytes: 0,
        replicas: Vec::new(),
        allowed_regions: regions.iter().map(|region| region.as_str().into()).collect(),
        partial: Vec::new(),
        digest: None,
    };
    let config = &call.store.config;
    if dataset.allows_store(&config.places()) {
        return Ok(());
    }
    let reason = if config.regions.is_empty() {
        "the region of the hub's store is unknown; ask an administrator to set store.regions".to_owned()
    } else {
        format!(
            "the hub's store is in {}; allow that, or import a bucket in the region",
            config.regions.join(", ")
        )
    };
    Err(invalid("datasetRegions", &reason))
}
