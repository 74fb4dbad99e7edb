//! A replica never starts again. It has recovered when a successor is ready.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::{Attempt, Epoch, Fate, Impact, Key, Kind, Object, Replacement, kinds, level};

use super::course::Change;
use crate::State;

/// Settles the impacts on a Deployment of which one replica has changed.
pub(super) fn follow(state: &State, change: &Change<'_>, impacts: &mut [Arc<Impact>]) {
    let Some(serving) = change.holder.serving() else { return };
    if state.feature_level < level::REPLICA_SUCCESSORS {
        return;
    }
    let deployment = Key::new(kinds::DEPLOYMENT, &change.holder.key.namespace, &serving.deployment);
    let mut taken: BTreeSet<Epoch> =
        impacts.iter().filter(|it| it.replacement.is_some()).filter_map(|it| it.current).collect();
    for impact in impacts.iter_mut().filter(|it| it.is_open() && it.job.namespace == deployment.namespace) {
        if impact.uid == change.holder.meta.uid {
            let impact = Arc::make_mut(impact);
            *impact.deployment = Arc::clone(&deployment.name);
            impact.may_duplicate = true;
        }
        if *impact.deployment != deployment.name
            || state.get(&impact.job).is_some_and(|pod| ready(pod).is_some())
        {
            continue;
        }
        let impact = Arc::make_mut(impact);
        let is_new =
            |attempt: &&Attempt| attempt.granted_at >= impact.since && !taken.contains(&attempt.epoch);
        if let Some(successor) = ready_replicas(state, &deployment).find(is_new) {
            taken.insert(successor.epoch);
            impact.current = Some(successor.epoch);
            impact.replacement = Some(Replacement {
                member: successor.assignment.member.clone(),
                granted: successor.granted_at,
            });
            impact.detected.get_or_insert(successor.granted_at);
            change.close(impact, Fate::Recovered, "another replica serves in its place");
        } else if state.get(&deployment).is_none() {
            change.close(impact, Fate::Excused, "its Deployment was deleted");
        }
    }
}

/// Whether this step has hit a replica for which a successor serves already.
///
/// A lost member reports the replica's end only when it returns. A second impact would then wait for a second successor,
/// which the Deployment has no reason to create.
pub(super) fn has_replaced(state: &State, impacts: &[Arc<Impact>], step: u32, replica: &Attempt) -> bool {
    if state.feature_level < level::REPLICAS_HIT_ONCE {
        return false;
    }
    let mut earlier = impacts.iter().filter(|it| it.epoch == replica.epoch && it.steps.contains(&step));
    earlier.any(|it| it.deployment.is_set() && it.replacement.is_some())
}

fn ready_replicas<'a>(state: &'a State, deployment: &'a Key) -> impl Iterator<Item = &'a Attempt> {
    let pods = state.list(&Kind::new(kinds::POD), Some(&deployment.namespace), None);
    pods.filter(|pod| pod.serving().is_some_and(|it| it.deployment == deployment.name))
        .filter_map(|pod| ready(pod))
}

fn ready(pod: &Object) -> Option<&Attempt> {
    let is_ready = pod.meta.deletion.is_none() && pod.job()?.pods.ready > 0;
    pod.attempt().filter(|attempt| is_ready && attempt.silence.is_none() && !attempt.is_stopping())
}
