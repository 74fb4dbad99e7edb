//! A rerun with a flag must give the Job that `muster run` makes with that flag.

use std::collections::BTreeSet;

use clap::{Command, FromArgMatches};
use serde_json::Value;

use super::*;
use crate::verbs::jobs::run::options::HubFacts;
use crate::verbs::jobs::run::repeat::changes;

/// The flags of the first job, and those of its rerun.
const CASES: [(&str, &str); 20] = [
    ("--gpus A100:8 --cpus 2 --spot=never -e A=$(B)", "--memory 1Gi -e C=$$"),
    ("--gpus A100:8", "--gpus 0"),
    ("--nodes 2..4 --gpus 8", "--nodes 3 --gpus H100:2 --cpus 4"),
    ("--nodes 2 --gpus 4 -e PET_NPROC_PER_NODE=1", "--gpus 8"),
    ("--gpus 4", "--nodes 2..4"),
    ("--nodes 2", "--nodes 3 --launcher"),
    ("", "--image a --pull-secret b --workdir . --setup make --keep out --no-cache --model m@1 --hub-access"),
    ("", "--volume corpus:/data --volume scratch"),
    ("--image a", "--require-image --queue q --priority p --grace 1m --signal USR1 --hang-timeout 1m"),
    ("--image a", "--args -- b"),
    ("--secret a", "--secret b"),
    ("--arch amd64", "--arch arm64 --data d --region r --cuda 12.4 --spot=never --max-hourly-cost 3"),
    ("--array 6", "--array 9 --parallelism 2 --time 1h --deadline 2099-01-01T00:00:00Z --fence-after 1h"),
    ("--retries 1 --retry-on 3", "--checkpoint-dir out"),
    (
        "--checkpoint-dir out",
        "--checkpoint-every 1m --checkpoint-marker m --checkpoint-settle 1s --resume-from a",
    ),
    ("--checkpoint-every 1m --checkpoint-path /a", "--checkpoint-path /b"),
    ("", "--after a --after-any b --after-failed c --input job/d --output-size 1Gi"),
    ("--retries 1 --retry-on 3", "--sweep lr=1,2"),
    ("--sweep lr=1,2", "--sweep seed=1..3 --retries 2 --retry-on 7"),
    ("--sweep lr=1,2", "-- other --rate={lr}"),
];
/// The flags that the session `reruns` tries, or that `run`'s own code handles.
const ELSEWHERE: &str = "name label attach env_file secret_env stdin tty output sort replace detach plan dry_run format kubeconfig context namespace";

fn parse<T: Args + FromArgMatches>(line: &str) -> T {
    let command = T::augment_args(Command::new("muster").no_binary_name(true).args_override_self(true));
    T::from_arg_matches(&command.try_get_matches_from(line.split_whitespace()).expect(line)).unwrap()
}

fn first_job(flags: &str) -> Value {
    let command = if flags.contains("-- ") { "" } else { "-- train {lr} $(x)" };
    parse::<RunArgs>(&format!("--name a {flags} {command}"))
        .submission(&HubFacts::default())
        .unwrap()
        .manifest
}

fn repeated(mut job: Value, index: Option<u32>, flags: &str) -> Result<Value, Failure> {
    let Changing { mut args, given } = parse::<RerunArgs>(&format!("a {flags}")).changes;
    pods::change(&mut job, index, &mut args.job, &given)?;
    changes::complete(&mut args.job, &job, &given)?;
    changes::apply(&mut job, &args.job, &HubFacts::default(), &given)?;
    Ok(comparable(job))
}

/// Evens out the differences that mean nothing.
fn comparable(mut job: Value) -> Value {
    tree::remove(&mut job["spec"], &["podReplacementPolicy"]);
    tree::annotations(&mut job)[annotation::PLACEMENT_SPEC] = json!(tree::placement(&job).to_string());
    tree::prune(&mut job);
    let program = tree::program(&mut job);
    program["resources"].as_object_mut().unwrap().retain(|_, amounts| *amounts != json!({}));
    if let Some(variables) = program["env"].as_array_mut() {
        variables.sort_by_key(Value::to_string);
    }
    job
}

#[test]
fn every_flag_means_what_it_means_to_run() {
    let mut tried = BTreeSet::from_iter(ELSEWHERE.split(' ').map(str::to_owned));
    for (first, again) in CASES {
        let direct = comparable(first_job(&format!("{first} {again}")));
        assert_eq!(repeated(first_job(first), None, again).unwrap(), direct, "{first} | {again}");
        tried.extend(parse::<RerunArgs>(&format!("a {again}")).changes.given.ids().map(str::to_owned));
    }
    for flag in RunArgs::augment_args(Command::new("run")).get_arguments() {
        assert!(
            tried.contains(flag.get_id().as_str()),
            "add {} to repeat/changes.rs and to CASES",
            flag.get_id()
        );
    }
}

#[test]
fn one_index_keeps_its_other_values() {
    let sweep = first_job("--sweep lr=1,2 --sweep seed=7,8");
    let wanted = comparable(first_job("--sweep lr=2 --sweep seed=1..3"));
    assert_eq!(repeated(sweep.clone(), Some(2), "--sweep seed=1..3").unwrap(), wanted);
    let one = repeated(sweep, Some(2), "").unwrap();
    assert_eq!(repeated(one.clone(), None, "").unwrap(), one);
    assert_eq!(repeated(one, None, "--sweep seed=1..3").unwrap(), wanted);
}

#[test]
fn flags_without_an_effect_are_refused() {
    for (first, index, again, reason) in [
        ("--nodes 2", Some(1), "", "runs as a whole"),
        ("--nodes 2", None, "--sweep a=1", "is a gang"),
        ("--array 2", None, "--nodes 2", "is an array"),
        ("--array 2", Some(2), "", "no index 2"),
        ("--array 2", Some(1), "--array 3", "whole job"),
        ("--sweep lr=1,2", None, "-e lr=3", "with --sweep"),
        ("--sweep lr=1,2", None, "--sweep lr=3 --sweep lr=4", "twice"),
        ("", None, "--parallelism 2", "no array"),
        ("", None, "--sort loss", "no sweep"),
        ("", None, "--retry-on 3", "add --retries"),
        ("", None, "--resume-from b", "add --checkpoint-dir"),
        ("", None, "--require-image", "add --image"),
        ("", None, "--checkpoint-path /a", "add --checkpoint-every"),
        ("--checkpoint-dir out", None, "--checkpoint-path /a", "has a checkpoint folder"),
    ] {
        let refusal = repeated(first_job(first), index, again).expect_err(again).to_string();
        assert!(refusal.contains(reason), "{again}: {refusal}");
    }
}
