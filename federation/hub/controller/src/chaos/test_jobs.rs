//! The probes that submit jobs: `submitWorks` stores a suspended job, and `canary` sees a job run.

use std::sync::Arc;
use std::time::Duration;

use muster_core::State;
use muster_kubeapi::kinds::{StoredKind, admit, downgrade};
use muster_kubeapi::pod_security::restrict;
use muster_leader::Reading;
use muster_model::{
    Answer, Canary, Command, Delete, ImageUse, Key, Kind, Object, Precondition, Principal, Propagation,
    PutMode, Rejection, Spec, Uid, annotation, kinds,
};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::hub::Hub;
use crate::random::random_uid;

/// How long a submission may take while it counts as working.
const PATIENCE: Duration = Duration::from_secs(5);
/// The canaries that start within one time limit. One may be caught on a member just as a fault cuts it off.
const CANARIES: u32 = 4;

/// Submits a job, sees it acknowledged and stored, and deletes it.
pub async fn submit(hub: &Hub, canary: &Canary) -> Reading {
    match timeout(PATIENCE, try_submit(hub, canary)).await {
        Ok(Ok(())) => Reading::Holds,
        Ok(Err(reason)) => Reading::Fails(reason.into()),
        Err(_) => Reading::Fails("a job was not acknowledged within 5 s".into()),
    }
}

/// Starts canaries until one runs or their time is over, and deletes them.
pub async fn run_canary(hub: &Hub, canary: &Canary) -> Reading {
    let reading = try_canaries(hub, canary).await;
    delete_canaries(hub, canary).await;
    reading
}

/// Deletes the jobs of probes that the end of a run has interrupted.
pub async fn clean_up(hub: Hub, canary: Option<Canary>) {
    // A job whose proposal was under way is stored before this entry.
    if hub.propose(Command::Tick).await.is_err() || hub.stale().running_day().is_some() {
        return;
    }
    let Some(canary) = canary else { return };
    let held = Key::job(&canary.namespace, Canary::SUSPENDED);
    if hub.stale().get(&held).is_some() {
        // The next run deletes it otherwise.
        let _ = delete(&hub, held).await;
    }
    delete_canaries(&hub, &canary).await;
}

async fn try_submit(hub: &Hub, canary: &Canary) -> Result<(), String> {
    let key = Key::job(&canary.namespace, Canary::SUSPENDED);
    let uid = Canary::suspended_uid(random_uid());
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "main", "image": "none", "command": ["true"]}]});
    create(hub, &key, uid, json!({"spec": {"suspend": true, "template": {"spec": pod}}})).await?;
    if hub.stale().get(&key).is_none() {
        return Err("an acknowledged job is not there".to_owned());
    }
    delete(hub, key).await
}

async fn try_canaries(hub: &Hub, canary: &Canary) -> Reading {
    let mut started = Vec::new();
    for _ in 0..CANARIES {
        let uid = random_uid();
        let key = Key::job(&canary.namespace, &Canary::name(uid));
        if let Err(reason) = create(hub, &key, uid, manifest(canary)).await {
            return Reading::Unknown(reason.into());
        }
        started.push(key);
        let any_runs = |state: &State| {
            started.iter().filter_map(|key| state.get(key)).any(|job| runs(state, job, canary))
        };
        let mut views = hub.view();
        let turn = Duration::from_millis(canary.within.0) / CANARIES;
        if let Ok(Ok(_)) = timeout(turn, views.wait_for(|view| any_runs(&view.state))).await {
            return Reading::Holds;
        }
    }
    let obstacle = obstacle(&hub.stale(), &started[0]);
    Reading::Fails(format!("no job ran within {}; the first {obstacle}", canary.within.short()).into())
}

