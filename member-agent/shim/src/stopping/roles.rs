//! Classifies a process by its command line: shell, launcher, log filter, bystander or program.

use muster_model::mutant;

/// Shells pass no signal on to their commands.
const SHELLS: [&str; 11] =
    ["sh", "ash", "bash", "dash", "ksh", "mksh", "zsh", "fish", "csh", "tcsh", "busybox"];
/// Launchers that pass the signal on to all of their commands.
const FORWARDERS: [&str; 9] = [
    "dumb-init",
    "mpiexec",
    "mpirun",
    "timeout",
    "tini",
    "torch.distributed.launch",
    "torch.distributed.run",
    "torchrun",
    "uv",
];
/// Launchers that ruin a save when they get the signal: accelerate kills its program after 5 s, and DeepSpeed waits for
/// one rank before it signals the next.
const SPOILERS: [&str; 7] = [
    "accelerate",
    "accelerate-launch",
    "accelerate.commands.launch",
    "deepspeed",
    "deepspeed.launcher.launch",
    "deepspeed.launcher.runner",
    "ds",
];
/// MPI's launchers and their daemons. Open MPI kills its ranks a second after the signal.
const MPI: [&str; 9] = [
    "hydra_bstrap_proxy",
    "hydra_pmi_proxy",
    "mpiexec",
    "mpirun",
    "orted",
    "orterun",
    "prte",
    "prted",
    "prterun",
];
/// The words within which `muster launcher` appears. The loader of a pod's copy takes three before it.
const OWN_WORDS: usize = 5;
/// Other programs that only start others.
const LAUNCHERS: [&str; 8] = ["conda", "make", "mamba", "micromamba", "pixi", "sudo", "time", "xargs"];
/// Programs that pass a log on if they read a pipe, as in `python train.py | tee train.log`.
const FILTERS: [&str; 10] = ["awk", "cat", "gawk", "grep", "gzip", "sed", "stdbuf", "tee", "tr", "ts"];
/// Programs that scripts commonly leave running, and that write no save.
const BYSTANDERS: [&str; 11] = [
    "date",
    "gpustat",
    "http.server",
    "nvidia-smi",
    "sleep",
    "ssh-agent",
    "sshd",
    "tail",
    "tensorboard",
    "watch",
    "yes",
];

/// The part that a process plays in a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It gets the signal together with its commands.
    Shell,
    /// It gets the signal, and passes it on.
    Forwarder,
    /// Its commands get the signal in its place. It ends with them.
    Spoiler,
    /// It gets the signal. If it dies of that, its children are orphans.
    Launcher,
    /// Slurm's `srun` answers the signal by killing its tasks, so it gets it only at half the grace period. The tasks run
    /// outside of the pod, where SIGKILL would miss them. A batch script's launcher sends them SIGTERM through Slurm.
    Srun,
    /// It ends with its input. If it died first, the program's next line of log would kill the program.
    Filter,
    /// Its death loses nothing.
    Bystander,
    Program,
}

/// The standard input of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Input {
    /// A pipe that a live process of the pod has as its output.
    FedPipe,
    OtherPipe,
    /// Anything else, such as a terminal or `/dev/null`.
    File,
}

impl Role {
    pub(super) fn of(words: &[&str], input: Input) -> Role {
        let name = program_name(words);
        if is_gang_launcher(words) {
            Role::Shell
        } else if SHELLS.contains(&name) && input == Input::FedPipe {
            // This is the loop in `python train.py | while read line`. It becomes a shell when the program has ended.
            Role::Filter
        } else if SHELLS.contains(&name) {
            Role::Shell
        } else if FORWARDERS.contains(&name) {
            Role::Forwarder
        } else if SPOILERS.contains(&name) {
            Role::Spoiler
        } else if LAUNCHERS.contains(&name) {
            Role::Launcher
        } else if name == "srun" {
            Role::Srun
        } else if FILTERS.contains(&name) && input != Input::File {
            Role::Filter
        } else if BYSTANDERS.contains(&name) {
            Role::Bystander
        } else {
            Role::Program
        }
    }
}

/// Returns the roles of all processes of a pod, from the words and the input of each.
///
/// Under `muster run --launcher`, each pod of the gang is stopped by itself. Its ranks then get the signal from there, and
/// MPI's own processes must stay to carry their last messages. Tasks that `srun` has started belong to no pod, so they
/// still depend on `mpirun` for the signal.
pub(super) fn of_all(processes: &[(Vec<&str>, Input)]) -> Vec<Role> {
    let has_launcher = processes.iter().any(|(words, _)| is_gang_launcher(words));
    let has_srun = processes.iter().any(|(words, _)| program_name(words) == "srun");
    let spares_mpi = has_launcher && !has_srun && !mutant!(mpi_gets_the_signal);
    let roles = processes.iter().map(|(words, input)| match spares_mpi && is_mpi(words) {
        true => Role::Spoiler,
        false => Role::of(words, *input),
    });
    roles.collect()
}

/// Whether this is `muster launcher`, which outlasts the signal and passes it to nobody.
fn is_gang_launcher(words: &[&str]) -> bool {
    let mut pairs = words[..words.len().min(OWN_WORDS)].windows(2);
    pairs.any(|pair| pair[0].ends_with("/muster") && pair[1] == "launcher")
}

/// Debian appends the implementation to these names, as in `mpirun.openmpi`.
fn is_mpi(words: &[&str]) -> bool {
    let name = program_name(words);
    MPI.contains(&name) || name.split_once('.').is_some_and(|(stem, _)| MPI.contains(&stem))
}

/// Returns the name of the executable, or that of the script or module if the executable is Python.
///
/// A script with `#!/bin/bash` has its interpreter as the first word, and a login shell's name begins with a dash.
pub(super) fn program_name<'a>(words: &[&'a str]) -> &'a str {
    let mut names = words.iter().map(|word| word.rsplit('/').next().unwrap_or_default());
    let executable = names.next().unwrap_or_default().trim_start_matches('-');
    if !executable.starts_with("python") {
        return executable;
    }
    names.find(|name| !name.starts_with('-')).unwrap_or(executable)
}
