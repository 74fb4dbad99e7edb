//! Routes Muster's own endpoints. `muster_api::routes` describes them, and `needs` has the right that each requires.

use std::sync::LazyLock;

use bytes::Bytes;
use http::Method;
use muster_api::common::SuccessStatus;
use muster_api::members::{JoinToken, JoinTokenRequest};
use muster_api::routes;
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::names;
use muster_model::{
    Command, Document, DurationMs, JoinTokenSpec, Key, MemberName, Put, PutMode, Spec, kinds,
};

use super::chaos::{self, ChaosVerb};
use super::console::{self, ConsoleVerb};
use super::files::{self, FilesVerb, ResultsVerb, usage};
use super::gpu_use::{self, UseVerb};
use super::idle::{self, IdleVerb};
use super::models::{self, ModelVerb};
use super::node_health::{self, NodeVerb};
use super::pipelines::{self, PipelineVerb};
use super::replica_set::{self, SetVerb};
use super::replicas::{all_replicas, own_replica};
use super::runs::RunsVerb;
use super::{
    audit, backups, burst, datasets, declare_lost, event_history, fleet, gateway_callers, gateways, history,
    kubeflow, member_tasks, plans, queues, sealing, supplies, tokens, upgrades,
};
use crate::api::http::call::{Call, parsed};
use crate::api::http::respond::{self, Answered};
use crate::api::storage::imports;
use crate::api::users::endpoints::{self, UserVerb};
use crate::api::users::gateway_renewal;
use crate::api::users::sessions::{self, SessionVerb};
use crate::clock::now;
use crate::hub::put;
use crate::identity::pki::ca_pin;
use crate::random::{random_uid, secret, token_hash};

/// Default and maximum lifetime of a join token.
const TOKEN_TTL_S: u64 = 300;
const TOKEN_TTL_MAX_S: u64 = 24 * 3600;

static OPENAPI: LazyLock<Bytes> = LazyLock::new(|| muster_api::openapi().to_string().into());

/// One of our own endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verb {
    /// The OpenAPI document of these endpoints.
    OpenApi,
    /// Many requests to objects.
    Batch,
    /// Review jobs of a namespace.
    Review(String),
    /// Explain a job.
    Why(String, String),
    /// Uploads and stored trees.
    Files(FilesVerb),
    /// List what uses a namespace's quota in the store.
    StoreUse(String),
    /// Outputs, checkpoints and curves.
    Results(ResultsVerb),
    /// The history of runs, their comparison and their provenance.
    Runs(RunsVerb),
    /// Record the listing of a team's bucket.
    Import(String),
    /// Bring a dataset to a member.
    Prefetch(String, String),
    /// Models, their versions and their aliases.
    Models(ModelVerb),
    /// Runs of pipelines.
    Pipelines(PipelineVerb),
    /// A path of Kubeflow Pipelines' own API.
    Kubeflow(Vec<String>),
    /// Status of all replicas.
    Replicas,
    /// Status of this replica.
    Replica,
    /// Changes of the replicas.
    ReplicaSet(SetVerb),
    /// Progress of an upgrade.
    Upgrade,
    /// Enable the features of a new version.
    FinishUpgrade,
    /// The whole state, as a file.
    Backup,
    /// Make a join token.
    JoinToken,
    /// Credentials and users.
    Users(UserVerb),
    /// Explain a burst pool.
    BurstWhy(String),
    /// Remove members of a burst pool.
    BurstDestroy(String),
    /// Let a burst pool buy again.
    BurstResume(String),
    /// Refuse a member's certificates.
    Revoke(String),
    /// Delete what Muster made on a member.
    Clean(String),
    /// Describe a member's NodePools.
    DiscoverPools(String),
    /// Declare a member's attempts dead.
    DeclareLost(String),
    /// Declare one job's attempt dead.
    DeclareJobLost(String, String),
    /// Take a gateway's report.
    GatewayReport(String),
    /// Check a gateway's callers.
    GatewayCallers(String),
    /// Take a gateway's counts of tokens.
    GatewayTokens(String),
    /// Renew a gateway's certificate.
    GatewayRenewal(String),
    /// Take the dates of a gateway's certificate for callers.
    GatewayTls(String),
    /// List all that expires or fills.
    Supplies,
    /// Report the tokens of language models.
    Tokens,
    /// List waiting jobs.
    Queue,
    /// List quota trees.
    Quotas,
    /// Show running jobs by member.
    Top,
    /// Count Jobs by status.
    JobCounts,
    /// The effects of a PriceBook on jobs and members.
    PriceReview,
    /// Report the cost of attempts.
    Cost,
    /// Export the fleet and past jobs.
    Past,
    /// List events from history.
    Events,
    /// List audit records.
    Audit,
    /// Verify the history of all replicas.
    AuditVerify,
    /// Verify the history of this replica.
    AuditCheck,
    /// Segments of a stream of history.
    Segments(String),
    /// One history segment.
    Segment(String, String),
    /// Faults and game days.
    Chaos(ChaosVerb),
    /// Keys and certificates.
    Sealing(sealing::Verb),
    /// The use of GPUs.
    Use(UseVerb),
    /// Idle jobs.
    Idle(IdleVerb),
    /// The health of Nodes.
    Node(NodeVerb),
    /// The console's views.
    Console(ConsoleVerb),
    /// The console's login.
    Session(SessionVerb),
}

