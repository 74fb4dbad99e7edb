//! The rules that a list of entries must satisfy before a member starts.

use muster_model::{Backend, Capability, TaintEffect};

use super::{FenceEntry, MemberEntry};

/// Returns the first broken rule, with the path of its field.
pub(super) fn check(members: &[MemberEntry]) -> Result<(), String> {
    if members.is_empty() {
        return Err("members: at least one is needed".to_owned());
    }
    let one_of = |field: String, value: &str, allowed: &[&str]| {
        let found = allowed.contains(&value);
        found.then_some(()).ok_or_else(|| format!("{field}: {value:?} must be one of {}", allowed.join(", ")))
    };
    for (i, member) in members.iter().enumerate() {
        let field = |name: &str| format!("members[{i}].{name}");
        let good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if member.name.is_empty() || member.name.len() > 63 || !member.name.chars().all(good) {
            return Err(format!("{}: must be 1 to 63 lower case letters, digits and '-'", field("name")));
        }
        if members[..i].iter().any(|other| other.name == member.name) {
            return Err(format!("{}: {:?} appears twice", field("name"), member.name));
        }
        let is_cluster = member.is_cluster();
        match &member.price_class {
            Some(class) => one_of(field("priceClass"), class, &["onPrem", "onDemand", "spot"])?,
            None if is_cluster && member.location.is_none() => {}
            None => return Err(format!("{}: needed: onPrem, onDemand or spot", field("priceClass"))),
        }
        if member.location.is_none() && member.price_class.is_some() {
            return Err(format!(
                "{}: needed, such as {{provider: onprem, region: berlin}}",
                field("location")
            ));
        }
        one_of(field("backend"), &member.backend, &Backend::ALL.map(Backend::word))?;
        if is_cluster && !member.nodes.is_empty() {
            return Err(format!(
                "{}: a kubernetes member has the Nodes of its cluster; leave it out",
                field("nodes")
            ));
        }
        if !is_cluster && member.context.is_some() {
            return Err(format!("{}: only a kubernetes member has one; leave it out", field("context")));
        }
        if !is_cluster && member.fence.is_some() {
            return Err(format!("{}: only a kubernetes member needs it; leave it out", field("fence")));
        }
        if !is_cluster && member.dataset_volume.is_some() {
            return Err(format!(
                "{}: only a kubernetes member needs it; leave it out",
                field("datasetVolume")
            ));
        }
        if let Some(volume) = &member.dataset_volume
            && volume.as_object().is_none_or(|sources| sources.len() != 1)
        {
            let shape = "one volume in Pod syntax, without a name, such as {nfs: {server: 10.0.0.9, path: /datasets}}";
            return Err(format!("{}: must be {shape}", field("datasetVolume")));
        }
        if let Some(FenceEntry { address, .. }) = &member.fence
            && address.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().unwrap_or(0) == 0)
        {
            return Err(format!("{}: {address:?} must be HOST:PORT", field("fence.address")));
        }
        member.cache_bytes().and(member.disk_name()).map_err(|reason| field(&reason))?;
        member.check_site().map_err(|reason| field(&reason))?;
        check_uid_range(member).map_err(|rule| format!("{}: {rule}", field("uidRange")))?;
        for (t, taint) in member.taints.iter().enumerate() {
            let effects = TaintEffect::ALL.map(TaintEffect::as_str);
            one_of(field(&format!("taints[{t}].effect")), &taint.effect, &effects)?;
        }
    }
    Ok(())
}

fn check_uid_range(member: &MemberEntry) -> Result<(), &'static str> {
    let shares_one_user = member.has(Capability::Programs) && !member.has(Capability::Isolation);
    match member.uid_range {
        Some(_) if !shares_one_user => Err("only a process member has one; leave it out"),
        Some(range) if !range.is_valid() => Err("first and last must be in order, from 1000 to 2147483647"),
        Some(_) | None => Ok(()),
    }
}
