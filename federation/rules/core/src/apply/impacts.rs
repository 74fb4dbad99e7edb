//! Records which attempts the faults of a game day hit, and follows them until they run again.
//!
//! Apply does this, because it sees every change of every job, and because the record must outlive a leader that the game
//! day kills.

mod course;
mod preemptions;
mod successors;

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Event, EventSeverity, Fate, FaultSpec, GameDayRun, Impact, JobObservations, Key, Object, TimeMs,
};

use self::course::Change;
use super::Step;
use crate::state::State;
use crate::state::exposure::Exposure;

impl Step<'_> {
    /// Records the attempts that a step's fault reaches, and tells their jobs and their member.
    pub(super) fn record_exposed(&mut self, step: u32, fault: &FaultSpec) {
        let Some(day) = self.state.running_day().filter(|day| day.run.observed.is_on) else { return };
        let name = Arc::clone(day.name);
        let mut run = day.run.clone();
        let mut jobs = BTreeMap::new();
        for exposure in self.state.exposed_to(fault) {
            expose(&mut run, step, &exposure, self.time);
            jobs.insert(exposure.holder.job_key(), step);
        }
        self.store_impacts(&name, run, &jobs);
        if let Some(member) = fault.target.member() {
            self.change_member(member, |cluster| *cluster.status.game_day = name);
            self.follow_contact(member);
        }
    }

    /// Marks the attempts that are known to have run through their faults, if the run is about to end.
    pub(super) fn close_impacts(&mut self) {
        let is_ending = |run: &GameDayRun| run.ruling().is_some() && !run.has_open_faults();
        let Some(day) = self.state.running_day().filter(|day| is_ending(day.run)) else { return };
        let key = Key::game_day(day.name);
        let mut run = day.run.clone();
        for impact in &mut run.observed.impacts {
            if impact.fate == Fate::Exposed
                && !impact.is_down()
                && self.state.silence(&impact.member).is_none()
            {
                Arc::make_mut(impact).fate = Fate::Unharmed;
            }
        }
        self.change_day_run(&key, None, |stored| *stored = run);
    }

    /// Removes the game day's name from the members that an ended run has hit.
    pub(super) fn release_members(&mut self, run: &GameDayRun) {
        for member in run.plan.steps.iter().filter_map(|step| step.target.member()) {
            self.change_member(member, |cluster| *cluster.status.game_day = "".into());
            self.follow_contact(member);
        }
    }

    /// Brings the impacts up to date with the changes of jobs in this entry.
    pub(super) fn follow_impacts(&mut self) {
        let Some(day) = self.state.running_day().filter(|day| day.run.observed.is_on) else { return };
        let changes = changes_of_jobs(&self.events, self.time);
        if changes.is_empty() {
            return;
        }
        let name = Arc::clone(day.name);
        let mut run = day.run.clone();
        let mut latecomers = BTreeMap::new();
        for change in &changes {
            if let Some((step, exposure)) = latecomer(self.state, &run, change) {
                expose(&mut run, step, &exposure, self.time);
                latecomers.insert(exposure.holder.job_key(), step);
            }
            successors::follow(self.state, change, &mut run.observed.impacts);
            change.apply_to(&mut run.observed.impacts);
        }
        self.store_impacts(&name, run, &latecomers);
    }

    /// Stores the run, with an Event for each job that a step has newly hit.
    fn store_impacts(&mut self, day: &str, run: GameDayRun, hit: &BTreeMap<Key, u32>) {
        for (job, step) in hit {
            let Some((job, step)) = self.state.load(job).zip(run.plan.steps.get(*step as usize)) else {
                continue;
            };
            let message = format!(
                "Hit by game day {day}, run {}: {} for {}",
                run.number,
                step.title(),
                step.ttl.short()
            );
            self.note(&job, "GameDay", &message, EventSeverity::Warning);
        }
        self.change_day_run(&Key::game_day(day), None, |stored| *stored = run);
    }
}

fn changes_of_jobs(events: &[Event], now: TimeMs) -> Vec<Change<'_>> {
    let mut closed = BTreeMap::new();
    let mut changes = Vec::new();
    for event in events {
        match event {
            // A run is booked before its attempt is removed from the job.
            Event::Booked(booking) => {
                closed.insert((booking.run.job_uid, booking.run.epoch), &booking.run);
            }
            Event::Changed { old, new, .. } => {
                let Some(holder) = new.as_deref().or(old.as_deref()).filter(|it| it.job().is_some()) else {
                    continue;
                };
                let attempt = old.as_deref().and_then(Object::attempt);
                let end = attempt.and_then(|attempt| closed.get(&(holder.job_uid(), attempt.epoch))).copied();
                changes.push(Change {
                    holder,
                    old: old.as_deref(),
                    new: new.as_deref().and_then(Object::job),
                    end,
                    now,
                });
            }
            Event::Audited(_) => {}
        }
    }
    changes
}

/// Returns the step that disturbs an attempt which the run does not follow: one that began or recovered during the fault.
fn latecomer<'a>(state: &State, run: &GameDayRun, change: &Change<'a>) -> Option<(u32, Exposure<'a>)> {
    let holder = change.old?;
    let attempt = holder.attempt()?;
    let is_cut_off = change.loses_contact();
    if !is_cut_off && !change.stops_pods() {
        return None;
    }
    if run.observed.impacts.iter().any(|impact| course::follows(impact, holder)) {
        return None;
    }
    let names = state.node_names(&attempt.assignment.member);
    let mut open = (0..).zip(&run.steps).filter(|(_, step)| !*step.is_confirmed);
    open.find_map(|(number, step)| {
        let fault = &state.get(&Key::fault(step.fault.as_ref()?))?.fault()?.spec;
        // A replica's fault can only cut jobs off. It is not to blame for each pod that fails in the fleet.
        if fault.target.member().is_none() && !is_cut_off {
            return None;
        }
        if successors::has_replaced(state, &run.observed.impacts, number, attempt) {
            return None;
        }
        Some((number, Exposure::of(holder, fault, &names)?))
    })
}

/// Adds a step to the impact that follows this attempt, or opens a new one.
fn expose(run: &mut GameDayRun, step: u32, exposure: &Exposure<'_>, now: TimeMs) {
    let since = run.steps.get(step as usize).and_then(|step| step.active).unwrap_or(now);
    let is_over = |step: &u32| run.steps.get(*step as usize).is_none_or(|step| step.reverted.is_some());
    if let Some(earlier) =
        run.observed.impacts.iter_mut().find(|impact| course::follows(impact, exposure.holder))
    {
        let earlier = Arc::make_mut(earlier);
        let is_well = earlier.fate == Fate::Exposed && exposure.attempt.silence.is_none();
        if !is_well || !earlier.steps.iter().all(is_over) {
            return earlier.steps.push(step);
        }
        earlier.fate = Fate::Unharmed;
    }
    add_impact(run, course::open(step, since, exposure));
}

fn add_impact(run: &mut GameDayRun, impact: Impact) {
    if run.observed.impacts.len() < JobObservations::IMPACTS_MAX {
        run.observed.impacts.push(Arc::new(impact));
    } else {
        run.observed.is_cut = true;
    }
}
