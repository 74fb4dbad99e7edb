//! `muster export`: prints the configuration as manifests, and names what they cannot carry.

use std::collections::BTreeSet;

use muster_api::routes;
use serde_json::Value;

use super::classes::SHARED;
use super::objects::{Id, Objects, items};
use super::{fields, read};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::output::to_yaml;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::kinds::Kinds;

/// Prints nothing unless all was read, because `--prune` would delete what a partial export lacks.
pub async fn run(hub: HubArgs) -> anyhow::Result<Exit> {
    let api = hub.api()?;
    let kinds = Kinds::ask(&api).await?;
    let stored = read::stored(&api, &kinds).await.map_err(|failure| failure.about("nothing was exported"))?;
    let mut text = String::new();
    for (_, object) in stored.configuration() {
        text += "---\n";
        text += &to_yaml(&fields::exported(object))?;
    }
    screen::print(&text)?;

    for omission in omissions(&api, &kinds, &stored).await {
        screen::warn(&format!("muster: not exported: {}", screen::harmless(&omission)));
    }
    for (id, notifier) in stored.of_kind("Notifier") {
        if notifier["spec"]["format"] == "Slack" && notifier["spec"]["url"].is_string() {
            let advice = "before you commit it, move it to the key url of a Secret";
            screen::warn(&format!("muster: warning: the webhook of {id} works like a password; {advice}"));
        }
    }
    Ok(Exit::Done)
}

async fn omissions(api: &Api, kinds: &Kinds, stored: &Objects) -> Vec<String> {
    let mut all =
        vec!["credentials, keys, and the settings in the files of replicas, agents and gateways".to_owned()];
    all.extend(stored.configuration().filter_map(|(id, object)| omitted_part(id, object)));
    // A user who may read the configuration need not have the right to these.
    for (subject, found) in [
        ("work and data", work(api, kinds, stored).await),
        ("disabled users", disabled_users(api).await),
        ("quarantines", quarantines(api).await),
        ("stop of chaos", chaos_stop(api).await),
    ] {
        all.extend(
            found
                .unwrap_or_else(|failure| vec![format!("any {subject}, which could not be read: {failure}")]),
        );
    }
    all
}

fn omitted_part(id: &Id, object: &Value) -> Option<String> {
    let (name, status) = (&id.name, &object["status"]);
    match id.kind.as_str() {
        "Cluster" if items(&status["drainedBy"]).next().is_some() => {
            Some(format!("the drain of {id}; `muster cluster drain {name}` repeats it"))
        }
        "GameDay" if !status["approval"].is_null() => {
            Some(format!("the approval of {id}; `muster gameday approve {name}` repeats it"))
        }
        "PriceBook" if object["spec"]["feed"].is_object() => {
            Some(format!("the prices of {id}, which has a feed; keep prices of your own in another book"))
        }
        _ => None,
    }
}

async fn work(api: &Api, kinds: &Kinds, stored: &Objects) -> Result<Vec<String>, Failure> {
    let mut found = BTreeSet::new();
    for kind in read::work_kinds(kinds) {
        if read::has_any(api, kind, None).await? {
            found.insert(kind.plural.as_str());
        }
    }
    for kind in SHARED {
        if stored.of_kind(kind).any(|(id, object)| !stored.is_configuration(id, object)) {
            found.insert(kinds.named(kind)?.plural.as_str());
        }
    }
    if found.is_empty() {
        return Ok(Vec::new());
    }
    Ok(vec![format!("the teams' {}; `muster backup` saves them", Vec::from_iter(found).join(", "))])
}

async fn disabled_users(api: &Api) -> Result<Vec<String>, Failure> {
    let list = api.call(&routes::CREDENTIALS).ask().await?;
    let users = list.disabled.iter();
    Ok(users
        .map(|user| format!("that {user} is disabled; `muster user disable {user}` repeats it"))
        .collect())
}

async fn quarantines(api: &Api) -> Result<Vec<String>, Failure> {
    let list = api.call(&routes::NODE_HEALTH).ask().await?;
    let closed = list.nodes.iter().filter(|node| node.quarantine.is_some());
    let advice = "`muster node quarantine` repeats it";
    Ok(closed
        .map(|node| format!("the quarantine of Node {} on {}; {advice}", node.name, node.cluster))
        .collect())
}

async fn chaos_stop(api: &Api) -> Result<Vec<String>, Failure> {
    let list = api.call(&routes::FAULTS).ask().await?;
    Ok(Vec::from_iter(list.stopped.then(|| "the stop of chaos; `muster chaos stop` repeats it".to_owned())))
}
