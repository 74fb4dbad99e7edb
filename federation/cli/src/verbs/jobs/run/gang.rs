//! The value of `--nodes`, and the variables with which torchrun finds its peers.

use muster_kubeapi::manifests::sweep::PODS_MAX;
use muster_model::GangSizes;

/// The exit codes of a program that SIGTERM or SIGKILL has ended.
pub const TERMINATED: i32 = 143;
const KILLED: i32 = 137;

/// Parses `N` or `MIN..MAX`. torchrun's own `MIN:MAX` is taken too.
pub fn parse_sizes(text: &str) -> Result<GangSizes, String> {
    let (min, max) = text.split_once("..").or(text.split_once(':')).unwrap_or((text, text));
    match (min.parse(), max.parse()) {
        (Ok(min @ 1..), Ok(max @ ..=PODS_MAX)) if min <= max => Ok(GangSizes { min, max }),
        _ => Err(format!("write a number of pods from 1 to {PODS_MAX}, or a rising range such as 4..8")),
    }
}

/// torchrun reads each of its flags from a variable with the prefix `PET_`.
pub fn variables(sizes: GangSizes, gpus: u32) -> Vec<(&'static str, String)> {
    let nodes =
        if sizes.min == sizes.max { sizes.max.to_string() } else { "$(MUSTER_WORLD_SIZE)".to_owned() };
    vec![
        ("PET_NNODES", nodes),
        ("PET_NPROC_PER_NODE", gpus.max(1).to_string()),
        ("PET_NODE_RANK", "$(MUSTER_RANK)".to_owned()),
        ("PET_MASTER_ADDR", "$(MUSTER_MASTER_ADDR)".to_owned()),
        ("PET_MASTER_PORT", "$(MUSTER_MASTER_PORT)".to_owned()),
    ]
}

/// Returns the exit code of the rank that has failed first. The others were then stopped with SIGTERM, and at last killed.
pub fn cause_among(exit_codes: impl Iterator<Item = i64>) -> Option<i64> {
    exit_codes.min_by_key(|code| (*code == i64::from(TERMINATED), *code == i64::from(KILLED)))
}
