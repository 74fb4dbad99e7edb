//! Lets the Pods of a cluster reach the test's own network, where a bucket may run.

use std::process::Command;

use super::Handle;

/// The route. Dropping it removes it.
pub struct PodRoute(Handle);

impl Handle {
    /// Gives connections from Pods to the test the address of their Node, as a cloud's NAT does.
    pub fn route_pods_outside(&self) -> PodRoute {
        assert!(change_rule(self, "--append"), "iptables refuses the rule");
        PodRoute(self.clone())
    }
}

impl Drop for PodRoute {
    fn drop(&mut self) {
        change_rule(&self.0, "--delete");
    }
}

fn change_rule(cluster: &Handle, verb: &str) -> bool {
    let mut command = Command::new("iptables");
    command.args([
        "--table",
        "nat",
        verb,
        "POSTROUTING",
        "--destination",
        &cluster.our_address(),
        "--jump",
        "MASQUERADE",
    ]);
    cluster.network().inside(|| command.status()).is_ok_and(|status| status.success())
}
