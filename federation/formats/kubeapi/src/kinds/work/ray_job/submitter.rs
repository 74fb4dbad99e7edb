//! The submitter pod: submits a RayJob's entrypoint to Ray and exits with its outcome.
//!
//! `ray job submit` exits when the job's log ends, so only the job's status shows whether and how the job has ended.
//! Ray refuses a duplicate submission id, so a retry never starts the work twice.

use serde_json::{Map, Value, json};

use super::entrypoint::{Passing, quoted};
use super::environment::{ADDRESS, CLUSTER, shell, who_is_head, write_variables};
use crate::kinds::fields::at::{objects_in, set_default};
use crate::kinds::work::as_job_set::from_label;

/// The name of the default submitter's container.
const CONTAINER: &str = "ray-job-submitter";
/// The variable that holds the job's submission id in Ray.
const JOB_ID: &str = "RAY_JOB_SUBMISSION_ID";
/// Waits for the head. Every generated submitter command contains this text, including those of older versions.
const WAIT_FOR_HEAD: &str = "until python3 -c \"import urllib.request as r; r.urlopen('$RAY_ADDRESS/api/gcs_healthz', timeout=2)\" \
    >/dev/null 2>&1; do sleep 1; done";
/// Polls the job's status until it ends. Exits with 0 on success, 1 on failure, and 75 if Ray became unreachable.
const FOLLOW: &str = r#"for delay in 0 1 2 4 8 16; do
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
exit ${unreachable:-1}"#;

/// Copies the settings that Pod Security demands from one pod spec or container to another. Privileges are not copied.
fn inherit(to: &mut Value, from: &Value) {
    let context = &from["securityContext"];
    for field in ["runAsUser", "runAsGroup", "runAsNonRoot", "seccompProfile", "allowPrivilegeEscalation"] {
        if !context[field].is_null() {
            to["securityContext"][field] = context[field].clone();
        }
    }
    if context["capabilities"]["drop"].is_array() {
        to["securityContext"]["capabilities"] = json!({"drop": context["capabilities"]["drop"]});
    }
}

/// Returns the submitter's template. A default one without the head's restrictions, as older versions stored it, gets them.
pub(super) fn with_restrictions(spec: &Value) -> Value {
    let head = &spec["rayClusterSpec"]["headGroupSpec"]["template"]["spec"];
    let mut template = spec["submitterPodTemplate"].clone();
    let pod = &template["spec"];
    let container = &pod["containers"][0];
    let has_none = pod["securityContext"].is_null() && container["securityContext"].is_null();
    if has_none && container["name"] == CONTAINER {
        inherit(&mut template["spec"], head);
        inherit(&mut template["spec"]["containers"][0], &head["containers"][0]);
    }
    template
}

/// Applies defaults to the submitter pod, which is used regardless of `submissionMode`.
pub(super) fn submitter(spec: &mut Map<String, Value>, image: &Value, mode: &str, dashboard_port: &str) {
    let command = submission(spec);
    let mut default = json!({"name": CONTAINER, "image": image, "resources": {
        "requests": {"cpu": "500m", "memory": "200Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}});
    // The submitter runs the head's image, and must pass the Pod Security level that the head passes.
    let head = &spec.get("rayClusterSpec").unwrap_or(&Value::Null)["headGroupSpec"]["template"]["spec"];
    inherit(&mut default, &head["containers"][0]);
    let mut pod = json!({"containers": [default]});
    inherit(&mut pod, head);
    set_default(spec, "submitterPodTemplate", json!({"spec": pod}));
    let dashboard = format!("{ADDRESS}:{dashboard_port}");
    let id = spec.get("jobId").and_then(Value::as_str).filter(|id| !id.is_empty());
    let mut variables = who_is_head(mode);
    variables.extend([
        json!({"name": "RAY_ADDRESS", "value": format!("http://{dashboard}")}),
        // Custom submitter commands use these two variables.
        json!({"name": "RAY_DASHBOARD_ADDRESS", "value": dashboard}),
        id.map_or_else(|| from_label(JOB_ID, CLUSTER), |id| json!({"name": JOB_ID, "value": id})),
        json!({"name": "PYTHONUNBUFFERED", "value": "1"}),
    ]);
    let is_ours = submits_by_itself(spec.get("submitterPodTemplate").unwrap_or(&Value::Null));
    let pod = spec.get_mut("submitterPodTemplate").and_then(|template| template.get_mut("spec"));
    let Some(pod) = pod.and_then(Value::as_object_mut) else { return };
    pod.insert("restartPolicy".to_owned(), json!("Never"));
    let Some(container) = objects_in(pod, "containers").next() else { return };
    if is_ours {
        container.insert("command".to_owned(), shell());
        container.insert("args".to_owned(), json!([command]));
    }
    write_variables(container, variables);
}

/// Whether the submitter's command is generated here rather than given in the manifest.
pub(super) fn submits_by_itself(template: &Value) -> bool {
    let container = &template["spec"]["containers"][0];
    let is_written = container["args"][0].as_str().is_some_and(|text| text.contains(WAIT_FOR_HEAD));
    is_written || container["command"].is_null()
}

/// Builds the script that submits the entrypoint and follows the job. A signal ends the shell at once, even while it
/// waits for a program.
fn submission(spec: &Map<String, Value>) -> String {
    let text = |field| spec.get(field).and_then(Value::as_str).filter(|text| !text.is_empty());
    let mut submit = format!("run ray job submit --submission-id \"${JOB_ID}\"");
    if let Some(environment) = text("runtimeEnvYAML") {
        submit.push_str(&format!(" --runtime-env <(printf %s {})", quoted(environment)));
    }
    let options = [
        ("metadata", "metadata-json"),
        ("entrypointNumCpus", "entrypoint-num-cpus"),
        ("entrypointNumGpus", "entrypoint-num-gpus"),
        ("entrypointResources", "entrypoint-resources"),
    ];
    for (field, option) in options {
        match spec.get(field) {
            None | Some(Value::Null) => {}
            Some(Value::String(text)) if text.is_empty() => {}
            Some(Value::String(text)) => submit.push_str(&format!(" --{option} {}", quoted(text))),
            Some(value) => submit.push_str(&format!(" --{option} {}", quoted(&value.to_string()))),
        }
    }
    let Passing { preparation, arguments } = Passing::of(text("entrypoint").unwrap_or_default().trim());
    format!(
        "trap 'exit 143' TERM\nrun() {{ \"$@\" & wait $!; }}\nready() {{ {WAIT_FOR_HEAD}; }}\n\
         {preparation}submit() {{ ready; {submit} -- {arguments}; }}\n{FOLLOW}"
    )
}
