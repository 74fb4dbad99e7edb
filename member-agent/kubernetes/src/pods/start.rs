//! Starting a pod: a Pod with our gate is created, its mark is written, and the gate is taken off.
//!
//! Webhooks may mutate a new Pod. If it loses the markers by which the agent tracks it, it is deleted.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use muster_backend::error::check_pod_security;
use muster_backend::{BackendError, Documents, PodId, PodSpec, Started, team_cache};
use muster_model::{label, variable};
use serde_json::Value;

use super::fenced::{forbidden, violates_pod_security};
use super::marks::Mark;
use super::status::Seen;
use crate::api::calls::{CallError, NO_GRACE_SECONDS, Target};
use crate::dra::claim_templates::use_copies;
use crate::fence::Terms;
use crate::fencing::{kept, with_user_of_image};
use crate::files::{
    FolderCopy, KeeperUser, add_files, cache, copies, has_loader, keepers, loads, request_storage,
};
use crate::inner::{Inner, target};
use crate::objects::documents::names;
use crate::objects::files_volume::NO_IMAGE;
use crate::objects::gang::give_service;
use crate::objects::manifest::{Fence, drop_product_selectors, intact, late_labels, manifest};
use crate::objects::priority::{create_with_known_class, missing_class};
use crate::objects::{pull_secret, service_policy, site_files, volumes};
use crate::wrapper;

/// A gated Pod.
struct Created {
    object: Pod,
    /// The cluster's answer to the manifest that was tried before this one.
    refusal: Option<BackendError>,
}

impl Inner {
    pub(crate) async fn start(&self, mut pod: PodSpec) -> Result<Started, BackendError> {
        let id = pod.id.clone();
        let mark = self.marks.get(&id);
        // Without a mark, someone other than the agent removed the gate.
        if mark.is_some() && self.view.pod(&id).is_some_and(|seen| !seen.is_gated) {
            return Ok(Started::default());
        }
        if mark.is_none() {
            check_pod_security(&pod)?;
            self.calls.relabel_namespace(&pod, &self.owner).await.map_err(CallError::of_start)?;
        }
        volumes::attach(&mut pod)?;
        give_service(&mut pod);
        use_copies(&mut pod.template, &pod.documents);
        if !self.view.node(&pod.node).is_some_and(|node| node.has_product_label) {
            drop_product_selectors(&mut pod.template);
        }
        let mut started = Started { warnings: Box::pin(self.give_cache(&mut pod)).await? };
        if let Some((network, node)) = self.gang_network.as_ref().zip(self.view.node(&pod.node)) {
            started.warnings.extend(network.give(&mut pod, &node)?);
        }
        site_files::mount(&mut pod, &self.site_files)?;
        if let Some(file) = &self.pull_secret {
            pull_secret::add(&mut pod, file, &self.calls).await?;
        }
        if service_policy::add(&mut pod.documents) && !self.view.has_other_pod(service_policy::is_enforcer) {
            started.warnings.push(service_policy::NOT_ENFORCED.to_owned());
        }
        let fence = self.fence(&mut pod)?;
        let mut copies = copies(&pod, self.dataset_volume.as_ref());
        if self.helper_image.is_none() && self.dataset_volume.is_some() {
            for input in copies.extract_if(.., |copy| copy.is_writable_input) {
                started.warnings.push(format!("{} is read-only; set the member's fence.image", input.path));
            }
        }
        let manifests = self.manifests(&pod, fence.as_ref(), &copies).await?;
        // Documents that no Pod in the view names are deleted, so the lock is held until the view has this one.
        let needs_turn = mark.is_none() && !names(&pod).is_empty();
        let turn = if needs_turn { Some(self.documents.turn.lock().await) } else { None };
        let Created { object, refusal } = match mark {
            Some(mark) => Created { object: self.marked(&pod, &mark).await?, refusal: None },
            None => {
                self.lock_begun().insert(id.clone());
                let created = async {
                    started.warnings.extend(self.create_documents(&pod).await?);
                    self.create_first_admitted(&pod, &manifests, &copies).await
                };
                let created = created.await;
                created.map_err(|error| if fence.is_some() { forbidden(error) } else { error })?
            }
        };
        started.warnings.extend(missing_class(&pod.template, &object));
        self.view.apply_pod(&object);
        drop(turn);
        let Some(seen) = self.view.pod(&id).filter(|seen| seen.is_gated && seen.deletion.is_none()) else {
            return Ok(Started::default());
        };
        let has_outputs = pod.files.as_ref().is_some_and(|files| files.outputs.is_some());
        if has_outputs && seen.helpers.keeper.is_none() {
            started.warnings.push(self.missing_keeper(refusal));
        }
        if loads(&object, &FolderCopy::wrapper()) {
            copies.push(FolderCopy::wrapper());
        } else {
            started.warnings.extend(wrapper::lacking(&pod, self.helper_image.as_deref()));
        }
        self.open_gate(&pod, &seen, fence.map(|fence| fence.terms), copies).await?;
        Ok(started)
    }

