//! A member's Terraform state and lock: a hub object, updated by compare-and-swap under the product's rules.

use muster_controller::secrets::KeyId;
use muster_controller::{LockRecord, Sealed, StateRecord};
use muster_model::{Command, IntentId, Key, Precondition, PutMode, Spec, kinds};

use super::edge::delete;
use super::run::Part;
use crate::clients::put;
use crate::world::World;

impl World {
    /// Returns a part's change to the Terraform state, based on its replica's current view; `None` if already done.
    pub(super) fn state_request(
        &self,
        run: u64,
        part: Part,
        create: PutMode,
    ) -> Result<Option<Command>, String> {
        let Some(found) = self.pools.as_ref().and_then(|pools| pools.runs.get(&run)) else { return Ok(None) };
        let Some(process) = &self.replicas[found.replica()].process else { return Ok(None) };
        let hub = process.driver.machine().view().0;
        if found.credential().is_none_or(|key| hub.get(key).is_none()) {
            return Err("401: its access to the state was taken back".to_owned());
        }
        let holder = found.holder();
        let key = Key::new(kinds::TERRAFORM_STATE, "", &holder.member);
        let there = hub.get(&key);
        if part == Part::DropState {
            return Ok(there.map(|_| delete(key)));
        }
        let said = |error: &dyn std::fmt::Display| error.to_string();
        let mut record = match there {
            Some(object) => StateRecord::read(&object.document.body).map_err(|error| said(&error))?,
            None => StateRecord::default(),
        };
        let id = holder.to_string();
        let changed = match part {
            Part::Lock => {
                let document = format!("{{\"ID\":\"{id}\"}}");
                let wanted = LockRecord::new(document.as_bytes(), &id).map_err(|error| said(&error))?;
                record.take_lock(&wanted).map(drop)
            }
            Part::Write => {
                let named = self.pools.as_ref().is_some_and(|pools| pools.has_machine(found.order.tag()));
                let text = if named { found.order.tag().to_string() } else { String::new() };
                let (size, key) = (text.len(), KeyId::of(&[7; 32]));
                record.write(Some(&id), size, &Sealed { key, inline: Some(text), pieces: None })
            }
            _ => record.give_lock_back(Some(&id)),
        };
        changed.map_err(|error| said(&error))?;
        let mode = there.map_or(create, |object| {
            let (revision, uid) = (Some(object.meta.revision), Some(object.meta.uid));
            PutMode::Replace(Precondition { revision, uid })
        });
        let mut command = put(&key, mode, Spec::Opaque, None);
        if let Command::Put(put) = &mut command {
            put.document.body = record.document().into();
        }
        Ok(Some(command))
    }

    /// Returns the tag recorded in the Terraform state of a run's member.
    pub(super) fn tag_in_state(&self, run: u64) -> Option<IntentId> {
        let found = self.pools.as_ref()?.runs.get(&run)?;
        let hub = self.replicas[found.replica()].process.as_ref()?.driver.machine().view().0;
        let object = hub.get(&Key::new(kinds::TERRAFORM_STATE, "", &found.holder().member))?;
        let record = StateRecord::read(&object.document.body).ok()?;
        u64::from_str_radix(record.inline()?, 16).ok().map(IntentId)
    }
}
