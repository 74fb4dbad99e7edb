//! Setup scripts in real shells.

use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::Session;

fn installed(program: &str) -> Option<PathBuf> {
    let folders = std::env::var_os("PATH")?;
    std::env::split_paths(&folders).map(|folder| folder.join(program)).find(|path| path.is_file())
}

/// Runs a script and a command that prints `$A`, in an image with this shell. Returns the exit code and all output.
fn run(shell: &str, script: &str) -> (i32, String) {
    let image = tempfile::tempdir().unwrap();
    let own_name = if shell == "bash" { "bash" } else { "sh" };
    symlink(installed(shell).unwrap(), image.path().join(own_name)).unwrap();
    symlink(installed("cat").unwrap(), image.path().join("cat")).unwrap();
    let command = ["/bin/sh", "-c", r#"echo "ran $A$0""#, "'$x'"].map(str::to_owned).into();
    let mut words = Session { command, setup: Some(script.to_owned()), tty: false }.words(None);
    if shell != "bash" {
        let own = image.path().join("sh");
        words = words.iter().map(|word| word.replace("/bin/sh", own.to_str().unwrap())).collect();
    }
    let mut process = Command::new(&words[0]);
    process.args(&words[1..]).env_clear().env("PATH", image.path()).current_dir(image.path());
    let output = process.stdin(Stdio::null()).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn shells() -> impl Iterator<Item = &'static str> {
    ["bash", "sh", "busybox"].into_iter().filter(|shell| installed(shell).is_some())
}

#[test]
fn a_failing_line_or_an_early_end_fails_before_the_command() {
    for shell in shells() {
        for (script, code, reason) in [
            ("false\necho later", 1, "failed with exit code 1"),
            ("(exit 3) && echo later\necho later", 3, "failed with exit code 3"),
            ("cat <<END\nEND\nfalse &&\n  echo later\necho later", 1, "failed with exit code 1"),
            ("for i in 1; do\n  false\n  echo later\ndone", 1, "failed with exit code 1"),
            ("exit 7", 7, "failed with exit code 7"),
            ("if true; then", 2, "failed with exit code 2"),
            ("true && exit 0\necho later", 1, "remove its exit or exec"),
            ("trap : EXIT\nexit 0", 1, "remove its exit or exec"),
            ("exec cat", 1, "remove its exit or exec"),
        ] {
            let (found, output) = run(shell, script);
            assert_eq!(found, code, "{shell}: {script}: {output}");
            assert!(output.contains(reason), "{shell}: {script}: {output}");
            assert!(!output.contains("later") && !output.contains("ran "), "{shell}: {script}: {output}");
        }
    }
}

#[test]
fn commands_of_several_lines_work_and_the_command_gets_their_variables() {
    for shell in shells() {
        for script in [
            "false || export A=1",
            "export A=\\\n1",
            "true &&\n  export A=1\n\n# it's done",
            "if false; then\n  exit 0\nelse\n  export A=1\nfi",
            "read A <<END\n1\nEND\nexport A",
            "one()\n{\n  export A=1\n}\none",
            "set +e\nfalse\nexport A=$?",
            "exec 2>&1\n(exit 0)\nset -- other words\nexport A=1",
        ] {
            assert_eq!(run(shell, script), (0, "ran 1'$x'\n".to_owned()), "{shell}: {script}");
        }
    }
}

#[test]
fn bash_runs_the_script_if_the_image_has_it() {
    let script = "echo 'declare -x A=1' > settings\n[[ -s settings ]]\nsource ./settings";
    assert_eq!(run("bash", script), (0, "ran 1'$x'\n".to_owned()));
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_checks_no_lines_is_caught() {
    let test: fn() = a_failing_line_or_an_early_end_fails_before_the_command;
    muster_model::mutants::assert_each_is_caught(&[("setup_lines_are_not_checked", test)]);
}
