//! The steps of admission, in their order.

use muster_core::State;
use muster_kubeapi::kinds::{StoredKind, dispatch, queue_name};
use muster_model::{Key, Kind, Object, kinds};
use serde_json::Value;

use crate::candidate::Candidate;
use crate::verdict::{Accepted, Effects, Refusal, Verdict};
use crate::write::{Author, Base, User, Write};
use crate::{
    defaults, dispatched, files, levels, limits, pod_security, policies, queues, reruns, retries,
    retry_series, validation,
};

/// Decides on a write in one state of the hub.
pub fn admit(state: &State, author: &Author<'_>, write: Write<'_>) -> Verdict<Accepted> {
    let mut effects = Effects::default();
    let result = steps(state, author, write, &mut effects);
    Verdict { result, effects }
}

fn steps(
    state: &State,
    author: &Author<'_>,
    mut write: Write<'_>,
    effects: &mut Effects,
) -> Result<Accepted, Refusal> {
    let retried_job = retries::origin(&write);
    let repeated_job = reruns::origin(&write);
    if (retried_job.is_some() || repeated_job.is_some()) && matches!(author, Author::User(_)) {
        retry_series::redirect_waits(state, &write.key, &mut write.object);
    }
    let caveat = defaults::complete(state, author, &mut write)?;
    let mut new = validation::validate(author, write)?;
    new.admitted.warnings.extend(caveat);
    limits::check(state, &mut new)?;
    let Author::User(user) = author else { return Ok(new.accept(author)) };

    dispatched::check_runtime(state, &new)?;
    new.expand(state);
    limits::check_children(state, &mut new)?;
    pod_security::check(state, user, &new, effects)?;
    policies::check(state, user, &new, effects)?;
    queues::check_children(state, &new)?;
    files::check_children(state, user, &new)?;

    let mut accepted = new.accept(author);
    if let Some(origin) = repeated_job {
        reruns::inherit_data(state, &origin, &mut accepted);
        retry_series::begin(state, &mut accepted);
    }
    if let Some(failed) = retried_job {
        retries::inherit_data(state, &failed, &mut accepted);
        retry_series::extend(state, &failed, &mut accepted)?;
    }
    levels::downgrade(state, &mut accepted)?;
    Ok(accepted)
}

/// Decides on the deletion of an object, whose document is not sealed.
pub fn admit_deletion(
    state: &State,
    user: &User<'_>,
    kind: &'static StoredKind,
    old: &Object,
) -> Verdict<()> {
    let mut effects = Effects::default();
    let result = policies::check_deletion(state, user, kind, old, &mut effects);
    Verdict { result, effects }
}

/// Whether the verdict on a new object depends on objects that another replica may just have stored. Other creates are
/// decided on the replica's own state, which saves them a round trip to the leader.
pub fn needs_newest_state(state: &State, write: &Write<'_>) -> bool {
    let Write { kind, key, object, .. } = write;
    let quirks = &kind.resource.quirks;
    let is_suspended = object.pointer(quirks.suspend_pointer) == Some(&Value::Bool(true));
    let awaits_first_queue = is_suspended && queue_name(object).is_some() && !state.quotas().has_queues();
    let has_policies = state.count(&Kind::new(kinds::ADMISSION_BINDING)) > 0;
    quirks.child_jobs.is_some()
        || quirks.runtime.is_some()
        || awaits_first_queue
        || dispatch::named_workload(object).is_some()
        || retries::origin(write).is_some()
        || reruns::origin(write).is_some()
        || policies::is_definition(key)
        || (has_policies && (lacks_namespace(state, key) || names_claim_template(object)))
}

fn lacks_namespace(state: &State, key: &Key) -> bool {
    !key.namespace.is_empty() && state.get(&Key::namespace(&key.namespace)).is_none()
}

fn names_claim_template(value: &Value) -> bool {
    match value {
        Value::Object(fields) => {
            fields.contains_key("resourceClaimTemplateName") || fields.values().any(names_claim_template)
        }
        Value::Array(items) => items.iter().any(names_claim_template),
        _ => false,
    }
}

impl Candidate<'_> {
    fn accept(mut self, author: &Author<'_>) -> Accepted {
        let warnings = std::mem::take(&mut self.admitted.warnings);
        let idempotency = match self.base {
            Base::New { idempotency, .. } => idempotency,
            Base::Stored { .. } => None,
        };
        let mode = self.mode();
        Accepted { put: self.admitted.put(self.key, mode, author.principal(), idempotency), warnings }
    }
}
