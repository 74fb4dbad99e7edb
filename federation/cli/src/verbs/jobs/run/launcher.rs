//! The rules of `--launcher`, and the advice for commands that need it.

use std::path::Path;

use super::manifest::JobArgs;
use crate::exit::Failure;

/// The programs that start the processes of all Nodes from one.
const LAUNCHERS: [&str; 6] = ["deepspeed", "horovodrun", "mpiexec", "mpirun", "orterun", "prterun"];
/// DeepSpeed's flag for running it on every Node.
const ON_EACH_NODE: &str = "--no_ssh";
/// The pods of a larger gang do not know each other's addresses.
const PODS_MAX: u32 = 256;

impl JobArgs {
    pub(super) fn check_launcher(&self) -> Result<(), Failure> {
        if !self.launcher {
            return Ok(());
        }
        if self.nodes.is_some_and(|sizes| sizes.max > PODS_MAX) {
            return Err(Failure::usage(format!("--launcher reaches at most {PODS_MAX} pods; lower --nodes")));
        }
        match self.command.first().map(|word| program(word)) {
            None => Err(Failure::usage("--launcher needs a command, such as `-- mpirun ./train`")),
            Some("torchrun") => Err(Failure::usage(
                "torchrun must run in every pod, and would wait for the others for ever; remove --launcher",
            )),
            Some(_) => Ok(()),
        }
    }

    /// Returns a warning if each pod of a gang would start a world of its own.
    pub(super) fn launcher_warning(&self) -> Option<String> {
        let pods = self.nodes.map(|sizes| sizes.max).filter(|pods| *pods > 1 && !self.launcher)?;
        let name = launcher_in(&self.command.join(" ")).or_else(|| self.launcher_in_scripts())?;
        Some(format!(
            "each of the {pods} pods runs {name} by itself, so their processes never meet; add --launcher to start one world"
        ))
    }

    /// Looks into the shell scripts of the working folder that the command names.
    fn launcher_in_scripts(&self) -> Option<&'static str> {
        let folder = Path::new(self.pod.workdir.as_ref()?);
        let scripts = self.possible_paths().into_iter().map(|word| folder.join(word));
        let mut scripts =
            scripts.filter(|file| file.extension().is_some_and(|it| it == "sh" || it == "bash"));
        scripts.find_map(|file| launcher_in(&std::fs::read_to_string(file).ok()?))
    }
}

/// Finds a launcher in a command or a script. It may be an installed package or a flag's value too, so only the place of a
/// program counts.
fn launcher_in(text: &str) -> Option<&'static str> {
    if text.contains(ON_EACH_NODE) {
        return None;
    }
    let steps = text.split([';', '&', '|', '\n', '(']);
    let mut programs =
        steps.filter_map(|step| step.split_whitespace().find(|word| !only_starts_another(word)));
    programs.find_map(|word| LAUNCHERS.into_iter().find(|launcher| *launcher == program(word)))
}

/// Whether a word comes before the program in commands such as `sh -c`, `uv run` or `env A=1`.
fn only_starts_another(word: &str) -> bool {
    let starters = ["bash", "env", "exec", "pixi", "run", "sh", "time", "uv"];
    word.starts_with('-') || word.contains('=') || starters.contains(&program(word))
}

/// Returns a program's name without its folder, and without a variant such as that of `mpirun.openmpi`.
fn program(word: &str) -> &str {
    let file = word.rsplit('/').next().unwrap_or(word);
    match file.rsplit_once('.') {
        Some((name, "hydra" | "mpich" | "openmpi")) => name,
        _ => file,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_launcher_is_found_where_a_program_stands() {
        for (command, launcher) in [
            ("mpirun -n 2 ./a", Some("mpirun")),
            ("/opt/bin/mpiexec.hydra ./a", Some("mpiexec")),
            ("uv run --frozen deepspeed train.py", Some("deepspeed")),
            ("bash -c cd src && A=1 mpirun ./a", Some("mpirun")),
            ("deepspeed --no_ssh --node_rank 1 train.py", None),
            ("torchrun train.py --strategy deepspeed", None),
            ("sh -c pip install deepspeed; torchrun deepspeed.py", None),
        ] {
            assert_eq!(launcher_in(command), launcher, "{command}");
        }
    }
}