/// The endpoint at a path, if it is one of ours.
///
/// # Errors
/// 405 for another method.
pub fn route(method: &Method, path: &str) -> Option<Result<Verb, Status>> {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let own = |text: &&str| (*text).to_owned();
    let (verb, wanted) = match parts.as_slice() {
        ["apis", "muster.sh", "v1alpha1", "namespaces", namespace, "placementreviews"] => {
            (Verb::Review(own(namespace)), Method::POST)
        }
        ["muster", "v1", "namespaces", namespace, "jobs", name, "why"] => {
            (Verb::Why(own(namespace), own(name)), Method::GET)
        }
        ["muster", "v1", "namespaces", namespace, "jobs", name, "declare-lost"] => {
            (Verb::DeclareJobLost(own(namespace), own(name)), Method::POST)
        }
        ["muster", "v1", "namespaces", namespace, "datasets", name, "prefetch"] => {
            (Verb::Prefetch(own(namespace), own(name)), Method::POST)
        }
        ["muster", "v1", "namespaces", namespace, "imports"] => (Verb::Import(own(namespace)), Method::POST),
        ["muster", "v1", "namespaces", namespace, "trees"] => (Verb::StoreUse(own(namespace)), Method::GET),
        ["muster", "v1", "batch"] => (Verb::Batch, Method::POST),
        ["muster", "v1", "openapi"] => (Verb::OpenApi, Method::GET),
        ["muster", "v1", "replicas"] => (Verb::Replicas, Method::GET),
        ["muster", "v1", "replica"] => (Verb::Replica, Method::GET),
        ["muster", "v1", "upgrade"] => (Verb::Upgrade, Method::GET),
        ["muster", "v1", "upgrade", "finish"] => (Verb::FinishUpgrade, Method::POST),
        ["muster", "v1", "backup"] => (Verb::Backup, Method::GET),
        ["muster", "v1", "jointokens"] => (Verb::JoinToken, Method::POST),
        ["muster", "v1", "burstpools", name, "why"] => (Verb::BurstWhy(own(name)), Method::GET),
        ["muster", "v1", "burstpools", name, "destroy"] => (Verb::BurstDestroy(own(name)), Method::POST),
        ["muster", "v1", "burstpools", name, "resume"] => (Verb::BurstResume(own(name)), Method::POST),
        ["muster", "v1", "clusters", name, "clean"] => (Verb::Clean(own(name)), Method::POST),
        ["muster", "v1", "clusters", name, "pools"] => (Verb::DiscoverPools(own(name)), Method::GET),
        ["muster", "v1", "clusters", name, "revoke"] => (Verb::Revoke(own(name)), Method::POST),
        ["muster", "v1", "clusters", name, "declare-lost"] => (Verb::DeclareLost(own(name)), Method::POST),
        ["muster", "v1", "gateways", name, "report"] => (Verb::GatewayReport(own(name)), Method::POST),
        ["muster", "v1", "gateways", name, "callers"] => (Verb::GatewayCallers(own(name)), Method::POST),
        ["muster", "v1", "queue"] => (Verb::Queue, Method::GET),
        ["muster", "v1", "quotas"] => (Verb::Quotas, Method::GET),
        ["muster", "v1", "top"] => (Verb::Top, Method::GET),
        ["muster", "v1", "job-counts"] => (Verb::JobCounts, Method::GET),
        ["muster", "v1", "prices", "review"] => (Verb::PriceReview, Method::POST),
        ["muster", "v1", "gateways", name, "tokens"] => (Verb::GatewayTokens(own(name)), Method::POST),
        ["muster", "v1", "gateways", name, "certificate"] => (Verb::GatewayRenewal(own(name)), Method::POST),
        ["muster", "v1", "gateways", name, "tls"] => (Verb::GatewayTls(own(name)), Method::POST),
        ["muster", "v1", "supplies"] => (Verb::Supplies, Method::GET),
        ["muster", "v1", "tokens"] => (Verb::Tokens, Method::GET),
        ["muster", "v1", "cost"] => (Verb::Cost, Method::GET),
        ["muster", "v1", "past"] => (Verb::Past, Method::GET),
        ["muster", "v1", "events"] => (Verb::Events, Method::GET),
        ["muster", "v1", "audit"] => (Verb::Audit, Method::GET),
        ["muster", "v1", "audit", "verify"] => (Verb::AuditVerify, Method::GET),
        ["muster", "v1", "audit", "check"] => (Verb::AuditCheck, Method::GET),
        ["muster", "v1", "history", stream] => (Verb::Segments(own(stream)), Method::GET),
        ["muster", "v1", "history", stream, segment] => {
            (Verb::Segment(own(stream), own(segment)), Method::GET)
        }
        ["apis", "v2beta1", rest @ ..] => (Verb::Kubeflow(rest.iter().map(own).collect()), method.clone()),
        ["muster", "v1", rest @ ..] => of_other_modules(method, rest)?,
        _ => return None,
    };
    Some(if *method == wanted { Ok(verb) } else { Err(Status::method_not_allowed()) })
}

