//! The gateway that is installed beside a hub.

use clap::Args;
use muster_kubeapi::access::INSTALLED_GATEWAY as USER;
use serde::Serialize;
use serde_json::json;

use crate::client::with_replicas;
use crate::up::Identity;
use crate::verbs::access::kubeconfig::{Person, kubeconfig_of};
use crate::verbs::data::gateway::{parse_address, parse_url};
use crate::verbs::print::screen::warn;

const MANIFESTS: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/hub/gateway.yaml"));
/// The parts of the manifests that flags replace, as the chart does.
const URL: &str = "http://muster-gateway.muster-system.svc:7480";
const TUNNELS: &str = "muster-tunnels.muster-system.svc:7481";
const INSIDE: &str = "type: ClusterIP";

#[derive(Args)]
pub(super) struct GatewayArgs {
    /// URL of your Ingress in front of the Service muster-gateway [default: that Service]
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    gateway_url: Option<String>,
    /// Address by which members outside of the cluster reach the load balancer muster-tunnels, whose port is 7481
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    tunnel_address: Option<String>,
    /// Leave the gateway out
    #[arg(long, conflicts_with_all = ["gateway_url", "tunnel_address"])]
    no_gateway: bool,
}

/// The chart's value `gateway`. An empty address is that of the manifests.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Gateway {
    kubeconfig: String,
    url: String,
    tunnel_address: String,
}

impl Gateway {
    /// Issues a new credential for the hub at this host, unless no gateway is wanted.
    pub(super) fn new(
        args: &GatewayArgs,
        identity: &Identity,
        hub: &str,
        replicas: &[String],
        has_members_outside: bool,
    ) -> anyhow::Result<Option<Gateway>> {
        if args.no_gateway {
            return Ok(None);
        }
        if has_members_outside && args.tunnel_address.is_none() {
            warn(
                "members outside of the cluster cannot serve through the gateway until you give --tunnel-address",
            );
        }
        let issued = identity.issue_gateway(USER)?;
        let person = Person { user: USER, certificate: &issued.certificate, key: &issued.key };
        let kubeconfig =
            kubeconfig_of(&format!("https://{hub}:7440"), "default", &identity.shown().trusted, &person);
        Ok(Some(Gateway {
            kubeconfig: with_replicas(kubeconfig, replicas).to_string(),
            url: args.gateway_url.clone().unwrap_or_default(),
            tunnel_address: args.tunnel_address.clone().unwrap_or_default(),
        }))
    }

    pub(super) fn manifests(&self) -> String {
        let mut text = MANIFESTS.to_owned();
        if !self.url.is_empty() {
            text = text.replace(URL, &self.url);
        }
        if !self.tunnel_address.is_empty() {
            text = text.replace(TUNNELS, &self.tunnel_address).replace(INSIDE, "type: LoadBalancer");
        }
        let metadata = json!({"name": "muster-gateway", "namespace": "muster-system"});
        let data = json!({"kubeconfig": self.kubeconfig});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data});
        format!("{text}---\n{secret}\n")
    }
}
