//! The ClusterRoles that the hub maintains: its default roles, and the rules of aggregated roles.
//!
//! For the Kubernetes kinds that the hub serves, `view`, `edit` and `admin` allow the same as in Kubernetes.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::kinds;
use serde_json::{Value, json};

use super::rule::{Rule, texts};

const READ: &str = "get list watch";
const WRITE: &str = "create delete deletecollection patch update";
const AGGREGATE_TO: &str = "rbac.authorization.k8s.io/aggregate-to-";
/// The annotation whose value `false` keeps the hub from restoring a default role.
const AUTOUPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";
/// Maximum size of an aggregated role's rules. Further rules are left out, so that the role can always be stored.
const AGGREGATED_MAX_BYTES: usize = 1 << 20;

/// Jobs and the objects that accompany them, by API group.
const WORK: [(&str, &str); 14] = [
    ("", "configmaps events persistentvolumeclaims pods services"),
    ("events.k8s.io", "events"),
    ("batch", "cronjobs jobs"),
    ("apps", "deployments deployments/scale replicasets"),
    ("policy", "poddisruptionbudgets"),
    ("networking.k8s.io", "networkpolicies"),
    ("resource.k8s.io", "resourceclaims resourceclaimtemplates"),
    ("jobset.x-k8s.io", "jobsets"),
    ("leaderworkerset.x-k8s.io", "leaderworkersets leaderworkersets/scale"),
    ("kubeflow.org", "pytorchjobs"),
    ("ray.io", "rayjobs"),
    ("trainer.kubeflow.org", "trainingruntimes trainjobs"),
    ("serving.kserve.io", "inferenceservices servingruntimes"),
    ("muster.sh", "datasets models pipelineruns pipelineschedules placements"),
];

