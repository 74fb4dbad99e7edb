//! The daily work of an ML engineer, as the shell sessions in `e2e/shell/daily`. Those that need large programs, and all on a
//! real cluster, run in `kube/travel/workbench.rs`.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use muster_e2e::local::{Federation, Options, muster_exe};
use muster_e2e::tools::{self, Tool};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::Command;

/// A session that hangs is ended after this time. The longest one, with llama-server, takes 18 minutes without other load.
const PATIENCE: Duration = Duration::from_mins(60);
/// The sessions with real trainers. One session would not last long enough for all of them.
pub const TRAINERS: [&str; 6] = [
    "trainers:hf_trainer",
    "trainers:lightning_fit",
    "trainers:distributed",
    "trainers:accelerate_fsdp",
    "trainers:deepspeed_zero",
    "trainers:orbax_manager",
];

/// A user's machine.
pub struct Desk<'a> {
    pub federation: &'a Federation,
    pub muster: &'a Path,
    pub kubectl: &'a Path,
    /// The variables that `e2e/shell/daily/common.sh` describes.
    pub variables: Vec<(&'a str, String)>,
}

impl Desk<'_> {
    /// Runs a session, given as `NAME` or `NAME:ARGUMENT`, in an empty home folder. The error is its output.
    pub async fn run(&self, session: &str) -> Result<(), String> {
        let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path();
        fs::create_dir(home.join("bin")).unwrap();
        symlink(self.muster, home.join("bin/muster")).unwrap();
        symlink(self.kubectl, home.join("bin/kubectl")).unwrap();
        fs::copy(self.federation.dir.join("kubeconfig"), home.join("kubeconfig")).unwrap();
        let log = File::create(home.join("session.log")).unwrap();

        let mut shell = Command::new("bash");
        let (name, argument) = session.split_once(':').unwrap_or((session, ""));
        shell
            .arg(checkout.join(format!("e2e/shell/daily/{name}.sh")))
            .args(argument.split_whitespace())
            .current_dir(home);
        shell.env("BASH_ENV", checkout.join("e2e/shell/daily/common.sh")).env("CHECKOUT", &checkout);
        shell.env("HUB_STATE", &self.federation.dir).envs(self.variables.clone());
        shell.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        let mut shell = shell.process_group(0).spawn().unwrap();
        let group = Pid::from_raw(shell.id().unwrap().cast_signed());
        let ended = tokio::time::timeout(PATIENCE, shell.wait()).await;
        let _none_is_left = killpg(group, Signal::SIGKILL);

        let output = String::from_utf8_lossy(&fs::read(home.join("session.log")).unwrap()).into_owned();
        eprintln!("== {session}\n{output}");
        if matches!(ended, Ok(Ok(status)) if status.success()) { Ok(()) } else { Err(output) }
    }
}

/// Returns the options of a session's hub.
pub fn options_for(session: &str) -> Options {
    let mut args = vec!["--controllers=1".to_owned()];
    // A session may have the settings of its store beside it.
    let store = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("shell/daily/{session}.json"));
    args.extend(store.exists().then(|| format!("--store-config={}", store.display())));
    Options { args, ..Options::steady() }
}

async fn run(session: &str, muster: &Path, bug: &str) -> Option<Result<(), String>> {
    let [kubectl, kfp] = tools::or_skip([Tool::Kubectl134, Tool::Kfp])?;
    let options = options_for(session);
    let federation = Federation::start(&if bug.is_empty() { options } else { options.with_bug(bug) });
    let kfp = kfp.with_file_name("kfp-environment/bin").display().to_string();
    let mut variables = vec![("MUSTER_BUG", bug.to_owned()), ("KFP", kfp)];
    variables.extend((!bug.is_empty()).then(|| ("PATIENCE", "45".to_owned())));
    Some(Desk { federation: &federation, muster, kubectl: &kubectl, variables }.run(session).await)
}

async fn passes(session: &str) {
    assert!(run(session, &muster_exe(), "").await.is_none_or(|result| result.is_ok()));
}

#[tokio::test]
async fn tokens_reach_only_the_pod() {
    passes("secrets").await;
}

#[tokio::test]
async fn a_retry_completes_the_results_of_its_job() {
    passes("retries").await;
}

#[tokio::test]
async fn messages_speak_of_what_the_user_wrote() {
    passes("messages").await;
}

#[tokio::test]
async fn a_followed_log_has_later_replicas() {
    passes("replica_logs").await;
}

#[tokio::test]
async fn curves_and_outputs_are_seen_while_a_job_runs() {
    passes("curves").await;
}

#[tokio::test]
async fn results_keep_their_origin_and_their_metrics() {
    passes("provenance").await;
}

#[tokio::test]
async fn runs_are_compared_and_repeated() {
    passes("reruns").await;
}

#[tokio::test]
async fn a_failed_job_is_examined_in_a_copy() {
    passes("debugging").await;
}

#[tokio::test]
async fn the_files_of_a_working_folder_come_back() {
    passes("kept_files").await;
}

#[tokio::test]
async fn results_outlast_a_full_store_and_an_outage() {
    passes("full_store").await;
}

#[tokio::test]
async fn a_stop_reaches_the_program_and_its_save_is_kept() {
    passes("stops").await;
}

#[tokio::test]
async fn a_program_finds_the_surroundings_of_its_own_machine() {
    passes("surroundings").await;
}

#[tokio::test]
async fn openssh_reaches_a_pod_without_a_server() {
    passes("ssh").await;
}

#[tokio::test]
async fn jobs_leave_a_bad_node_and_a_check_closes_it() {
    passes("bad_nodes").await;
}

