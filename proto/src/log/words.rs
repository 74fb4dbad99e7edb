//! Durable forms of the basic types: IDs, keys, amounts, locations, labels and selectors.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Capabilities, DocumentHash, DurationMs, Epoch, FileSupport, GpuModel, Key, Kind, Location, MemberName,
    MicroUsd, Principal, Requirement, Resources, Revision, Selector, Taint, TaintEffect, TimeMs, Toleration,
    Uid,
};

use super::FieldError;
use super::durable::{Durable, value};
use super::pb::{self, Operator};

durable_newtypes! {
    TimeMs(u64), DurationMs(u64), Revision(u64), Epoch(u64), MicroUsd(i64), Uid(u128), DocumentHash(u128),
    Capabilities(u64),
    Kind(Arc<str>), MemberName(Arc<str>), Principal(Arc<str>), GpuModel(Arc<str>),
}

durable_enums! {
    TaintEffect { NoSchedule, PreferNoSchedule, NoExecute }
}

durable_structs! {
    Key => Key { kind: kind, namespace: namespace, name: name }
    Resources => Resources { gpu_milli: gpu_milli, cpu_milli: cpu_milli, memory_bytes: memory_bytes }
    Location => Location { provider: provider, region: region, zone: zone }
    Taint => Taint { key: key, value: value, effect: effect }
    Toleration => Toleration { key: key, value: value, effect: effect }
}

/// The default is omitted, so that members with older agents encode as in older versions.
impl Durable for FileSupport {
    type Form = Option<pb::FileSupport>;

    fn form(&self) -> Option<pb::FileSupport> {
        (!self.is_empty()).then(|| pb::FileSupport {
            disk: self.disk.form(),
            pod_copy_mib: self.pod_copy_mib,
            refusal: self.refusal.form(),
            volumes: self.volumes.form(),
        })
    }

    fn read(form: Option<pb::FileSupport>) -> Result<FileSupport, FieldError> {
        let form = form.unwrap_or_default();
        Ok(FileSupport {
            disk: form.disk.into(),
            pod_copy_mib: form.pod_copy_mib,
            refusal: form.refusal.into(),
            volumes: value("volumes", form.volumes)?,
        })
    }
}

impl Durable for BTreeMap<Arc<str>, Arc<str>> {
    type Form = Vec<pb::Label>;

    fn form(&self) -> Vec<pb::Label> {
        self.iter().map(|(key, value)| pb::Label { key: key.form(), value: value.form() }).collect()
    }

    /// Requires sorted, unique keys, so that labels have only one encoding.
    fn read(form: Vec<pb::Label>) -> Result<Self, FieldError> {
        if let Some(i) = (1..form.len()).find(|&i| form[i - 1].key >= form[i].key) {
            let problem = format!("{:?} must not stand after {:?}", form[i].key, form[i - 1].key);
            return Err(FieldError::new(problem).inside(&format!("[{i}]")));
        }
        Ok(form.into_iter().map(|label| (label.key.into(), label.value.into())).collect())
    }
}

impl Durable for Selector {
    type Form = pb::Selector;

    fn form(&self) -> pb::Selector {
        pb::Selector { requirements: self.0.form() }
    }

    fn read(form: pb::Selector) -> Result<Selector, FieldError> {
        value("requirements", form.requirements).map(Selector)
    }
}

impl Durable for Requirement {
    type Form = pb::Requirement;

    fn form(&self) -> pb::Requirement {
        let (key, operator, values) = match self {
            Requirement::In(key, values) => (key, Operator::In, values.form()),
            Requirement::NotIn(key, values) => (key, Operator::NotIn, values.form()),
            Requirement::Exists(key) => (key, Operator::Exists, Vec::new()),
            Requirement::Absent(key) => (key, Operator::Absent, Vec::new()),
            Requirement::Above(key, than) => (key, Operator::Above, vec![than.to_string()]),
            Requirement::Below(key, than) => (key, Operator::Below, vec![than.to_string()]),
            Requirement::Same(key) => (key, Operator::Same, Vec::new()),
            Requirement::SameIfPossible(key) => (key, Operator::SameIfPossible, Vec::new()),
        };
        pb::Requirement { key: key.form(), operator: operator.into(), values }
    }

    fn read(form: pb::Requirement) -> Result<Requirement, FieldError> {
        let operator = Operator::try_from(form.operator);
        let takes_values =
            matches!(operator, Ok(Operator::In | Operator::NotIn | Operator::Above | Operator::Below));
        if !takes_values && !form.values.is_empty() {
            return Err(FieldError::new("must be empty with this operator").inside("values"));
        }
        let key = form.key.into();
        match operator {
            Ok(Operator::In) => Ok(Requirement::In(key, value("values", form.values)?)),
            Ok(Operator::NotIn) => Ok(Requirement::NotIn(key, value("values", form.values)?)),
            Ok(Operator::Exists) => Ok(Requirement::Exists(key)),
            Ok(Operator::Absent) => Ok(Requirement::Absent(key)),
            Ok(Operator::Above) => Ok(Requirement::Above(key, number(&form.values)?)),
            Ok(Operator::Below) => Ok(Requirement::Below(key, number(&form.values)?)),
            Ok(Operator::Same) => Ok(Requirement::Same(key)),
            Ok(Operator::SameIfPossible) => Ok(Requirement::SameIfPossible(key)),
            Ok(Operator::Unspecified) | Err(_) => {
                let problem = format!("{} is not a value of this version", form.operator);
                Err(FieldError::new(problem).inside("operator"))
            }
        }
    }
}

/// The one number that an operator compares with.
fn number(values: &[String]) -> Result<i64, FieldError> {
    let number = if let [value] = values { value.parse().ok() } else { None };
    number.ok_or_else(|| FieldError::new("must be one number with this operator").inside("values"))
}
