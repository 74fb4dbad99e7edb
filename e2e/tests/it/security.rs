//! Access control over real connections: every kind of certificate on every port, tokens, joining, revocation.

mod certificates;
mod oidc;
mod users;
pub use certificates::authorities;
mod connect;
mod joining;
mod matrix;
mod plugins;
mod sessions;
mod tokens;
mod two_teams;

use muster_e2e::local::{Federation, Options};

/// All non-destructive checks share one federation.
#[tokio::test(flavor = "multi_thread")]
async fn only_who_may_gets_in() {
    let federation = Federation::start_in_memory(&Options::steady());
    matrix::each_certificate_on_each_port(&federation).await;
    tokens::bearer_tokens(&federation).await;
    joining::tokens_are_good_once(&federation).await;
    joining::a_join_can_be_repeated_with_its_key(&federation).await;
    joining::the_agent_checks_the_pin(&federation).await;
    tokio::join!(
        sessions::a_revoked_member_is_out(&federation),
        sessions::a_second_agent_is_refused(&federation)
    );
}
