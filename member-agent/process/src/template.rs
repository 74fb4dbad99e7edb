//! Converts a Kubernetes pod template into a plan for the shim. Every refusal gives a reason and a next step.
//!
//! ```text
//!  template + documents --------------> PodPlan: containers, volumes, and data that must stay off disk
//!  template + documents less Secrets -> the same; where the two differ, a Secret is inside
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use muster_backend::PodSpec;
use muster_backend::documents::Documents;
use muster_backend::error::{BackendError, RefusalReason};
use muster_container::Limits;
use muster_pod::DEFAULT_GRACE_SECONDS;
use muster_shim::confidential::{Confidential, ConfidentialContainer};
use muster_shim::spec::{
    ContainerRole, DiskLimits, InputSpec, MountSpec, RestartPolicy, Sandbox, VolumeSpec,
};

use crate::container_plan::ContainerPlan;
use crate::environment::environment;
use crate::expand::Room;
use crate::fields::{Fields, malformed, not_honoured, refuse};
use crate::hosts;
use crate::images::InImages;
use crate::limits::{self, Enforcement};
use crate::volumes::{self, Volumes};

/// The most containers of a pod, init containers included.
const MAX_CONTAINERS: usize = 32;

/// The execution plan derived from a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodPlan {
    /// Init containers first.
    pub containers: Vec<ContainerPlan>,
    pub volumes: Vec<VolumeSpec>,
    pub restart: RestartPolicy,
    pub grace_ms: u64,
    pub active_deadline_ms: Option<u64>,
    pub confidential: Confidential,
    pub limits: DiskLimits,
    pub warnings: Vec<String>,
    pub sandbox: Option<Sandbox>,
}

/// The machine's settings and capabilities for pods.
pub struct Machine<'a> {
    /// Variables of the agent that every container gets.
    pub inherited: &'a BTreeMap<String, String>,
    /// The default working directory.
    pub work: &'a Path,
    /// The folder that containers without an image get at `/muster`.
    pub surroundings: Option<&'a Path>,
    /// Whether containers can have mounts.
    pub can_mount: bool,
    /// Set if the pod runs in its images.
    pub images: Option<&'a InImages<'a>>,
    pub limits: &'a Enforcement,
}

/// Reads the template of `pod`.
pub fn read(pod: &PodSpec, machine: &Machine<'_>) -> Result<PodPlan, BackendError> {
    let named = hosts::added(pod, machine.images.is_some()).filter(|_| machine.can_mount);
    let pod = named.as_ref().unwrap_or(pod);
    let template = Fields::template(&pod.template);
    let spec = template.object("spec")?.ok_or_else(|| malformed("template.spec", "it is required"))?;
    let fields = containers(&spec)?;
    let mut plan = whole(pod, &spec, &fields, machine, &pod.documents)?;
    let blank = whole(pod, &spec, &fields, machine, &pod.documents.without_secrets())?;
    for (container, blank) in plan.containers.iter_mut().zip(blank.containers) {
        let secret = set_apart(container, blank);
        if secret != ConfidentialContainer::default() {
            plan.confidential.containers.insert(container.name.clone(), secret);
        }
    }
    Ok(plan)
}

/// Extracts a container's secret values by comparing it with the same plan built without Secrets.
fn set_apart(container: &mut ContainerPlan, blank: ContainerPlan) -> ConfidentialContainer {
    let differs = |name: &String, value: &String| blank.env.get(name) != Some(value);
    let env: BTreeMap<String, String> = container
        .env
        .iter()
        .filter(|(name, value)| differs(name, value))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    container.env.retain(|name, _| !env.contains_key(name));
    let argv = (container.argv != blank.argv).then(|| std::mem::replace(&mut container.argv, blank.argv));
    ConfidentialContainer { env, argv }
}

