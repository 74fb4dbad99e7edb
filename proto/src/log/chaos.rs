//! Durable forms of injected faults.

use muster_model::{
    AbortFaults, ChaosStop, Direction, Drain, Fault, FaultEnd, FaultEndCause, FaultKind, FaultNews,
    FaultOptions, FaultOwner, FaultPhase, FaultSpec, FaultTarget, ReportFault, ResumeChaos, StartFault,
    TimeMs,
};

use super::FieldError;
use super::durable::{Durable, message, value};
use super::pb::{self, fault, fault_owner, fault_target, report_fault};

durable_enums! {
    FaultKind {
        Drain, Partition, Kill, Pause, Outage, NodeDrain, NodeKill, PodKill,
        Silence, Delay, Bandwidth, SlowDisk, FullDisk, GpuFailure, SpotNotice, ZoneLoss, StoreOutage, BadNode, Hang,
    }
    Direction { Both, Inbound, Outbound }
    FaultEndCause { Expired, Aborted, Host }
}

durable_structs! {
    FaultSpec => FaultSpec { kind: kind, target: target required, ttl: ttl_ms, options: options }
    FaultEnd => FaultEnd {
        at: at_ms,
        active_since: active_since_ms,
        cause: cause,
        confirmed: confirmed_ms,
        missed: missed,
    }
    ChaosStop => ChaosStop { by: by, at: at_ms }
    StartFault => StartFault {
        id: id,
        uid: uid,
        spec: spec required,
        owner: owner required,
        principal: principal,
        replicas: replicas,
    }
    AbortFaults => AbortFaults { id: id, stop: stop, principal: principal }
    ResumeChaos => ResumeChaos { principal: principal }
    Drain => Drain { member: member, owner: owner, on: on, principal: principal, deadline: deadline_ms }
}

impl Durable for FaultOptions {
    type Form = pb::FaultOptions;

    fn form(&self) -> pb::FaultOptions {
        pb::FaultOptions {
            direction: self.direction.form(),
            delay_ms: self.delay.form(),
            bytes_per_second: self.bytes_per_second,
            nodes: self.nodes.form(),
            jobs: self.jobs.form().map(|uids| pb::FaultJobs { uids }),
        }
    }

    fn read(form: pb::FaultOptions) -> Result<FaultOptions, FieldError> {
        Ok(FaultOptions {
            direction: value("direction", form.direction)?,
            delay: value("delay_ms", form.delay_ms)?,
            bytes_per_second: form.bytes_per_second,
            nodes: value("nodes", form.nodes)?,
            jobs: value("jobs.uids", form.jobs.map(|jobs| jobs.uids))?,
        })
    }
}

impl Durable for FaultTarget {
    type Form = pb::FaultTarget;

    fn form(&self) -> pb::FaultTarget {
        let target = match self {
            FaultTarget::Member(member) => fault_target::Target::Member(member.form()),
            FaultTarget::Replica(name) => fault_target::Target::Replica(name.form()),
        };
        pb::FaultTarget { target: Some(target) }
    }

    fn read(form: pb::FaultTarget) -> Result<FaultTarget, FieldError> {
        Ok(match form.target.ok_or_else(|| FieldError::missing("target"))? {
            fault_target::Target::Member(member) => FaultTarget::Member(value("member", member)?),
            fault_target::Target::Replica(name) => FaultTarget::Replica(value("replica", name)?),
        })
    }
}

impl Durable for FaultOwner {
    type Form = pb::FaultOwner;

    fn form(&self) -> pb::FaultOwner {
        let owner = match self {
            FaultOwner::Principal(principal) => fault_owner::Owner::Principal(principal.form()),
            FaultOwner::GameDay { day, run, step } => fault_owner::Owner::GameDay(fault_owner::OfGameDay {
                day: day.form(),
                run: *run,
                step: *step,
            }),
        };
        pb::FaultOwner { owner: Some(owner) }
    }

    fn read(form: pb::FaultOwner) -> Result<FaultOwner, FieldError> {
        Ok(match form.owner.ok_or_else(|| FieldError::missing("owner"))? {
            fault_owner::Owner::Principal(principal) => FaultOwner::Principal(value("principal", principal)?),
            fault_owner::Owner::GameDay(of) => {
                FaultOwner::GameDay { day: value("game_day.day", of.day)?, run: of.run, step: of.step }
            }
        })
    }
}

impl Durable for Fault {
    type Form = pb::Fault;

    fn form(&self) -> pb::Fault {
        let phase = match &self.phase {
            FaultPhase::Pending => fault::Phase::Pending(pb::FaultPending {}),
            FaultPhase::Active { since } => fault::Phase::Active(pb::FaultActive { since_ms: since.0 }),
            FaultPhase::Reverted(end) => fault::Phase::Reverted(end.form()),
        };
        pb::Fault {
            spec: Some(self.spec.form()),
            owner: Some(self.owner.form()),
            expires_ms: self.expires.form(),
            aborted_ms: self.aborted.form(),
            voters: self.voters,
            phase: Some(phase),
        }
    }

    fn read(form: pb::Fault) -> Result<Fault, FieldError> {
        let phase = match form.phase.ok_or_else(|| FieldError::missing("phase"))? {
            fault::Phase::Pending(pb::FaultPending {}) => FaultPhase::Pending,
            fault::Phase::Active(active) => FaultPhase::Active { since: TimeMs(active.since_ms) },
            fault::Phase::Reverted(end) => FaultPhase::Reverted(value("reverted", end)?),
        };
        Ok(Fault {
            spec: message("spec", form.spec)?,
            owner: message("owner", form.owner)?,
            expires: value("expires_ms", form.expires_ms)?,
            aborted: value("aborted_ms", form.aborted_ms)?,
            voters: form.voters,
            phase,
        })
    }
}

impl Durable for ReportFault {
    type Form = pb::ReportFault;

    fn form(&self) -> pb::ReportFault {
        let news = match self.news {
            FaultNews::Injecting => report_fault::News::Injecting(pb::FaultInjecting {}),
            FaultNews::Reverted { at, missed } => {
                report_fault::News::Reverted(pb::FaultReverted { at_ms: at.0, missed })
            }
        };
        pb::ReportFault {
            id: self.id.form(),
            uid: self.uid.form(),
            host: Some(self.host.form()),
            news: Some(news),
        }
    }

    fn read(form: pb::ReportFault) -> Result<ReportFault, FieldError> {
        let news = match form.news.ok_or_else(|| FieldError::missing("news"))? {
            report_fault::News::Injecting(pb::FaultInjecting {}) => FaultNews::Injecting,
            report_fault::News::Reverted(reverted) => {
                FaultNews::Reverted { at: TimeMs(reverted.at_ms), missed: reverted.missed }
            }
        };
        Ok(ReportFault {
            id: value("id", form.id)?,
            uid: value("uid", form.uid)?,
            host: message("host", form.host)?,
            news,
        })
    }
}
