//! Lets a Python component write an artifact anywhere in its pod, with `set_path`.
//!
//! A member stores only the folder for outputs. So `custom_paths.py` runs after the component, and copies into that folder
//! the artifacts at custom paths, and the inputs that were changed and passed on. It has no comments, because it is part
//! of each Job.

const EXECUTOR: &str = "kfp.dsl.executor_main";
const COLLECTOR: &str = include_str!("custom_paths.py");
/// `$0` is the collector. Python tells the time, because the `date` of BusyBox has only seconds.
const IN_SHELL: &str =
    r#"began=$(python3 -Sc 'import time; print(time.time())') && "$@" && exec python3 -Ic "$0" "$began""#;

/// Returns the command that also collects the artifacts. That of any other kind of component stays as it is.
pub(crate) fn with_collector(command: &[String]) -> Vec<String> {
    // The image of a containerized component may have no shell.
    if command == ["python3", "-m", EXECUTOR] {
        let program = format!(
            "{COLLECTOR}import runpy, time\nbegan = time.time()\n\
             runpy.run_module('{EXECUTOR}', run_name='__main__', alter_sys=True)\ncollect(began)"
        );
        return vec!["python3".to_owned(), "-c".to_owned(), program];
    }
    let calls_executor = command.join(" ").contains(&format!("python3 -m {EXECUTOR}"));
    if !calls_executor || command[0] != "sh" {
        return command.to_vec();
    }
    let program = format!("{COLLECTOR}import sys\ncollect(float(sys.argv[1]))");
    let wrapper = ["sh", "-c", IN_SHELL, &program].map(str::to_owned);
    [&wrapper, command].concat()
}