/// Asks the modules that route their own endpoints.
fn of_other_modules(method: &Method, rest: &[&str]) -> Option<(Verb, Method)> {
    fn as_verb<T>(found: Option<(T, Method)>, wrap: fn(T) -> Verb) -> Option<(Verb, Method)> {
        found.map(|(verb, wanted)| (wrap(verb), wanted))
    }
    as_verb(sealing::route(rest), Verb::Sealing)
        .or_else(|| as_verb(endpoints::route(method, rest), Verb::Users))
        .or_else(|| as_verb(sessions::route(method, rest), Verb::Session))
        .or_else(|| as_verb(replica_set::route(rest), Verb::ReplicaSet))
        .or_else(|| as_verb(files::route(method, rest), Verb::Files))
        .or_else(|| as_verb(ResultsVerb::route(rest), Verb::Results))
        .or_else(|| as_verb(RunsVerb::route(rest), Verb::Runs))
        .or_else(|| as_verb(models::route(method, rest), Verb::Models))
        .or_else(|| as_verb(pipelines::route(rest), Verb::Pipelines))
        .or_else(|| as_verb(chaos::route(method, rest), Verb::Chaos))
        .or_else(|| as_verb(gpu_use::route(rest), Verb::Use))
        .or_else(|| as_verb(idle::route(rest), Verb::Idle))
        .or_else(|| as_verb(node_health::route(rest), Verb::Node))
        .or_else(|| as_verb(console::route(rest), Verb::Console))
}

