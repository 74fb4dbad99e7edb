//! Makes the Job that runs the failed indexes of another again.
//!
//! A Job's indexes always start at 0. A shell script before the command therefore maps each to an index of the first Job.

use muster_model::{IndexSet, TimeMs, annotation};
use serde_json::{Value, json};

use crate::kinds::parse_time;

/// Kubernetes' limit for a Job with `backoffLimitPerIndex`.
const PODS_MAX: u32 = 100_000;
/// Linux limits one argument to 128 KiB.
const ARGUMENT_BYTES_MAX: usize = 120 << 10;
/// Finds the pod's index in the ranges of `$0`, such as `1,4-6`.
const LAUNCHER: &str = r#"muster_left=$JOB_COMPLETION_INDEX
IFS=,
for muster_range in $0; do
  muster_index=$((${muster_range%-*} + muster_left))
  muster_left=$((muster_index - ${muster_range#*-} - 1))
  if [ "$muster_left" -lt 0 ]; then export JOB_COMPLETION_INDEX="$muster_index"; exec "$@"; fi
done
exit 70
"#;
/// The labels that the hub derives from a Job's name and uid.
const GENERATED_LABELS: [&str; 4] =
    ["batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name", "controller-uid", "job-name"];
/// Leaves room for `-retry-N` and an index within the 63 characters of a host name.
const STEM_CHARS_MAX: usize = 45;

/// Returns the default name of a job's retry.
pub fn next_name(name: &str) -> String {
    let numbered =
        name.rsplit_once("-retry-").and_then(|(stem, last)| Some((stem, last.parse::<u16>().ok()?)));
    let (stem, last) = numbered.unwrap_or((name, 0));
    let stem: String = stem.chars().take(STEM_CHARS_MAX).collect();
    format!("{}-retry-{}", stem.trim_end_matches('.'), u32::from(last) + 1)
}

/// Returns the retry of a failed Job.
///
/// # Errors
/// The reason why it cannot be retried, and the next step.
pub fn manifest(job: &Value, name: &str) -> Result<Value, String> {
    let mut new = copy(job, name);
    new["metadata"]["annotations"][annotation::RETRY_OF] = job["metadata"]["name"].clone();
    if has_independent_indexes(job) {
        narrow(&mut new, &unfinished(job)?)?;
        avoid_ranks(&mut new, job);
    }
    Ok(new)
}

/// Keeps a single index from becoming a gang of one. It would get `RANK` and `WORLD_SIZE`, and trainers would run differently.
pub fn avoid_ranks(job: &mut Value, earlier: &Value) {
    let is_one_index = |job: &Value| {
        has_independent_indexes(job) && job["spec"]["completions"] == 1 && job["spec"]["parallelism"] == 1
    };
    if is_one_index(job) && !is_one_index(earlier) {
        // Only Jobs with equal counts have ranks, and no Job runs more pods than its completions.
        job["spec"]["parallelism"] = json!(2);
    }
}

/// Returns a stored Job as a manifest with another name.
pub fn copy(job: &Value, name: &str) -> Value {
    let metadata = &job["metadata"];
    let mut new = json!({"apiVersion": "batch/v1", "kind": "Job", "spec": job["spec"], "metadata": {
        "name": name, "labels": metadata["labels"], "annotations": metadata["annotations"],
    }});
    remove(&mut new, "/spec", &["selector", "manualSelector"]);
    remove(&mut new, "/metadata/annotations", &["kubectl.kubernetes.io/last-applied-configuration"]);
    remove(&mut new, "/metadata/labels", &GENERATED_LABELS);
    remove(&mut new, "/spec/template/metadata/labels", &GENERATED_LABELS);
    if let Some(metadata) = new["metadata"].as_object_mut() {
        metadata.retain(|_, value| !value.is_null());
    }
    new
}

/// Removes a deadline that has passed, because such a job would wait for ever. Returns whether there was one.
pub fn remove_past_deadline(job: &mut Value, now: TimeMs) -> bool {
    let Some(annotation) = job.pointer_mut("/metadata/annotations/muster.sh~1placement-spec") else {
        return false;
    };
    let mut options: Value =
        serde_json::from_str(annotation.as_str().unwrap_or_default()).unwrap_or_default();
    let deadline = options["deadline"].as_str().and_then(|text| parse_time(text).ok());
    if deadline.is_none_or(|deadline| deadline > now) {
        return false;
    }
    remove(&mut options, "", &["deadline"]);
    *annotation = options.to_string().into();
    true
}

/// Returns the indexes of the first Job that a retry runs; empty for other Jobs.
pub fn originals(job: &Value) -> Vec<u32> {
    let ranges = job["metadata"]["annotations"][annotation::INDEXES].as_str().unwrap_or_default();
    IndexSet::parse(ranges, PODS_MAX).iter().collect()
}

/// Whether an index can run without the others. A gang runs again as a whole.
pub fn has_independent_indexes(job: &Value) -> bool {
    let spec = &job["spec"];
    let is_gang = match job["metadata"]["annotations"][annotation::GANG].as_str() {
        Some(word) => word == "true",
        None => {
            spec["parallelism"] == spec["completions"] || spec["template"]["spec"]["subdomain"].is_string()
        }
    };
    spec["completionMode"] == "Indexed" && !is_gang
}

/// Returns the indexes that failed or never ran, as those of the first Job.
fn unfinished(job: &Value) -> Result<IndexSet, String> {
    let count = job["spec"]["completions"].as_u64().and_then(|count| u32::try_from(count).ok());
    let Some(count) = count.filter(|count| *count <= PODS_MAX) else {
        return Err(format!("a retry covers at most {PODS_MAX} indexes; submit it again"));
    };
    let completed = IndexSet::parse(job["status"]["completedIndexes"].as_str().unwrap_or_default(), count);
    let originals = originals(job);
    let mut unfinished = IndexSet::default();
    for index in IndexSet::all(count).without(&completed).iter() {
        unfinished.insert(originals.get(index as usize).copied().unwrap_or(index));
    }
    Ok(unfinished)
}

/// Makes the Job run only these indexes.
///
/// # Errors
/// The reason why its pods cannot get other indexes.
pub fn narrow(job: &mut Value, indexes: &IndexSet) -> Result<(), String> {
    let ranges = indexes.to_string();
    if indexes.is_empty() {
        return Err("all its indexes have completed, so there is nothing to retry".to_owned());
    }
    if ranges.len() > ARGUMENT_BYTES_MAX {
        return Err("its failed indexes do not fit into a command; submit it again".to_owned());
    }
    // The setup script runs before the launcher.
    let setup = job["metadata"]["annotations"][annotation::SETUP].as_str().unwrap_or_default();
    if setup.contains("JOB_COMPLETION_INDEX") {
        return Err(
            "its setup script reads the index, and would get another one; move that step into the command"
                .to_owned(),
        );
    }
    let pod = &mut job["spec"]["template"]["spec"];
    let text = pod.to_string().replace("$$", "");
    if text.contains("$(JOB_COMPLETION_INDEX)") || text.contains("job-completion-index") {
        return Err("its template refers to the index, which differs in a retry; let the program read $JOB_COMPLETION_INDEX".to_owned());
    }
    for list in ["initContainers", "containers"] {
        for container in pod.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            add_launcher(container, &ranges)?;
        }
    }
    let parallelism = job["spec"]["parallelism"].as_u64().unwrap_or(1);
    job["spec"]["parallelism"] = json!(parallelism.min(indexes.len().into()));
    job["spec"]["completions"] = json!(indexes.len());
    // These count or name the first Job's indexes.
    remove(job, "/spec", &["maxFailedIndexes", "successPolicy"]);
    remove(job, "/metadata/annotations", &["kueue.x-k8s.io/job-min-parallelism"]);
    job["metadata"]["annotations"][annotation::GANG] = json!("false");
    job["metadata"]["annotations"][annotation::INDEXES] = json!(ranges);
    Ok(())
}

fn add_launcher(container: &mut Value, ranges: &str) -> Result<(), String> {
    let name = container["name"].to_string();
    let Some(command) = container["command"].as_array_mut().filter(|command| !command.is_empty()) else {
        return Err(format!(
            "container {name} has no command, so a retry cannot give it its index; set one, and submit the job again"
        ));
    };
    // Kubernetes would expand `$(NAME)` and `$$`.
    let script = LAUNCHER.replace('$', "$$");
    let launcher = ["/bin/sh", "-c", script.as_str(), ranges].map(Value::from);
    // The launcher of an earlier retry is replaced.
    let old =
        if command.len() > launcher.len() && command[..3] == launcher[..3] { launcher.len() } else { 0 };
    command.splice(..old, launcher);
    Ok(())
}

fn remove(object: &mut Value, pointer: &str, keys: &[&str]) {
    if let Some(map) = object.pointer_mut(pointer).and_then(Value::as_object_mut) {
        map.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn array() -> Value {
        let container = json!({"name": "main", "command": ["sh", "-c", "printf %s $JOB_COMPLETION_INDEX"]});
        let labels = json!({"job-name": "a", "team": "x"});
        json!({"metadata": {"name": "a", "uid": "u", "labels": labels}, "spec": {
            "completionMode": "Indexed", "completions": 8, "parallelism": 6, "selector": {},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
        }})
    }

    fn failed(mut job: Value, completed: &str) -> Value {
        let conditions = json!([{"type": "Failed", "status": "True"}]);
        job["status"] = json!({"conditions": conditions, "completedIndexes": completed});
        job
    }

    /// Runs each pod's command as a member would, and returns the indexes that the program saw.
    fn seen_indexes(job: &Value) -> Vec<String> {
        let command = job["spec"]["template"]["spec"]["containers"][0]["command"].as_array().unwrap();
        let words: Vec<_> = command.iter().map(|word| word.as_str().unwrap().replace("$$", "$")).collect();
        let run = |index: u64| {
            let mut shell = Command::new(&words[0]);
            shell.args(&words[1..]).env("JOB_COMPLETION_INDEX", index.to_string());
            String::from_utf8(shell.output().unwrap().stdout).unwrap()
        };
        (0..job["spec"]["completions"].as_u64().unwrap()).map(run).collect()
    }

    #[test]
    fn retries_run_the_unfinished_indexes_of_the_first_job() {
        let first = manifest(&failed(array(), "0,2,3,7"), "a-retry-1").unwrap();
        assert_eq!(seen_indexes(&first), ["1", "4", "5", "6"]);
        assert_eq!(first["spec"]["parallelism"], 4);
        assert_eq!(first["spec"]["template"]["metadata"]["labels"], json!({"team": "x"}));

        let second = manifest(&failed(first, "1,2"), "a-retry-2").unwrap();
        assert_eq!(seen_indexes(&second), ["1", "6"]);
    }

    #[test]
    fn a_gang_runs_again_as_a_whole() {
        let mut gang = array();
        gang["spec"]["parallelism"] = json!(8);
        let again = manifest(&failed(gang.clone(), "0"), "b").unwrap();
        assert_eq!(again["spec"]["completions"], 8);
        assert_eq!(again["spec"]["template"]["spec"], gang["spec"]["template"]["spec"]);
    }

    #[test]
    fn jobs_that_would_get_wrong_indexes_are_refused() {
        let refusal = |job: &Value| manifest(job, "b").unwrap_err();
        for (command, want) in
            [(json!(["run", "$(JOB_COMPLETION_INDEX)"]), "refers to the index"), (Value::Null, "no command")]
        {
            let mut job = failed(array(), "0");
            job["spec"]["template"]["spec"]["containers"][0]["command"] = command;
            assert!(refusal(&job).contains(want), "{want}");
        }
        let mut job = failed(array(), "0");
        job["metadata"]["annotations"][annotation::SETUP] = json!("fetch shard-$JOB_COMPLETION_INDEX");
        assert!(refusal(&job).contains("setup script reads the index"));
    }

    #[test]
    fn only_a_past_deadline_is_removed() {
        let with =
            |options: &str| json!({"metadata": {"annotations": {"muster.sh/placement-spec": options}}});
        let mut job = with(r#"{"deadline":"2030-01-02T00:00:00Z","spot":"never"}"#);
        assert!(!remove_past_deadline(&mut job, parse_time("2030-01-01T00:00:00Z").unwrap()));
        assert!(remove_past_deadline(&mut job, parse_time("2030-01-03T00:00:00Z").unwrap()));
        assert_eq!(job, with(r#"{"spot":"never"}"#));
    }

    #[test]
    fn names_count_the_retries() {
        assert_eq!(next_name("train"), "train-retry-1");
        assert_eq!(next_name("train-retry-9"), "train-retry-10");
        assert_eq!(next_name(&"a".repeat(63)).len(), 53);
    }
}
