//! Faults of burst pools: Terraform, the cloud and provisioned members. Most are armed first and counted when they
//! fire.

use super::links::around;
use super::target::Target;
use super::undo::Undo;
use crate::base::member_host;
use crate::clients::Trouble;
use crate::plan::{Fault, FaultKind};
use crate::world::World;

impl World {
    pub(super) fn hurt_pool(&mut self, fault: &Fault, mut target: Target) -> Option<Undo> {
        use FaultKind::*;
        self.pools.as_ref()?;
        match fault.kind {
            CloudFull => self.fill_cloud(target.number, true).map(|()| Undo::MakeRoom),
            PoolPriceRises => {
                self.feed.hurt(target.number, Trouble::Doubled);
                Some(Undo::Sober)
            }
            MachineTaken => self.take_machine(&mut target.random).map(|()| Undo::Nothing),
            MachineCut => {
                let links = around(&[member_host(self.some_machine(&mut target.random)?)]);
                self.cut_links(&links);
                Some(Undo::Join(links))
            }
            MembersUnwanted => self.ask_for_no_members().map(|()| Undo::Nothing),
            kind => {
                self.arm_pool_fault(kind, target.number);
                None
            }
        }
    }
}
