//! Rented members of a fleet, and the notices by which they lose their Nodes.

use std::sync::Arc;

use muster_core::State;
use muster_model::*;
use muster_placement::{PlacementReport, explain_job};

use super::{Fleet, NODE, capacity};
use crate::clients::put;
use crate::clients::queues::uid_of;

impl Fleet {
    /// Adds a ready member in a zone of its own, with Nodes of eight GPUs.
    pub fn rent(&mut self, zone: &str, class: PriceClass, nodes: u32, per_gpu_hour: MicroUsd) {
        self.join_at(zone, location(zone), class, nodes);
        self.set_rent(zone, per_gpu_hour);
    }

    pub fn set_rent(&mut self, zone: &str, per_gpu_hour: MicroUsd) {
        self.commit(new_rent(&self.state, zone, per_gpu_hour, self.now));
    }

    /// Gives all Nodes of a member a final notice or a recommendation.
    pub fn give_notice(&mut self, member: &str, is_final: bool) {
        self.commit(notice(&self.state, member, is_final));
    }

    /// Takes a member out of contact.
    pub fn lose(&mut self, member: &str) {
        self.commit(loss(member));
    }

    /// Withdraws a member's notice and puts it back in contact.
    pub fn restore(&mut self, member: &str) {
        for command in restoration(&self.state, member) {
            self.commit(command);
        }
    }

    /// Returns the time at which the planner retries the jobs that it holds back.
    pub fn next_wake(&self) -> Option<TimeMs> {
        self.view.next_wake()
    }

    /// Explains the placement of a stored job.
    pub fn explain(&self, key: &Key) -> Option<PlacementReport> {
        Some(explain_job(&self.view, key, self.state.get(key)?.job()?, self.now))
    }
}

pub(crate) fn new_rent(state: &State, zone: &str, per_gpu_hour: MicroUsd, now: TimeMs) -> Command {
    let price = GpuPrice {
        place: location(zone),
        gpu_model: GpuModel::new("A100"),
        on_demand: per_gpu_hour,
        spot: Some(per_gpu_hour),
        interruptions_milli_per_hour: 0,
        source: "trace".into(),
        as_of: now,
        held: None,
        details: None,
    };
    let book = PriceBookSpec {
        compute: vec![price],
        egress: Vec::new(),
        max_age: None,
        zones: Vec::new(),
        feed: None,
    };
    let key = Key::new(kinds::PRICE_BOOK, "", zone);
    let mode = match state.get(&key) {
        Some(_) => PutMode::Replace(Precondition::default()),
        None => PutMode::Create { uid: uid_of(&key) },
    };
    put(&key, mode, Spec::PriceBook(Arc::new(book)), None)
}

pub(crate) fn notice(state: &State, member: &str, is_final: bool) -> Command {
    let notice = Notice { node: 0, is_final, until: None, cause: "Spot notice".into() };
    Command::ChangeCapacity(whole(state, member).under_notice(&notice))
}

pub(crate) fn loss(member: &str) -> Command {
    Command::SetReady { member: MemberName::new(member), ready: false }
}

pub(crate) fn restoration(state: &State, member: &str) -> [Command; 2] {
    [
        Command::ChangeCapacity(whole(state, member)),
        Command::SetReady { member: MemberName::new(member), ready: true },
    ]
}

fn whole(state: &State, member: &str) -> CapacityChange {
    let cluster = state.get(&Key::cluster(member)).and_then(|object| object.cluster());
    capacity(member, NODE, cluster.map_or(0, |cluster| cluster.status.nodes.free.len() as u32))
}

fn location(zone: &str) -> Location {
    Location { zone: Some(zone.into()), ..Location::region("cloud", "region") }
}
