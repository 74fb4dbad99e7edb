//! `muster run --checkpoint-dir` on process members, with scripts that write their files slowly.

use std::fs;

use muster_e2e::local::{Federation, Options, until};
use serde_json::Value;

use super::{Said, muster};

const QUICK: &str = "--checkpoint-dir out --checkpoint-every 1s --checkpoint-settle 1s";
/// Waits until the test has created a file.
const PRELUDE: &str = "await() { until test -e $HERE/$1; do sleep 0.1; done; }\n";

struct Site {
    federation: Federation,
    folder: tempfile::TempDir,
}

impl Site {
    fn new(store: &str) -> Site {
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("store.json");
        fs::write(&config, store).unwrap();
        let args = vec!["--controllers=1".to_owned(), format!("--store-config={}", config.display())];
        Site { federation: Federation::start(&Options { args, ..Options::steady() }), folder }
    }

    async fn muster(&self, line: &str, code: i32) -> Said {
        muster(&self.federation, line, code).await
    }

    async fn run(&self, name: &str, flags: &str, script: &str, code: i32) -> Said {
        let here = self.folder.path().display();
        fs::write(format!("{here}/{name}.sh"), format!("{PRELUDE}{script}")).unwrap();
        self.muster(&format!("run --name {name} -e HERE={here} {flags} -- sh -e {here}/{name}.sh"), code)
            .await
    }

    fn create(&self, name: &str) {
        fs::write(self.folder.path().join(name), "").unwrap();
    }

    async fn wait_for_file(&self, name: &str) -> String {
        until(name, || async {
            fs::read_to_string(self.folder.path().join(name)).ok().filter(|text| !text.is_empty())
        })
        .await
    }

    async fn why(&self, job: &str) -> Value {
        serde_json::from_str(&self.muster(&format!("why {job} -o json"), 0).await.out).unwrap()
    }

    async fn wait_for_why(&self, job: &str, words: &str) {
        until(&format!("{job}: {words}"), || async {
            self.muster(&format!("why {job}"), 0).await.out.contains(words).then_some(())
        })
        .await;
    }

