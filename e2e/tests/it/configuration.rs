//! The configuration in git: the session `e2e/shell/configuration/git.sh`.

use muster_e2e::tools::{Tool, or_skip};

use crate::sandbox;

#[test]
fn an_export_makes_an_equal_hub_and_pruning_loses_nothing() {
    let Some([kubectl]) = or_skip([Tool::Kubectl134]) else { return };
    if sandbox::is_available() {
        let script = r#"exec bash "$CHECKOUT/e2e/shell/configuration/git.sh""#;
        sandbox::run(script, &[("kubectl", &kubectl)]).unwrap_or_else(|output| panic!("{output}"));
    }
}
