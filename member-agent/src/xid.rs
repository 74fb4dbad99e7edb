//! Tells the XIDs of broken hardware from those that a program can cause.
//!
//! Only known XIDs count. A list of harmless ones would close Nodes for every XID that a new driver adds.

/// The XIDs after which NVIDIA's catalog asks for a reset of the GPU or the machine.
const OF_HARDWARE: [(u64, &str); 10] = [
    (48, "a double-bit ECC error"),
    (62, "its microcontroller has halted"),
    (64, "bad memory could not be remapped"),
    (74, "an NVLink error"),
    (79, "it has fallen off the bus"),
    (95, "an uncontained ECC error"),
    (119, "its firmware does not answer"),
    (120, "an error of its firmware"),
    (140, "an unrecovered ECC error"),
    (143, "it failed to initialise"),
];

/// Returns the signal for an XID, or `None` if it does not prove a fault of the hardware.
pub(crate) fn signal(xid: u64, gpu: &str) -> Option<String> {
    let (_, meaning) = OF_HARDWARE.iter().find(|(known, _)| *known == xid)?;
    Some(format!("XID {xid} on GPU {gpu}: {meaning}"))
}

/// Returns the signal for uncorrected ECC errors.
pub(crate) fn ecc_signal(gpu: &str) -> String {
    format!("uncorrected ECC errors on GPU {gpu}")
}