/// Answers one of our own endpoints.
///
/// # Errors
/// Depends on the endpoint.
pub async fn answer(call: &Call, verb: Verb, body: Bytes) -> Answered {
    match verb {
        Verb::Batch => unreachable!("the router serves batches itself"),
        Verb::OpenApi => Ok(respond::json_bytes(routes::OPENAPI.status, OPENAPI.clone())),
        Verb::Review(namespace) => plans::review(call, &namespace, &body).await,
        Verb::Why(namespace, name) => plans::why(call, &namespace, &name).await,
        Verb::Files(verb) => Box::pin(files::answer_user(call, &verb, body)).await,
        Verb::StoreUse(namespace) => Box::pin(usage::list(call, &namespace)).await,
        Verb::Runs(verb) => verb.answer(call).await,
        Verb::Results(verb) => verb.answer(call).await,
        Verb::Import(namespace) => Box::pin(imports::import(call, &namespace, &body)).await,
        Verb::Prefetch(namespace, name) => Box::pin(datasets::prefetch(call, &namespace, &name, &body)).await,
        Verb::Models(verb) => Box::pin(models::answer(call, verb, &body)).await,
        Verb::Pipelines(verb) => Box::pin(pipelines::answer(call, verb, &body)).await,
        Verb::Kubeflow(path) => Box::pin(kubeflow::answer(call, &path, &body)).await,
        Verb::BurstWhy(name) => burst::why(call, &name).await,
        Verb::BurstDestroy(name) => burst::destroy(call, &name, &body).await,
        Verb::BurstResume(name) => burst::resume(call, &name).await,
        Verb::Chaos(verb) => Box::pin(chaos::answer(call, verb, &body)).await,
        Verb::Replicas => respond::answer(&routes::REPLICAS, &all_replicas(call).await),
        Verb::Replica => respond::answer(&routes::REPLICA, &own_replica(call)),
        Verb::ReplicaSet(verb) => Box::pin(replica_set::answer(call, verb, &body)).await,
        Verb::Upgrade => respond::answer(&routes::UPGRADE, &upgrades::status(call).await),
        Verb::FinishUpgrade => respond::answer(&routes::FINISH_UPGRADE, &upgrades::finish(call).await?),
        Verb::Backup => Box::pin(backups::answer(call)).await,
        Verb::JoinToken => join_token(call, &body).await,
        Verb::Users(verb) => Box::pin(endpoints::answer(call, verb, &body)).await,
        Verb::Sealing(verb) => Box::pin(sealing::answer(call, verb, body)).await,
        Verb::Use(verb) => Box::pin(gpu_use::answer(call, verb, &body)).await,
        Verb::Node(verb) => Box::pin(node_health::answer(call, verb, &body)).await,
        Verb::Idle(verb) => Box::pin(idle::answer(call, verb, &body)).await,
        Verb::Console(verb) => Box::pin(console::answer(call, verb, &body)).await,
        Verb::Session(verb) => Box::pin(sessions::answer(call, verb, &body)).await,
        Verb::Clean(name) => Box::pin(member_tasks::clean(call, MemberName::new(name), &body)).await,
        Verb::DiscoverPools(name) => {
            Box::pin(member_tasks::discover(call, MemberName::new(name), &body)).await
        }
        Verb::Revoke(name) => revoke(call, MemberName::new(name)).await,
        Verb::DeclareLost(name) => declare_lost::declare_member(call, MemberName::new(name)).await,
        Verb::DeclareJobLost(namespace, name) => declare_lost::declare_job(call, &namespace, &name).await,
        Verb::GatewayReport(name) => Box::pin(gateways::report(call, &name, &body)).await,
        Verb::GatewayCallers(_) => Box::pin(gateway_callers::review(call, &body)).await,
        Verb::GatewayTokens(name) => Box::pin(tokens::count(call, &name, &body)).await,
        Verb::GatewayRenewal(_) => Box::pin(gateway_renewal::renew(call, &body)).await,
        Verb::GatewayTls(name) => Box::pin(supplies::note_gateway_tls(call, &name, &body)).await,
        Verb::Supplies => Box::pin(supplies::list(call)).await,
        Verb::Tokens => Box::pin(tokens::report(call)).await,
        Verb::Queue => fleet::queue(call).await,
        Verb::Quotas => queues::trees(call).await,
        Verb::Top => fleet::top(call).await,
        Verb::JobCounts => fleet::job_counts(call).await,
        Verb::PriceReview => crate::api::own::prices::review(call, &body).await,
        Verb::Cost => history::cost(call).await,
        Verb::Past => Box::pin(super::past::answer(call)).await,
        Verb::Events => event_history::events(call).await,
        Verb::Audit => audit::search(call).await,
        Verb::AuditVerify => history::verify(call).await,
        Verb::AuditCheck => history::check(call).await,
        Verb::Segments(stream) => history::segments(call, &stream).await,
        Verb::Segment(stream, segment) => history::segment(call, &stream, &segment).await,
    }
}

