//! Reads the user name and the groups under which the hub has authenticated this client.

use http::Method;
use muster_kubeapi::access::{Identity, texts};
use serde_json::json;

use crate::client::Api;
use crate::exit::Failure;

const OWN_USER: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";

pub async fn own_identity(api: &Api) -> Result<Identity, Failure> {
    let review = api.request(Method::POST, OWN_USER, Some(&json!({}))).await?.json()?;
    let user = &review["status"]["userInfo"];
    Ok(Identity {
        name: user["username"].as_str().unwrap_or_default().to_owned(),
        groups: texts(&user["groups"]),
    })
}
