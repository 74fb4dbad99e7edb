//! Decides whether the Pods of a cluster reach the test's own network, where a bucket may run.

use std::process::Command;

use super::Handle;

/// A rule of the cluster's packet filter. Dropping it removes it.
pub struct PodRoute {
    cluster: Handle,
    rule: &'static str,
}

impl Handle {
    /// Gives connections from Pods to the test the address of their Node, as a cloud's NAT does.
    pub fn route_pods_outside(&self) -> PodRoute {
        PodRoute::insert(self, "POSTROUTING --table nat --jump MASQUERADE")
    }

    /// Drops those connections, whichever routes the fleet has.
    pub fn keep_pods_inside(&self) -> PodRoute {
        PodRoute::insert(self, "FORWARD --protocol tcp --syn --jump DROP")
    }
}

impl PodRoute {
    fn insert(cluster: &Handle, rule: &'static str) -> PodRoute {
        let route = PodRoute { cluster: cluster.clone(), rule };
        assert!(route.change("--insert"), "iptables refuses the rule");
        route
    }

    fn change(&self, verb: &str) -> bool {
        let mut command = Command::new("iptables");
        command.arg(verb).args(self.rule.split(' ')).args(["--destination", &self.cluster.our_address()]);
        self.cluster.network().inside(|| command.status()).is_ok_and(|status| status.success())
    }
}

impl Drop for PodRoute {
    fn drop(&mut self) {
        self.change("--delete");
    }
}
