//! Decides whether a pool wants one more member, and says why.

use std::sync::Arc;

use muster_core::State;
use muster_model::{
    BurstPool, DurationMs, JobSpec, Key, MicroUsd, Object, PoolCondition, PoolConditionKind, TimeMs,
};
use muster_placement::{PoolDemand, Rejected, View, demand_of_job, pool_demand, pool_price};

use super::{Look, OVER_CAP, PoolOutlook, Verdict, can_run, host, not_wanted};
use crate::config::Config;

pub(super) fn outlook(look: &Look<'_>, view: &View) -> PoolOutlook {
    let Look { object, pool, state, now, config, .. } = *look;
    let coming = pool.active().filter(|intent| intent.phase.is_coming() || look.is_on_trial(intent)).count();
    let demand = pool_demand(view, &pool.spec, &pool.status.lessons, coming, now);
    let hourly = pool_price(view, &pool.spec);
    let refused =
        refusal(object, pool, &hourly, now, config).or_else(|| host::host_refusal(&pool.spec, state));
    let verdict = objection(pool, &demand)
        .or(refused)
        .unwrap_or_else(|| judge(pool, &demand, hourly.clone().unwrap_or_default()));
    PoolOutlook { hourly, demand, verdict }
}

/// Whether a pool would add machines for one job that waited alone.
pub(crate) fn would_grow(
    object: &Object,
    state: &State,
    view: &View,
    job: &Key,
    spec: &Arc<JobSpec>,
    now: TimeMs,
    config: &Config,
) -> bool {
    let Some(pool) = object.burst_pool() else { return false };
    let hourly = pool_price(view, &pool.spec);
    let refused =
        refusal(object, pool, &hourly, now, config).or_else(|| host::host_refusal(&pool.spec, state));
    if refused.is_some() {
        return false;
    }
    let Some(demand) = demand_of_job(view, pool, &job.namespace, spec, now) else { return false };
    matches!(judge(pool, &demand, hourly.unwrap_or_default()), Verdict::Wanted(_))
}

/// Returns the lesson that leaves the pool without demand. It outlasts a back-off, so it is the better explanation.
pub(super) fn objection(pool: &BurstPool, demand: &PoolDemand) -> Option<Verdict> {
    let whole = pool.active().filter(|intent| !intent.is_damaged()).count();
    if demand.jobs > 0 || whole < pool.spec.min as usize || pool.is_paused() {
        return None;
    }
    let reason = format!("its members do not run the jobs that wait; {}", demand.objection.as_ref()?);
    Some(not_wanted(reason, Some("change the jobs or the pool, or try again with `muster burst resume`")))
}

/// Returns the reason, if any, why the pool cannot grow regardless of demand.
pub(super) fn refusal(
    object: &Object,
    pool: &BurstPool,
    hourly: &Result<MicroUsd, Rejected>,
    now: TimeMs,
    config: &Config,
) -> Option<Verdict> {
    let (spec, status) = (&pool.spec, &pool.status);
    if object.meta.deletion.is_some() {
        return Some(not_wanted("the pool is being deleted", None));
    }
    if pool.is_paused() {
        let (reason, fix) = pool.pause_advice(&object.key.name);
        return Some(not_wanted(reason, Some(&fix)));
    }
    if !can_run(pool) {
        let told =
            pool.condition(PoolConditionKind::Terraform).map(|condition| condition.message.to_string());
        return Some(not_wanted(
            told.unwrap_or_else(|| "no leader has looked for Terraform yet".to_owned()),
            None,
        ));
    }
    match hourly {
        Err(missing) => {
            let reason = format!("a member has no price: {missing}");
            return Some(Verdict::NotWanted { reason, fix: Some(missing.fix()) });
        }
        Ok(hourly) if *hourly > spec.price_cap => {
            let hourly = hourly.up_to_cents();
            let reason = format!("a member costs ${hourly}/h, and spec.priceCap is ${}/h", spec.price_cap);
            return Some(not_wanted(
                reason,
                Some("raise spec.priceCap, or choose smaller nodes or another place"),
            ));
        }
        Ok(_) => {}
    }
    if pool.active().count() >= spec.max as usize {
        let reason = format!("it has as many members as it may (spec.max: {})", spec.max);
        return Some(not_wanted(reason, Some("raise spec.max, or wait until a member is gone")));
    }
    let wait = backoff(status.failures, config);
    let was_resumed = status.lessons.since > status.failed_at;
    if status.failures > 0 && !was_resumed && now.since(status.failed_at) < wait {
        let reason = format!(
            "the last {} came to nothing; the next try is {} s after that",
            status.failures,
            wait.0 / 1000
        );
        return Some(not_wanted(reason, Some("see the pool's Events")));
    }
    None
}

