//! Decides whether the member's pods reach the hub, and gives those with hub access their variables (decision 0161).

use muster_backend::SiteSettings;
use muster_model::{Capabilities, Capability, Delegation, Epoch, variable};
use muster_pod::{Container, TemplateMut};
use serde_json::{Value, json};

/// The facts about the agent's own way to the hub, which its pods must take too.
#[derive(Clone, Copy, Default)]
pub(crate) struct AgentRoute {
    starts_in_cluster: bool,
    has_proxy: bool,
}

impl AgentRoute {
    /// Examines the way to these addresses, each `HOST:PORT`.
    pub(crate) fn to(addresses: &[String]) -> AgentRoute {
        let mut hosts = addresses.iter().filter_map(|address| Some(address.rsplit_once(':')?.0));
        let is_set = |name: &str| std::env::var_os(name).is_some();
        AgentRoute {
            // The boot script sets a variable instead of `hubAccess`, because older agents refuse an entry with that field.
            starts_in_cluster: is_set("KUBERNETES_SERVICE_HOST") || is_set(variable::ON_NODE),
            has_proxy: hosts.all(|host| muster_proxy::of(host).is_some()),
        }
    }

    /// Whether a member with these capabilities can run jobs with hub access. Unless its entry says so, that is assumed
    /// only for pods that share the agent's network.
    pub(crate) fn serves_pods(self, own: Capabilities, site: &SiteSettings) -> bool {
        // `muster` comes into a pod in the same way as its files.
        if !own.has(Capability::Files) {
            return false;
        }
        if let Some(declared) = site.hub_access {
            return declared;
        }
        let pods_have_proxy = site.env.keys().any(|name| name.eq_ignore_ascii_case("HTTPS_PROXY"));
        if own.has(Capability::OwnQueue) || (self.has_proxy && !pods_have_proxy) {
            return false;
        }
        self.starts_in_cluster || !own.has(Capability::SeveralNodes)
    }
}

/// Adds the variables to the first container. The pod waits for the attempt's Secret as for any other.
pub(crate) fn add_variables(template: &mut Value, epoch: Epoch, addresses: &[String]) {
    let Some(program) = TemplateMut(template).program() else { return };
    let urls: Vec<String> = addresses.iter().map(|address| format!("https://{address}")).collect();
    let mut own = vec![json!({"name": variable::HUB_URLS, "value": urls.join(",")})];
    for name in [variable::HUB_TOKEN, variable::HUB_CA] {
        let source = json!({"name": Delegation::secret_name(epoch), "key": name});
        own.push(json!({"name": name, "valueFrom": {"secretKeyRef": source}}));
    }
    let mut given: Vec<Value> = Container(program).variables().cloned().collect();
    given.retain(|entry| own.iter().all(|added| added["name"] != entry["name"]));
    program["env"] = [own, given].concat().into();
}

#[cfg(test)]
mod tests {
    use muster_model::Backend;

    use super::*;

    #[test]
    fn pods_outside_of_the_agents_network_need_the_word_of_the_entry() {
        let direct = AgentRoute::default();
        let inside = AgentRoute { starts_in_cluster: true, ..direct };
        let proxied = AgentRoute { has_proxy: true, ..direct };
        for (backend, route, hub_access, want) in [
            (Backend::Process, direct, None, true),
            (Backend::Process, direct, Some(false), false),
            (Backend::Process, proxied, None, false),
            (Backend::Kubernetes, inside, None, true),
            (Backend::Kubernetes, direct, None, false),
            (Backend::Slurm, direct, None, false),
            (Backend::Slurm, direct, Some(true), true),
            (Backend::Simulated, direct, Some(true), false),
        ] {
            let site = SiteSettings { hub_access, ..SiteSettings::default() };
            assert_eq!(route.serves_pods(backend.capabilities(), &site), want, "{backend:?} {hub_access:?}");
        }
    }
}
