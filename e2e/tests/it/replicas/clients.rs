//! `muster` and the gateway go on when a replica fails or an answer is lost.

use muster_e2e::tools::{self, Tool};

use crate::sandbox;

#[test]
fn clients_outlast_lost_answers_and_a_frozen_leader() {
    let Some([kubectl]) = tools::or_skip([Tool::Kubectl134]) else { return };
    if sandbox::is_available() {
        let script = r#". "$CHECKOUT/e2e/shell/outages/clients.sh""#;
        sandbox::run(script, &[("kubectl", &kubectl)]).unwrap_or_else(|output| panic!("{output}"));
    }
}