fn whole(
    pod: &PodSpec,
    spec: &Fields<'_>,
    fields: &[(ContainerRole, Fields<'_>)],
    machine: &Machine<'_>,
    documents: &Documents,
) -> Result<PodPlan, BackendError> {
    let mut warnings = spec_warnings(spec, pod.is_replica(), machine)?;
    warnings.extend(super::references::ignored(pod));
    let mut containers = Vec::new();
    let mut used = BTreeSet::new();
    for (role, container) in fields {
        warnings.extend(container_warnings(container, pod, machine)?);
        let mut plan = container_plan(pod, spec, *role, container, machine, documents, &mut warnings)?;
        used.extend(plan.mounts.iter().map(|mount| mount.volume.clone()));
        if let Some(images) = machine.images {
            images.complete(&mut plan, pod, [spec, container], &mut warnings)?;
        }
        containers.push(plan);
    }
    let Volumes { specs, files, limits } = volumes::volumes(pod, spec, documents, &used)?;
    let grace_seconds = spec.number("terminationGracePeriodSeconds")?.unwrap_or(DEFAULT_GRACE_SECONDS);
    Ok(PodPlan {
        limits: DiskLimits { volumes: limits, pod_bytes: pod_limit(fields)? },
        confidential: Confidential { containers: BTreeMap::new(), files },
        volumes: specs,
        restart: restart_policy(spec)?,
        grace_ms: grace_seconds.saturating_mul(1_000),
        active_deadline_ms: spec
            .number("activeDeadlineSeconds")?
            .map(|seconds| seconds.saturating_mul(1_000)),
        sandbox: machine.images.map(|images| images.sandbox(pod, spec)).transpose()?,
        containers,
        warnings,
    })
}

/// Returns all containers with their roles, init containers first.
fn containers<'a>(spec: &Fields<'a>) -> Result<Vec<(ContainerRole, Fields<'a>)>, BackendError> {
    let mut all = Vec::new();
    for init in spec.list("initContainers")? {
        let is_sidecar = init.text("restartPolicy")? == Some("Always");
        all.push((if is_sidecar { ContainerRole::Sidecar } else { ContainerRole::Init }, init));
    }
    let mains = spec.list("containers")?;
    if mains.is_empty() {
        return Err(malformed("template.spec.containers", "one container is required"));
    }
    all.extend(mains.into_iter().map(|main| (ContainerRole::Main, main)));
    if all.len() > MAX_CONTAINERS {
        let message = format!("{} containers; at most {MAX_CONTAINERS}, init containers included", all.len());
        return Err(malformed("template.spec.containers", &message));
    }
    let mut names = BTreeSet::new();
    for (_, container) in &all {
        let name = container.required_text("name")?;
        let is_label =
            name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
        if !is_label || name.len() > 63 || name.starts_with('-') || !names.insert(name) {
            return Err(malformed(
                &format!("{}.name", container.path()),
                "must be a DNS label that no other container has",
            ));
        }
    }
    Ok(all)
}

fn container_plan(
    pod: &PodSpec,
    spec: &Fields<'_>,
    role: ContainerRole,
    container: &Fields<'_>,
    machine: &Machine<'_>,
    documents: &Documents,
    warnings: &mut Vec<String>,
) -> Result<ContainerPlan, BackendError> {
    let env = environment(pod, container, documents, machine.inherited)?;
    let mut mounts = volumes::mounts(spec, container, &env)?;
    crate::named_volumes::redirect(pod, &mut mounts)?;
    mounts.extend(pod.data.iter().filter_map(volumes::model_mount));
    let has_image = machine.images.is_some();
    if has_image {
        volumes::protect_files(spec, &mut mounts)?;
    } else if machine.can_mount {
        mounts.extend(machine.surroundings.map(volumes::surroundings_mount));
    } else {
        // The machine's /dev/shm suffices, because pods only need shared memory to exist.
        mounts.retain(|mount| mount.target != Path::new("/dev/shm"));
    }
    if !machine.can_mount && !mounts.is_empty() {
        let message = "this machine permits no mount namespaces, so volumes can not be had here; let the agent run as \
                       root or permit user namespaces, or use paths below the working folder without a volume";
        let field = format!("{}.volumeMounts[0].mountPath", container.path());
        return Err(refuse(RefusalReason::UnsupportedVolume, &field, message));
    }
    Ok(ContainerPlan {
        name: container.required_text("name")?.to_owned(),
        role,
        argv: argv(pod, container, &env, has_image)?,
        working_dir: match has_image {
            true => PathBuf::new(),
            false => working_dir(container, machine.work, &mounts, warnings)?,
        },
        env,
        mounts,
        input: input(container),
        tty: container.is_true("tty"),
        limits: if machine.limits.holds() { limits::of(container)? } else { Limits::default() },
        image: None,
        image_digest: None,
    })
}

fn input(container: &Fields<'_>) -> InputSpec {
    match (container.is_true("stdin"), container.is_true("stdinOnce")) {
        (false, _) => InputSpec::Nothing,
        (true, false) => InputSpec::Open,
        (true, true) => InputSpec::Once,
    }
}

fn restart_policy(spec: &Fields<'_>) -> Result<RestartPolicy, BackendError> {
    Ok(match spec.text("restartPolicy")? {
        Some("OnFailure") => RestartPolicy::OnFailure,
        Some("Always") => RestartPolicy::Always,
        _ => RestartPolicy::Never,
    })
}

/// Sums the ephemeral-storage limits of main and sidecar containers, if all of them have one.
fn pod_limit(fields: &[(ContainerRole, Fields<'_>)]) -> Result<Option<u64>, BackendError> {
    let mut sum = Some(0u64);
    for (role, container) in fields {
        let limits =
            container.object("resources")?.map(|resources| resources.object("limits")).transpose()?;
        let limit = limits.flatten().map(|limits| limits.bytes("ephemeral-storage")).transpose()?.flatten();
        if *role != ContainerRole::Init {
            sum = sum.zip(limit).map(|(sum, limit)| sum.saturating_add(limit));
        }
    }
    Ok(sum)
}

/// The `args` of a user's Pod may hold its program, as those of `kubectl run` do. The hub has checked that.
fn argv(
    pod: &PodSpec,
    container: &Fields<'_>,
    env: &BTreeMap<String, String>,
    has_image: bool,
) -> Result<Vec<String>, BackendError> {
    let (command, arguments) = (container.texts("command")?, container.texts("args")?);
    if !has_image && command.is_empty() && (arguments.is_empty() || !pod.is_bare()) {
        let message =
            "images are not run by the process backend, so their entrypoint is unknown; give a command";
        return Err(refuse(RefusalReason::NoCommand, &format!("{}.command", container.path()), message));
    }
    let mut room = Room::default();
    let words = command.iter().chain(&arguments);
    words.map(|text| room.expand(container.path(), text, |name| env.get(name))).collect()
}

/// Resolves the working directory. An absolute path is used unchanged if it exists or is in a volume; others go inside
/// the pod's folder.
fn working_dir(
    container: &Fields<'_>,
    work: &Path,
    mounts: &[MountSpec],
    warnings: &mut Vec<String>,
) -> Result<PathBuf, BackendError> {
    let Some(wanted) = container.text("workingDir")?.filter(|wanted| !wanted.is_empty()) else {
        return Ok(work.to_owned());
    };
    let path = Path::new(wanted);
    if path.components().any(|part| part == std::path::Component::ParentDir) {
        return Err(malformed(&format!("{}.workingDir", container.path()), "it may not contain .."));
    }
    let is_mounted = mounts.iter().any(|mount| path.starts_with(&mount.target));
    if path.is_absolute() && (is_mounted || path.is_dir()) {
        return Ok(path.to_owned());
    }
    if path.is_absolute() {
        warnings.push(format!(
            "workingDir {wanted} does not exist here; an empty one in the pod's folder is used"
        ));
    }
    Ok(work.join(path.strip_prefix("/").unwrap_or(path)))
}

/// Fields of a pod that change nothing on a machine without a cluster.
const WITHOUT_EFFECT: [&str; 8] = [
    "securityContext",
    "hostAliases",
    "runtimeClassName",
    "dnsConfig",
    "topologySpreadConstraints",
    "readinessGates",
    "schedulingGates",
    "resourceClaims",
];
/// The scheduler of a template that names none.
const DEFAULT_SCHEDULER: &str = "default-scheduler";

fn spec_warnings(
    spec: &Fields<'_>,
    is_replica: bool,
    machine: &Machine<'_>,
) -> Result<Vec<String>, BackendError> {
    let mut ignored = WITHOUT_EFFECT.to_vec();
    let mut warnings = Vec::new();
    if let Some(images) = machine.images {
        ignored.retain(|field| !["securityContext", "hostAliases"].contains(field));
        ignored.extend(["hostPID", "hostIPC"].into_iter().filter(|field| spec.is_true(field)));
        warnings.extend(images.warnings());
    }
    warnings.extend(not_honoured(spec, &ignored));
    if spec.text("schedulerName")?.is_some_and(|name| ![DEFAULT_SCHEDULER, ""].contains(&name)) {
        warnings.extend(not_honoured(spec, &["schedulerName"]));
    }
    let affinity = spec.object("affinity")?;
    // The hub keeps serving replicas apart, and warns of the terms that it cannot apply.
    for rules in std::iter::once("podAffinity").chain((!is_replica).then_some("podAntiAffinity")) {
        let rules = affinity.as_ref().map(|affinity| affinity.object(rules)).transpose()?.flatten();
        let required = ["requiredDuringSchedulingIgnoredDuringExecution"];
        warnings.extend(rules.and_then(|rules| not_honoured(&rules, &required)));
    }
    warnings.extend(limits_warning(spec)?);
    Ok(warnings)
}

fn container_warnings(
    container: &Fields<'_>,
    pod: &PodSpec,
    machine: &Machine<'_>,
) -> Result<Vec<String>, BackendError> {
    let mut warnings = Vec::new();
    let ignores_a_choice = machine.images.is_none() && pod.view().names_its_image();
    if let Some(image) = container.text("image")?.filter(|_| ignores_a_choice) {
        warnings
            .push(format!("image {image} is ignored: the process backend runs the command on this machine"));
    }
    let mut ignored = vec!["securityContext", "livenessProbe", "readinessProbe", "startupProbe", "lifecycle"];
    if machine.images.is_some() {
        ignored.retain(|field| *field != "securityContext");
    }
    if pod.serves() {
        ignored.retain(|field| !field.ends_with("Probe"));
        let mut words = container.texts("command")?.into_iter().chain(container.texts("args")?);
        if container.is_filled("ports") && !words.any(|word| word.contains("PORT")) {
            warnings.push("serving replicas share this machine's ports, so the server must listen on $PORT instead of its containerPort".to_owned());
        }
    }
    warnings.extend(not_honoured(container, &ignored));
    warnings.extend(match machine.limits {
        Enforcement::Off | Enforcement::Protecting(_) => limits_warning(container)?,
        Enforcement::Impossible(why) => limits_warning(container)?.map(|warning| format!("{warning}: {why}")),
        Enforcement::Below(_) => None,
    });
    Ok(warnings)
}

/// Warns about CPU and memory limits of a container or pod.
fn limits_warning(fields: &Fields<'_>) -> Result<Option<String>, BackendError> {
    let limits = fields.object("resources")?.map(|resources| resources.object("limits")).transpose()?;
    let is_limited =
        limits.flatten().is_some_and(|limits| limits.is_filled("cpu") || limits.is_filled("memory"));
    let path = fields.path();
    Ok(is_limited
        .then(|| format!("not honoured by the process backend: {path}.resources.limits (cpu, memory)")))
}

#[cfg(test)]
#[path = "template_tests.rs"]
mod tests;
