//! Records the listing of a team's own bucket as a tree. The objects stay where they are.

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use muster_api::files::{Import, ImportRequest};
use muster_api::routes;
use muster_files::{BucketObject, Error, Pack, PackKey, WritePacks, store_listing};
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::names;
use muster_model::{
    Added, Answer, BucketSource, CommitUpload, ContentDigest, DurationMs, Key, Tree, TreeCommand,
    TreePurpose, kinds, level,
};
use parking_lot::Mutex;

use super::caller::{Caller, StoreCall};
use crate::api::access::secret_use;
use crate::api::http::call::{Call, check_level, parsed};
use crate::api::http::gate::Pool;
use crate::api::http::refusal::invalid;
use crate::api::http::respond::{self, Answered};
use crate::config::parse_region;
use crate::random::random_id;
use crate::store::status_of;

const OBJECTS_MAX: usize = 1_000_000;
/// The limit of the URL and of the region, which are stored in the log.
const TEXT_BYTES_MAX: usize = 1024;
const WRITES_MAX: usize = 8;

/// The packs of a listing. They wait in memory, because the lease needs their size.
#[derive(Default)]
struct Collected(Mutex<Vec<(Pack, Bytes)>>);

#[tonic::async_trait]
impl WritePacks for Collected {
    async fn write(&self, packs: &[(Pack, Bytes)]) -> Result<u64, Error> {
        self.0.lock().extend_from_slice(packs);
        Ok(packs.iter().map(|(pack, _)| u64::from(pack.bytes)).sum())
    }
}

pub fn right(namespace: &str) -> Action {
    Action::new("create", kinds::DATASET).within(namespace)
}

pub async fn import(call: &Call, namespace: &str, body: &[u8]) -> Answered {
    respond::answer(&routes::IMPORT_BUCKET, &record(call, namespace, &parsed(body)?).await?)
}

/// Lists the bucket with a Secret that the user may use, and stores the listing.
pub async fn record(call: &Call, namespace: &str, request: &ImportRequest) -> Result<Import, Status> {
    let mut source = source_of(request)?;
    let store_call = StoreCall::begin(&call.api.uploads, Caller::User(call), namespace).await?;
    secret_use::check_import(call, &store_call.state, &right(namespace), &source.secret)?;
    let _turn = call.api.gate.enter(Pool::Imports, &call.user)?;

    let bucket = store_call.store.team_bucket(&store_call.state, namespace, &source).map_err(status_of)?;
    let mut listing = Box::pin(bucket.list(OBJECTS_MAX)).await.map_err(status_of)?;
    if listing.iter().all(BucketObject::is_folder) {
        let object = Box::pin(bucket.own_object()).await.map_err(status_of)?;
        let reason = "there are no objects below this prefix; name a folder or an object of the bucket";
        listing = vec![object.ok_or_else(|| invalid("url", reason))?];
        check_level(level::DATA_VERSIONS, store_call.state.feature_level())?;
        *source.is_object = true;
    }
    let objects = listing.iter().filter(|object| !object.is_folder()).count() as u64;
    let bytes = listing.iter().fold(0, |sum: u64, object| sum.saturating_add(object.bytes));
    let collected = Collected::default();
    let root = store_listing(&collected, listing).await.map_err(status_of)?;

    let stored = Box::pin(store_tree(&store_call, source, root, collected.0.into_inner())).await;
    stored.inspect_err(|status| store_call.store.count_refusal(status))?;
    Ok(Import { digest: root.to_string(), bytes, objects })
}

fn source_of(request: &ImportRequest) -> Result<BucketSource, Status> {
    if request.url.len() > TEXT_BYTES_MAX {
        return Err(invalid("url", &format!("must have at most {TEXT_BYTES_MAX} bytes")));
    }
    if let Some(rule) = names::dns_subdomain(&request.secret).first() {
        return Err(invalid("secret", rule));
    }
    let place = match request.region.as_deref() {
        Some(region) if region.len() > TEXT_BYTES_MAX => return Err(invalid("region", "is too long")),
        Some(region) => {
            Some(parse_region(region).ok_or_else(|| invalid("region", "must be PROVIDER/REGION"))?)
        }
        None => None,
    };
    let url = request.url.as_str().into();
    let secret = request.secret.as_str().into();
    Ok(BucketSource { url, secret, place, is_object: Added(false) })
}

async fn store_tree(
    call: &StoreCall<'_>,
    source: BucketSource,
    root: ContentDigest,
    packs: Vec<(Pack, Bytes)>,
) -> Result<(), Status> {
    let upload = Key::upload(call.namespace, &format!("{:032x}", random_id()));
    let bytes = packs.iter().map(|(pack, _)| u64::from(pack.bytes)).sum();
    let opened = call.open(upload.clone(), TreePurpose::Bucket(source), bytes, DurationMs::HOUR).await?;
    let lease = if let Answer::Stored(object) = &opened { object.tree() } else { None };
    let lease = lease.ok_or_else(|| Status::internal("the import got no lease"))?;
    match write_packs(call, &upload, lease, root, packs).await {
        Ok(bytes) => call.propose(TreeCommand::Commit(CommitUpload { upload, root, bytes })).await.map(drop),
        Err(error) => {
            // This frees the quota early. If it fails too, the lease expires.
            let _ = call.remove(upload).await;
            Err(status_of(error))
        }
    }
}

async fn write_packs(
    call: &StoreCall<'_>,
    upload: &Key,
    lease: &Tree,
    root: ContentDigest,
    packs: Vec<(Pack, Bytes)>,
) -> Result<u64, Error> {
    let root = PackKey::new(call.namespace, root);
    let writes =
        stream::iter(packs).map(|(pack, bytes)| write_pack(call, upload, root.sibling(pack.digest), bytes));
    writes.buffer_unordered(WRITES_MAX).boxed().try_collect::<()>().await?;
    call.uploads.check(upload, lease, &root).await
}

async fn write_pack(call: &StoreCall<'_>, upload: &Key, key: PackKey, bytes: Bytes) -> Result<(), Error> {
    call.store.write(upload, &key, bytes).await
}