fn manifest(canary: &Canary) -> Value {
    let lifetime_s = 2 * canary.within.0 / 1000;
    let container = json!({
        "name": "main",
        "image": canary.image.as_deref().unwrap_or("busybox"),
        "imagePullPolicy": if canary.image.is_some() { "IfNotPresent" } else { "Never" },
        // It is deleted before it completes, so that no Notifier announces it.
        "command": ["sleep", lifetime_s.to_string()],
    });
    let tolerations = ["nvidia.com/gpu", "amd.com/gpu"].map(|key| json!({"key": key, "operator": "Exists"}));
    let mut pod = json!({"restartPolicy": "Never", "terminationGracePeriodSeconds": 0, "tolerations": tolerations, "containers": [container]});
    // A member's cluster may enforce this level even if the hub's namespace does not.
    restrict(&mut pod);
    let mut template = json!({"spec": pod});
    if canary.image.is_none() {
        template["metadata"]["annotations"][annotation::IMAGE] = json!(ImageUse::UNNAMED);
    }
    json!({
        "metadata": {"annotations": {annotation::PLACEMENT_SPEC: r#"{"partitionPolicy":"DuplicateOk"}"#}},
        // These limits remove a canary whose leader is gone.
        "spec": {"activeDeadlineSeconds": lifetime_s, "ttlSecondsAfterFinished": 60, "template": template},
    })
}

fn runs(state: &State, object: &Object, canary: &Canary) -> bool {
    let waiting = state.main_attempt(object).and_then(|attempt| attempt.waiting.as_ref());
    // No image is known to exist on every cluster. This answer comes from a kubelet that is about to start the container.
    let lacks_only_image =
        canary.image.is_none() && waiting.is_some_and(|it| &*it.reason == "ErrImageNeverPull");
    lacks_only_image || object.job().is_some_and(|job| job.pods.ready + job.pods.succeeded > 0)
}

fn obstacle(state: &State, key: &Key) -> String {
    let Some(attempt) = state.get(key).and_then(|job| state.main_attempt(job)) else {
        return "has no place".to_owned();
    };
    let member = &attempt.assignment.member;
    match &attempt.waiting {
        Some(waiting) => format!("waits on {member}: {}", waiting.message),
        None => format!("has no running pod on {member}"),
    }
}

/// Deletes those of earlier leaders too.
async fn delete_canaries(hub: &Hub, canary: &Canary) {
    let state = hub.stale();
    let first = Key::job(&canary.namespace, Canary::PREFIX);
    let keys: Vec<Key> = state
        .list(&first.kind, Some(&canary.namespace), Some(&first))
        .take_while(|job| job.key.name.starts_with(Canary::PREFIX))
        .filter(|job| Canary::is(&job.key, job.meta.uid) && job.meta.deletion.is_none())
        .map(|job| job.key.clone())
        .collect();
    for key in keys {
        // The next round tries again.
        let _ = delete(hub, key).await;
    }
}

async fn create(hub: &Hub, key: &Key, uid: Uid, mut job: Value) -> Result<(), String> {
    job["metadata"]["name"] = json!(&*key.name);
    job["metadata"]["namespace"] = json!(&*key.namespace);
    job["metadata"]["uid"] = json!(uid.to_string());
    let kind = StoredKind::of(&Kind::new(kinds::JOB)).ok_or("jobs are not served")?;
    let admitted = admit(kind, job, None)
        .map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))?;
    let mut put = admitted.put(key.clone(), PutMode::Create { uid }, Principal::new("system:hub"), None);
    // A canary has runAsNonRoot only to pass Pod Security. It must also probe the members whose agent is root.
    if let Spec::Job(spec) = &mut put.spec {
        Arc::make_mut(spec).constraints.demands.non_root = false;
    }
    downgrade(&mut put, hub.feature_level());
    match hub.propose(Command::Put(Box::new(put))).await.map_err(|error| error.to_string())? {
        Answer::Rejected(rejection) if !matches!(rejection, Rejection::AlreadyExists(_)) => {
            Err(format!("a job was refused: {rejection}"))
        }
        _ => Ok(()),
    }
}

async fn delete(hub: &Hub, key: Key) -> Result<(), String> {
    let delete = Delete {
        key,
        precondition: Precondition::default(),
        propagation: Propagation::Background,
        grace_s: Some(0),
        principal: Principal::new("system:hub"),
    };
    match hub.propose(Command::Delete(delete)).await.map_err(|error| error.to_string())? {
        Answer::Rejected(rejection) if !matches!(rejection, Rejection::NotFound(_)) => {
            Err(format!("a job cannot be deleted: {rejection}"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use muster_kubeapi::pod_security::{ENFORCE, Policy};

    use super::*;

    #[test]
    fn the_canary_meets_the_level_restricted() {
        let policy = Policy::of(&BTreeMap::from([(ENFORCE.to_owned(), "restricted".to_owned())]));
        let canary = Canary::default();
        assert_eq!(policy.enforce.refusal(&manifest(&canary)["spec"]["template"]), None);
    }
}
