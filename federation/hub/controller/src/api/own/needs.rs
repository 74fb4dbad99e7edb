//! The right that each of Muster's own endpoints needs. `docs/operate/access.md` has the same table for users.

use muster_api::routes;
use muster_kubeapi::access::Action;
use muster_model::kinds::{
    BURST_POOL, CLUSTER, CLUSTER_QUEUE, CREDENTIAL, DATASET, EVENT, FAULT, GAME_DAY, GATEWAY, JOB, PRICE_BOOK,
};

use super::chaos::ChaosVerb;
use super::files::{outputs, usage};
use super::replica_set::SetVerb;
use super::verbs::Verb;
use super::{console, gpu_use, idle};
use crate::api::access::permit::Need;
use crate::api::storage::imports;
use crate::api::users::endpoints::UserVerb;
use crate::api::users::sessions;

pub fn of(verb: &Verb) -> Need {
    Need::Right(match verb {
        // Each request in a batch needs its own right.
        Verb::Batch => return Need::Login(Action::on_path("post", routes::BATCH.path)),
        Verb::OpenApi => return Need::Login(Action::on_path("get", routes::OPENAPI.path)),
        Verb::Queue | Verb::Top => return Need::Filtered(Action::new("list", JOB)),
        Verb::Use(verb) => return gpu_use::need(verb),
        Verb::Node(verb) => super::node_health::right(verb),
        Verb::Idle(verb) => return idle::need(verb),
        Verb::Console(verb) => return console::need(verb),
        Verb::Session(verb) => return sessions::need(verb),
        Verb::JobCounts => return Need::Login(Action::new("list", JOB)),
        Verb::Cost | Verb::Tokens => return Need::Filtered(Action::new("cost", JOB)),
        Verb::Events => return Need::Filtered(Action::new("list", EVENT)),
        Verb::Audit => return Need::Filtered(Action::new("audit", JOB)),
        Verb::Replicas
        | Verb::Replica
        | Verb::Supplies
        | Verb::Upgrade
        | Verb::ReplicaSet(SetVerb::Show | SetVerb::Backlog) => {
            return Need::Diagnosis(Action::new("list", "replicas.muster.sh"));
        }
        // A new replica gets the hub's keys.
        Verb::ReplicaSet(_) => Action::everything(),
        Verb::Files(verb) => match verb.right_to_outputs() {
            Some(right) => right,
            None => return Need::Login(verb.right_to_upload()),
        },
        Verb::StoreUse(namespace) => usage::right(namespace),
        Verb::Results(verb) => outputs::right(&verb.namespace),
        Verb::Runs(verb) => return verb.need(),
        Verb::Models(verb) => return super::models::need(verb),
        Verb::Pipelines(verb) => return super::pipelines::need(verb),
        // The body or an id names the namespace, so the handler checks the right.
        Verb::Kubeflow(_) => return Need::Login(Action::on_path("get", super::kubeflow::PREFIX)),
        Verb::Import(namespace) => imports::right(namespace),
        Verb::Prefetch(namespace, name) => Action::new("update", DATASET).within(namespace).named(name),
        Verb::Review(namespace) => Action::new("plan", JOB).within(namespace),
        Verb::Why(namespace, name) => Action::new("why", JOB).within(namespace).named(name),
        Verb::Past => Action::new("list", CLUSTER),
        Verb::Quotas => Action::new("list", CLUSTER_QUEUE),
        Verb::Backup => Action::new("create", "backups.muster.sh"),
        Verb::JoinToken => Action::new("join", CLUSTER),
        Verb::Clean(name) => Action::new("delete", CLUSTER).named(name),
        Verb::DiscoverPools(_) => Action::new("create", muster_model::kinds::BURST_POOL),
        Verb::Revoke(name) => Action::new("revoke", CLUSTER).named(name),
        Verb::DeclareLost(name) => Action::new("declare-lost", CLUSTER).named(name),
        // It frees a member's GPUs while pods may still use them, so the job's owner cannot decide it.
        Verb::DeclareJobLost(..) => Action::new("declare-lost", CLUSTER),
        Verb::BurstWhy(name) => Action::new("get", BURST_POOL).named(name),
        Verb::BurstDestroy(name) | Verb::BurstResume(name) => Action::new("burst", BURST_POOL).named(name),
        Verb::GatewayReport(name) | Verb::GatewayCallers(name) | Verb::GatewayTokens(name) => {
            Action::new("serve", GATEWAY).named(name)
        }
        Verb::GatewayRenewal(name) | Verb::GatewayTls(name) => Action::new("serve", GATEWAY).named(name),
        Verb::PriceReview => Action::new("update", PRICE_BOOK),
        Verb::AuditVerify | Verb::AuditCheck => Action::new("audit", "*.*"),
        Verb::Chaos(verb) => of_chaos(verb),
        // A key can do less than the credential that asks for it, and users see and revoke only their own.
        Verb::Users(verb @ (UserVerb::Key | UserVerb::OwnKeys | UserVerb::RevokeKey)) => {
            return Need::Login(of_users(verb));
        }
        Verb::Users(verb) => of_users(verb),
        Verb::FinishUpgrade | Verb::Sealing(_) | Verb::Segments(_) | Verb::Segment(..) => {
            Action::everything()
        }
    })
}

fn of_chaos(verb: &ChaosVerb) -> Action {
    match verb {
        ChaosVerb::List | ChaosVerb::Orders(_) => Action::new("list", FAULT),
        ChaosVerb::Inject
        | ChaosVerb::Abort(_)
        | ChaosVerb::AbortAll
        | ChaosVerb::Stop
        | ChaosVerb::Resume => Action::new("chaos", FAULT),
        ChaosVerb::Drain(name, _) => Action::new("drain", CLUSTER).named(name),
        ChaosVerb::Plan(name) | ChaosVerb::Runs(name) => Action::new("get", GAME_DAY).named(name),
        ChaosVerb::Run(name) | ChaosVerb::AbortDay(name) => Action::new("run", GAME_DAY).named(name),
        ChaosVerb::Approve(name) => Action::new("approve", GAME_DAY).named(name),
    }
}

fn of_users(verb: &UserVerb) -> Action {
    match verb {
        UserVerb::Issue | UserVerb::Key => Action::new("create", CREDENTIAL),
        UserVerb::List | UserVerb::OwnKeys => Action::new("list", CREDENTIAL),
        UserVerb::RevokeKey => Action::new("delete", CREDENTIAL),
        UserVerb::Revoke(id) => Action::new("delete", CREDENTIAL).named(id),
        UserVerb::Renew => Action::new("renew", CREDENTIAL),
        UserVerb::Disable | UserVerb::Enable => Action::new("disable", CREDENTIAL),
        UserVerb::ShowProvider | UserVerb::SetProvider | UserVerb::RemoveProvider => Action::everything(),
    }
}