#[tokio::test]
async fn hung_jobs_restart_and_quiet_ones_stay() {
    passes("hangs").await;
}

#[tokio::test]
async fn a_gang_passes_the_game_day_of_bad_machines() {
    passes("bad_machines").await;
}

#[tokio::test]
async fn gangs_continue_with_fewer_nodes() {
    passes("gang_sizes").await;
}

#[tokio::test]
async fn a_simulated_driver_decides_gpus_and_quarantine() {
    passes("driver").await;
}

#[tokio::test]
async fn a_removed_member_keeps_no_cache_and_can_join_again() {
    passes("removal").await;
}

#[tokio::test]
async fn jobs_follow_each_other_and_pass_their_outputs() {
    passes("chains").await;
}

#[tokio::test]
async fn pipelines_are_planned_run_retried_and_stopped() {
    passes("pipelines").await;
}

#[tokio::test]
async fn pipelines_keep_their_files_and_run_their_exit_handlers() {
    passes("pipeline_habits").await;
}

#[tokio::test]
async fn pipelines_return_what_kfp_local_returns() {
    passes("kfp_oracle").await;
}

#[tokio::test]
async fn a_pipeline_leads_from_raw_data_to_a_served_model() {
    passes("pipeline_recipe").await;
}

#[tokio::test]
async fn recipes_run_with_the_flags_that_their_pages_print() {
    passes("recipe_flags").await;
}

#[tokio::test]
async fn a_model_is_fetched_once_sleeps_and_wakes() {
    passes("serve").await;
}

#[tokio::test]
async fn models_are_called_by_name_and_their_tokens_are_counted() {
    passes("openai_api").await;
}

#[tokio::test]
async fn a_model_wakes_at_its_weights_and_follows_its_gpus() {
    passes("serving_gpus").await;
}

#[tokio::test]
async fn replicas_spread_and_a_failing_one_is_left_out() {
    passes("replicas").await;
}

#[tokio::test]
async fn runtimes_transformers_leaders_and_websockets_serve() {
    passes("kserve_forms").await;
}

/// Only `--full` runs this.
#[tokio::test]
async fn real_trainers_fill_a_researchers_day() {
    let Some([kubectl, python]) = tools::or_skip([Tool::Kubectl134, Tool::Workbench]) else { return };
    let federation =
        Federation::start(&Options { args: vec!["--controllers=1".to_owned()], ..Options::steady() });
    let programs = python.with_file_name("workbench-environment/bin").display().to_string();
    let variables = vec![("TOOLS", programs), ("IMAGE", "none".to_owned())];
    let desk = Desk { federation: &federation, muster: &muster_exe(), kubectl: &kubectl, variables };
    assert!(desk.run("research_day").await.is_ok());
}

/// Runs a session with each bug. It must fail, with these words.
#[cfg(debug_assertions)]
async fn catches(session: &str, bugs: &[(&str, &str)]) {
    let muster = Path::new(env!("CARGO_BIN_EXE_muster_with_bug"));
    for (bug, words) in bugs {
        let Some(result) = run(session, muster, bug).await else { return };
        assert!(result.expect_err(bug).contains(words), "{bug}");
        println!("\n{bug}: caught by a test");
    }
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn mutants_that_break_a_copy_are_caught() {
    let bugs = [
        ("sftp_writes_are_not_awaited", "succeeded: sftp"),
        ("ssh_input_is_sent_whole", "send the input in smaller parts"),
    ];
    catches("ssh", &bugs).await;
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn a_mutant_that_repeats_a_log_is_caught() {
    catches("replica_logs", &[("every_restart_opens_a_log", "lacks ^3$")]).await;
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn mutants_that_lose_results_are_caught() {
    let bugs = [
        ("dropped_files_are_read", "lacks has dropped"),
        ("large_files_take_small_ones_along", "lacks dropped: large"),
        ("final_checkpoints_are_tried_once", "succeeded: muster run --name train"),
        ("deletions_lose_outputs", "job/named has no outputs"),
        ("named_files_give_way", "succeeded: fill"),
        ("final_checkpoints_give_way", "succeeded: fill"),
        ("kept_files_ignore_regions", "lacks allowedRegions"),
        ("changed_downloads_stay", "added-later"),
    ];
    catches("full_store", &bugs).await;
    catches("pipeline_habits", &[("returned_outputs_give_way", "lacks folder +pipelinerun/paths")]).await;
    catches("kept_files", &[("background_processes_are_killed_at_once", "lacks warning: sh still ran")])
        .await;
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn mutants_that_lose_a_save_are_caught() {
    let bugs = [
        ("only_clean_exits_keep_a_save", "wait direct"),
        ("pods_end_with_their_shell", "wait direct"),
        ("ranks_keep_their_old_shards", "step-1/shard-1.distcp"),
        ("waiters_resume_from_their_submission", "wait later"),
    ];
    catches("stops", &bugs).await;
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn mutants_of_the_surroundings_are_caught() {
    catches(
        "surroundings",
        &[("each_pod_has_another_path", "wait moved"), ("datasets_are_writable", "job/vandal failed")],
    )
    .await;
    catches("bad_nodes", &[("jobs_return_to_barred_nodes", "lacks ^[3-6]$")]).await;
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn mutants_that_falsify_or_expose_runs_are_caught() {
    catches("retries", &[("retries_forget_earlier_results", "lacks 0/score:1 1/score:0")]).await;
    catches("reruns", &[("reruns_read_present_data", "lacks first code, index 1")]).await;
    let bugs = [
        ("files_are_shown_inline", "lacks Content-Disposition"),
        ("history_shows_hidden_metrics", r#""metrics":["loss","speed"]"#),
    ];
    catches("provenance", &bugs).await;
}