    /// Mounts the namespace's cache in a pod that wants it. If the cluster refuses the claim, the pod runs with a warning.
    async fn give_cache(&self, pod: &mut PodSpec) -> Result<Vec<String>, BackendError> {
        let mut warnings = Vec::new();
        if !team_cache::is_wanted(pod) {
            return Ok(warnings);
        }
        if let Some(claim) = cache::claim(&self.team_cache) {
            self.calls.ensure_namespace(pod, &self.owner).await.map_err(CallError::of_start)?;
            let namespace = &pod.identity.namespace;
            warnings =
                self.documents.apply_documents(namespace, &Documents::new(vec![claim.clone()])).await?;
            // A claim that cannot be resized still serves, and so does one that an administrator has made.
            if warnings.is_empty() || self.documents.has_claim(namespace, &claim.name).await {
                cache::mount(pod);
            }
        }
        if let Some(mut variables) = pod.program_variables() {
            variables.set_default(variable::CACHE, "/tmp");
        }
        Ok(warnings)
    }

    /// Returns the warning for a pod whose outputs nothing collects.
    fn missing_keeper(&self, refusal: Option<BackendError>) -> String {
        let cause = match refusal {
            Some(refusal) => format!("the cluster refuses the helper: {refusal}"),
            None if self.helper_image.is_none() => NO_IMAGE.to_owned(),
            None => "the cluster refuses or removes the helper".to_owned(),
        };
        format!("this member does not store the pod's outputs: {cause}")
    }

    /// Writes a gated Pod's mark, and then lets it be scheduled.
    async fn open_gate(
        &self,
        pod: &PodSpec,
        seen: &Seen,
        fence: Option<Terms>,
        copies: Vec<FolderCopy>,
    ) -> Result<(), BackendError> {
        let mark = Mark {
            identity: seen.identity.clone(),
            uid: seen.uid.clone(),
            fence,
            has_ended: false,
            end: None,
            node: Some(pod.node.clone()),
            grace_seconds: Some(seen.grace.as_secs()),
            stop: None,
            is_drained: false,
            is_on_spot: self.view.is_spot(&pod.node),
            copies,
            has_keeper: seen.helpers.keeper.is_some(),
        };
        self.marks.put(&pod.id, mark).await?;
        self.view.look_again(&pod.id);
        let released =
            self.calls.release(target(seen), late_labels(pod)).await.map_err(CallError::of_start)?;
        self.view.apply_pod(&released);
        Ok(())
    }

    /// Builds one manifest for each keeper that the cluster may admit. A pod that needs a loader only for the wrapper
    /// can also do without both.
    async fn manifests(
        &self,
        pod: &PodSpec,
        fence: Option<&Fence>,
        copies: &[FolderCopy],
    ) -> Result<Vec<Value>, BackendError> {
        let inputs = copies.to_vec();
        let bytes =
            muster_shim::file_tree::blocking(move || inputs.iter().map(FolderCopy::bytes).sum()).await;
        let mut manifests = Vec::new();
        let image = self.helper_image.as_deref();
        let keepers = keepers(pod, image)?;
        let has_wrapper = wrapper::is_possible(pod, image);
        let wrapped = [copies, &[FolderCopy::wrapper()]].concat();
        let mut choices = Vec::from_iter(
            keepers.iter().map(|keeper| (if has_wrapper { &wrapped } else { copies }, *keeper)),
        );
        if has_wrapper && copies.is_empty() {
            choices.extend(keepers.last().map(|keeper| (copies, *keeper)));
        }
        for (copies, keeper) in choices {
            let mut manifest = self.manifest(pod, fence, copies, keeper)?;
            request_storage(&mut manifest, bytes);
            manifests.push(manifest);
        }
        Ok(manifests)
    }

    /// Builds a pod's manifest, with the helpers for its files.
    fn manifest(
        &self,
        pod: &PodSpec,
        fence: Option<&Fence>,
        copies: &[FolderCopy],
        keeper: Option<KeeperUser>,
    ) -> Result<Value, BackendError> {
        let mut pod = pod.clone();
        add_files(&mut pod, copies, self.helper_image.as_deref(), keeper)?;
        cache::give_to_keeper(&mut pod, &self.team_cache);
        // A Node with a device taint is assigned to jobs that need the device, so all of their pods must tolerate it.
        let tainted = self.view.tolerated_taints(&pod.node);
        manifest(&pod, &self.owner, &tainted, fence, self.dataset_volume.as_ref())
    }

    /// Fetches the object of a pod that may have run, accepting only the recorded UID.
    async fn marked(&self, pod: &PodSpec, mark: &Mark) -> Result<Pod, BackendError> {
        let there = self.calls.get(&pod.identity.namespace, &pod.identity.name).await;
        let there = there.map_err(CallError::of_start)?;
        let is_it = |object: &Pod| object.uid().is_some_and(|uid| uid == mark.uid);
        there.filter(is_it).ok_or_else(|| BackendError::Vanished(pod.id.clone()))
    }

