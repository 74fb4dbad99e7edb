//! Start estimates, `muster whatif` and `muster simulate`, as users type them.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use expect_test::expect;
use muster_e2e::local::{Federation, Options, jobs_path, muster_exe, timed_job, until};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};

pub const FLEET: &str = "members:
- &a {name: a, backend: simulated, location: {provider: onprem, region: berlin}, priceClass: onPrem,
      nodes: [{count: 1, cpu: 96, memory: 1Ti, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 8}}]}
- {<<: *a, name: b}
";
/// Twice the built-in price.
const PRICES: &str = "provider,region,gpuModel,onDemand\nonprem,berlin,NVIDIA-A100-SXM4-80GB,2.80\n";

/// A working folder with `fleet.yaml` and `prices.csv`.
struct Shell {
    folder: TempDir,
    kubeconfig: PathBuf,
}

impl Shell {
    fn new() -> Shell {
        let shell = Shell { folder: tempfile::tempdir().unwrap(), kubeconfig: "no-hub".into() };
        shell.write("fleet.yaml", FLEET);
        shell.write("prices.csv", PRICES);
        shell
    }

    fn with_hub(mut options: Options) -> (Shell, Federation) {
        let shell = Shell::new();
        options.args = vec![
            "--controllers=1".to_owned(),
            format!("--members={}/fleet.yaml", shell.folder.path().display()),
        ];
        let federation = Federation::start(&options);
        (Shell { kubeconfig: federation.dir.join("kubeconfig"), ..shell }, federation)
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.folder.path().join(name), text).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(muster_exe());
        command.args(line.split(' ')).current_dir(&self.folder).env("KUBECONFIG", &self.kubeconfig);
        command
    }

    /// Returns the standard output, or the errors if there is none.
    fn muster(&self, line: &str) -> String {
        let output = self.command(line).output().unwrap();
        String::from_utf8(if output.stdout.is_empty() { output.stderr } else { output.stdout }).unwrap()
    }

    fn json(&self, line: &str) -> Value {
        let text = self.muster(&format!("{line} -o json"));
        serde_json::from_str(&text).expect(&text)
    }

    async fn wait_for(&self, line: &str, parts: &[&str]) {
        let has_all = |text: String| parts.iter().all(|part| text.contains(part));
        until(&format!("{parts:?} in {line}"), || async { has_all(self.muster(line)).then_some(()) }).await;
    }
}

#[tokio::test]
async fn why_queue_plan_and_run_show_the_start_and_then_the_hit_rate() {
    let (shell, federation) = Shell::with_hub(Options::steady());
    for name in ["a", "b", "c", "d"] {
        federation.create(&jobs_path(), &timed_job(name, 6, 12 * 3_600)).await;
    }
    shell.wait_for("why c", &["in about 12h (80%: ", "in about 1d, for $100.80"]).await;
    shell.wait_for("queue", &["START", "in about 12h"]).await;
    shell.write("job.json", &timed_job("e", 8, 3_600).to_string());
    shell.wait_for("plan -f job.json", &["in about 1d (80%: ", "with 2 GPUs", "$11.20"]).await;
    shell.muster("cancel a");
    shell.wait_for("why d", &["0 of the last 1 starts"]).await;

    let mut run = tokio::process::Command::from(shell.command("run --gpus 8 --time 1h -- true"));
    let mut run = run.stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(run.stderr.take().unwrap()).lines();
    let estimate =
        async { while !lines.next_line().await.unwrap().unwrap().starts_with("start: in about 12h") {} };
    tokio::time::timeout(Duration::from_secs(120), estimate).await.unwrap();
}

