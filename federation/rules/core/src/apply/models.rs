//! Registers and deletes the versions of models, and moves their aliases. Each version owns an immutable Dataset.

use std::sync::Arc;

use muster_model::{
    AliasMove, Answer, AuditVerb, Dataset, DatasetSpec, Document, EventSeverity, Key, Lineage, Meta, Model,
    ModelAlias, ModelCommand, ModelContent, ModelStep, ModelUse, ModelVersion, MoveAlias, Object, Owner,
    RegisterModel, Rejection, RunPhase, Status, Tree, TreePurpose, Uid, kinds, mutant,
};

use super::Step;
use crate::digest::hash128;

impl Step<'_> {
    pub(super) fn change_model(&mut self, command: &ModelCommand) -> Result<Answer, Rejection> {
        let (verb, detail, result) = match &command.step {
            ModelStep::Register(new) => {
                (AuditVerb::Create, new.content.digest.to_string(), self.register(command, new))
            }
            ModelStep::Move(change) => {
                let detail =
                    format!("{}: from {} to {}", change.alias, shown(change.expected), shown(change.to));
                (AuditVerb::Promote, detail, self.move_alias(command, change))
            }
            ModelStep::DeleteVersion(number) => {
                (AuditVerb::Delete, shown(Some(*number)), self.delete_version(&command.model, *number))
            }
            ModelStep::Delete => (AuditVerb::Delete, String::new(), self.delete_model(&command.model)),
        };
        self.audit_in_detail(&command.principal, verb, &command.model, &detail, result)
    }

    /// Records the versions that a new job got, because its annotation may have aliases.
    pub(super) fn tell_models(&mut self, job: &Object) {
        let names: Vec<String> = job.used_models().iter().map(ToString::to_string).collect();
        if names.is_empty() {
            return;
        }
        let message: Arc<str> = format!("Reads {}", names.join(", ")).into();
        let reason: Arc<str> = "ModelsResolved".into();
        let source: Arc<str> = "muster".into();
        self.note_object(&job.key, &reason, &message, EventSeverity::Normal, &source)
            .expect("the job was just stored");
    }

    fn register(&mut self, command: &ModelCommand, new: &RegisterModel) -> Result<Answer, Rejection> {
        let key = &command.model;
        self.namespace_takes(key)?;
        let tree = self.checked_tree(&key.namespace, new)?;
        let mut model = self.model(key).unwrap_or_default();
        // A request whose answer was lost can be repeated.
        if model.versions.last().is_some_and(|last| last.content == new.content) {
            return self.find(key).map(Answer::Stored);
        }
        if model.versions.len() >= Model::VERSIONS_MAX {
            return Err(invalid(
                "name",
                format!("a model has at most {} versions; delete an old one", Model::VERSIONS_MAX),
            ));
        }
        model.last_number += 1;
        let dataset = dataset_key(key, model.last_number);
        if self.state.get(&dataset).is_some() {
            return Err(invalid(
                "name",
                format!("the dataset {} has the new version's name; remove it", dataset.name),
            ));
        }
        self.keep_as_folder(&key.namespace, tree);
        let version = ModelVersion {
            number: model.last_number,
            at: self.time,
            by: command.principal.clone(),
            content: new.content.clone(),
        };
        model.versions.push(Arc::new(version));
        let stored = self.store_model(key, model);
        self.store_version_dataset(dataset, &stored, &new.content);
        Ok(Answer::Stored(stored))
    }

    /// Returns the tree of a new version, if it still has the proposer's files and these may become a version.
    fn checked_tree(&self, namespace: &str, new: &RegisterModel) -> Result<Tree, Rejection> {
        let is_unchanged = |tree: &&Tree| {
            if mutant!(changed_files_are_registered) {
                return true;
            }
            tree.root == Some(new.content.digest)
        };
        let Some(tree) = self.state.tree(&Key::new(kinds::TREE, namespace, &new.tree)).filter(is_unchanged)
        else {
            return Err(invalid("tree", "the files have changed or expired meanwhile; register them again"));
        };
        if new.content.url.is_none() && !dataset_spec(&new.content).allows_store(&tree.places) {
            return Err(invalid(
                "allowedRegions",
                "the hub's store has the files; allow the regions of store.regions",
            ));
        }
        if let Some(lineage) = &new.content.lineage {
            self.check_origin(lineage, tree)?;
        }
        Ok(tree.clone())
    }

    fn check_origin(&self, lineage: &Lineage, tree: &Tree) -> Result<(), Rejection> {
        let run = self.state.load(&Key::run(&lineage.job, lineage.epoch));
        let Some(Status::Run(run)) = run.as_ref().map(|run| &run.status) else {
            if self.is_of_completed_share(lineage, tree) {
                return Ok(());
            }
            return Err(invalid("attempt", "its job was deleted; register the files from a folder"));
        };
        let is_fenced = matches!(run.phase, RunPhase::Fenced | RunPhase::Lost);
        let reason = match &tree.purpose {
            _ if is_fenced && !mutant!(fenced_attempts_register) => {
                "it was fenced or lost; register the results of the attempt that replaces it"
            }
            TreePurpose::Output(output) if output.exit_code != Some(0) => {
                "the pod did not succeed; to keep its files, fetch them and register the folder"
            }
            // It could still be fenced.
            TreePurpose::Output(_) if run.end.is_none() => "it has not ended; wait for the job",
            _ => return Ok(()),
        };
        Err(invalid("attempt", reason))
    }

    /// Whether the files are results of a spread job. It keeps only its last Runs, so the pod's own record decides.
    fn is_of_completed_share(&self, lineage: &Lineage, tree: &Tree) -> bool {
        if self.state.feature_level < muster_model::level::PROVENANCE {
            return false;
        }
        let Some(object) = self.state.load(&lineage.job) else { return false };
        let Some(job) = object.job().filter(|job| job.spread.is_some()) else { return false };
        // A folder was joined from the files of the last successful pod.
        let Some(pod) = tree.purpose.pod() else { return true };
        let is_last = self.state.outputs_in_slot(pod).all(|(_, other)| other.order() <= pod.order());
        let is_completed = pod.slot.parse().is_ok_and(|index| job.completed().contains(index));
        pod.exit_code == Some(0) && is_last && is_completed
    }

    fn move_alias(&mut self, command: &ModelCommand, change: &MoveAlias) -> Result<Answer, Rejection> {
        let mut model = self.model(&command.model)?;
        let name = &change.alias;
        let mut alias = model
            .alias(name)
            .cloned()
            .unwrap_or_else(|| ModelAlias { name: Arc::clone(name), versions: Vec::new() });
        check_move(&model, &alias, change)?;
        let from = alias.version();
        if from == change.to {
            return self.find(&command.model).map(Answer::Stored);
        }
        model.aliases.retain(|other| other.name != *name);
        if let Some(number) = change.to {
            if change.is_rollback {
                alias.versions.pop();
            } else {
                push_bounded(&mut alias.versions, number);
            }
            model.aliases.push(alias);
            model.aliases.sort_by(|one, other| one.name.cmp(&other.name));
        }
        let record = AliasMove {
            alias: Arc::clone(name),
            from,
            to: change.to,
            is_rollback: change.is_rollback,
            by: command.principal.clone(),
            at: self.time,
        };
        push_bounded(&mut model.history, record);
        Ok(Answer::Stored(self.store_model(&command.model, model)))
    }

    fn delete_version(&mut self, key: &Key, number: u32) -> Result<Answer, Rejection> {
        let mut model = self.model(key)?;
        model.version(number).ok_or_else(|| no_version(number))?;
        self.check_unused(key, &model, number)?;
        model.versions.retain(|version| version.number != number);
        for alias in &mut model.aliases {
            alias.versions.retain(|earlier| *earlier != number);
            alias.versions.dedup();
        }
        self.remove(&dataset_key(key, number));
        Ok(Answer::Stored(self.store_model(key, model)))
    }

    fn delete_model(&mut self, key: &Key) -> Result<Answer, Rejection> {
        let model = self.model(key)?;
        for version in &model.versions {
            self.check_unused(key, &model, version.number)?;
        }
        for version in &model.versions {
            self.remove(&dataset_key(key, version.number));
        }
        Ok(self.remove(key).map_or(Answer::Done, Answer::Removed))
    }

    fn check_unused(&self, key: &Key, model: &Model, number: u32) -> Result<(), Rejection> {
        if let Some(alias) = model.aliases.iter().find(|alias| alias.version() == Some(number))
            && !mutant!(aliased_versions_are_deleted)
        {
            return Err(invalid(
                "version",
                format!("{number} is in use by the alias {}; move or delete that first", alias.name),
            ));
        }
        let dataset = dataset_key(key, number);
        let run = self.state.run_holding_dataset(&dataset).map(|run| &run.key);
        if let Some(job) = self.state.model_users(key, number).next().or(run)
            && !mutant!(read_versions_are_deleted)
        {
            return Err(invalid(
                "version",
                format!("{number} is in use by {}; wait for its end, or delete it", job.whole()),
            ));
        }
        Ok(())
    }

    fn model(&self, key: &Key) -> Result<Model, Rejection> {
        self.state.model(&key.namespace, &key.name).cloned().ok_or_else(|| Rejection::NotFound(key.clone()))
    }

    fn store_model(&mut self, key: &Key, model: Model) -> Arc<Object> {
        let meta = self.state.get(key).map_or_else(|| self.derived_meta(key), |old| old.meta.clone());
        let status = Status::Model(Arc::new(model));
        self.store(Object { key: key.clone(), meta, document: Document::default(), status })
    }

    fn store_version_dataset(&mut self, key: Key, model: &Object, content: &ModelContent) {
        let owner = Owner {
            api_version: "muster.sh/v1alpha1".into(),
            kind: "Model".into(),
            name: Arc::clone(&model.key.name),
            uid: model.meta.uid,
            controller: true,
            block_deletion: false,
        };
        let meta = Meta { owners: vec![owner], ..self.derived_meta(&key) };
        let status = Status::Dataset(Arc::new(Dataset::new(&Arc::new(dataset_spec(content)))));
        self.store(Object { key, meta, document: Document::default(), status });
    }

    pub(super) fn derived_meta(&self, key: &Key) -> Meta {
        Meta::new(Uid(hash128(&(key, self.next_revision()))), self.time)
    }
}

