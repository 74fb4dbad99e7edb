//! Finding a program, or building it once for all clones and runs.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::tool::Tool;

/// The reason that a program is unavailable.
#[derive(Debug, thiserror::Error)]
pub enum Missing {
    /// The program is not in the folder named by `MUSTER_KUBE_TOOLS`.
    #[error("MUSTER_KUBE_TOOLS: {} is not there; build it with `e2e/kube/build {} {}`", .0.display(), folder_of(.0), file_of(.0))]
    NotInFolder(PathBuf),
    /// The program must be built, but Go is not installed.
    #[error(
        "{0} is built from its Go module, and `go` is not on PATH; install Go 1.27 or newer, or set MUSTER_KUBE_TOOLS to a folder that has it"
    )]
    NoGo(&'static str),
    /// The browser is not installed.
    #[error("`chromium` is not on PATH: apt-get install chromium fonts-liberation, or run .ci/run")]
    Chromium,
    /// The program's build failed.
    #[error("{tool} could not be built: {reason}")]
    Build {
        tool: &'static str,
        /// The end of the build's error output.
        reason: String,
    },
}

/// The path of a program, built if need be.
///
/// # Errors
/// Returns [`Missing`] if the program can be neither found nor built.
pub fn find(tool: Tool) -> Result<PathBuf, Missing> {
    if let Some(folder) = std::env::var_os("MUSTER_KUBE_TOOLS").filter(|folder| !folder.is_empty()) {
        let path = PathBuf::from(folder).join(tool.file());
        return if path.is_file() { Ok(path) } else { Err(Missing::NotInFolder(path)) };
    }
    build(tool, Path::new("--cache"))
}

/// Returns the program in the folder `out` of `e2e/kube/build`, which builds it unless it is current.
fn build(tool: Tool, out: &Path) -> Result<PathBuf, Missing> {
    let failed = |reason: String| Missing::Build { tool: tool.file(), reason };
    let output = Command::new(script()).arg(out).arg(tool.file()).stdin(Stdio::null()).output();
    let output = output.map_err(|error| failed(error.to_string()))?;
    let path = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim_end());
    // Outside CI, the script passes over programs that only micromamba can install.
    if output.status.success() && path.is_file() {
        return Ok(path);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    if said.contains("go: command not found") {
        return Err(Missing::NoGo(tool.file()));
    }
    let last: Vec<&str> = said.lines().rev().take(5).collect();
    Err(failed(last.into_iter().rev().collect::<Vec<_>>().join("; ")))
}

fn script() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("kube/build")
}

fn folder_of(path: &Path) -> String {
    path.parent().map(|folder| folder.display().to_string()).unwrap_or_default()
}

fn file_of(path: &Path) -> String {
    path.file_name().map(|file| file.to_string_lossy().into_owned()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const ALL: [Tool; 37] = [
        Tool::ModelClients,
        Tool::Serving,
        Tool::SmolLm,
        Tool::Vllm,
        Tool::Workbench,
        Tool::Training,
        Tool::Launchers,
        Tool::Sdks,
        Tool::Generator,
        Tool::Stern,
        Tool::K9s,
        Tool::Ray,
        Tool::Moto,
        Tool::Clients,
        Tool::PythonClient,
        Tool::Ec2MetadataMock,
        Tool::Kubectl134,
        Tool::Kubectl132,
        Tool::KubeApiserver,
        Tool::KubeControllerManager,
        Tool::KubeScheduler,
        Tool::Kubelet,
        Tool::DraDriver,
        Tool::Coredns,
        Tool::Kwok,
        Tool::Kueue,
        Tool::Kueuectl,
        Tool::JobSet,
        Tool::TrainingOperator,
        Tool::Trainer,
        Tool::LeaderWorkerSet,
        Tool::KubeRay,
        Tool::Etcd,
        Tool::Hey,
        Tool::Helm,
        Tool::SeaweedFs,
        Tool::Rclone,
    ];

    #[test]
    fn every_tool_is_one_that_the_script_builds() {
        let script = fs::read_to_string(script()).expect("the script");
        for tool in ALL {
            assert!(script.contains(&format!("\n    {}) ", tool.file())), "{tool:?}");
        }
    }

    #[test]
    fn a_program_is_built_again_only_when_its_own_inputs_change() {
        let copy = tempfile::tempdir().expect("a folder");
        let file = |name: &str| copy.path().join(name);
        let text = fs::read_to_string(script()).expect("the script");
        // Two components whose builds leave a trace.
        let lines = "in\n    ours) : module; echo >> \"$out/ours\" ;;\n    other) : 1 ;;\n";
        let text = text.replacen("case $component in\n", &format!("case $component {lines}"), 1);
        fs::create_dir(file("module")).expect("a folder");
        let builds_after = |script: &str, go_mod: &str| {
            fs::write(file("build"), script).expect("written");
            fs::write(file("module/go.mod"), go_mod).expect("written");
            let output = Command::new("bash").arg(file("build")).arg(file("out")).arg("ours").output();
            assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
            fs::read(file("out/ours")).expect("built").len()
        };
        assert_eq!(builds_after(&text, "v1"), 1);
        assert_eq!(builds_after(&text, "v1"), 1);
        assert_eq!(builds_after(&text.replace("other) : 1", "other) : 2"), "v1"), 1);
        assert_eq!(builds_after(&text, "v2"), 2);
        assert_eq!(builds_after(&text.replace(": module;", ": module 2;"), "v2"), 3);
    }
}
