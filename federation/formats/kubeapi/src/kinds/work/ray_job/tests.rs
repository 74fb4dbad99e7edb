use expect_test::{Expect, expect};
use muster_model::{AttemptState, ChildFailureAction, Finish, FinishReason, JobPhase, MemberName, TimeMs};
use serde_json::{Value, json};

use super::KIND;
use crate::kinds::admit;
use crate::kinds::samples::{NOW, RAY_JOB, attempt, decoded, lines, object, reading, row};
use crate::kinds::stored::render;

fn value(text: &str) -> Value {
    render::value(&KIND, &object(&KIND, text))
}

fn with(from: &str, to: &str) -> String {
    assert!(RAY_JOB.contains(from), "{from}");
    RAY_JOB.replacen(from, to, 1)
}

#[test]
fn head_workers_and_who_submits_are_one_gang_that_ends_with_the_job() {
    let object = object(&KIND, RAY_JOB);
    let spec = &object.job().unwrap().spec;
    let sets: Vec<_> =
        spec.pod_sets.iter().map(|set| (&*set.name, set.count, set.request.gpu_milli)).collect();
    assert_eq!(sets, [("head", 1, 0), ("gpus", 2, 4000), ("submitter", 1, 0)]);
    assert_eq!(spec.completion.gang(), Some(4));
    assert_eq!(
        spec.templates(),
        [
            "/spec/rayClusterSpec/headGroupSpec/template",
            "/spec/rayClusterSpec/workerGroupSpecs/0/template",
            "/spec/submitterPodTemplate"
        ]
    );
    let all = spec.rules.child_jobs.as_ref().unwrap();
    assert_eq!((all.success.any, &*all.success.sets), (false, &[2][..]));
    let policy = all.on_failure.as_ref().unwrap();
    assert_eq!((policy.max_restarts, policy.action(0, "Any")), (1, ChildFailureAction::Restart));
    assert_eq!(spec.active_deadline.map(|limit| limit.0), Some(3_600_000));
    let labels = all.sets[1].labels.iter().map(|label| format!("{}={}", label.name, label.value));
    expect![[r#"
        ray.io/originated-from-cr-name={name}
        ray.io/originated-from-crd=RayJob
        ray.io/cluster={name}
        muster.sh/ray-head={name}-head-0-0
        muster.sh/ray-token={uid}
        ray.io/is-ray-node=yes
        ray.io/node-type=worker
        ray.io/group=gpus
        ray.io/identifier={name}-worker
        app.kubernetes.io/name=kuberay"#]]
    .assert_eq(&labels.collect::<Vec<_>>().join("\n"));
}

#[test]
fn templates_say_how_a_ray_cluster_comes_of_the_pods() {
    let shown = value(RAY_JOB);
    let cluster = &shown["spec"]["rayClusterSpec"];
    let pods = [
        &cluster["headGroupSpec"]["template"],
        &cluster["workerGroupSpecs"][0]["template"],
        &shown["spec"]["submitterPodTemplate"],
    ];
    let commands = pods.map(|pod| {
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["command"], json!(["/bin/bash", "-c", "--"]));
        container["args"][0].as_str().unwrap().to_owned()
    });
    expect![[r#"
        ulimit -n 65536; exec ray start --head --block --dashboard-host=0.0.0.0 --include-dashboard=true --memory=4294967296 --num-cpus=2
        until ray health-check --address "$RAY_ADDRESS" >/dev/null 2>&1; do sleep 1; done; ulimit -n 65536; exec ray start --address=$RAY_ADDRESS --block --dashboard-agent-listen-port=0 --num-cpus=2 --num-gpus=4
        trap 'exit 143' TERM
        run() { "$@" & wait $!; }
        ready() { until python3 -c "import urllib.request as r; r.urlopen('$RAY_ADDRESS/api/gcs_healthz', timeout=2)" >/dev/null 2>&1; do sleep 1; done; }
        submit() { ready; run ray job submit --submission-id "$RAY_JOB_SUBMISSION_ID" --runtime-env <(printf %s 'pip: [optuna]') -- python tune.py --trials 8; }
        for delay in 0 1 2 4 8 16; do
          sleep $delay; submit; code=$?
          while told=$(ray job status "$RAY_JOB_SUBMISSION_ID" 2>&1); do
            told=${told%%Status message*}; told=${told##*"$RAY_JOB_SUBMISSION_ID'"}
            case ${told,,} in
              *succeeded*) exit 0 ;;
              *failed* | *stopped*) exit 1 ;;
              *running* | *pending*) unreachable=75; sleep 1; run ray job logs --follow "$RAY_JOB_SUBMISSION_ID" ;;
              *) [ $code = 0 ]; exit ;;
            esac
          done
        done
        exit ${unreachable:-1}"#]].assert_eq(&commands.join("\n"));
    assert_eq!(pods[2]["spec"]["containers"][0]["image"], "ray");
    let address = |pod: &Value| {
        let env = pod["spec"]["containers"][0]["env"].as_array().unwrap();
        env.iter().find(|one| one["name"] == "RAY_ADDRESS").unwrap()["value"].as_str().unwrap().to_owned()
    };
    expect![[r#"
        127.0.0.1:6379
        $(RAY_HEAD_POD).$(RAY_CLUSTER_NAME):6379
        http://$(RAY_HEAD_POD).$(RAY_CLUSTER_NAME):8265"#]]
    .assert_eq(&pods.map(address).join("\n"));
    // Defaulting is idempotent, so a fetched object can be written back.
    let mut again = shown.clone();
    (KIND.resource.default)(&mut again);
    assert_eq!(again, shown);
}

#[test]
fn a_changed_copy_of_what_is_shown_runs_what_it_says() {
    let mut copy = value(&with("image: ray", "image: ray, command: [source, env.sh]"));
    copy["spec"]["entrypoint"] = json!("python other.py");
    copy["spec"]["runtimeEnvYAML"] = Value::Null;
    copy["spec"]["rayClusterSpec"]["headGroupSpec"]["rayStartParams"] = json!({"port": "6380"});
    (KIND.resource.default)(&mut copy);
    let container = |pod: &Value| pod["spec"]["containers"][0].clone();
    let submitter = container(&copy["spec"]["submitterPodTemplate"]);
    let command = submitter["args"][0].as_str().unwrap();
    assert!(
        command.contains("--submission-id \"$RAY_JOB_SUBMISSION_ID\" -- python other.py; }"),
        "{command}"
    );
    let cluster = &copy["spec"]["rayClusterSpec"];
    let head = container(&cluster["headGroupSpec"]["template"]);
    let command = head["args"][0].as_str().unwrap();
    assert!(command.starts_with("source env.sh && ulimit") && command.ends_with(" --port=6380"), "{command}");
    let worker = container(&cluster["workerGroupSpecs"][0]["template"]);
    let address = json!({"name": "RAY_ADDRESS", "value": "$(RAY_HEAD_POD).$(RAY_CLUSTER_NAME):6380"});
    assert!(worker["env"].as_array().unwrap().contains(&address), "{worker}");
}

#[test]
fn true_and_false_are_flags_unless_the_option_takes_them() {
    let mut job = value(RAY_JOB);
    let parameters = json!({"include-dashboard": "false", "include-log-monitor": "false", "log-color": "true", "no-monitor": "true", "x": "false"});
    let groups = ["/spec/rayClusterSpec/headGroupSpec", "/spec/rayClusterSpec/workerGroupSpecs/0"];
    for group in groups {
        job.pointer_mut(group).unwrap()["rayStartParams"] = parameters.clone();
    }
    (KIND.resource.default)(&mut job);
    let options = groups.map(|group| {
        let command = job.pointer(&format!("{group}/template/spec/containers/0/args/0")).unwrap();
        let is_given = |word: &&str| {
            parameters.as_object().unwrap().keys().any(|name| word.starts_with(&format!("--{name}")))
        };
        command.as_str().unwrap().split(' ').filter(is_given).collect::<Vec<_>>().join(" ")
    });
    assert_eq!(
        options,
        [
            "--include-dashboard=false --include-log-monitor=false --log-color=true --no-monitor",
            "--include-log-monitor=false --log-color=true --no-monitor"
        ]
    );
}

#[test]
fn autoscaling_has_no_effect_so_every_group_needs_a_worker() {
    let scaling = with("rayVersion: 2.52.0", "enableInTreeAutoscaling: true");
    assert!(reading(&KIND, &scaling).contains("enableInTreeAutoscaling has no effect"));
    let mut from_zero = decoded(&KIND, &scaling);
    let group = &mut from_zero["spec"]["rayClusterSpec"]["workerGroupSpecs"][0];
    (group["replicas"], group["minReplicas"]) = (json!(0), json!(0));
    expect!["spec.rayClusterSpec.workerGroupSpecs[0].replicas: Invalid value: 0: must be at least 1, because no autoscaler adds workers"]
        .assert_eq(&lines(&admit(&KIND, from_zero, None).err().unwrap_or_default()));
}

#[test]
fn ray_has_as_much_shared_memory_as_its_container_may_use() {
    let pods = |text: &str| {
        let cluster = value(text)["spec"]["rayClusterSpec"].take();
        [&cluster["headGroupSpec"], &cluster["workerGroupSpecs"][0]].map(|group| {
            let pod = &group["template"]["spec"];
            (pod["containers"][0]["volumeMounts"].clone(), pod["volumes"].clone())
        })
    };
    let mounts = json!([{"name": "ray-shared-memory", "mountPath": "/dev/shm"}]);
    let volume = |empty: Value| json!([{"name": "ray-shared-memory", "emptyDir": empty}]);
    let limited = volume(json!({"medium": "Memory", "sizeLimit": "4Gi"}));
    let whole = volume(json!({"medium": "Memory"}));
    assert_eq!(pods(RAY_JOB), [(mounts.clone(), limited), (mounts, whole)]);
    let own = with(
        "{containers: [{name: ray-head, image: ray,",
        "{volumes: [{name: own, emptyDir: {medium: Memory}}], containers: [{name: ray-head, image: ray, volumeMounts: [{name: own, mountPath: /dev/shm}],",
    );
    assert_eq!(pods(&own)[0].1.as_array().map(Vec::len), Some(1), "what the file mounts there stays");
}

#[test]
fn a_command_of_the_file_comes_first_or_alone() {
    let args = |text: &str| {
        let shown = value(text);
        let head = &shown["spec"]["rayClusterSpec"]["headGroupSpec"]["template"]["spec"]["containers"][0];
        head["args"][0].as_str().unwrap_or_default().to_owned()
    };
    let prepared = args(&with("image: ray", "image: ray, command: [source, env.sh]"));
    assert!(prepared.starts_with("source env.sh && ulimit"), "{prepared}");
    let own = with("image: ray", "image: ray, args: ['$KUBERAY_GEN_RAY_START_CMD']");
    let own =
        own.replace("metadata: {", "metadata: {annotations: {ray.io/overwrite-container-cmd: 'true'}, ");
    assert_eq!(args(&own), "$KUBERAY_GEN_RAY_START_CMD");
    let port = args(&with("rayStartParams: {}", "rayStartParams: {port: '6380', num-cpus: '0'}"));
    assert!(port.contains("--num-cpus=0 --port=6380"), "{port}");
}

#[test]
fn what_is_wrong_is_told_by_the_fields_that_people_wrote() {
    let refused = |text: &str, want: &Expect| want.assert_eq(&reading(&KIND, text));
    refused(
        &with("entrypoint: python tune.py --trials 8", "entrypoint: ' '"),
        &expect!["spec.entrypoint: Required value: the command that Ray runs"],
    );
    refused(
        &with("future: null", "clusterSelector: {ray.io/cluster: big}"),
        &expect![[
            r#"spec.clusterSelector: Invalid value: {"ray.io/cluster":"big"}: is not supported: each job gets a Ray cluster of its own; give rayClusterSpec"#
        ]],
    );
    refused(
        &with("future: null", "submissionMode: InteractiveMode"),
        &expect![[
            r#"spec.submissionMode: Invalid value: "InteractiveMode": is not supported: give an entrypoint, which is submitted for you"#
        ]],
    );
    refused(
        &with("groupName: gpus", "groupName: head"),
        &expect![[r#"spec.rayClusterSpec.workerGroupSpecs[0].groupName: Duplicate value: "head""#]],
    );
    refused(
        &with("image: ray, resources: {limits: {cpu: 1500m", "image: '', resources: {limits: {cpu: 1500m"),
        &expect!["spec.rayClusterSpec.workerGroupSpecs[0].template.spec.containers[0].image: Required value"],
    );
    refused(
        &with("backoffLimit: 1", "backoffLimit: -1"),
        &expect!["spec.backoffLimit: Invalid value: -1: must be greater than or equal to 0"],
    );
}

#[test]
fn warnings_name_the_fields_of_the_file() {
    let admitted = admit(&KIND, decoded(&KIND, RAY_JOB), None).expect("it follows the rules");
    let fields = admitted.warnings.iter().map(|warning| warning.field.as_deref().unwrap_or_default());
    expect![[r#"
        spec.rayClusterSpec.headGroupSpec.template.spec.containers[0].image
        spec.rayClusterSpec.workerGroupSpecs[0].template.spec.containers[0].image
        spec.submitterPodTemplate.spec.containers[0].image"#]]
    .assert_eq(&fields.collect::<Vec<_>>().join("\n"));
}

#[test]
fn fields_that_only_kuberay_acts_on_get_a_warning() {
    let mut job = decoded(&KIND, RAY_JOB);
    let cluster = &mut job["spec"]["rayClusterSpec"];
    cluster["tlsOptions"] = json!({"enabled": true});
    cluster["authOptions"] = json!({"secretName": "ray", "enableK8sTokenAuth": false});
    cluster["headGroupSpec"]["labels"] = json!({});
    cluster["workerGroupSpecs"][0]["resources"] = json!({"custom": "1"});
    job["spec"]["submitterPodTemplate"] =
        json!({"spec": {"containers": [{"name": "s", "image": "i", "command": ["submit"]}]}});
    let admitted = admit(&KIND, job, None).expect("it follows the rules");
    let mut warnings: Vec<String> = admitted.warnings.iter().map(ToString::to_string).collect();
    warnings.retain(|warning| !warning.contains(".image"));
    expect![[r#"
        spec.rayClusterSpec.tlsOptions has no effect: Ray's traffic is not encrypted
        spec.rayClusterSpec.authOptions.secretName has no effect: the token is the job's uid
        spec.rayClusterSpec.workerGroupSpecs[0].resources has no effect: set them in rayStartParams
        spec.submitterPodTemplate has its own command, whose exit ends the job and decides its success: let it wait for Ray's job and fail with it, or remove the command"#]].assert_eq(&warnings.join("\n"));
}

#[test]
fn what_runs_may_be_held_and_is_otherwise_as_it_was() {
    let old = value(RAY_JOB);
    let change =
        |text: &str| lines(&admit(&KIND, decoded(&KIND, text), Some(&old)).err().unwrap_or_default());
    assert_eq!(change(RAY_JOB), "");
    assert_eq!(change(&with("backoffLimit: 1", "backoffLimit: 1\n  suspend: true")), "");
    assert_eq!(
        change(&with("backoffLimit: 1", "backoffLimit: 2")),
        "spec.backoffLimit: Invalid value: 2: field is immutable"
    );
}

#[test]
fn status_is_as_its_operator_writes_it() {
    let mut object = object(&KIND, RAY_JOB);
    let muster_model::Status::Job(job) = &mut object.status else { panic!("it is a job") };
    (job.start_time, job.phase) = (Some(NOW), JobPhase::Active);
    job.attempt = Some(Box::new(attempt()));
    job.attempt.as_mut().unwrap().state = AttemptState::Running { since: NOW };
    let states = |object: &_| {
        let status = render::value(&KIND, object)["status"].take();
        [&status["jobStatus"], &status["jobDeploymentStatus"], &status["reason"]].map(Value::clone)
    };
    assert_eq!(states(&object), [json!("RUNNING"), json!("Running"), Value::Null]);
    let muster_model::Status::Job(job) = &mut object.status else { panic!("it is a job") };
    job.attempt = None;
    job.phase = JobPhase::Finished(Box::new(Finish {
        at: NOW,
        failure: Some(FinishReason { reason: "FailedJobs".into(), message: "jobset failed".into() }),
        member: MemberName::new("m"),
        because: "".into(),
        granted_at: NOW,
    }));
    assert_eq!(states(&object), [json!("FAILED"), json!("Failed"), json!("AppFailed")]);
    expect![[r#"
        Name: "tune"
        Job Status: "FAILED"
        Deployment Status: "Failed"
        Start Time: "2026-11-20T10:44:05Z"
        End Time: "2026-11-20T10:44:05Z"
        Age: "5s"
        Cluster: "m""#]]
    .assert_eq(&row(&KIND, &object, TimeMs(NOW.0 + 5_000)));
}
