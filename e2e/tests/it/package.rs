//! The packages of `cargo xtask dist`, installed in a root without Rust, and the manual's hub on three machines.

use std::time::Duration;

use muster_e2e::local::muster_exe;
use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox::{self, Network};

#[test]
fn the_installed_package_runs_jobs_that_outlive_its_upgrade() {
    if sandbox::is_available() {
        let xtask = muster_exe().with_file_name("xtask");
        let script = r#". "$CHECKOUT/e2e/shell/package/install.sh""#;
        sandbox::run(script, &[("xtask", &xtask)]).unwrap_or_else(|output| panic!("{output}"));
    }
}

/// Only `--full` runs this, as the stage `outages`.
#[test]
fn users_go_on_while_each_machine_is_stopped_filled_and_cut_off() {
    let Some([kubectl]) = or_skip([Tool::Kubectl134]).filter(|_| sandbox::is_available()) else { return };
    let script = r#". "$CHECKOUT/e2e/shell/outages/each_machine.sh""#;
    let result =
        sandbox::run_within(Duration::from_secs(1_500), Network::Own, script, &[("kubectl", &kubectl)]);
    result.unwrap_or_else(|output| panic!("{output}"));
}
