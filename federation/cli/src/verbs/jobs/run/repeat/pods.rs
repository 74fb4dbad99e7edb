//! Changes the pods of a copied Job: their number, their indexes, their sweep and their command.

use muster_kubeapi::manifests::indexes::Indexes;
use muster_kubeapi::manifests::retry;
use muster_kubeapi::manifests::sweep::{self, Axis};
use muster_model::{GangSizes, IndexSet, annotation};
use muster_pod::TemplateMut;
use serde_json::{Value, json};

use super::changes::{GPU, milli};
use super::flags::Given;
use super::tree::{self, annotations, items, program, remove, set};
use crate::exit::Failure;
use crate::verbs::jobs::run::manifest::literal;
use crate::verbs::jobs::run::{JobArgs, gang};
use crate::verbs::print::screen::warn;

/// A launcher is `/bin/sh -c SCRIPT NAME`.
const LAUNCHER_WORDS: usize = 4;
/// These fields of a Job's spec count or name its indexes.
const INDEX_RULES: [&str; 2] = ["maxFailedIndexes", "successPolicy"];
const MINIMUMS: [&str; 2] = [annotation::MIN_NODES, "kueue.x-k8s.io/job-min-parallelism"];

/// Returns the indexes that the job's programs see.
pub fn indexes(job: &Value) -> IndexSet {
    let originals = retry::originals(job);
    if originals.is_empty() {
        IndexSet::all(count(job, "completions"))
    } else {
        originals.into_iter().collect()
    }
}

pub fn check_index(job: &Value, index: u32) -> Result<(), Failure> {
    let all = indexes(job);
    if all.contains(index) {
        return Ok(());
    }
    Err(Failure::negative(format!("the job has no index {index}; choose one of {all}")))
}

/// Applies the flags for the number of pods and their command. `flags` also gets the job's sweep, size and command.
pub fn change(
    job: &mut Value,
    index: Option<u32>,
    flags: &mut JobArgs,
    given: &Given,
) -> Result<(), Failure> {
    check(job, index, given)?;
    let chosen = index.map_or_else(|| retry::originals(job), |index| vec![index]);
    let old_axes = Indexes::of(job).axes;
    remove_index_launchers(job);
    flags.sweep = merged_axes(&old_axes, &flags.sweep, &chosen)?;
    if let Some((name, _)) =
        flags.pod.env.iter().find(|it| flags.sweep.iter().any(|axis| axis.variable() == it.0))
    {
        return Err(Failure::usage(format!("--env: the job's sweep sets {name}; change it with --sweep")));
    }
    change_command(job, !old_axes.is_empty(), flags, given)?;
    if given.has("sweep") {
        let texts = Vec::from_iter(flags.sweep.iter().map(|axis| &axis.text));
        annotations(job)[annotation::SWEEP] = json!(json!(texts).to_string());
        flags.array = Some(sweep::combinations(&flags.sweep).map_err(Failure::usage)?);
    }
    if let Some(pods) = flags.array {
        make_array(job, pods);
    } else if let Some(sizes) = flags.nodes {
        make_gang(job, sizes);
    } else if !chosen.is_empty() {
        retry::narrow(job, &chosen.into_iter().collect()).map_err(Failure::negative)?;
    }
    change_limits(job, flags, given)
}

/// Removes the launchers that map a pod's index to one of an earlier job.
pub fn remove_index_launchers(job: &mut Value) {
    let ranges = annotations(job)[annotation::INDEXES].clone();
    remove(annotations(job), &[annotation::INDEXES]);
    for container in TemplateMut(&mut job["spec"]["template"]).containers() {
        remove_launcher(container, &ranges);
    }
}

/// Sets the number of pods, which all run at once.
pub fn resize(job: &mut Value, pods: u32) {
    remove(&mut job["spec"], &INDEX_RULES);
    remove(annotations(job), &MINIMUMS);
    job["spec"]["completions"] = json!(pods);
    job["spec"]["parallelism"] = json!(pods);
}

fn check(job: &Value, index: Option<u32>, given: &Given) -> Result<(), Failure> {
    let is_array = retry::has_independent_indexes(job);
    let is_gang = !is_array && job["spec"]["completionMode"] == "Indexed";
    let is_sweep = !Indexes::of(job).axes.is_empty();
    if let Some(index) = index {
        if !is_array {
            let nature = if is_gang { "a gang" } else { "no array or sweep" };
            return Err(Failure::usage(format!(
                "the job is {nature}, so it runs as a whole; leave out :{index}"
            )));
        }
        check_index(job, index)?;
    }
    let has_many = is_array || given.has("array") || given.has("sweep");
    let conflicts: [(&[&str], bool, &str); 7] = [
        (&["array", "sweep"], is_gang, "the job is a gang; change its size with --nodes"),
        (&["nodes"], is_array, "the job is an array or a sweep; start a gang with `muster run`"),
        (&["array"], is_sweep, "the job is a sweep; change its values with --sweep"),
        (&["sweep"], is_array && !is_sweep, "the job is an array; change its size with --array"),
        (&["array"], index.is_some(), "one index is one pod; name the whole job"),
        (&["parallelism"], !has_many, "the job is no array or sweep; add --array or --sweep"),
        (
            &["sort"],
            !is_sweep && !given.has("sweep"),
            "the job is no sweep; `muster history --sort` compares jobs",
        ),
    ];
    for (ids, applies, reason) in conflicts {
        if let Some(flag) = given.first_of(ids).filter(|_| applies) {
            return Err(Failure::usage(format!("{flag}: {reason}")));
        }
    }
    Ok(())
}