#[tokio::test]
async fn whatif_matches_the_past_and_shows_the_effect_of_each_change() {
    let (shell, federation) = Shell::with_hub(Options::steady());
    let names = ["a", "b", "c", "d"];
    let jobs = names.map(|name| timed_job(name, 8, 3));
    let path = jobs_path();
    futures::future::join_all(jobs.iter().map(|job| federation.create(&path, job))).await;
    for name in names {
        shell.muster(&format!("wait job/{name}"));
    }
    shell.muster("delete job a");
    let totals = |flags: &str, field: &str| {
        let report = shell.json(&format!("whatif {flags}"));
        [0, 1].map(|number| {
            report["scenarios"][number]["total"][field].to_string().trim_matches('"').parse::<f64>().unwrap()
        })
    };
    assert_eq!(shell.json("whatif")["accuracy"]["costErrorPercent"], 0.0);
    let [before, after] = totals("--remove-cluster b", "meanWaitSeconds");
    assert!(after > before, "{before} {after}");
    assert_eq!(totals("--add-cluster A100:16", "meanWaitSeconds")[1], 0.0);
    assert!(shell.muster("whatif --add-cluster A100:16").contains("16 added GPUs pay off below $"));
    let [before, after] = totals("--prices prices.csv", "cost");
    assert!((after / before - 2.0).abs() < 0.01, "{before} {after}");
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "half"}, "spec": {"hard": {"requests.nvidia.com/gpu": "8"}}});
    shell.write("quota.json", &quota.to_string());
    assert_eq!(totals("-f quota.json", "meanWaitSeconds"), totals("--remove-cluster b", "meanWaitSeconds"));

    shell.write("job.json", &jobs[0].to_string());
    let refused = ["--remove-cluster c", "--add-cluster 32", "--add-cluster fleet.yaml", "-f job.json"];
    expect![[r#"
        muster: --remove-cluster "c": no such member; `muster get clusters` lists them
        muster: --add-cluster 32: must be a members file, or GPUs such as A100:32 or H100:16@2.50
        muster: --add-cluster fleet.yaml: a: name: the fleet has this member; rename it, or replace it with --remove-cluster
        muster: job.json: kind: a replay does not simulate "Job"; remove it
    "#]].assert_eq(&refused.map(|flags| shell.muster(&format!("whatif {flags}"))).concat());

    assert!(!shell.muster("whatif").contains("ledger lacks"));
    let ledger = federation.dir.join("controllers/controller-1/history/ledger/0000000000000000.seg");
    let mut bytes = std::fs::read(&ledger).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(ledger, bytes).unwrap();
    assert!(shell.muster("whatif").contains("The ledger lacks up to 1 of"));
}

/// Runs jobs in two namespaces. Returns the `whatif` report of a user with rights in `cv` alone.
async fn report_of_one_team(options: Options) -> Value {
    let (shell, federation) = Shell::with_hub(options);
    shell.muster("team add vision --namespace cv --member ada");
    shell.write("ada", &shell.muster("user add ada --namespace cv"));
    for namespace in ["cv", "default"] {
        federation
            .create(&format!("/apis/batch/v1/namespaces/{namespace}/jobs"), &timed_job("a", 8, 1))
            .await;
        shell.muster(&format!("wait {namespace}/a"));
    }
    shell.json("whatif --kubeconfig ada")
}

#[tokio::test]
async fn a_team_replays_only_its_own_jobs_and_is_told_so() {
    let report = report_of_one_team(Options::steady()).await;
    assert_eq!(Vec::from_iter(report["scenarios"][0]["teams"].as_object().unwrap().keys()), ["cv"]);
    expect![[r#"
        [
          "You may not list pricebooks.muster.sh, so the replay runs without them.",
          "You see only some namespaces. Without the other jobs, replayed waits may be too short."
        ]"#]]
    .assert_eq(&format!("{:#}", report["notes"]));
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn the_mutant_that_exports_other_teams_jobs_is_caught() {
    let bug = "past_shows_all_teams";
    let report = report_of_one_team(Options::steady().with_bug(bug)).await;
    assert!(report["scenarios"][0]["teams"].get("default").is_some(), "{bug} is not caught");
    println!("\n{bug}: caught by a test");
}

#[test]
fn simulate_compares_with_separate_clusters_and_keeps_names_as_text() {
    let shell = Shell::new();
    let rows = ["0,1h,8,lab,a", "0,2h,8,lab,a", "7200,1h,4,=<b>\u{1b}x,b", "0,1h,64,lab,a", "0,,1,lab,a"];
    shell.write("jobs.csv", &format!("submit,duration,gpus,team,cluster\n{}", rows.join("\n")));
    let line = "simulate --fleet fleet.yaml --jobs jobs.csv --prices prices.csv --compare separate";
    expect![[r#"
        4 jobs from 1970-01-01T00:00:00Z to 1970-01-01T03:00:00Z, on 16 GPUs

        TEAM        SCENARIO    JOBS   SKIPPED   MEAN WAIT   P95 WAIT   GPU-HOURS   USE     PREEMPTIONS   COST
        lab         separate    2      1         30m         1h         24.0        50.0%   0             $67.20
                    federated   2      1         0s          0s         24.0        50.0%   0             $67.20
        =<b>^[x     separate    1      0         0s          0s         4.0         8.3%    0             $11.20
                    federated   1      0         0s          0s         4.0         8.3%    0             $11.20
        all teams   separate    3      1         20m         1h         28.0        58.3%   0             $78.40
                    federated   3      1         0s          0s         28.0        58.3%   0             $78.40

        Skipped 1 row (first in line 6): no duration
        Skipped 1 job (separate): no cluster can ever take it as it is; a: 8 pods at a time with 64 GPU together do not fit its Nodes even when these are empty (8 GPU, 96 CPU, 1024 GiB)
        Skipped 1 job (federated): no cluster can ever take it as it is; a: 8 pods at a time with 64 GPU together do not fit its Nodes even when these are empty (8 GPU, 96 CPU, 1024 GiB)
    "#]].assert_eq(&shell.muster(line));
    expect![[r#"
        "team","scenario","jobs","skipped","meanWaitSeconds","p95WaitSeconds","gpuHours","usePercent","preemptions","cost"
        "'=<b>^[x","separate",1,0,0.0,0.0,4.0,8.333,0,11.20
        "lab","separate",2,1,1800.0,3600.0,24.0,50.0,0,67.20
        "'=<b>^[x","federated",1,0,0.0,0.0,4.0,8.333,0,11.20
        "lab","federated",2,1,0.0,0.0,24.0,50.0,0,67.20
    "#]].assert_eq(&shell.muster(&format!("{line} -o csv --html report.html")));
    let page = std::fs::read_to_string(shell.folder.path().join("report.html")).unwrap();
    assert!(page.contains("=&lt;b&gt;") && !page.contains("=<b>") && !page.contains("http"), "{page}");

    let by_seed = || [1, 2, 3, 4, 5].map(|seed| shell.json(&format!("{line} --seed {seed}")));
    let reports = by_seed();
    assert_eq!(reports, by_seed());
    assert!(reports.iter().any(|report| *report != reports[0]));
}
