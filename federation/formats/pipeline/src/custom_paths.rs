//! Lets a Python component write an artifact anywhere in its pod, with `set_path`.
//!
//! A member stores only the folder for outputs. So `custom_paths.py` runs after the component, and copies into that folder
//! the artifacts at custom paths, and the inputs that were changed and passed on. A file beside a custom path counts only
//! if the component has written it. The program has no comments, because it is part of each Job.

const EXECUTOR: &str = "kfp.dsl.executor_main";
const COLLECTOR: &str = include_str!("custom_paths.py");
/// Sets `began`. A shared disk stamps files by its server's clock, which may be behind, or count only seconds.
const STOPWATCH: &str = "import os, tempfile, time
with tempfile.TemporaryFile(dir=os.environ['MUSTER_OUTPUT']) as stamp:
    began = min(time.time(), os.fstat(stamp.fileno()).st_ctime)
";
/// `$0` prints the time of the start, and `$1` is the collector.
const IN_SHELL: &str =
    r#"collector=$1; shift; began=$(python3 -Ic "$0") && "$@" && exec python3 -Ic "$collector" "$began""#;

/// Returns the command that also collects the artifacts. That of any other kind of component stays as it is.
pub(crate) fn with_collector(command: &[String]) -> Vec<String> {
    // The image of a containerized component may have no shell.
    if command == ["python3", "-m", EXECUTOR] {
        let program = format!(
            "{COLLECTOR}{STOPWATCH}import runpy\n\
             runpy.run_module('{EXECUTOR}', run_name='__main__', alter_sys=True)\ncollect(began)"
        );
        return vec!["python3".to_owned(), "-c".to_owned(), program];
    }
    let calls_executor = command.join(" ").contains(&format!("python3 -m {EXECUTOR}"));
    if !calls_executor || command[0] != "sh" {
        return command.to_vec();
    }
    let program = format!("{COLLECTOR}import sys\ncollect(float(sys.argv[1]))");
    let stopwatch = format!("{STOPWATCH}print(began)");
    let wrapper = ["sh", "-c", IN_SHELL, &stopwatch, &program].map(str::to_owned);
    [&wrapper, command].concat()
}
