//! The simulated GPUs of a test Node, and the file that lists the failed ones.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::api::Device;

/// GPUs per Node.
pub const COUNT: u32 = 8;
/// Product name, as GPU feature discovery would label it.
pub const PRODUCT: &str = "NVIDIA-H100-80GB-HBM3";
/// Memory per GPU, as GPU feature discovery would label it.
pub const MEMORY_MIB: u32 = 81_559;
/// Environment variable that lists a container's allocated GPUs.
pub const ALLOCATED: &str = "NVIDIA_VISIBLE_DEVICES";

/// Returns the device ID that the kubelet sees.
pub fn id(number: u32) -> String {
    format!("simulated-gpu-{number}")
}

/// Returns all GPUs with their health. `file` lists failed GPU numbers, one per line; without it all are healthy.
pub(super) fn read(file: &Path) -> io::Result<Vec<Device>> {
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(error),
    };
    let failed: BTreeSet<u32> = text.lines().filter_map(|line| line.trim().parse().ok()).collect();
    let health = |number| if failed.contains(&number) { "Unhealthy" } else { "Healthy" };
    Ok((0..COUNT).map(|number| Device { id: id(number), health: health(number).to_owned() }).collect())
}
