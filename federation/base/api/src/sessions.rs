//! The console's login, and what its user may see: `muster console`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Marks the requests that `muster console` forwards for a browser. Like those with a cookie, they get no credentials.
pub const BROWSER_HEADER: &str = "muster-browser";
/// In a request, asks for the URLs of the hub's replicas. In a successful answer, lists them with commas.
pub const REPLICAS_HEADER: &str = "muster-replicas";

/// A code that opens one session, with the credential that asked for it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LoginCode {
    pub code: String,
    pub expires_at: String,
}

/// Exchanges a code for a session cookie.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LoginRequest {
    pub code: String,
}

/// The user of a request, and the pages that have anything to show to that user.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Session {
    pub user: String,
    pub groups: Vec<String>,
    /// The end of the session; null for a credential that does not expire.
    pub expires_at: Option<String>,
    /// The namespaces in which the user may list jobs: at most 1,000.
    pub namespaces: Vec<SessionNamespace>,
    /// Among `overview`, `fleet`, `jobs`, `services`, `queues`, `costs`, `audit` and `hub`.
    pub pages: Vec<String>,
    /// The version of the answering replica.
    pub version: String,
}

/// A namespace of the user.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct SessionNamespace {
    pub name: String,
    /// Whether the user may plan and create jobs there.
    pub may_submit: bool,
}
