//! How a planned fault begins.

use super::target::Target;
use super::undo::Undo;
use crate::plan::{Fault, Theme};
use crate::world::World;
use crate::world::event::Event;

impl World {
    /// A planned fault begins, if it can.
    pub(crate) fn strike(&mut self, number: usize) {
        let fault = self.plan[number].clone();
        let undo = self.take_effect(number, &fault);
        let Some(undo) = undo else { return };
        self.counts.struck(fault.kind, self.now, self.now + fault.lasts);
        self.trace.line(
            self.now,
            "fault",
            "strikes",
            format_args!("#{number} {} for {} ms {undo:?}", fault.kind.name(), fault.lasts),
        );
        if !matches!(undo, Undo::Nothing) {
            self.active.insert(number, undo);
            self.queue.push(self.now + fault.lasts, Event::Mend { number });
        }
    }

    /// Counts an armed fault that has now taken effect.
    pub(crate) fn fired(&mut self, number: usize) {
        let (kind, lasts) = (self.plan[number].kind, self.plan[number].lasts);
        self.counts.struck(kind, self.now, self.now + lasts);
        self.trace.line(self.now, "fault", kind.name(), format_args!("#{number} fires"));
    }

    fn take_effect(&mut self, number: usize, fault: &Fault) -> Option<Undo> {
        let target = Target::new(number, fault.pick, self);
        match fault.kind.theme() {
            Theme::Process => self.hurt_process(fault, target),
            Theme::Disk => self.hurt_disk(fault, &target),
            Theme::Network => self.hurt_network(fault, target),
            Theme::Clock => self.hurt_clock(fault, target),
            Theme::Member => self.hurt_member(fault, target),
            Theme::Hardware => self.hurt_hardware(fault, target),
            Theme::Identity => self.hurt_identity(fault, &target),
            Theme::Feed => self.hurt_feed(fault, target),
            Theme::Chaos => self.hurt_by_chaos(fault, target),
            Theme::Pool => self.hurt_pool(fault, target),
        }
    }
}
