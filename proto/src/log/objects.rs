//! Objects.

use std::sync::Arc;

use muster_model::{
    Added, CredentialSpec, Dataset, Deletion, Document, EarlierVersion, EventSeverity, EventSpec,
    JoinTokenSpec, Meta, NamespaceSpec, Object, Owner, Run, RunPhase, Status, TypedVersion,
};
use prost::Message;

use super::durable::{Durable, message, value};
use super::error::decode_known;
use super::pb::{self, object};
use super::sharing::{Inline, Share, Shared};
use super::transfers::{copies_form, read_copies};
use super::{DecodeError, FieldError, attempts};

durable_enums! {
    EventSeverity { Normal, Warning }
    RunPhase { Granted, Running, Succeeded, Failed, Stopped, Fenced, Lost }
}

durable_structs! {
    Meta => Meta {
        uid: uid,
        created: created_ms,
        generation: generation,
        revision: revision,
        deletion: deletion,
        finalizers: finalizers,
        owners: owners,
        idempotency: idempotency,
        typed_version: typed_version,
        creator: creator,
        has_demands: has_demands,
    }
    Deletion => Deletion { at: at_ms, grace_s: grace_s }
    Owner => Owner {
        api_version: api_version,
        kind: kind,
        name: name,
        uid: uid,
        controller: controller,
        block_deletion: block_deletion,
    }
    NamespaceSpec => NamespaceSpec { wait_cost_per_hour: wait_cost_per_hour_micro_usd, labels: labels }
    JoinTokenSpec => JoinTokenSpec { hash: hash, member: member, expires: expires_ms }
    CredentialSpec => CredentialSpec { hash: hash, user: user, groups: groups }
    EventSpec => EventSpec {
        involved: involved required,
        involved_uid: involved_uid,
        reason: reason,
        message: message,
        severity: severity,
        count: count,
        first: first_ms,
        last: last_ms,
        source: source,
    }
    Run => Run {
        job: job required,
        job_uid: job_uid,
        epoch: epoch,
        cluster: cluster,
        phase: phase,
        start: start_ms,
        end: end_ms,
        exit_code: exit_code,
        cost: cost,
        lost_gpu_ms: lost_gpu_ms,
        rate: rate,
        submission: submission,
        gpu_use: gpu_use,
    }
}

/// An absent field means the first version, as in objects written before the field existed.
impl Durable for TypedVersion {
    type Form = Option<u32>;

    fn form(&self) -> Option<u32> {
        (*self != TypedVersion::FIRST).then(|| self.0.form())
    }

    fn read(form: Option<u32>) -> Result<TypedVersion, FieldError> {
        form.map_or(Ok(TypedVersion::FIRST), |form| u16::read(form).map(TypedVersion))
    }
}

/// Encodes a standalone object.
pub fn encode_object(object: &Object) -> Vec<u8> {
    object_form(object, &mut Inline).encode_to_vec()
}

/// Decodes a standalone object.
///
/// # Errors
/// Fails on corrupt bytes, unknown content or an invalid field.
pub fn decode_object(bytes: &[u8]) -> Result<Object, DecodeError> {
    Ok(read_object(decode_known(bytes)?, &Inline)?)
}

/// Converts an object to its durable form, storing its texts and spec through `share`.
pub(super) fn object_form(object: &Object, share: &mut impl Share) -> pb::Object {
    pb::Object {
        key: Some(object.key.form()),
        meta: Some(object.meta.form()),
        metadata: Some(share.text(&object.document.metadata)),
        body: Some(share.text(&object.document.body)),
        status: Some(status_form(&object.status, share)),
    }
}

/// Reads an object whose durable form may reference shared texts and a shared spec.
pub(super) fn read_object(form: pb::Object, shared: &impl Shared) -> Result<Object, FieldError> {
    Ok(Object {
        key: message("key", form.key)?,
        meta: message("meta", form.meta)?,
        document: Document {
            metadata: shared.read_text("metadata", form.metadata)?,
            body: shared.read_text("body", form.body)?,
        },
        status: read_status(form.status.ok_or_else(|| FieldError::missing("status"))?, shared)?,
    })
}

fn status_form(status: &Status, share: &mut impl Share) -> object::Status {
    match status {
        Status::Opaque => object::Status::Opaque(pb::Opaque {}),
        Status::Namespace(spec) => object::Status::Namespace(spec.form()),
        Status::Job(job) => object::Status::Job(attempts::job_form(job, share)),
        Status::Cluster(cluster) => object::Status::Cluster(cluster.form()),
        Status::Placement(spec) => object::Status::Placement(spec.form()),
        Status::Dataset(dataset) => dataset_form(dataset),
        Status::PriceBook(spec) => object::Status::PriceBook(spec.form()),
        Status::Event(spec) => object::Status::Event(spec.form()),
        Status::Run(run) => object::Status::Run(run.form()),
        Status::JoinToken(spec) => object::Status::JoinToken(spec.form()),
        Status::Credential(spec) => object::Status::Credential(spec.form()),
        Status::BurstPool(pool) => object::Status::BurstPool(pool.form()),
        Status::Fault(fault) => object::Status::Fault(fault.form()),
        Status::ChaosStop(stop) => object::Status::ChaosStop(stop.form()),
        Status::VolumeClaim(member) => object::Status::VolumeClaim(member.form()),
        Status::Quota(quota) => object::Status::Quota(quota.form()),
        Status::Budget(budget) => object::Status::Budget(budget.form()),
        Status::IdlePolicy(policy) => object::Status::IdlePolicy(policy.form()),
        Status::Notifier(notifier) => object::Status::Notifier(notifier.form()),
        Status::Model(model) => object::Status::Model(model.form()),
        Status::ResourceQuota(quota) => object::Status::ResourceQuota(quota.form()),
        Status::Interruptions(seen) => object::Status::Interruptions(seen.form()),
        Status::GameDay(day) => object::Status::GameDay(day.form()),
        Status::Tree(tree) => object::Status::Tree(tree.form()),
        Status::Transfer(transfer) => object::Status::Transfer(transfer.form()),
    }
}

