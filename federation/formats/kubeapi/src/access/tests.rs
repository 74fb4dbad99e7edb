//! Decisions against those of a real kube-apiserver, and the rules around them.

use muster_model::{Key, TimeMs};
use serde_json::{Value, json};

use super::*;

/// The policy of these roles and bindings, after the hub has added its default roles and aggregated.
fn policy(objects: &[Value]) -> Policy {
    let updates = role_updates(objects.iter().filter(|object| object["kind"] == "ClusterRole").cloned());
    let mut policy = Policy::default();
    for object in objects.iter().chain(&updates) {
        let kind =
            object["kind"].as_str().unwrap_or("ClusterRole").to_lowercase() + "s.rbac.authorization.k8s.io";
        let [namespace, name] =
            ["namespace", "name"].map(|field| object["metadata"][field].as_str().unwrap_or_default());
        policy.set(&Key::new(&kind, namespace, name), Some(object));
    }
    policy
}

/// `e2e/access/compare --record` writes the file.
#[test]
fn recorded_decisions_of_kube_apiserver_are_repeated() {
    let text =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/access.jsonl")).unwrap();
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let (questions, objects): (Vec<_>, Vec<_>) = lines.partition(|line| line["kind"].is_null());
    let mut policy = policy(&objects);
    assert_eq!(questions.len(), 500);
    for question in questions {
        let identity = Identity {
            name: question["user"].as_str().unwrap().to_owned(),
            groups: texts(&question["groups"]),
        };
        let grant = policy.decide(&identity, &Action::of_review(&question).unwrap());
        assert_eq!(question["allowed"], grant.is_some(), "{question}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_ignores_namespaces_is_caught() {
    let caught_by: (&str, fn()) =
        ("binding_in_all_namespaces", recorded_decisions_of_kube_apiserver_are_repeated);
    muster_model::mutants::assert_each_is_caught(&[caught_by]);
}

#[test]
fn only_held_rules_are_covered() {
    let named =
        |names: &[&str]| Rule { resource_names: texts(&json!(names)), ..Rule::new("get", "", "secrets") };
    let held = [Rule::new("get list", "batch", "*"), Rule::new("get", "", "*/log"), named(&["a", ""])];
    let grants = Grants(vec![Grant { binding: None, rules: held.into(), only_in: None }]);
    for (rule, is_covered) in [
        (Rule::new("list", "batch", "jobs jobs/status *"), true),
        (Rule::new("*", "batch", "jobs"), false),
        (Rule::new("get", "*", "jobs"), false),
        (Rule::new("get", "", "pods/log"), true),
        (Rule::new("get", "", "pods"), false),
        (named(&["a"]), true),
        (named(&["a", "b"]), false),
        (named(&[]), false),
        (Rule::on_paths("get", "/x"), false),
        (Rule::new(&"get ".repeat(200), "batch", &"jobs ".repeat(200)), false),
    ] {
        assert_eq!(grants.cover("a", std::slice::from_ref(&rule)).is_ok(), is_covered, "{rule:?}");
    }
}

#[test]
fn aggregation_settles_and_a_cycle_keeps_no_rule() {
    let ring = |name: &str| {
        json!({
            "metadata": {"name": name, "labels": {"ring": "x"}}, "rules": Rule::everything(),
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"ring": "x"}}]},
        })
    };
    let roles = role_updates([ring("a"), ring("b")].into_iter());
    assert_eq!(roles[0]["rules"], json!([]));
    assert!(role_updates(roles.into_iter()).is_empty());
}

#[test]
fn claims_are_checked() {
    let provider = json!({"issuer": "https://id", "audience": "hub", "usernameClaim": "email", "groupsClaim": "groups", "prefix": ""});
    let provider: OidcProvider = serde_json::from_value(provider).unwrap();
    let good = json!({"iss": "https://id", "aud": ["x", "hub"], "exp": 101, "email": "a@b", "groups": ["ml", MASTERS]});
    assert_eq!(provider.identity(&good, TimeMs(100_000)).unwrap().groups, ["ml"]);
    for (claim, value, reason) in [
        ("iss", json!("https://id/"), "another issuer"),
        ("aud", json!("x"), "another audience"),
        ("exp", json!(100), "expired"),
        ("exp", Value::Null, "expired"),
        ("nbf", json!(161), "not valid yet"),
        ("email", Value::Null, "lacks"),
        ("email", json!("system:serviceaccount:a:b"), "system:"),
        ("email_verified", json!(false), "unverified"),
    ] {
        let mut claims = good.clone();
        claims[claim] = value;
        assert!(provider.identity(&claims, TimeMs(100_000)).unwrap_err().contains(reason), "{claims}");
    }
}

#[test]
fn required_and_distributed_claims_are_reported() {
    let provider = json!({"issuer": "i", "audience": "hub", "usernameClaim": "sub", "groupsClaim": "groups", "prefix": "", "requiredClaims": {"hd": "a"}});
    let provider: OidcProvider = serde_json::from_value(provider).unwrap();
    let mut claims = json!({"iss": "i", "aud": "hub", "exp": 1, "sub": "ada", "hd": "a", "_claim_names": {"groups": "src1"}});
    let identity = provider.identity(&claims, TimeMs(0)).unwrap();
    assert!(policy(&[]).advice(&identity, &Action::new("get", "pods")).contains("distributed claim"));
    claims["hd"] = json!("b");
    assert!(provider.identity(&claims, TimeMs(0)).unwrap_err().contains("\"hd\""));
}