async fn join_token(call: &Call, body: &[u8]) -> Answered {
    let request: JoinTokenRequest = parsed(body)?;
    let broken = names::dns_subdomain(&request.name);
    if !broken.is_empty() || request.name.len() > names::LABEL_MAX {
        let rule = broken.first().map_or("must be at most 63 characters", String::as_str);
        return Err(Status::bad_request(format!("name: {rule}")));
    }
    let ttl_s = request.ttl_seconds.unwrap_or(TOKEN_TTL_S);
    if ttl_s == 0 || ttl_s > TOKEN_TTL_MAX_S {
        return Err(Status::bad_request(format!("ttlSeconds: must be 1 to {TOKEN_TTL_MAX_S}")));
    }
    let secret = secret();
    let expires = now().plus(DurationMs::from_secs(ttl_s));
    let spec = JoinTokenSpec { hash: token_hash(&secret), member: MemberName::new(request.name), expires };
    let key = Key::new(kinds::JOIN_TOKEN, "", &format!("{:032x}", spec.hash.0));
    let put = put(key, PutMode::Create { uid: random_uid() }, Document::default(), call.user.principal());
    call.commit(Command::Put(Box::new(Put { spec: Spec::JoinToken(spec), ..put }))).await?;
    let answer = JoinToken {
        token: secret,
        ca_pin: ca_pin(call.api.certificates.authority().certificate()),
        url: call.api.join_url.clone(),
        expires_at: expires.to_string(),
    };
    respond::answer(&routes::CREATE_JOIN_TOKEN, &answer)
}

async fn revoke(call: &Call, member: MemberName) -> Answered {
    call.commit(Command::Revoke { member, principal: call.user.principal() }).await?;
    respond::answer(&routes::REVOKE_MEMBER, &SuccessStatus::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_paths_clash_with_nothing_served() {
        let registry = muster_kubeapi::kinds::registry();
        for (method, path, want) in [
            (
                Method::POST,
                "/apis/muster.sh/v1alpha1/namespaces/a/placementreviews",
                Verb::Review("a".to_owned()),
            ),
            (Method::GET, "/muster/v1/namespaces/a/jobs/b/why", Verb::Why("a".to_owned(), "b".to_owned())),
            (Method::GET, "/muster/v1/replicas", Verb::Replicas),
            (Method::POST, "/muster/v1/clusters/c/declare-lost", Verb::DeclareLost("c".to_owned())),
            (Method::GET, "/muster/v1/faults", Verb::Chaos(ChaosVerb::List)),
            (Method::POST, "/muster/v1/faults", Verb::Chaos(ChaosVerb::Inject)),
            (Method::GET, "/muster/v1/gamedays/d/plan", Verb::Chaos(ChaosVerb::Plan("d".to_owned()))),
        ] {
            assert_eq!(route(&method, path), Some(Ok(want)), "{path}");
            let served = muster_kubeapi::path::route(&registry, &method, path, "");
            assert!(matches!(served, Err(_) | Ok(muster_kubeapi::path::Route::Other)), "{path}");
        }
        assert_eq!(route(&Method::GET, "/api/v1/pods"), None);
        assert_eq!(
            route(&Method::GET, "/muster/v1/jointokens").map(|found| found.map_err(|s| s.code)),
            Some(Err(405))
        );
    }
}