/// Uses the encoding of older versions while no member holds a copy, and no earlier version is kept.
fn dataset_form(dataset: &Dataset) -> object::Status {
    let (spec, copies) = (dataset.spec.form(), copies_form(&dataset.copies));
    if copies.is_empty() && dataset.earlier.is_empty() {
        return object::Status::Dataset(spec);
    }
    let earlier = dataset.earlier.iter().map(earlier_form).collect();
    object::Status::HeldDataset(pb::HeldDataset { spec: Some(spec), copies, earlier })
}

fn earlier_form(version: &EarlierVersion) -> pb::EarlierVersion {
    pb::EarlierVersion {
        spec: Some(version.dataset.spec.form()),
        copies: copies_form(&version.dataset.copies),
        expires_ms: version.expires.form(),
    }
}

fn read_held(form: pb::HeldDataset) -> Result<Dataset, FieldError> {
    let earlier = form.earlier.into_iter().map(read_earlier).collect::<Result<_, _>>();
    let earlier = Added(earlier.map_err(|e| e.inside("earlier"))?);
    Ok(Dataset { spec: message("spec", form.spec)?, copies: read_copies(form.copies)?, earlier })
}

fn read_earlier(form: pb::EarlierVersion) -> Result<EarlierVersion, FieldError> {
    let dataset = read_held(pb::HeldDataset { spec: form.spec, copies: form.copies, earlier: Vec::new() })?;
    Ok(EarlierVersion { dataset: Arc::new(dataset), expires: value("expires_ms", form.expires_ms)? })
}

fn read_status(form: object::Status, shared: &impl Shared) -> Result<Status, FieldError> {
    Ok(match form {
        object::Status::Opaque(pb::Opaque {}) => Status::Opaque,
        object::Status::Namespace(spec) => Status::Namespace(value("namespace", spec)?),
        object::Status::Job(job) => {
            Status::Job(Box::new(attempts::read_job(job, shared).map_err(|e| e.inside("job"))?))
        }
        object::Status::Cluster(cluster) => Status::Cluster(value("cluster", cluster)?),
        object::Status::Placement(spec) => Status::Placement(value("placement", spec)?),
        object::Status::Dataset(spec) => Status::Dataset(Arc::new(Dataset::new(&value("dataset", spec)?))),
        object::Status::HeldDataset(held) => {
            Status::Dataset(Arc::new(read_held(held).map_err(|e| e.inside("held_dataset"))?))
        }
        object::Status::PriceBook(spec) => Status::PriceBook(value("price_book", spec)?),
        object::Status::Event(spec) => Status::Event(value("event", spec)?),
        object::Status::Run(run) => Status::Run(value("run", run)?),
        object::Status::JoinToken(spec) => Status::JoinToken(value("join_token", spec)?),
        object::Status::Credential(spec) => Status::Credential(value("credential", spec)?),
        object::Status::BurstPool(pool) => Status::BurstPool(value("burst_pool", pool)?),
        object::Status::Fault(fault) => Status::Fault(value("fault", fault)?),
        object::Status::ChaosStop(stop) => Status::ChaosStop(value("chaos_stop", stop)?),
        object::Status::VolumeClaim(member) => Status::VolumeClaim(value("volume_claim", member)?),
        object::Status::Quota(quota) => Status::Quota(value("quota", quota)?),
        object::Status::Budget(budget) => Status::Budget(value("budget", budget)?),
        object::Status::IdlePolicy(policy) => Status::IdlePolicy(value("idle_policy", policy)?),
        object::Status::Notifier(notifier) => Status::Notifier(value("notifier", notifier)?),
        object::Status::Model(model) => Status::Model(value("model", model)?),
        object::Status::ResourceQuota(quota) => Status::ResourceQuota(value("resource_quota", quota)?),
        object::Status::Interruptions(seen) => Status::Interruptions(value("interruptions", seen)?),
        object::Status::GameDay(day) => Status::GameDay(value("game_day", day)?),
        object::Status::Tree(tree) => Status::Tree(value("tree", tree)?),
        object::Status::Transfer(transfer) => Status::Transfer(value("transfer", transfer)?),
    })
}
