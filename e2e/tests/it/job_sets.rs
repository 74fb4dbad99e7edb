//! JobSets on real processes: a driver and workers that find each other, fail, restart together and end by policy.

use muster_e2e::local::{Federation, Options, until};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

use crate::kubectl::run::Kubectl;

#[tokio::test(flavor = "multi_thread")]
async fn a_driver_and_workers_start_fail_and_end_together() {
    let Some([kubectl]) = tools::or_skip([Tool::Kubectl134]) else { return };
    let federation = Federation::start(&Options::steady());
    let kubectl = Kubectl::new(kubectl, &federation, "sets");
    kubectl.ok("create namespace sets").await;
    tokio::join!(
        they_talk_and_start_anew(&kubectl),
        the_first_failure_is_enough(&kubectl),
        a_training_finds_its_master(&kubectl),
        nodes_of_a_train_job_find_each_other(&kubectl),
        a_train_job_starts_what_its_runtime_says(&kubectl),
        another_runs_it(&kubectl),
        pods_of_a_job_have_names_in_its_service(&kubectl)
    );
}

/// A JobSet with a job of one pod for each script.
pub fn job_set(name: &str, image: &str, scripts: &[(&str, u32, &str)]) -> Value {
    let group = |(group, replicas, script): &(&str, u32, &str)| {
        let container = json!({"name": "main", "image": image, "command": ["sh", "-c", script],
            "resources": {"requests": {"cpu": "100m", "memory": "16Mi"}},
            "env": [{"name": "RESTART", "valueFrom": {"fieldRef":
                {"fieldPath": "metadata.labels['jobset.sigs.k8s.io/restart-attempt']"}}}]});
        let pod = json!({"spec": {"restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "containers": [container]}});
        json!({"name": group, "replicas": replicas, "template": {"spec": {"backoffLimit": 0, "template": pod}}})
    };
    json!({"apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet", "metadata": {"name": name},
        "spec": {"replicatedJobs": scripts.iter().map(group).collect::<Vec<_>>()}})
}

/// Each worker waits for the driver's signal, so none finishes unless all run concurrently. The second worker fails
/// once.
async fn they_talk_and_start_anew(kubectl: &Kubectl) {
    let board = tempfile::tempdir().expect("a folder");
    let board = board.path().display();
    let driver = format!(
        "until [ -e {board}/1.$RESTART ] && [ -e {board}/2.$RESTART ]; do sleep 0.05; done; touch {board}/go.$RESTART"
    );
    let worker = format!(
        "getent hosts talk-driver-0-0.talk; touch {board}/$MUSTER_RANK.$RESTART; until [ -e {board}/go.$RESTART ]; do sleep 0.05; \
         done; echo rank $MUSTER_RANK of $MUSTER_WORLD_SIZE, restart $RESTART; [ $MUSTER_RANK.$RESTART != 2.0 ]"
    );
    let mut set = job_set("talk", "any", &[("driver", 1, &driver), ("workers", 2, &worker)]);
    set["spec"]["failurePolicy"] = json!({"maxRestarts": 1});
    set["spec"]["successPolicy"] = json!({"operator": "All", "targetReplicatedJobs": ["workers"]});
    kubectl.ok_with("apply -f -", set).await;
    kubectl.ok("wait --for=condition=completed jobset/talk --timeout=90s").await;
    let table = kubectl.ok("get jobsets talk").await;
    let row: Vec<&str> = table.lines().nth(1).expect("a row").split_whitespace().collect();
    assert_eq!(row[..4], ["talk", "Completed", "1", "True"], "{table}");
    let status = kubectl.get("jobset talk").await["status"].take();
    assert_eq!(status["restartsCountTowardsMax"], 1);
    assert_eq!(status["replicatedJobsStatus"][1]["succeeded"], 2, "{status}");
    let last = "-l jobset.sigs.k8s.io/replicatedjob-name=workers,jobset.sigs.k8s.io/restart-attempt=1,jobset.sigs.k8s.io/job-index=1";
    let pods = kubectl.get(&format!("pods {last}")).await;
    let pod = &pods["items"][0]["metadata"];
    assert_eq!(
        (&pod["labels"]["job-name"], &pod["ownerReferences"][0]["kind"]),
        (&json!("talk-workers-1"), &json!("JobSet"))
    );
    assert!(pod["name"].as_str().is_some_and(|name| name.starts_with("talk-workers-1-0-")), "{pod}");
    let log = kubectl.ok(&format!("logs {last}")).await;
    assert!(log.contains("127.0.0.1") && log.contains("rank 2 of 3, restart 1"), "{log}");
}

async fn the_first_failure_is_enough(kubectl: &Kubectl) {
    let set = job_set("brittle", "any", &[("good", 1, "while :; do sleep 0.1; done"), ("bad", 1, "exit 3")]);
    kubectl.ok_with("apply -f -", set).await;
    kubectl.ok("wait --for=condition=failed jobset/brittle --timeout=90s").await;
    let status = kubectl.get("jobset brittle").await["status"].take();
    let failed =
        status["conditions"].as_array().and_then(|all| all.iter().find(|one| one["type"] == "Failed"));
    assert_eq!(
        failed.expect("it failed")["message"],
        "jobset failed due to one or more job failures (first failed job: brittle-bad-0)"
    );
}

/// Each process of a PyTorchJob gets its rank and the master's address from the environment.
async fn a_training_finds_its_master(kubectl: &Kubectl) {
    let board = tempfile::tempdir().expect("a folder");
    let board = board.path().display();
    let worker = format!(
        "echo rank $RANK of $WORLD_SIZE, master at $MASTER_ADDR:$MASTER_PORT; getent hosts $MASTER_ADDR; touch {board}/$RANK"
    );
    let master = format!("until [ -e {board}/1 ] && [ -e {board}/2 ]; do sleep 0.05; done; echo rank $RANK");
    let replicas = |count: u32, script: &str| {
        let container = json!({"name": "pytorch", "image": "any", "command": ["sh", "-c", script]});
        json!({"replicas": count, "restartPolicy": "OnFailure", "template": {"spec": {"containers": [container]}}})
    };
    let training = json!({
        "apiVersion": "kubeflow.org/v1", "kind": "PyTorchJob", "metadata": {"name": "ddp"},
        "spec": {"pytorchReplicaSpecs": {"Master": replicas(1, &master), "Worker": replicas(2, &worker)}},
    });
    kubectl.ok_with("apply -f -", training).await;
    kubectl.ok("wait --for=condition=succeeded pytorchjob/ddp --timeout=90s").await;
    let table = kubectl.ok("get pytorchjobs").await;
    assert!(table.contains("Succeeded"), "{table}");
    let second = "training.kubeflow.org/replica-type=worker,training.kubeflow.org/replica-index=1";
    let log = kubectl.ok(&format!("logs -l {second}")).await;
    assert!(log.contains("rank 2 of 3, master at ddp-master-0-0.ddp:23456"), "{log}");
    assert!(log.contains("127.0.0.1"), "{log}");
    let log = kubectl.ok("logs -l training.kubeflow.org/job-role=master").await;
    assert_eq!(log, "rank 0\n");
}

/// A TrainJob runs without its runtime being installed.
async fn nodes_of_a_train_job_find_each_other(kubectl: &Kubectl) {
    let script = "echo node $PET_NODE_RANK of $PET_NNODES, first at $PET_MASTER_ADDR:$PET_MASTER_PORT; getent hosts $PET_MASTER_ADDR";
    let training = json!({
        "apiVersion": "trainer.kubeflow.org/v1alpha1", "kind": "TrainJob", "metadata": {"name": "tune"},
        "spec": {
            "runtimeRef": {"name": "torch-distributed"},
            "trainer": {"numNodes": 2, "command": ["sh", "-c", script]},
        },
    });
    kubectl.ok_with("apply -f -", training).await;
    kubectl.ok("wait --for=condition=complete trainjob/tune --timeout=90s").await;
    let second = "jobset.sigs.k8s.io/jobset-name=tune,batch.kubernetes.io/job-completion-index=1";
    let log = kubectl.ok(&format!("logs -l {second}")).await;
    assert!(log.contains("node 1 of 2, first at tune-node-0-0.tune:29500"), "{log}");
    assert!(log.contains("127.0.0.1"), "{log}");
}

/// Uses a custom runtime with a job before the trainer's. Later changes to the runtime do not affect the TrainJob.
async fn a_train_job_starts_what_its_runtime_says(kubectl: &Kubectl) {
    let pod = |name: &str, script: &str| json!({"spec": {"template": {"spec": {"containers": [{"name": name, "image": "any", "command": ["sh", "-c", script]}]}}}});
    let script = "echo $JAX_PROCESS_ID of $JAX_NUM_PROCESSES at $JAX_COORDINATOR_ADDRESS";
    let jobs = json!([
        {"name": "fetch", "template": pod("fetch", "echo fetched")},
        {"name": "node", "dependsOn": [{"name": "fetch", "status": "Complete"}], "template": pod("node", script)},
    ]);
    let mut runtime = json!({
        "apiVersion": "trainer.kubeflow.org/v1alpha1", "kind": "TrainingRuntime", "metadata": {"name": "prepared"},
        "spec": {"mlPolicy": {"jax": {}}, "template": {"spec": {"replicatedJobs": jobs}}},
    });
    kubectl.ok_with("apply -f -", runtime.clone()).await;
    let training = json!({
        "apiVersion": "trainer.kubeflow.org/v1alpha1", "kind": "TrainJob", "metadata": {"name": "own"},
        "spec": {"runtimeRef": {"name": "prepared", "kind": "TrainingRuntime"}, "trainer": {"numNodes": 2}},
    });
    kubectl.ok_with("apply -f -", training.clone()).await;
    runtime["spec"]["mlPolicy"] = json!({"torch": {}});
    kubectl.ok_with("apply -f -", runtime).await;
    // The manifest lacks the recorded runtime, but the TrainJob keeps it across a replace.
    // kubectl sends the version that it has just read, and the job's status may change in between.
    until("a replace without a conflict", || async {
        let said = kubectl.run(&["replace", "-f", "-"], &training.to_string()).await;
        assert!(said.code == Some(0) || said.err.contains("(Conflict)"), "{}", said.err);
        (said.code == Some(0)).then_some(())
    })
    .await;
    kubectl.ok("wait --for=condition=complete trainjob/own --timeout=90s").await;
    let second = "jobset.sigs.k8s.io/jobset-name=own,batch.kubernetes.io/job-completion-index=1";
    assert_eq!(kubectl.ok(&format!("logs -l {second}")).await, "1 of 2 at own-node-0-0.own:29500\n");
}

async fn another_runs_it(kubectl: &Kubectl) {
    let mut job = kubectl.job("theirs", "echo never");
    job["spec"]["managedBy"] = json!("kueue.x-k8s.io/multikueue");
    kubectl.ok_with("apply -f -", job).await;
    assert_eq!(kubectl.get("job theirs").await["status"], json!({}));
    assert_eq!(kubectl.get("pods -l job-name=theirs").await["items"], json!([]));
}

async fn pods_of_a_job_have_names_in_its_service(kubectl: &Kubectl) {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "friends"},
        "spec": {"clusterIP": "None", "selector": {"job-name": "meet"}}});
    let mut job = kubectl.job("meet", "getent hosts meet-1.friends");
    job["spec"]["completionMode"] = json!("Indexed");
    (job["spec"]["completions"], job["spec"]["parallelism"]) = (json!(2), json!(2));
    job["spec"]["template"]["spec"]["subdomain"] = json!("friends");
    kubectl.ok_with("apply -f -", json!({"apiVersion": "v1", "kind": "List", "items": [service, job]})).await;
    kubectl.ok("wait --for=condition=complete job/meet --timeout=90s").await;
    let log = kubectl.ok("logs job/meet").await;
    assert!(log.contains("127.0.0.1") && log.contains("meet-1.friends"), "{log}");
    assert!(kubectl.ok("get svc").await.contains("friends   ClusterIP   None"));
}