/// Given all stored ClusterRoles, returns those that must be created or replaced.
pub fn role_updates(stored: impl Iterator<Item = Value>) -> Vec<Value> {
    let name_of = |role: &Value| role["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let stored: BTreeMap<String, Value> = stored.map(|role| (name_of(&role), role)).collect();
    let mut roles = stored.clone();
    for default in defaults() {
        let role = roles.entry(name_of(&default)).or_insert_with(|| default.clone());
        if role["metadata"]["annotations"][AUTOUPDATE] != "false" {
            json_patch::merge(role, &default);
        }
    }
    let changed = roles.iter().filter_map(|(name, role)| {
        let mut wanted = role.clone();
        if !role["aggregationRule"].is_null() {
            wanted["rules"] = aggregated(role, &roles);
        }
        (stored.get(name) != Some(&wanted)).then_some(wanted)
    });
    changed.collect()
}

/// Collects rules only from roles that are not aggregated themselves, so that a cycle cannot keep a removed rule alive.
fn aggregated(role: &Value, roles: &BTreeMap<String, Value>) -> Value {
    let (mut open, mut seen, mut rules) = (vec![role], BTreeSet::new(), BTreeSet::new());
    while let Some(role) = open.pop() {
        let Some(selectors) = role["aggregationRule"]["clusterRoleSelectors"].as_array() else {
            rules.extend(Rule::all_of(role));
            continue;
        };
        let is_selected =
            |other: &Value| selectors.iter().any(|selector| selects(selector, &other["metadata"]["labels"]));
        open.extend(
            roles
                .iter()
                .filter(|(name, other)| is_selected(other) && seen.insert(*name))
                .map(|(_, other)| other),
        );
    }
    let mut bytes = 0;
    let fits = |rule: &Value| {
        bytes += rule.to_string().len();
        bytes <= AGGREGATED_MAX_BYTES
    };
    rules.iter().map(|rule| json!(rule)).take_while(fits).collect()
}

fn selects(selector: &Value, labels: &Value) -> bool {
    let holds = |expression: &Value| {
        let value = &labels[expression["key"].as_str().unwrap_or_default()];
        let is_listed = texts(&expression["values"]).iter().any(|listed| value == listed);
        match expression["operator"].as_str() {
            Some("In") => is_listed,
            Some("NotIn") => !is_listed,
            Some("Exists") => !value.is_null(),
            Some("DoesNotExist") => value.is_null(),
            _ => false,
        }
    };
    selector["matchLabels"]
        .as_object()
        .into_iter()
        .flatten()
        .all(|(key, value)| labels.get(key) == Some(value))
        && selector["matchExpressions"].as_array().into_iter().flatten().all(holds)
}

fn defaults() -> Vec<Value> {
    let secrets = vec![
        Rule::new(READ, "", "secrets"),
        Rule::new(WRITE, "", "secrets serviceaccounts"),
        // A Notifier uses a Secret.
        Rule::new(WRITE, "muster.sh", "notifiers"),
        Rule::new(&format!("{READ} {WRITE}"), "coordination.k8s.io", "leases"),
        Rule::new("create", "", "serviceaccounts/token"),
        Rule::new("impersonate", "", "serviceaccounts"),
    ];
    let administer = [
        Rule::new("create", "authorization.k8s.io", "localsubjectaccessreviews"),
        Rule::new(&format!("{READ} {WRITE}"), "rbac.authorization.k8s.io", "rolebindings roles"),
        Rule::new("use", "", "secrets"),
        Rule::new("promote", "muster.sh", "models"),
        Rule::new("audit", "*", "*"),
    ];
    let audit = [Rule::new("audit", "*", "*"), Rule::new("cost", "batch", "jobs")];
    vec![
        role("cluster-admin", &Rule::everything()),
        aggregating("admin"),
        part_of("admin", aggregating("edit")),
        part_of("edit", aggregating("view")),
        part_of("admin", role("system:aggregate-to-admin", &administer)),
        part_of("edit", role("system:aggregate-to-edit", &[submit(), secrets].concat())),
        part_of("view", role("system:aggregate-to-view", &view())),
        role("muster:submit", &[view(), submit()].concat()),
        role("muster:fleet-viewer", &view_fleet()),
        role("muster:operator", &[view(), view_fleet(), operate()].concat()),
        role("muster:auditor", &audit),
        role("muster:manager", &dispatch()),
        role("muster:gateway", &[Rule::new("serve", "muster.sh", "gateways")]),
    ]
}

fn view() -> Vec<Rule> {
    let mut rules = Vec::from(WORK.map(|(group, resources)| Rule::new(READ, group, resources)));
    rules.extend([
        Rule::new(
            READ,
            "",
            "namespaces namespaces/status persistentvolumeclaims/status pods/log pods/status serviceaccounts",
        ),
        Rule::new(READ, "apps", "deployments/status"),
        Rule::new(READ, "batch", "cronjobs/status jobs/status"),
        Rule::new(READ, "jobset.x-k8s.io", "jobsets/status"),
        Rule::new(READ, "leaderworkerset.x-k8s.io", "leaderworkersets/status"),
        Rule::new(READ, "kubeflow.org", "pytorchjobs/status"),
        Rule::new(READ, "muster.sh", "pipelineruns/status pipelineschedules/status"),
        Rule::new(READ, "ray.io", "rayjobs/status"),
        Rule::new(READ, "trainer.kubeflow.org", "trainjobs/status"),
        Rule::new(READ, "muster.sh", "budgets notifiers runs transfers"),
        Rule::new(READ, "", "limitranges resourcequotas resourcequotas/status"),
        Rule::new(READ, "kueue.x-k8s.io", "localqueues workloads"),
        Rule::new("cost why", "batch", "jobs"),
    ]);
    rules
}

fn submit() -> Vec<Rule> {
    let mut rules = Vec::from(WORK.map(|(group, resources)| Rule::new(WRITE, group, resources)));
    rules.extend([
        Rule::new(&format!("{READ} {WRITE}"), "", "pods/attach pods/exec pods/portforward services/proxy"),
        Rule::new("create", "", "pods/eviction"),
        Rule::new("plan", "batch", "jobs"),
        Rule::new("patch update", "kueue.x-k8s.io", "workloads"),
    ]);
    rules
}

/// The rights of a MultiKueue manager.
fn dispatch() -> Vec<Rule> {
    let verbs = format!("{READ} create delete");
    let jobs = kinds::WORK.iter().map(|(kind, ..)| *kind).chain([kinds::LEADER_WORKER_SET]);
    let mut rules = Vec::new();
    for kind in jobs {
        let (resource, group) = kind.split_once('.').unwrap_or((kind, ""));
        rules.push(Rule::new(&verbs, group, resource));
    }
    rules.push(Rule::new(&format!("{verbs} patch update"), "kueue.x-k8s.io", "workloads"));
    rules.push(Rule::new("get patch update", "kueue.x-k8s.io", "workloads/status"));
    rules
}

fn view_fleet() -> Vec<Rule> {
    vec![
        Rule::new(READ, "", "nodes"),
        Rule::new(READ, "muster.sh", "clusters gateways idlepolicies replicas schedulingpolicies"),
        Rule::new(READ, "kueue.x-k8s.io", "clusterqueues cohorts resourceflavors workloadpriorityclasses"),
        Rule::new(READ, "resource.k8s.io", "deviceclasses"),
        Rule::new(READ, "scheduling.k8s.io", "priorityclasses"),
        Rule::new(READ, "serving.kserve.io", "clusterservingruntimes"),
        Rule::new(READ, "trainer.kubeflow.org", "clustertrainingruntimes"),
    ]
}

fn operate() -> Vec<Rule> {
    vec![
        Rule::new("patch", "", "nodes"),
        Rule::new("create", "", "pods/eviction"),
        Rule::new("declare-lost drain patch update", "muster.sh", "clusters"),
        Rule::new(READ, "muster.sh", "burstpools faults gamedays pricebooks"),
        Rule::new("chaos", "muster.sh", "faults"),
        Rule::new("run", "muster.sh", "gamedays"),
        Rule::new("burst", "muster.sh", "burstpools"),
    ]
}

fn role(name: &str, rules: &[Rule]) -> Value {
    let labels = json!({"kubernetes.io/bootstrapping": "rbac-defaults"});
    json!({"metadata": {"name": name, "labels": labels, "annotations": {AUTOUPDATE: "true"}}, "rules": rules})
}

fn aggregating(name: &str) -> Value {
    let mut role = role(name, &[]);
    role["aggregationRule"] =
        json!({"clusterRoleSelectors": [{"matchLabels": {format!("{AGGREGATE_TO}{name}"): "true"}}]});
    role
}

fn part_of(whole: &str, mut role: Value) -> Value {
    role["metadata"]["labels"][format!("{AGGREGATE_TO}{whole}")] = json!("true");
    role
}