/// Decides whether the waiting jobs justify the price. Jobs that fit no member would wait forever, so they justify any
/// price that the pool's owner allows.
pub(super) fn judge(pool: &BurstPool, demand: &PoolDemand, hourly: MicroUsd) -> Verdict {
    let whole = pool.active().filter(|intent| !intent.is_damaged()).count();
    if whole < pool.spec.min as usize {
        return Verdict::Wanted(format!("{whole} members, and spec.min is {}", pool.spec.min).into());
    }
    let first =
        demand.first.as_ref().map(|key| format!("{}/{}", key.namespace, key.name)).unwrap_or_default();
    let (jobs, worth) = (demand.jobs, demand.wait_cost_per_hour);
    if jobs == 0 {
        return not_wanted("no job waits that would fit a member and finds no place", None);
    }
    if demand.homeless > 0 {
        let because = format!("{} of {jobs} jobs that wait fit nowhere else, first {first}", demand.homeless);
        return Verdict::Wanted(because.into());
    }
    let is_worth_it = worth >= hourly;
    let worth = worth.dollars();
    let hourly = hourly.dollars();
    if is_worth_it {
        let because =
            format!("{jobs} jobs wait, which costs {worth}/h, and a member costs {hourly}/h; first {first}");
        return Verdict::Wanted(because.into());
    }
    let reason =
        format!("{jobs} jobs that would fit wait, which costs {worth}/h, less than a member: {hourly}/h");
    not_wanted(
        reason,
        Some("say what waiting costs: annotate the namespace with muster.sh/wait-cost-per-hour"),
    )
}

/// Returns the price condition if it differs from the committed one.
pub(super) fn price_news(
    pool: &BurstPool,
    hourly: &Result<MicroUsd, Rejected>,
    now: TimeMs,
) -> Option<PoolCondition> {
    let cap = pool.spec.price_cap;
    let (holds, reason, message) = match hourly {
        Err(missing) => (false, "NoPrice", format!("{missing}; {}", missing.fix())),
        Ok(hourly) if *hourly > cap => {
            let hourly = hourly.up_to_cents();
            let message = format!(
                "a member costs ${hourly}/h, more than spec.priceCap, ${cap}/h: raise it, or choose smaller nodes or another place"
            );
            (false, OVER_CAP, message)
        }
        Ok(hourly) => {
            (true, "UnderCap", format!("a member costs {}/h, at most ${cap}/h is allowed", hourly.dollars()))
        }
    };
    let told = pool.condition(PoolConditionKind::Price);
    let is_told = told.is_some_and(|told| (told.holds, &*told.message) == (holds, message.as_str()));
    let condition = PoolCondition {
        kind: PoolConditionKind::Price,
        holds,
        reason: reason.into(),
        message: message.into(),
        since: now,
    };
    (!is_told).then_some(condition)
}

/// Returns a pool's backoff after `failures` consecutive failed members.
fn backoff(failures: u32, config: &Config) -> DurationMs {
    let doublings = failures.saturating_sub(1).min(16);
    DurationMs((config.burst_backoff.0 << doublings).min(config.burst_backoff_max.0))
}
