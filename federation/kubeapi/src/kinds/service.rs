//! `v1 Service`: headless Services, through which pods find each other. The Service that a template names as its
//! subdomain is sent to the member with the job.
//!
//! Other Services are not supported, because the hub has no pod network.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{Object, Spec};
use serde_json::{Value, json};

use super::at::{At, object_in, objects_in, set_default};
use super::column::{AGE, NAME, NONE, or_none, text, wide};
use super::job::word;
use super::kind::{Reading, StoredKind};
use super::rows::Rows;
use crate::field::FieldError;
use crate::resource::{ALL_VERBS, FieldLabel, NameRule, Origin, Resource};
use crate::validate::names;

/// The `clusterIP` of a headless Service.
const HEADLESS: &str = "None";
const PROTOCOLS: [&str; 3] = ["SCTP", "TCP", "UDP"];
const PORTS: std::ops::RangeInclusive<i64> = 1..=65_535;

pub(super) static KIND: StoredKind = StoredKind {
    resource: Resource {
        group: "",
        version: "v1",
        kind: "Service",
        plural: "services",
        singular: "service",
        short_names: &["svc"],
        categories: &["all"],
        namespaced: true,
        verbs: ALL_VERBS,
        subresources: &[],
        columns: &[
            NAME,
            text("Type", "ClusterIP: the only one that a hub takes."),
            text("Cluster-IP", "None: names stand for the pods themselves."),
            text("External-IP", "Nothing reaches it from outside."),
            text("Port(s)", "Ports that programs listen on, with their protocols."),
            AGE,
            wide("Selector", "Labels of the pods that have names in it."),
        ],
        schema: "io.k8s.api.core.v1.Service",
        origin: Origin::BuiltIn,
        name_rule: NameRule::Dns1035Label,
        field_labels: &[
            FieldLabel::new("spec.clusterIP", "/spec/clusterIP"),
            FieldLabel::new("spec.type", "/spec/type"),
        ],
        default,
        validate,
    },
    read: |_| Ok(Reading::of(Spec::Opaque)),
    show: |_, _, _| {},
    cells,
};

/// Returns the `spec` as JSON, from which a member creates the Service.
pub fn service_data(object: &Object) -> BTreeMap<String, Vec<u8>> {
    let body = object.document.body_text(&object.key.name, &object.meta.uid.to_string());
    let document: Value = serde_json::from_str(&format!("{{{body}}}")).unwrap_or_default();
    BTreeMap::from([("spec".to_owned(), document["spec"].to_string().into_bytes())])
}

/// Applies Kubernetes' defaults to a Service.
fn default(object: &mut Value) {
    let Some(spec) = object.as_object_mut().and_then(|top| object_in(top, "spec")) else { return };
    set_default(spec, "type", "ClusterIP");
    set_default(spec, "sessionAffinity", "None");
    set_default(spec, "internalTrafficPolicy", "Cluster");
    for port in objects_in(spec, "ports") {
        set_default(port, "protocol", "TCP");
        let number = port.get("port").cloned().unwrap_or_default();
        set_default(port, "targetPort", number);
    }
}

fn validate(object: &Value, _old: Option<&Value>) -> Vec<FieldError> {
    let root = At::root(object, "");
    let spec = root.field("spec");
    let mut errors = Vec::new();
    word(&spec.field("type"), &["ClusterIP"], &mut errors);
    let address = spec.field("clusterIP");
    if address.text() != HEADLESS {
        errors.push(address.invalid(
            "must be None: pods find each other by a headless Service; one with an address belongs on the cluster itself",
        ));
    }
    word(&spec.field("sessionAffinity"), &["ClientIP", "None"], &mut errors);
    for (key, value) in spec.field("selector").entries() {
        let broken = names::qualified_name(key).into_iter().chain(names::label_value(value.text()));
        errors.extend(broken.map(|rule| value.invalid(rule)));
    }
    ports(&spec.field("ports"), &mut errors);
    errors
}

fn ports(ports: &At<'_>, errors: &mut Vec<FieldError>) {
    let needs_names = ports.items().count() > 1;
    let mut seen = BTreeSet::new();
    for port in ports.items() {
        let (name, number) = (port.field("name"), port.field("port"));
        match name.some_text() {
            None if needs_names => errors.push(name.required("")),
            None => {}
            Some(text) => {
                errors.extend(names::dns_label(text).into_iter().map(|rule| name.invalid(rule)));
                if !seen.insert(text) {
                    errors.push(FieldError::duplicate(name.path.clone(), name.value));
                }
            }
        }
        if !number.int().is_some_and(|number| PORTS.contains(&number)) {
            errors.push(number.invalid("must be between 1 and 65535, inclusive"));
        }
        word(&port.field("protocol"), &PROTOCOLS, errors);
    }
}

fn cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let mut texts = rows.texts(object, |body| vec![port_list(body), selector(body)]).into_iter();
    let (ports, selector) = (texts.next().unwrap_or_default(), texts.next().unwrap_or_default());
    vec![
        json!(&*object.key.name),
        json!("ClusterIP"),
        json!(HEADLESS),
        json!(NONE),
        or_none(&ports),
        rows.age(object),
        or_none(&selector),
    ]
}

/// Formats the ports as `80/TCP,9000/UDP`.
fn port_list(body: &Value) -> String {
    let ports = body["spec"]["ports"].as_array().into_iter().flatten();
    let shown = ports.map(|port| format!("{}/{}", port["port"], port["protocol"].as_str().unwrap_or("TCP")));
    shown.collect::<Vec<_>>().join(",")
}

/// Formats the selector as `a=b,c=d`.
fn selector(body: &Value) -> String {
    let labels = body["spec"]["selector"].as_object().into_iter().flatten();
    let shown = labels.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
    shown.collect::<Vec<_>>().join(",")
}
