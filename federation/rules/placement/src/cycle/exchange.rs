//! Finds other Nodes of the same member for pods on closed Nodes, while the rest of the attempt keeps running.

use std::sync::Arc;

use muster_model::{Attempt, Exchange, JobSpec, Key, PodClaim, Requirement};

use super::{Cycle, MAX_JOBS, Precedence};
use crate::known::member::{Member, takes_jobs};
use crate::offer::feasible::{gang, offers, usage};
use crate::offer::resolve::resolve_running;
use crate::offer::zones::own_zone;
use crate::queue::order::Bucket;
use crate::queue::position::Position;
use crate::request::application::within_charge;

impl Cycle<'_> {
    /// Replaces claims on closed Nodes. Runs before the queue, so that an attempt does not wait twice for its capacity.
    pub(super) fn exchange_closed(&mut self) {
        let open: Vec<Key> = self.view.closed().open().iter().take(MAX_JOBS).cloned().collect();
        for key in &open {
            if let Some(exchange) = self.exchange(key) {
                self.out.plan.exchanges.push(exchange);
            }
        }
        self.out.exchanged = open;
    }

    fn exchange(&mut self, key: &Key) -> Option<Exchange> {
        let job = self.view.running().object(key)?.job()?;
        let attempt = job.attempt.as_deref()?;
        let member = self.view.member(&attempt.assignment.member)?;
        takes_jobs(member).ok()?;
        // A bound volume may exist only on the Node that the job has, so a retry stays unless it must leave.
        let failed_on =
            member.cluster().status.health.failures_of(self.view.running().object(key)?.job_uid());
        let may_stay = |claim: &PodClaim| {
            let is_open =
                member.cluster().status.nodes.shape(claim.node).is_some_and(|shape| shape.takes_pods());
            is_open && failed_on.contains(&claim.node) && !attempt.quarantined.contains(&claim.node)
        };
        if !job.spec.constraints.volume_claims.is_empty() && attempt.closed.iter().all(may_stay) {
            return None;
        }
        let position = Position::of(key, job);
        let mut missing = displaced_pods(&within_charge(self.view, job), attempt, member);
        let job_uid = self.view.running().object(key)?.job_uid();
        missing.rules.share_of = (!failed_on.is_empty()).then_some(job_uid);
        // These pods need not start together: place some now, and the rest in a later cycle.
        while missing.pod_sets.iter().any(|set| set.count > 0) {
            let bucket = Bucket::of(&missing);
            let spec = Arc::new(missing);
            let precedence = Precedence { position: &position, bucket: &bucket };
            if let Some(claims) = self.fit_missing(&spec, attempt, &precedence) {
                self.take(&attempt.assignment.member, &claims, &attempt.assignment.requests);
                return Some(Exchange { job: key.clone(), epoch: attempt.epoch, claims });
            }
            missing = Arc::unwrap_or_clone(spec);
            missing.pod_sets.iter_mut().for_each(|set| set.count /= 2);
        }
        None
    }

    /// Fits the displaced pods, with the attempt's GPU model and requests.
    fn fit_missing(
        &mut self,
        spec: &Arc<JobSpec>,
        attempt: &Attempt,
        precedence: &Precedence<'_>,
    ) -> Option<Vec<PodClaim>> {
        let assignment = &attempt.assignment;
        let view = self.view;
        let member = view.member(&assignment.member)?;
        let mut demand = resolve_running(view, &precedence.position.job.namespace, spec).ok()?;
        // Bounds of the whole job, which were met when it was placed.
        let options = Arc::make_mut(&mut demand.options);
        (options.deadline, options.max_hourly_cost) = (None, None);
        let offers = offers(view.prices(), &demand, member, self.now).ok()?;
        let alike = offers.iter().filter(|offer| {
            offer.gpus.model == assignment.gpu_model && offer.gpus.requests == assignment.requests
        });
        let usage = usage(&demand, alike.clone().next()?);
        let mut blocked = self.reservations.blocked_nodes(
            &assignment.member,
            precedence.position,
            precedence.bucket,
            usage,
        );
        blocked.extend(attempt.closed.iter().map(|claim| claim.node));
        let packer = self.packer(&assignment.member)?;
        let fits = alike.filter_map(|offer| Some((offer.apart, packer.fit(gang(&demand, offer), &blocked)?)));
        let best = fits.min_by_key(|(apart, fit)| (*apart, fit.last_fault, fit.lost, fit.left_in_pieces));
        best.map(|(_, fit)| fit.claims)
    }
}

/// Builds a job spec for the displaced pods. If all pods must share a label value, it is pinned to that of the
/// remaining pods.
fn displaced_pods(spec: &JobSpec, attempt: &Attempt, member: &Member) -> JobSpec {
    let labels = &member.cluster().status.node_labels;
    let mut spec = spec.clone();
    let zone = own_zone(&spec, attempt, labels);
    spec.node_selector.0.extend(zone);
    for (number, set) in (0..).zip(&mut spec.pod_sets) {
        let of_set = attempt.closed.iter().filter(|claim| claim.pod_set == number);
        set.count = of_set.map(|claim| claim.pods).sum();
    }
    let is_closed = |node: u32| attempt.closed.iter().any(|claim| claim.node == node);
    // Pods move one by one, so even a gang that offers all of its places must stay in its rack.
    let other = attempt.assignment.claims.iter().map(|claim| claim.node).min_by_key(|node| is_closed(*node));
    for requirement in &mut spec.node_selector.0 {
        if let Requirement::Same(label) = requirement
            && let Some(value) = other.and_then(|node| labels.value_of(node, label))
        {
            *requirement = Requirement::In(Arc::clone(label), vec![value]);
        }
    }
    spec
}