    /// Waits until the job's next start would get a checkpoint with this file.
    async fn wait_for_stored(&self, job: &str, file: &str) {
        self.wait_for_why(job, " old, ").await;
        until(&format!("{file} of {job}"), || async {
            let copy = tempfile::tempdir().unwrap();
            let line = format!("outputs {job} --checkpoint --to {}", copy.path().display());
            // The checkpoint may give way during the download.
            super::shell(&self.federation, "--wait", &line).output().await.unwrap();
            copy.path().join(file).exists().then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_gang_moves_in_the_middle_of_a_save_and_resumes_from_the_last_whole_one() {
    let site = Site::new("{}");
    let script = "save() { mkdir out/$1; for part in a b c; do printf $part >> out/$1/rank$MUSTER_RANK; sleep 0.1; done; }
        if test -e out/1; then echo $(ls out) $(cat out/1/rank0) $(cat out/1/rank1) > $HERE/found$MUSTER_RANK; exit; fi
        save 1; touch $HERE/saved$MUSTER_RANK; await saved1
        if test $MUSTER_RANK = 0; then touch out/1/done; fi
        while true; do mkdir -p out/2; date +%N >> out/2/rank$MUSTER_RANK; sleep 0.1; done";
    site.run("gang", &format!("-d --nodes 2 {QUICK} --checkpoint-marker done"), script, 0).await;
    site.wait_for_stored("gang", "1/done").await;
    let first = site.why("gang").await["attempt"]["cluster"].as_str().unwrap().to_owned();
    site.muster(&format!("chaos spot-notice {first} --for 5m"), 0).await;
    let waited = site.muster("wait gang", 0).await;
    assert!(waited.err.contains(&format!("interrupted on {first}")), "{}", waited.err);
    assert_eq!([site.wait_for_file("found0").await, site.wait_for_file("found1").await], ["1 abc abc\n"; 2]);
}

#[tokio::test]
async fn a_save_after_the_signal_counts_unless_the_program_is_killed() {
    let site = Site::new("{}");
    for (name, end, found) in [
        ("clean", "exit 0", "late\n"),
        ("failed", "exit 143", "late\n"),
        ("killed", "kill -KILL $$", "early\n"),
    ] {
        let script = format!(
            "if test -e out/state; then cat out/state > $HERE/{name}; exit; fi
            trap 'echo late > out/state; {end}' TERM; echo early > out/state; set +e; await never"
        );
        site.run(name, &format!("-d {QUICK} --grace 60s"), &script, 0).await;
        site.wait_for_stored(name, "state").await;
        let member = site.why(name).await["attempt"]["cluster"].as_str().unwrap().to_owned();
        site.muster(&format!("chaos drain {member} --for 5m"), 0).await;
        assert_eq!(site.wait_for_file(name).await, found);
    }
}

#[tokio::test]
async fn retries_continue_each_index_and_avoid_a_checkpoint_that_fails() {
    let site = Site::new("{}");
    let script = "test ! -e out/bad || exit 4
        if test -e out/good; then cat out/good; exit; fi
        echo index $JOB_COMPLETION_INDEX > out/good; test $JOB_COMPLETION_INDEX = 1 || exit 0
        await spoil; touch out/bad; await fail; exit 3";
    site.run("array", &format!("-d --array 2 {QUICK}"), script, 0).await;
    site.wait_for_stored("array", "1/good").await;
    site.create("spoil");
    site.wait_for_stored("array", "1/bad").await;
    site.create("fail");
    site.muster("wait array", 1).await;
    site.muster("retry array", 4).await;
    assert_eq!(site.muster("retry array-retry-1", 0).await.out, "[1] index 1\n");

    let again =
        site.run("again", &format!("--array 2 --retries 1 {QUICK} --resume-from job/array"), script, 0).await;
    assert!(again.out.contains("[0] index 0") && again.out.contains("[1] index 1"), "{}", again.out);
}

#[tokio::test]
async fn a_job_waits_for_a_store_that_is_down() {
    let site = Site::new("{}");
    site.run("first", QUICK, "echo saved > out/state", 0).await;
    site.muster("chaos store-outage onprem-paris --for 5m", 0).await;
    let flags = format!("-d --region paris {QUICK} --resume-from first");
    site.run("second", &flags, "cat out/state > $HERE/found", 0).await;
    site.wait_for_why("second", "the hub's store is not reachable").await;
    site.muster("chaos abort --all", 0).await;
    assert_eq!(site.wait_for_file("found").await, "saved\n");
}

#[tokio::test]
async fn older_checkpoints_give_way_and_the_final_one_waits_for_room() {
    let site = Site::new(r#"{"namespaceMib": 5}"#);
    let script = "save() { head -c $2 /dev/urandom > next; rm -f out/*; mv next out/$1; await after-$1; }
        save a 2000000; save b 2000000; save c 2000000; save d 4000000
        head -c 4000000 /dev/urandom > $MUSTER_OUTPUT/model";
    site.run("full", &format!("-d {QUICK}"), script, 0).await;
    for name in ["a", "b", "c"] {
        site.wait_for_stored("full", name).await;
        site.create(&format!("after-{name}"));
    }
    site.wait_for_why("full", "exceed the namespace's quota").await;
    site.wait_for_stored("full", "c").await;
    site.create("after-d");
    let waited = site.muster("wait full", 1).await;
    assert!(waited.err.contains("the final checkpoint of pod"), "{}", waited.err);
    site.muster("outputs full --remove", 0).await;
    site.wait_for_stored("full", "d").await;
}

#[tokio::test]
async fn people_learn_of_a_folder_that_never_settles_and_of_the_rank_that_failed_first() {
    let site = Site::new("{}");
    let script = "until test -e $HERE/stop; do date +%N > out/state; sleep 0.05; done; exit 1";
    let stop = async {
        until("the job", || site.federation.get("/apis/batch/v1/namespaces/default/jobs/busy")).await;
        site.wait_for_why("busy", "does not stay unchanged").await;
        site.create("stop");
    };
    let (busy, ()) = tokio::join!(
        site.run("busy", "--checkpoint-dir out --checkpoint-every 1s --checkpoint-settle 3s", script, 1),
        stop
    );
    assert!(busy.err.contains("warning: no checkpoint was stored"), "{}", busy.err);

    let script = "if test $MUSTER_RANK = 1; then await ready; echo out of memory; exit 7; fi
        trap 'exit 7' TERM; touch $HERE/ready; set +e; await never";
    let ran = site.run("gang", "--nodes 2", script, 7).await.err;
    for said in [ran, site.muster("why gang", 0).await.out] {
        assert!(
            said.contains("pod gang-1-")
                && said.contains("failed first, on Node")
                && said.contains("| out of memory"),
            "{said}"
        );
    }
}

#[tokio::test]
async fn a_marker_that_a_kill_left_empty_proves_nothing() {
    let site = Site::new("{}");
    let script = "if test -e out/1; then ls out; exit; fi
        mkdir out/1 out/2; echo state > out/1/done; touch out/2/done; kill -9 $$";
    let ran = site.run("cut", "--checkpoint-dir out --checkpoint-marker done --retries 1", script, 0).await;
    assert_eq!(ran.out, "1\n");
}
