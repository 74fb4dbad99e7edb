//! Checks by a dry run whether the cluster admits fenced Pods.

use k8s_openapi::api::core::v1::Pod;
use muster_backend::{Documents, PodId, PodIdentity, PodSpec};
use serde_json::json;

use super::{CONTAINER, INSTALLER, Sidecar};
use crate::api::calls::{CallError, Calls};
use crate::fence::Terms;
use crate::objects::manifest::{Fence, manifest};

/// Namespace for the dry run if the agent may use all namespaces. Every cluster has it.
const NAMESPACE: &str = "default";

/// Parameters of the dry run.
pub(super) struct Trial {
    pub(super) calls: Calls,
    /// The member's name.
    pub(super) owner: String,
    /// A permitted namespace, if the agent may not use all.
    pub(super) namespace: Option<String>,
    pub(super) sidecar: Sidecar,
}

impl Trial {
    /// Submits a minimal fenced Pod as a dry run to the API server, its policies and its webhooks.
    ///
    /// # Errors
    /// A sentence that explains why the Pod was rejected or lost its fence.
    pub(super) async fn run(&self) -> Result<(), String> {
        let terms = Terms { after_ms: 0, grace_ms: 0 };
        let fence = Fence { terms, sidecar: self.sidecar.clone() };
        let wanted =
            manifest(&self.pod(), &self.owner, &[], Some(&fence), None).map_err(|error| error.to_string())?;
        match self.calls.check(self.namespace(), &wanted).await {
            Ok(pod) => kept(&pod),
            Err(CallError::Said(status)) => {
                Err(format!("the cluster refuses Pods with a fence: {}", status.message))
            }
            Err(CallError::Unknown(reason)) => Err(format!("the cluster could not check a Pod: {reason}")),
        }
    }

    fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(NAMESPACE)
    }

    fn pod(&self) -> PodSpec {
        let name = format!("muster-fence-{}", self.owner);
        let security = json!({
            "runAsUser": 65_532, "runAsNonRoot": true, "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        });
        let container = json!({"name": "main", "image": self.sidecar.image, "securityContext": security});
        PodSpec {
            id: PodId::parse("trial").expect("letters"),
            identity: PodIdentity {
                name: name.chars().take(57).collect::<String>().trim_end_matches('-').to_owned(),
                namespace: self.namespace().to_owned(),
                job: "trial".to_owned(),
                job_uid: "trial".to_owned(),
                epoch: "0".to_owned(),
                index: None,
                gpus: Vec::new(),
            },
            node: "none".to_owned(),
            template: json!({"spec": {"containers": [container]}}),
            gang: None,
            documents: Documents::default(),
            fence: None,
            data: Vec::new(),
            service: None,
            given_labels: Vec::new(),
            files: None,
            gpu_access: muster_backend::GpuAccess::default(),
            volumes: muster_backend::volumes::PodVolumes::default(),
        }
    }
}

/// Checks that the fence survived admission. Older clusters and some webhooks accept the Pod but drop its fence.
pub(crate) fn kept(pod: &Pod) -> Result<(), String> {
    let spec = pod.spec.as_ref();
    let mut inits = spec.into_iter().flat_map(|spec| spec.init_containers.iter().flatten());
    let first = inits.find(|container| container.name != INSTALLER);
    let is_sidecar = first.is_some_and(|first| {
        first.name == CONTAINER
            && first.restart_policy.as_deref() == Some("Always")
            && first.startup_probe.is_some()
    });
    let is_shared = spec.is_some_and(|spec| spec.share_process_namespace == Some(true));
    match (is_sidecar, is_shared) {
        (true, true) => Ok(()),
        (false, _) => Err("the cluster does not start the fence's sidecar first; it needs Kubernetes 1.29, and no webhook that puts a container before it".to_owned()),
        (true, false) => Err("a webhook of the cluster takes shareProcessNamespace away".to_owned()),
    }
}
