//! Keeps a job from starting beside a stray: an attempt whose job was created after the restored backup (decision 0149).
//!
//! The member stops its strays, but they live on for their grace period. Meanwhile a PipelineRun, a CronJob or a user creates
//! the job again. That job has a new uid, so only its name ties it to the stray. It is held on all members until a hello no
//! longer lists the stray. Before a member's first hello its strays are unknown, so all children of the backup's objects wait.

use std::collections::{BTreeMap, BTreeSet};

use muster_core::State;
use muster_model::{
    AuditVerb, DurationMs, Event, HeldAttempt, Hello, Key, Kind, MemberName, Object, Readiness,
    ReportedState, TimeMs, kinds, mutant,
};
use muster_placement::View;

/// Strays are not in the log. For this long after a restore, each new leader therefore looks for them again.
const SEARCH: DurationMs = DurationMs::from_secs(3_600);
/// The bounds of the time between two questions to a member.
const ASK_MIN_MS: u64 = 5_000;
const ASK_MAX_MS: u64 = 60_000;
/// The longest chain of owners that is followed. Users can write cycles.
const OWNERS_MAX: usize = 4;

#[derive(Clone, Debug, Default)]
pub struct Strays {
    members: BTreeMap<MemberName, Found>,
    /// Members that have reported to an earlier leader since a recent restore, but not to this one.
    unheard: BTreeSet<MemberName>,
    /// The awaited member that the holds name.
    awaited: Option<Key>,
    /// Whether the view has the holds that follow from these fields.
    is_applied: bool,
}

/// The strays in a member's last hello.
#[derive(Clone, Debug)]
struct Found {
    attempts: Vec<HeldAttempt>,
    since: TimeMs,
    ask_at: TimeMs,
}

impl Strays {
    pub fn new(state: &State, now: TimeMs) -> Strays {
        let mut strays = Strays::default();
        if is_recently_restored(state, now) && !mutant!(elections_forget_strays) {
            let ready = state.list(&Kind::new(kinds::CLUSTER), None, None).filter(|member| is_ready(member));
            strays.unheard = ready.map(|member| name_of(&member.key)).collect();
        }
        strays
    }

    /// Replaces a member's strays with those of its hello. `is_first` marks its first report to a restored hub.
    pub fn greeted(&mut self, hello: &Hello, is_first: bool, state: &State, now: TimeMs) {
        let member = &hello.capacity.member;
        let earlier = self.members.remove(member);
        let was_unheard = self.unheard.remove(member);
        if !is_first && !was_unheard && earlier.is_none() && !is_recently_restored(state, now) {
            return;
        }
        self.is_applied = false;
        let ended =
            hello.attempts.iter().filter(|report| matches!(report.state, ReportedState::Ended { .. }));
        let ended: BTreeSet<_> = ended.map(|report| report.epoch).collect();
        let live = hello.held.iter().filter(|held| !ended.contains(&held.epoch));
        let attempts: Vec<HeldAttempt> = live.filter(|held| is_unknown(state, held)).cloned().collect();
        if attempts.is_empty() || mutant!(jobs_start_beside_strays) {
            return;
        }
        let since = earlier.map_or(now, |found| found.since);
        let pause = DurationMs(((now.0 - since.0) / 2).clamp(ASK_MIN_MS, ASK_MAX_MS));
        self.members.insert(member.clone(), Found { attempts, since, ask_at: now.plus(pause) });
    }

    /// Follows applied events, which the view must already have.
    pub fn update(&mut self, events: &[Event], state: &State, view: &mut View) {
        if self.is_idle(state, view) {
            return;
        }
        for event in events {
            match event {
                Event::Changed { key, new, .. } if key.is(kinds::CLUSTER) => {
                    self.member_changed(key, new.as_deref())
                }
                Event::Changed { key, old: None, .. } => {
                    if let Some(job) = state.get(key).filter(|object| object.job().is_some()) {
                        view.hold(job, self.holder_of(job, state));
                    }
                }
                Event::Audited(record)
                    if record.verb == AuditVerb::DeclareLost && record.key.is(kinds::CLUSTER) =>
                {
                    // A member in contact still answers for its strays.
                    let in_contact = state.get(&record.key).filter(|member| is_ready(member));
                    if record.refused.is_none() && in_contact.is_none() {
                        self.member_changed(&record.key, None);
                    }
                }
                Event::Changed { .. } | Event::Audited(_) | Event::Booked(_) => {}
            }
        }
    }

