//! Completes a staged pod with what only its node knows: variables, GPUs, the addresses of its peers, and its image.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use muster_model::{Surroundings, variable};
use muster_shim::confidential::Confidential;
use muster_shim::spec::{ContainerSpec, SCRATCH_FOLDER, SURROUNDINGS_FOLDER, ShimSpec};

use super::layout::{GPU_VARIABLES, Layout};
use super::script;
use crate::records::{Allocation, Task, TaskImage, address_mark};

/// Libraries such as Lightning and Open MPI change their behaviour when they see these, and the pod would act differently here.
const HIDDEN: [&str; 5] = ["SLURM", "SRUN_", "SBATCH_", "PMI", variable::SECONDS_LEFT];
/// The variables that stem from the way in which the agent calls `sbatch`.
const OF_THE_AGENT: [&str; 3] = ["SLURM_TIME_FORMAT", "SLURM_OPEN_MODE", "PWD"];

/// One pod on its node.
pub(super) struct Setting<'a> {
    pub(super) allocation: &'a Allocation,
    pub(super) task: &'a Task,
    pub(super) layout: &'a Layout,
    /// The pod's folder on the shared disk.
    pub(super) dir: &'a Path,
}

impl Setting<'_> {
    pub(super) fn gpus(&self) -> BTreeMap<String, String> {
        if self.runs_script() {
            let all = GPU_VARIABLES.into_iter();
            return all.filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?))).collect();
        }
        self.layout.gpus(self.allocation.needs.gpus as usize, self.task.gpus)
    }

    /// `local` is the pod's folder on this node.
    pub(super) fn complete(&self, spec: &mut ShimSpec, confidential: &mut Confidential, local: &Path) {
        let mut inherited = self.inherited();
        // The steps of a script run beside its pod, also on other nodes, and must share these places with it.
        spec.has_own_shared_memory = !self.calls_srun();
        if !self.calls_srun() {
            let temporary = local.join(Surroundings::TEMPORARY);
            inherited.insert("TMPDIR".to_owned(), temporary.to_string_lossy().into_owned());
            spec.temporary = Some(temporary);
        }
        let data_binds = data_binds(spec);
        for container in &mut spec.containers {
            container.log = self.dir.join(&container.log);
            container.env.remove(GPU_VARIABLES[0]);
            container.env.extend(self.gpus());
            container.env.extend(
                self.allocation
                    .job
                    .as_ref()
                    .map(|job| (variable::SLURM_JOB_ID.to_owned(), job.id.to_string())),
            );
            let secret = confidential.containers.entry(container.name.clone()).or_default();
            let words = container.argv.iter_mut().chain(secret.argv.iter_mut().flatten());
            words
                .chain(container.env.values_mut())
                .chain(secret.env.values_mut())
                .for_each(|text| self.fill_in(text));
            self.put_muster_on_path(container, &inherited);
            if let Some(image) = self.task.images.get(&container.name) {
                container.image_digest.clone_from(&image.digest);
                let prefix = self.runtime_command(image, container, &data_binds);
                for argv in std::iter::once(&mut container.argv).chain(&mut secret.argv) {
                    argv.splice(0..0, prefix.iter().cloned());
                }
                if self.surroundings().is_some() {
                    // The runtime enters the working folder, which only it can show.
                    container.working_dir = self.dir.to_owned();
                    let temporary = format!("{}/{}", Surroundings::ROOT, Surroundings::TEMPORARY);
                    let own = container.env.get("TMPDIR").cloned();
                    container.env.insert("APPTAINERENV_TMPDIR".to_owned(), own.unwrap_or(temporary));
                }
                pass_into_image(&mut container.env);
                pass_into_image(&mut secret.env);
                // The runtime finds its helpers by the site's PATH, also for a later exec.
                container
                    .env
                    .extend(inherited.get_key_value("PATH").map(|(name, path)| (name.clone(), path.clone())));
            }
            self.adapt_to_script(container, secret.argv.as_mut(), local);
            // A setup line may have set a token, so these variables stay off the disk.
            let unset = inherited.iter().filter(|(name, _)| !container.env.contains_key(*name));
            for (name, value) in unset {
                secret.env.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
        spec.is_confidential = true;
        for file in confidential.files.values_mut().flatten().filter(|file| file.path == Path::new("hosts")) {
            if let Ok(mut text) = String::from_utf8(file.content.clone()) {
                self.fill_in(&mut text);
                file.content = text.into_bytes();
            }
        }
    }

    /// Completes the `PATH` of a pod that needs `muster`, if that comes from the node or from the image.
    fn put_muster_on_path(&self, container: &mut ContainerSpec, inherited: &BTreeMap<String, String>) {
        let Some(folder) = container.env.get(variable::BIN).cloned() else { return };
        if self.task.images.contains_key(&container.name) {
            container.env.insert("APPTAINERENV_PREPEND_PATH".to_owned(), folder);
        } else if let Some(path) = inherited.get("PATH") {
            container.env.entry("PATH".to_owned()).or_insert_with(|| format!("{folder}:{path}"));
        }
    }

    fn adapt_to_script(
        &self,
        container: &mut ContainerSpec,
        secret_argv: Option<&mut Vec<String>>,
        local: &Path,
    ) {
        if self.allocation.needs.batch.is_none() {
            return;
        }
        script::drop_pod_variables(&mut container.env);
        let first = self.allocation.tasks.iter().min_by_key(|task| task.rank).unwrap_or(self.task);
        for argv in std::iter::once(&mut container.argv).chain(secret_argv) {
            if first.pod != self.task.pod {
                // One process keeps all pods of a script, so their folders differ only in the pod's id.
                *argv = script::placeholder(&local.to_string_lossy().replace(&self.task.pod, &first.pod));
            } else if self.runs_script() {
                script::keep_functions(argv);
                script::warn_of_further_nodes(argv, self.allocation.tasks.len());
            }
        }
    }

    /// Whether the pod is a batch script on the node itself. In an image it has neither Slurm's commands nor its variables.
    fn runs_script(&self) -> bool {
        self.allocation.needs.batch.is_some() && self.task.images.is_empty()
    }

    fn calls_srun(&self) -> bool {
        let needs = &self.allocation.needs;
        if needs.batch.is_some() { self.runs_script() } else { needs.tasks_per_node.is_some() }
    }

    /// Returns the folder that a pod with images gets at `/muster`.
    fn surroundings(&self) -> Option<std::path::PathBuf> {
        let folder = self.dir.join(SURROUNDINGS_FOLDER);
        folder.symlink_metadata().is_ok_and(|seen| seen.is_dir()).then_some(folder)
    }

    /// Returns the variables of the batch script, after the site's setup lines.
    fn inherited(&self) -> BTreeMap<String, String> {
        let is_hidden = |name: &str| HIDDEN.iter().any(|prefix| name.starts_with(prefix));
        let is_shown = |name: &str| self.calls_srun() || name.starts_with("SLURM_CONF") || !is_hidden(name);
        let all = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let mut shown: BTreeMap<_, _> = all.filter(|(name, _)| is_shown(name)).collect();
        shown.retain(|name, _| {
            !GPU_VARIABLES.contains(&name.as_str()) && !OF_THE_AGENT.contains(&name.as_str())
        });
        shown
    }

    fn fill_in(&self, text: &mut String) {
        if !text.contains('@') {
            return;
        }
        for (task, address) in self.allocation.tasks.iter().zip(&self.layout.addresses) {
            if let Some(rank) = task.rank {
                *text = text.replace(&address_mark(rank), address);
            }
        }
    }

    /// Returns the words that run a command in an image. They end with the image's file.
    fn runtime_command(
        &self,
        image: &TaskImage,
        container: &ContainerSpec,
        data_binds: &[String],
    ) -> Vec<String> {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        let mut words = vec![text(&image.runtime)];
        // The user's own packages in ~/.local would hide those of the image.
        words.extend(
            ["--quiet", "exec", "--cleanenv", "--no-eval", "--no-mount", "cwd", "--home"].map(str::to_owned),
        );
        words.push(text(&self.dir.join(SCRATCH_FOLDER)));
        words
            .extend(["--pwd".to_owned(), text(image.working_dir.as_ref().unwrap_or(&container.working_dir))]);
        if image.has_writable_root {
            words.push("--writable-tmpfs".to_owned());
        }
        if self.task.gpus > 0 {
            let drivers = [("/dev/nvidiactl", "--nv"), ("/dev/kfd", "--rocm")].into_iter();
            words.extend(
                drivers.filter(|(device, _)| Path::new(device).exists()).map(|(_, flag)| flag.to_owned()),
            );
        }
        let targets = container.mounts.iter().map(|mount| mount.target.as_path());
        let folders = [text(self.dir)].into_iter().chain(data_binds.iter().cloned()).chain(targets.map(text));
        let surroundings =
            self.surroundings().map(|folder| format!("{}:{}", folder.display(), Surroundings::ROOT));
        for bind in folders.chain(surroundings).chain(image.binds.iter().cloned()) {
            words.extend(["--bind".to_owned(), bind]);
        }
        words.push(text(&image.file));
        words
    }
}

/// Returns Apptainer's binds for a pod's datasets and volumes. It keeps them read-only where the shim cannot.
fn data_binds(spec: &ShimSpec) -> Vec<String> {
    let bind = |path: &PathBuf| match spec.read_only.contains(path) {
        true => format!("{0}:{0}:ro", path.display()),
        false => path.display().to_string(),
    };
    spec.datasets.iter().map(bind).collect()
}

/// Apptainer passes only variables with its prefix into a clean environment, and lets them override the image's.
fn pass_into_image(env: &mut BTreeMap<String, String>) {
    let own = env.iter().filter(|(name, _)| *name != "HOME");
    let passed: Vec<_> = own.map(|(name, value)| (format!("APPTAINERENV_{name}"), value.clone())).collect();
    env.extend(passed);
}
