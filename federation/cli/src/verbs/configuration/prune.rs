//! The steps of `muster apply --prune`: check that the files are safe, write their configuration, delete the rest.

use serde_json::Value;

use super::objects::{Id, Objects};
use super::removals::{Contents, Removals};
use super::write::Writer;
use super::{lockout, read};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::screen;
use crate::verbs::requests::batch::Progress;
use crate::verbs::requests::identity::own_identity;
use crate::verbs::requests::kinds::Kinds;
use crate::verbs::requests::merge;

/// Files to which a hub may safely be made equal.
pub struct Prune<'a> {
    api: &'a Api,
    kinds: &'a Kinds,
    wanted: Objects,
    is_dry_run: bool,
}

impl<'a> Prune<'a> {
    /// Checks the objects of the files against the hub, and changes nothing.
    pub async fn check(
        api: &'a Api,
        kinds: &'a Kinds,
        files: &[&Value],
        is_dry_run: bool,
    ) -> Result<Prune<'a>, Failure> {
        let mut placed = Vec::new();
        for object in files {
            placed
                .push(merge::placed(object, kinds.of(object)?.namespaced.then_some(api.namespace.as_str())));
        }
        let wanted = Objects::wanted(placed).map_err(Failure::input)?;
        let stored = read::stored(api, kinds).await?;
        lockout::check(&own_identity(api).await?, &stored, &wanted).map_err(Failure::negative)?;
        let prune = Prune { api, kinds, wanted, is_dry_run };
        for object in &prune.removals(&stored).await?.pruned {
            kinds.of(object).map_err(|_| {
                Failure::negative(format!("this hub cannot prune {}; upgrade it first", Id::of(object)))
            })?;
        }
        Ok(prune)
    }

    /// Writes the configuration of the files. It continues after a refusal, so that one run shows all mistakes.
    pub async fn write(&self) -> anyhow::Result<Exit> {
        let mut progress = Progress::new(self.wanted.all().len());
        for (id, object) in self.wanted.all() {
            let written = self.writer(id, object)?.make_equal(object).await;
            progress.report(std::iter::once(written.map_err(|failure| failure.about(&id.to_string()))))?;
        }
        progress.finish()
    }

    /// Deletes the configuration that the files lack, and stops at the first failure.
    pub async fn delete_the_rest(&self) -> anyhow::Result<Exit> {
        // Work may have arrived since the check.
        let removals = async { self.removals(&read::stored(self.api, self.kinds).await?).await };
        let removals = removals.await.map_err(|failure| failure.about("nothing was pruned"))?;
        for sentence in &removals.kept {
            screen::warn(&format!("muster: warning: {sentence}"));
        }
        for object in &removals.pruned {
            let id = Id::of(object);
            let deleted = self.writer(&id, object)?.delete(object).await;
            screen::print(&deleted.map_err(|failure| failure.about(&format!("pruning stopped at {id}")))?)?;
        }
        Ok(Exit::Done)
    }

    /// Fails if an object that the files lack is in use.
    async fn removals(&self, stored: &Objects) -> Result<Removals, Failure> {
        let mut contents = Contents::new();
        for (id, object) in stored.of_kind("Namespace") {
            if self.wanted.get(id).is_none() && stored.is_configuration(id, object) {
                contents.insert(id.name.clone(), read::contents(self.api, self.kinds, &id.name).await?);
            }
        }
        let removals = Removals::of(stored, &self.wanted, &contents);
        if removals.obstacles.is_empty() {
            Ok(removals)
        } else {
            Err(Failure::negative(removals.obstacles.join("\n")))
        }
    }

    fn writer<'b>(&'b self, id: &'b Id, object: &Value) -> Result<Writer<'b>, Failure> {
        Ok(Writer { api: self.api, kind: self.kinds.of(object)?, id, is_dry_run: self.is_dry_run })
    }
}