    /// Holds and releases jobs after a change of the strays or of the awaited members.
    pub fn apply(&mut self, state: &State, view: &mut View) {
        if self.is_idle(state, view) || (self.is_applied && self.awaited.as_ref() == state.awaited()) {
            return;
        }
        self.is_applied = true;
        self.awaited = state.awaited().cloned();
        // A hello can arrive before the leader has caught up, and adoption gives some attempts a job.
        self.members.retain(|_, found| {
            found.attempts.retain(|held| is_unknown(state, held));
            !found.attempts.is_empty()
        });
        for job in state.live_jobs() {
            view.hold(job, self.holder_of(job, state));
        }
    }

    /// Returns the members that should say hello again, because a job waits for their strays. An agent does not report the
    /// end of an attempt whose job the hub lacks.
    pub fn take_due(&mut self, view: &View, now: TimeMs) -> Vec<MemberName> {
        let mut due = Vec::new();
        for (member, found) in &mut self.members {
            if found.ask_at <= now && view.holders().any(|holder| holder == member) {
                found.ask_at = now.plus(DurationMs(ASK_MAX_MS));
                due.push(member.clone());
            }
        }
        due
    }

    fn is_idle(&self, state: &State, view: &View) -> bool {
        let has_heard_all = self.unheard.is_empty() && state.awaited().is_none();
        has_heard_all && self.members.is_empty() && view.holders().next().is_none()
    }

    fn member_changed(&mut self, key: &Key, new: Option<&Object>) {
        let member = name_of(key);
        // The state does not tell a lapsed member from one that was declared lost, which would never say hello.
        if !new.is_some_and(is_ready) && self.unheard.remove(&member) {
            self.is_applied = false;
        }
        if new.is_none() && self.members.remove(&member).is_some() {
            self.is_applied = false;
        }
    }

    /// Returns a member on which the work of a job may still be alive.
    fn holder_of(&self, job: &Object, state: &State) -> Option<MemberName> {
        // A job that has started is past this check.
        if job.job().is_none_or(|job| job.attempts > 0) {
            return None;
        }
        for (member, found) in &self.members {
            if found.attempts.iter().any(|stray| repeats(job, &stray.job)) {
                return Some(member.clone());
            }
        }
        // Serving replicas are made to run side by side, and must replace those of a silent member.
        if job.key.is(kinds::POD) || mutant!(children_start_before_members_told) {
            return None;
        }
        let oldest = std::iter::successors(owner_of(job, state), |owner| owner_of(owner, state))
            .take(OWNERS_MAX)
            .last()?;
        if state.may_run_unknown(oldest) {
            return state.awaited().map(name_of);
        }
        self.unheard.first().filter(|_| oldest.meta.created <= state.restored_by()).cloned()
    }
}

/// Whether a job does the work of a stray. The children of one owner, such as the Jobs of a CronJob, may differ in the last
/// part of their names.
fn repeats(job: &Object, stray: &Key) -> bool {
    if job.meta.owners.is_empty() {
        return job.key == *stray;
    }
    job.key.namespace == stray.namespace && stem(&job.key.name) == stem(&stray.name)
}

fn stem(name: &str) -> &str {
    name.rsplit_once('-').map_or(name, |(stem, _)| stem)
}

fn owner_of<'a>(object: &Object, state: &'a State) -> Option<&'a Object> {
    let reference = object.meta.owners.first()?;
    let (group, _) = reference.api_version.split_once('/')?;
    // Each kind with children has a regular plural.
    let kind = format!("{}s.{group}", reference.kind.to_lowercase());
    let owner = state.get(&Key::new(&kind, &object.key.namespace, &reference.name))?;
    (owner.meta.uid == reference.uid).then_some(&**owner)
}

fn is_unknown(state: &State, held: &HeldAttempt) -> bool {
    state.holder(&held.job, held.uid).is_none()
}

fn is_recently_restored(state: &State, now: TimeMs) -> bool {
    state.generation() > 0 && now < state.restored_by().plus(SEARCH)
}

fn is_ready(member: &Object) -> bool {
    member.cluster().is_some_and(|cluster| matches!(cluster.status.ready, Readiness::Ready { .. }))
}

fn name_of(cluster: &Key) -> MemberName {
    MemberName(cluster.name.clone())
}