    /// Creates a Pod from the first manifest that the cluster admits. They differ only in their helpers.
    async fn create_first_admitted(
        &self,
        pod: &PodSpec,
        manifests: &[Value],
        copies: &[FolderCopy],
    ) -> Result<Created, BackendError> {
        let mut refusal = None;
        for manifest in manifests {
            match self.create(pod, manifest, copies).await {
                Ok(object) => return Ok(Created { object, refusal }),
                Err(error) if may_be_about_keeper(&error) => refusal = Some(error),
                Err(error) => return Err(error),
            }
        }
        Err(refusal.expect("a pod has at least one manifest"))
    }

    /// Creates a gated Pod and verifies that it kept the agent's markers.
    async fn create(
        &self,
        pod: &PodSpec,
        manifest: &Value,
        copies: &[FolderCopy],
    ) -> Result<Pod, BackendError> {
        let mut created = self.find_or_create(pod, manifest).await;
        if pod.fence.is_some()
            && created.as_ref().is_err_and(violates_pod_security)
            && let Some(without_root) = with_user_of_image(manifest)
        {
            created = self.find_or_create(pod, &without_root).await;
        }
        let object = created?;
        let fence = if pod.fence.is_some() { kept(&object) } else { Ok(()) };
        let has_wrapper =
            object.spec.iter().flat_map(|spec| spec.containers.first()).any(wrapper::is_wrapped);
        let loader =
            match (copies.is_empty() && !has_wrapper) || has_loader(&object) {
                true => Ok(()),
                false => Err("a webhook of the cluster removes the container that waits for the Pod's files"
                    .to_owned()),
            };
        let Err(message) = intact(&object).and(fence).and(loader) else { return Ok(object) };
        self.take_back(&pod.id, &object).await;
        Err(BackendError::Unavailable { reason: "WebhookChanged", message })
    }

    /// Deletes a Pod that could run unrecorded or unobserved. If that fails, the next try finds it by its label.
    async fn take_back(&self, id: &PodId, object: &Pod) {
        // Hide the deletion, or the pod would be replaced immediately, in a loop.
        self.view.apply_pod(object);
        self.view.forget(id);
        let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
        let uid = object.uid().unwrap_or_default();
        let target = Target { namespace: &namespace, name: &name, uid: &uid };
        let is_bound = |pod: &Pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
        let gone = match self.calls.delete(target, NO_GRACE_SECONDS).await {
            // The Pod may be running, so wait for its kubelet to report the end.
            Ok(Some(pod)) if is_bound(&pod) => return self.view.recall(&pod),
            Ok(_) => self.calls.strip(target).await.map(drop),
            Err(error) => Err(error),
        };
        if gone.is_err_and(|error| !error.is_gone()) {
            self.view.recall(object);
        }
    }

    /// Creates the objects that travel with a pod, and returns the warnings about them.
    async fn create_documents(&self, pod: &PodSpec) -> Result<Vec<String>, BackendError> {
        if names(pod).is_empty() {
            return Ok(Vec::new());
        }
        self.calls.ensure_namespace(pod, &self.owner).await.map_err(CallError::of_start)?;
        self.documents.apply(pod).await
    }

    /// Creates the Pod, or finds the Pod from an earlier try.
    async fn find_or_create(&self, pod: &PodSpec, manifest: &Value) -> Result<Pod, BackendError> {
        let namespace = &pod.identity.namespace;
        let mut created = create_with_known_class(&self.calls, namespace, manifest).await;
        if created.as_ref().is_err_and(CallError::lacks_namespace) {
            let made = self.calls.ensure_namespace(pod, &self.owner).await;
            made.map_err(CallError::of_start)?;
            created = create_with_known_class(&self.calls, namespace, manifest).await;
        }
        let taken = match created {
            Ok(object) => return Ok(object),
            Err(error) if error.is_taken() => error,
            Err(error) => return Err(error.of_start()),
        };
        let there = self.calls.get(namespace, &pod.identity.name).await.map_err(CallError::of_start)?;
        let is_it = |object: &Pod| object.labels().get(label::POD).is_some_and(|id| *id == pod.id.as_str());
        there.filter(is_it).ok_or_else(|| taken.of_start())
    }
}

/// Whether the cluster may admit the refused Pod with another keeper, or without one.
fn may_be_about_keeper(error: &BackendError) -> bool {
    match error {
        BackendError::Unavailable { reason: "PolicyDenied" | "WebhookDenied", .. } => true,
        // Helpers request nothing. A Pod that waits for any other quota must not lose its keeper when that has room again.
        BackendError::Unavailable { reason: "QuotaExceeded", message } => message.contains("limits."),
        _ => false,
    }
}