/// Refuses a plain update or deletion of a version's Dataset, which would change the files behind an alias.
pub(super) fn refuse_version(object: &Object) -> Result<(), Rejection> {
    if object.is_model_version() && !mutant!(versions_are_mutable) {
        let why = "a model's version is immutable; use `muster model register` or `muster model delete`";
        return Err(Rejection::Forbidden(object.key.clone(), why));
    }
    Ok(())
}

fn check_move(model: &Model, alias: &ModelAlias, change: &MoveAlias) -> Result<(), Rejection> {
    let name = &alias.name;
    if alias.version() != change.expected && !mutant!(promotions_overwrite_each_other) {
        let reason = format!(
            "{name} names {}, not {}; see `muster model history`",
            shown(alias.version()),
            shown(change.expected)
        );
        return Err(invalid("expected", reason));
    }
    if change.is_rollback && (change.to.is_none() || change.to != alias.previous()) {
        let reason = format!(
            "{name} had {} before this one; promote the version that you want",
            shown(alias.previous())
        );
        return Err(invalid("rollback", reason));
    }
    let Some(number) = change.to else { return Ok(()) };
    model.version(number).ok_or_else(|| no_version(number))?;
    if alias.versions.is_empty() && model.aliases.len() >= Model::ALIASES_MAX {
        return Err(invalid(
            "alias",
            format!("a model has at most {} aliases; delete one", Model::ALIASES_MAX),
        ));
    }
    Ok(())
}

fn dataset_key(model: &Key, number: u32) -> Key {
    Key::new(kinds::DATASET, &model.namespace, &ModelUse::numbered(&model.name, number).dataset())
}

fn dataset_spec(content: &ModelContent) -> DatasetSpec {
    DatasetSpec {
        // Members name folders by this, and may still have those of a deleted model with the same name.
        version: content.digest.to_string()["sha256:".len()..][..12].into(),
        size_bytes: content.size_bytes,
        replicas: Vec::new(),
        allowed_regions: content.allowed_regions.clone(),
        partial: Vec::new(),
        digest: Some(content.digest),
    }
}

fn push_bounded<T>(list: &mut Vec<T>, item: T) {
    if list.len() >= Model::HISTORY_MAX {
        list.remove(0);
    }
    list.push(item);
}

fn shown(version: Option<u32>) -> String {
    version.map_or_else(|| "no version".to_owned(), |number| format!("version {number}"))
}

fn no_version(number: u32) -> Rejection {
    invalid("version", format!("{number} does not exist; `muster model get` lists the versions"))
}

fn invalid(field: &'static str, reason: impl Into<Arc<str>>) -> Rejection {
    Rejection::Invalid { field, reason: reason.into() }
}
