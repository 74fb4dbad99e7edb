//! The routes by which users compare and repeat their runs (decision 0162).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use http::Method;
use muster_api::routes;
use muster_files::PackKey;
use muster_kubeapi::access::Action;
use muster_model::{Kind, kinds};
use muster_views::provenance;
use muster_views::run_history::{Scene, Search};

use super::console::listing;
use super::files::{curves, outputs};
use crate::api::access::authz;
use crate::api::access::permit::Need;
use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::{self, Answered};
use crate::clock::now;

/// Metrics that take longer to read are reported as pending.
const STORE_PATIENCE: Duration = Duration::from_secs(2);

/// One of these endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunsVerb {
    History,
    Comparison,
    Provenance { namespace: String, name: String },
}

impl RunsVerb {
    /// Returns the endpoint at a path below `/muster/v1`, and its method.
    pub fn route(parts: &[&str]) -> Option<(RunsVerb, Method)> {
        Some(match *parts {
            ["run-history"] => (RunsVerb::History, Method::GET),
            ["curves"] => (RunsVerb::Comparison, Method::GET),
            ["namespaces", namespace, "jobs", name, "provenance"] => {
                (RunsVerb::Provenance { namespace: namespace.to_owned(), name: name.to_owned() }, Method::GET)
            }
            _ => return None,
        })
    }

    /// The handlers check the rights that depend on the jobs' namespaces and kinds.
    pub fn need(&self) -> Need {
        match self {
            RunsVerb::History => Need::Filtered(Action::new("list", kinds::JOB)),
            RunsVerb::Comparison => Need::Login(outputs::right("")),
            RunsVerb::Provenance { namespace, name } => {
                Need::Login(right_to_job(kinds::JOB, namespace, name))
            }
        }
    }

    pub async fn answer(&self, call: &Call) -> Answered {
        match self {
            RunsVerb::History => Box::pin(history(call)).await,
            RunsVerb::Comparison => Box::pin(curves::compare(call)).await,
            RunsVerb::Provenance { namespace, name } => {
                Box::pin(show_provenance(call, namespace, name)).await
            }
        }
    }
}

fn right_to_job(kind: &str, namespace: &str, name: &str) -> Action {
    Action::new("get", kind).within(namespace).named(name)
}

async fn show_provenance(call: &Call, namespace: &str, name: &str) -> Answered {
    let state = call.newest().await?;
    let found = outputs::newest_job(call, &state, namespace, name);
    let right =
        right_to_job(found.as_ref().map_or(kinds::JOB, |(job, _)| job.kind.as_str()), namespace, name);
    if !authz::has(call, &right) {
        // A refusal that named the stored kind would tell a stranger that the job exists.
        authz::require(call, &right_to_job(kinds::JOB, namespace, name))?;
        authz::require(call, &right)?;
    }
    let (job, uid) = found?;
    respond::answer(&routes::PROVENANCE, &provenance::of_job(&state, &job, uid))
}

async fn history(call: &Call) -> Answered {
    let search = Arc::new(Search::of(query::of(call)?)?);
    let state = call.newest().await?;
    let visible = listing::visibility(call).within(search.namespace());
    let namespaces =
        state.list(&Kind::new(kinds::NAMESPACE), None, None).map(|object| Arc::clone(&object.key.name));
    let asked = namespaces.filter(|name| search.namespace().is_none_or(|only| *only == **name));
    let readable = BTreeSet::from_iter(asked.filter(|name| authz::has(call, &outputs::right(name))));
    let scene = Arc::new(Scene { state, visible, readable, now: now() });
    let scan = || async {
        let readings = call.api.uploads.curves.readings().await;
        let search = Arc::clone(&search);
        let scene = Arc::clone(&scene);
        call.api.scans.run(move || search.run(&scene, &readings)).await
    };
    let mut found = scan().await?;
    if !found.unread.is_empty() {
        let _is_pending = tokio::time::timeout(STORE_PATIENCE, read_trees(call, found.unread)).await;
        found = scan().await?;
    }
    respond::answer(&routes::RUN_HISTORY, &found.history)
}

async fn read_trees(call: &Call, roots: Vec<PackKey>) {
    for root in roots {
        // The cache remembers a failure, and the answer then has a warning.
        let _ = Arc::clone(&call.api.uploads.curves).read(root).await;
    }
}