/// A new axis replaces the old one of its name. If a single index is repeated, the others keep that index's value.
fn merged_axes(old: &[Axis], new: &[Axis], chosen: &[u32]) -> Result<Vec<Axis>, Failure> {
    let mut axes = old.to_vec();
    if let ([index], [_, ..]) = (chosen, new) {
        for (axis, value) in axes.iter_mut().zip(sweep::values_at(old, *index)) {
            *axis = Axis::parse(&format!("{}={value}", axis.name)).map_err(Failure::usage)?;
        }
    }
    let mut unused = new.to_vec();
    for axis in &mut axes {
        if let Some(position) = unused.iter().position(|new| new.name == axis.name) {
            *axis = unused.remove(position);
        }
    }
    axes.extend(unused);
    Ok(axes)
}

fn change_command(
    job: &mut Value,
    had_sweep: bool,
    flags: &mut JobArgs,
    given: &Given,
) -> Result<(), Failure> {
    let mut container = program(job).clone();
    if had_sweep {
        remove_launcher(&mut container, &json!("sweep"));
    }
    let mut words = items(&container["command"]);
    if given.has("command") || flags.args {
        words = flags.command.iter().map(|word| json!(literal(word))).collect();
    } else if !words.is_empty() {
        words.extend(items(&container["args"]));
        flags.command =
            words.iter().map(|word| word.as_str().unwrap_or_default().replace("$$", "$")).collect();
    }
    flags.check()?;
    if given.first_of(&["command", "args", "sweep"]).is_some() {
        if let Some(warning) = flags.placeholder_warning() {
            warn(&format!("muster: warning: {warning}"));
        }
        words.splice(..0, flags.sweep_prefix()?.iter().map(|word| json!(literal(word))));
        remove(program(job), &["command", "args"]);
        program(job)[if flags.args { "args" } else { "command" }] = json!(words);
    }
    Ok(())
}

fn remove_launcher(container: &mut Value, name: &Value) {
    if let Some(words) = container["command"].as_array_mut()
        && words.len() > LAUNCHER_WORDS
        && words[0] == "/bin/sh"
        && words[LAUNCHER_WORDS - 1] == *name
    {
        words.drain(..LAUNCHER_WORDS);
    }
}

fn make_array(job: &mut Value, pods: u32) {
    let at_once = Some(count(job, "parallelism")).filter(|at_once| *at_once < count(job, "completions"));
    resize(job, pods);
    annotations(job)[annotation::GANG] = json!("false");
    let spec = &mut job["spec"];
    spec["parallelism"] = json!(at_once.unwrap_or(pods).min(pods));
    if spec["completionMode"] == "Indexed" {
        return;
    }
    // The rules for the one pod now hold for each index, so that one failure does not end the others.
    spec["completionMode"] = json!("Indexed");
    spec["backoffLimitPerIndex"] = spec["backoffLimit"].take();
    spec["template"]["spec"]["restartPolicy"] = json!("Never");
    let rules = spec.pointer_mut("/podFailurePolicy/rules").and_then(Value::as_array_mut);
    for rule in rules.into_iter().flatten().filter(|rule| rule["action"] == "FailJob") {
        rule["action"] = json!("FailIndex");
    }
}

fn make_gang(job: &mut Value, sizes: GangSizes) {
    resize(job, sizes.max);
    job["spec"]["completionMode"] = json!("Indexed");
    remove(annotations(job), &[annotation::GANG]);
    annotations(job)[annotation::GANG_RESTART] = json!("true");
    set(
        annotations(job),
        annotation::MIN_NODES,
        &json!((sizes.min < sizes.max).then(|| sizes.min.to_string())),
    );
    let gpus = milli(&program(job)["resources"]["limits"][GPU]).unwrap_or(0) / 1000;
    for (name, value) in gang::variables(sizes, gpus as u32) {
        if name == "PET_NNODES" || !muster_pod::Container(program(job)).sets(name) {
            tree::set_variable(program(job), name, &value);
        }
    }
}

fn change_limits(job: &mut Value, flags: &mut JobArgs, given: &Given) -> Result<(), Failure> {
    let pods = count(job, "completions");
    if let Some(at_once) = flags.parallelism {
        job["spec"]["parallelism"] = json!(at_once.min(pods));
        // Equal counts would otherwise make it a gang.
        annotations(job)[annotation::GANG] = json!("false");
    }
    let limit =
        if job["spec"]["backoffLimitPerIndex"].is_null() { "backoffLimit" } else { "backoffLimitPerIndex" };
    if given.has("retries") {
        job["spec"][limit] = json!(flags.retries);
    }
    if given.has("retry_on") && job["spec"][limit] == 0 {
        return Err(Failure::usage("--retry-on: the job has no retries; add --retries"));
    }
    // The sweep is in the Job now. The duration that --time prices depends only on these two counts.
    flags.sweep.clear();
    flags.array = Some(pods);
    flags.parallelism = Some(count(job, "parallelism").max(1));
    Ok(())
}

fn count(job: &Value, field: &str) -> u32 {
    job["spec"][field].as_u64().and_then(|count| count.try_into().ok()).unwrap_or(1)
}
