//! The clocks of a hub, its gateways and its clients move past a year.

use muster_e2e::tools::{self, Tool};

use crate::sandbox;

#[test]
fn nothing_runs_out_unannounced() {
    let Some([kubectl]) = tools::or_skip([Tool::Kubectl134]) else { return };
    if sandbox::is_available() {
        let script = r#". "$CHECKOUT/e2e/shell/expiry/year.sh""#;
        sandbox::run(script, &[("kubectl", &kubectl)]).unwrap_or_else(|output| panic!("{output}"));
    }
}
