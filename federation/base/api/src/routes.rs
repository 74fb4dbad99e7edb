//! The table of all routes. A row reads `NAME: METHOD PATH, QUERY, REQUEST => STATUS ANSWER`.
//!
//! A request of type `Value` is a Kubernetes object. `e2e/tests/it/answers` checks that the hub's router has exactly these routes.

use std::marker::PhantomData;

use http::{Method, StatusCode};
use serde_json::Value;

use crate::actions::{ActionList, ActionsQuery, ManifestRequest, ManifestReview, TemplateList};
use crate::audit::{AuditPage, AuditQuery, CheckQuery, ReplicaCheck, Verification};
use crate::batch::{Batch, BatchAnswers};
use crate::browse::{FileQuery, Folder, FolderQuery, JobFailures};
use crate::burst::{DestroyRequest, Destruction, DiscoveredPools, PoolExplanation};
use crate::chaos::{Approval, Fault, FaultList, FaultOrder, GameDayPlan, InjectRequest, PlanHashRequest};
use crate::common::{Binary, Empty, NamespaceQuery, Success, SuccessStatus};
use crate::cost::{CostQuery, CostReport};
use crate::curves::{CurvesQuery, JobCurves, LiveFileQuery, LiveOutputs};
use crate::files::{
    CheckpointList, CommitRequest, Import, ImportRequest, MissingPacks, OpenedUpload, OutputList, PackOffer,
    PackQuery, PrefetchRequest, SignedUrl, StoredTree, UploadRequest, UrlQuery,
};
use crate::fleet::{Fleet, MemberDetail};
use crate::forecast::{Past, PastQuery};
use crate::game_day_report::GameDayRuns;
use crate::gateway::{CallerReview, CallerVerdicts, GatewayReport, RouteTable, ServiceList, ServiceQuery};
use crate::gpu_use::{JobUseDetail, UseList, UseQuery};
use crate::history::{BackupQuery, EventList, EventsQuery, SegmentList, SegmentQuery, SegmentsQuery};
use crate::idle::{IdleList, IdleQuery, PostponeRequest, Postponement};
use crate::job_table::{JobDetail, JobRows, JobRowsQuery, JobTable, JobTableQuery};
use crate::jobs::{AttemptQuery, DeclaredLost, Explanation, JobCounts, JobQuery};
use crate::keys::{Authorities, ReplicaIdentity, RotateAuthority, RotateSecrets, RotationStep, SealingKeys};
use crate::members::{DrainRequest, JoinToken, JoinTokenRequest, Top};
use crate::models::{AliasRequest, ModelDetail, ModelList, ModelVersion, RegisterRequest};
use crate::nodes::{CleanedMember, NodeHealth, NodeHealthList, NodeQuery, QuarantineRequest, ReleaseRequest};
use crate::openapi::Document;
use crate::overview::{BudgetList, Overview, SearchQuery, SearchResult};
use crate::pipelines::{PipelineReview, PipelineRunDetail, PipelineRunList, StepQuery};
use crate::plan::PlacementReview;
use crate::prices::PriceReview;
use crate::provenance::Provenance;
use crate::queues::{Queue, QueueQuery, QuotaTrees};
use crate::replica_set::{
    MoveReplica, RemoveReplica, ReplicaAddresses, ReplicaBacklog, ReplicaFiles, ReplicaInvitation,
    ReplicaJoinRequest, ReplicaSet,
};
use crate::replicas::{OwnReplica, ReplicaList, Upgrade};
use crate::route::Route;
use crate::run_history::{Comparison, ComparisonQuery, HistoryQuery, RunHistory};
use crate::sessions::{LoginCode, LoginRequest, Session};
use crate::store::{StoreQuery, StoreUse};
use crate::supplies::{GatewayTls, SupplyList};
use crate::tokens::{TokenBatch, TokenQuery, TokenReport};
use crate::users::{
    CredentialList, IssueRequest, IssuedCredential, IssuedKey, KeyRequest, Login, OidcProvider, RenewRequest,
    RevokeKeyRequest, UserRequest,
};

/// Defines each route as a static, and lists them all in `openapi`, so that the document cannot miss one.
macro_rules! routes {
    ($(#[doc = $summary:literal] $name:ident: $method:ident $path:literal, $query:ty, $request:ty => $status:ident $answer:ty;)*) => {
        $(
            #[doc = $summary]
            pub static $name: Route<$query, $request, $answer> =
                Route { method: Method::$method, path: $path, status: StatusCode::$status, types: PhantomData };
        )*

        /// Returns the OpenAPI 3.1 document of all routes.
        pub fn openapi() -> Value {
            let mut document = Document::new();
            $(document.add(stringify!($name), $summary, &$name);)*
            document.finish()
        }
    };
}

routes! {
    /// Returns this document.
    OPENAPI: GET "/muster/v1/openapi", (), () => OK Value;
    /// Serves up to 256 requests to jobs, ConfigMaps and Services. Each needs its usual right.
    BATCH: POST "/muster/v1/batch", (), Batch => OK BatchAnswers;
    /// Plans a job, or a `List` of jobs, without storing it.
    REVIEW_PLACEMENT: POST "/apis/muster.sh/v1alpha1/namespaces/{namespace}/placementreviews",
        (), Value => OK PlacementReview;
    /// Explains where a job runs, or why it waits.
    EXPLAIN_JOB: GET "/muster/v1/namespaces/{namespace}/jobs/{name}/why", JobQuery, () => OK Explanation;
    /// Returns today's fleet and the past jobs, for a replay.
    PAST: GET "/muster/v1/past", PastQuery, () => OK Past;
    /// Declares that a job's attempt no longer runs.
    DECLARE_JOB_LOST: POST "/muster/v1/namespaces/{namespace}/jobs/{name}/declare-lost",
        AttemptQuery, Empty => OK DeclaredLost;
    /// Lists the stored outputs of a job, also after its deletion, and those of earlier pods and jobs.
    OUTPUTS: GET "/muster/v1/namespaces/{namespace}/jobs/{name}/outputs", JobQuery, () => OK OutputList;
    /// Lists the stored checkpoints of a job with a checkpoint folder, also after its deletion.
    CHECKPOINTS: GET "/muster/v1/namespaces/{namespace}/jobs/{name}/checkpoints", JobQuery, () => OK CheckpointList;
    /// Returns the scalars that a job's pods have logged in their outputs, also while they run.
    CURVES: GET "/muster/v1/namespaces/{namespace}/jobs/{name}/curves", CurvesQuery, () => OK JobCurves;
    /// Returns the curves of several jobs.
    COMPARISON: GET "/muster/v1/curves", ComparisonQuery, () => OK Comparison;
    /// Lists finished and running jobs with their values and final metrics.
    RUN_HISTORY: GET "/muster/v1/run-history", HistoryQuery, () => OK RunHistory;
    /// Shows a job's command, code, images and data, and which of them are gone.
    PROVENANCE: GET "/muster/v1/namespaces/{namespace}/jobs/{name}/provenance", JobQuery, () => OK Provenance;
    /// Groups the failed pods of a job by the last lines of their logs.
    JOB_FAILURES: GET "/muster/v1/namespaces/{namespace}/jobs/{name}/failures", JobQuery, () => OK JobFailures;
    /// Lists the outputs of a running pod.
    LIVE_OUTPUTS: GET "/muster/v1/namespaces/{namespace}/pods/{name}/outputs", (), () => OK LiveOutputs;
    /// Returns a part of a file among the outputs of a running pod.
    LIVE_FILE: GET "/muster/v1/namespaces/{namespace}/pods/{name}/outputs/file", LiveFileQuery, () => OK Binary;
    /// Opens an upload, or opens it again. The client chooses its id: 32 random hexadecimal digits.
    OPEN_UPLOAD: PUT "/muster/v1/namespaces/{namespace}/uploads/{id}", (), UploadRequest => OK OpenedUpload;
    /// Says which packs are missing and where to send them, and keeps the upload open.
    OFFER_PACKS: POST "/muster/v1/namespaces/{namespace}/uploads/{id}/packs", (), PackOffer => OK MissingPacks;
    /// Takes one pack of at most 8 MiB.
    PUT_PACK: PUT "/muster/v1/namespaces/{namespace}/uploads/{id}/packs/{digest}", (), Binary => OK Success;
    /// Turns an upload into a tree, once all its packs are safe.
    COMMIT_UPLOAD: POST "/muster/v1/namespaces/{namespace}/uploads/{id}/commit", (), CommitRequest => OK StoredTree;
    /// Lists what uses the namespace's quota in the store.
    STORE_USE: GET "/muster/v1/namespaces/{namespace}/trees", StoreQuery, () => OK StoreUse;
    /// Shows a tree of files.
    TREE: GET "/muster/v1/namespaces/{namespace}/trees/{name}", (), () => OK StoredTree;
    /// Removes a tree that no job or dataset uses. The name `upload:ID` ends an upload.
    REMOVE_TREE: DELETE "/muster/v1/namespaces/{namespace}/trees/{name}", (), () => OK Success;
    /// Lists a folder of a tree.
    TREE_FOLDER: GET "/muster/v1/namespaces/{namespace}/trees/{name}/folder", FolderQuery, () => OK Folder;
    /// Returns a file of a tree as an attachment.
    TREE_FILE: GET "/muster/v1/namespaces/{namespace}/trees/{name}/file", FileQuery, () => OK Binary;
    /// Returns a pack of a tree.
    PACK: GET "/muster/v1/namespaces/{namespace}/trees/{name}/packs/{digest}", PackQuery, () => OK Binary;
    /// Signs a URL that reads a pack or an object of a tree.
    READ_URL: GET "/muster/v1/namespaces/{namespace}/trees/{name}/url", UrlQuery, () => OK SignedUrl;
    /// Records the listing of a team's own bucket as a tree.
    IMPORT_BUCKET: POST "/muster/v1/namespaces/{namespace}/imports", (), ImportRequest => OK Import;
    /// Starts the transfer of a dataset to a member.
    PREFETCH_DATASET: POST "/muster/v1/namespaces/{namespace}/datasets/{name}/prefetch",
        (), PrefetchRequest => OK Success;
    /// Lists models.
    MODELS: GET "/muster/v1/models", NamespaceQuery, () => OK ModelList;
    /// Shows a model with its versions, their lineage, and the moves of its aliases.
    MODEL: GET "/muster/v1/namespaces/{namespace}/models/{name}", (), () => OK ModelDetail;
    /// Deletes a model if none of its versions is in use.
    DELETE_MODEL: DELETE "/muster/v1/namespaces/{namespace}/models/{name}", (), () => OK Success;
    /// Adds a version. A repeated request returns the same one.
    REGISTER_MODEL: POST "/muster/v1/namespaces/{namespace}/models/{name}/versions",
        (), RegisterRequest => OK ModelVersion;
    /// Deletes a version that is not in use.
    DELETE_MODEL_VERSION: DELETE "/muster/v1/namespaces/{namespace}/models/{name}/versions/{version}",
        (), () => OK Success;
    /// Sets, rolls back or deletes an alias.
    MOVE_ALIAS: POST "/muster/v1/namespaces/{namespace}/models/{name}/aliases/{alias}",
        (), AliasRequest => OK ModelDetail;
    /// Lists the runs of pipelines.
    PIPELINE_RUNS: GET "/muster/v1/pipelineruns", NamespaceQuery, () => OK PipelineRunList;
    /// Shows a run with its graph and its steps.
    PIPELINE_RUN: GET "/muster/v1/namespaces/{namespace}/pipelineruns/{name}", StepQuery, () => OK PipelineRunDetail;
    /// Plans all steps of a PipelineRun without storing it.
    REVIEW_PIPELINE: POST "/muster/v1/namespaces/{namespace}/pipelinereviews", (), Value => OK PipelineReview;
    /// Lists the waiting jobs, with reasons for the first ones.
    QUEUE: GET "/muster/v1/queue", QueueQuery, () => OK Queue;
    /// Lists the quota trees and their usage. A namespace selects the queues behind its LocalQueues, and their cohorts.
    QUOTAS: GET "/muster/v1/quotas", NamespaceQuery, () => OK QuotaTrees;
    /// Lists the members with their GPUs and running jobs. A namespace limits the jobs and their price.
    TOP: GET "/muster/v1/top", NamespaceQuery, () => OK Top;
    /// Counts the Jobs of a namespace, or of all.
    JOB_COUNTS: GET "/muster/v1/job-counts", NamespaceQuery, () => OK JobCounts;
    /// Sums the cost of attempts.
    COST: GET "/muster/v1/cost", CostQuery, () => OK CostReport;
    /// Shows the effects of a PriceBook without storing it, or those of the stored prices if there is no body.
    REVIEW_PRICES: POST "/muster/v1/prices/review", (), Value => OK PriceReview;
    /// Lists the running jobs with the use of their GPUs.
    GPU_USE: GET "/muster/v1/use", UseQuery, () => OK UseList;
    /// Shows the use of a job's GPUs.
    JOB_USE: GET "/muster/v1/namespaces/{namespace}/jobs/{name}/use", JobQuery, () => OK JobUseDetail;
    /// Lists the idle jobs, and what their policies would reclaim and save.
    IDLE: GET "/muster/v1/idle", IdleQuery, () => OK IdleList;
    /// Postpones the reclaim of an idle job, within its policy's limit.
    POSTPONE: POST "/muster/v1/namespaces/{namespace}/jobs/{name}/postpone",
        JobQuery, PostponeRequest => OK Postponement;

    /// Sums up GPUs, jobs and spending, and lists what needs attention.
    OVERVIEW: GET "/muster/v1/overview", NamespaceQuery, () => OK Overview;
    /// Finds objects by a part of their name.
    SEARCH: GET "/muster/v1/search", SearchQuery, () => OK SearchResult;
    /// Lists the budgets with their forecasts.
    BUDGETS: GET "/muster/v1/budgets", NamespaceQuery, () => OK BudgetList;
    /// Lists members, burst pools, datasets, transfers, faults and game days.
    FLEET: GET "/muster/v1/fleet", (), () => OK Fleet;
    /// Shows a member with its Nodes and GPUs.
    MEMBER: GET "/muster/v1/clusters/{name}", (), () => OK MemberDetail;
    /// Filters, sorts and pages the jobs of all kinds.
    JOBS: GET "/muster/v1/jobs", JobTableQuery, () => OK JobTable;
    /// Reads some rows of the table again, without a search.
    JOB_ROWS: GET "/muster/v1/jobs/rows", JobRowsQuery, () => OK JobRows;
    /// Shows a job with its attempts, indexes and pods.
    JOB: GET "/muster/v1/namespaces/{namespace}/jobs/{name}", JobQuery, () => OK JobDetail;
    /// Lists the user's actions on an object, each with a preview.
    ACTIONS: GET "/muster/v1/actions", ActionsQuery, () => OK ActionList;
    /// Lists the templates of jobs for a namespace.
    TEMPLATES: GET "/muster/v1/namespaces/{namespace}/templates", (), () => OK TemplateList;
    /// Checks a manifest, and compares its objects with the stored ones.
    REVIEW_MANIFEST: POST "/muster/v1/namespaces/{namespace}/manifestreviews",
        (), ManifestRequest => OK ManifestReview;

    /// Lists the Services with their replicas, traffic and cost.
    SERVICES: GET "/muster/v1/services", ServiceQuery, () => OK ServiceList;
    /// Takes a gateway's addresses and traffic, and returns its routes.
    REPORT_GATEWAY: POST "/muster/v1/gateways/{name}/report", (), GatewayReport => OK RouteTable;
    /// Says which callers of a gateway have the right to their Services.
    REVIEW_CALLERS: POST "/muster/v1/gateways/{name}/callers", (), CallerReview => OK CallerVerdicts;
    /// Takes the tokens that a gateway has counted.
    COUNT_TOKENS: POST "/muster/v1/gateways/{name}/tokens", (), TokenBatch => OK Empty;
    /// Renews the certificate with which a gateway asks.
    RENEW_GATEWAY: POST "/muster/v1/gateways/{name}/certificate", (), RenewRequest => CREATED Login;
    /// Takes the dates of the certificate that a gateway shows to its callers.
    REPORT_GATEWAY_TLS: POST "/muster/v1/gateways/{name}/tls", (), GatewayTls => OK Empty;
    /// Sums the tokens of language models, with their cost.
    TOKENS: GET "/muster/v1/tokens", TokenQuery, () => OK TokenReport;
    /// Issues a key with which the user can only call models.
    ISSUE_KEY: POST "/muster/v1/modelkeys", (), KeyRequest => CREATED IssuedKey;
    /// Lists the user's own keys.
    OWN_KEYS: GET "/muster/v1/modelkeys", (), () => OK CredentialList;
    /// Revokes one of the user's own keys.
    REVOKE_KEY: POST "/muster/v1/modelkeys/revoke", (), RevokeKeyRequest => OK Success;

    /// Creates a one-time code that opens the console with the caller's credential, which must not be a session.
    CREATE_LOGIN_CODE: POST "/muster/v1/logincodes", (), Empty => CREATED LoginCode;
    /// Exchanges a code for a session cookie. It needs no other credential.
    LOG_IN: POST "/muster/v1/session", (), LoginRequest => CREATED Session;
    /// Shows the user and the pages that the user may see.
    SESSION: GET "/muster/v1/session", (), () => OK Session;
    /// Ends the session at every replica, and removes its cookie.
    LOG_OUT: DELETE "/muster/v1/session", (), () => OK Success;

    /// Creates a token for a new member.
    CREATE_JOIN_TOKEN: POST "/muster/v1/jointokens", (), JoinTokenRequest => CREATED JoinToken;
    /// Gives a member no new jobs, and moves its running jobs.
    DRAIN: POST "/muster/v1/clusters/{name}/drain", (), DrainRequest => OK Success;
    /// Ends one owner's drain of a member.
    UNDRAIN: POST "/muster/v1/clusters/{name}/undrain", (), DrainRequest => OK Success;
    /// Lists Nodes with their faults.
    NODE_HEALTH: GET "/muster/v1/node-health", NodeQuery, () => OK NodeHealthList;
    /// Closes a Node to new pods.
    QUARANTINE_NODE: POST "/muster/v1/clusters/{name}/nodes/{node}/quarantine", (), QuarantineRequest => OK NodeHealth;
    /// Ends a Node's quarantine, or asks for the check that ends it.
    RELEASE_NODE: POST "/muster/v1/clusters/{name}/nodes/{node}/release", (), ReleaseRequest => OK NodeHealth;
    /// Deletes the pods, copies and caches that Muster made on a drained and empty member.
    CLEAN_MEMBER: POST "/muster/v1/clusters/{name}/clean", (), Empty => OK CleanedMember;
    /// Describes the NodePools of a member's Karpenter as burst pools.
    DISCOVER_POOLS: GET "/muster/v1/clusters/{name}/pools", (), () => OK DiscoveredPools;
    /// Refuses a member's certificates from now on.
    REVOKE_MEMBER: POST "/muster/v1/clusters/{name}/revoke", (), Empty => OK SuccessStatus;
    /// Declares that nothing runs on a member any more.
    DECLARE_MEMBER_LOST: POST "/muster/v1/clusters/{name}/declare-lost", (), Empty => OK DeclaredLost;
    /// Explains a burst pool's next action.
    EXPLAIN_POOL: GET "/muster/v1/burstpools/{name}/why", (), () => OK PoolExplanation;
    /// Drains and removes members of a burst pool.
    DESTROY_POOL_MEMBERS: POST "/muster/v1/burstpools/{name}/destroy", (), DestroyRequest => OK Destruction;
    /// Lets a burst pool buy again after failed joins.
    RESUME_POOL: POST "/muster/v1/burstpools/{name}/resume", (), Empty => OK SuccessStatus;
    /// Lists past events.
    EVENTS: GET "/muster/v1/events", EventsQuery, () => OK EventList;
    /// Searches a part of the audit log.
    AUDIT: GET "/muster/v1/audit", AuditQuery, () => OK AuditPage;
    /// Verifies the history of all replicas.
    VERIFY_HISTORY: GET "/muster/v1/audit/verify", (), () => OK Verification;
    /// Verifies the history of the answering replica.
    CHECK_HISTORY: GET "/muster/v1/audit/check", CheckQuery, () => OK ReplicaCheck;
    /// Lists the segments of a stream of history.
    SEGMENTS: GET "/muster/v1/history/{stream}", SegmentsQuery, () => OK SegmentList;
    /// Returns the bytes of a segment.
    SEGMENT: GET "/muster/v1/history/{stream}/{segment}", SegmentQuery, () => OK Binary;
    /// Returns the whole state as a file.
    BACKUP: GET "/muster/v1/backup", BackupQuery, () => OK Binary;
    /// Lists the things that expire or fill.
    SUPPLIES: GET "/muster/v1/supplies", (), () => OK SupplyList;
    /// Shows the status of all replicas.
    REPLICAS: GET "/muster/v1/replicas", (), () => OK ReplicaList;
    /// Shows the status of the answering replica.
    REPLICA: GET "/muster/v1/replica", (), () => OK OwnReplica;
    /// Shows the set of replicas that the answering replica knows.
    REPLICA_SET: GET "/muster/v1/replica/set", (), () => OK ReplicaSet;
    /// Shows the answering replica's backlog, after that replica has applied the whole log.
    REPLICA_BACKLOG: GET "/muster/v1/replica/backlog", (), () => OK ReplicaBacklog;
    /// Begins to add a replica.
    ADD_REPLICA: POST "/muster/v1/replicas/{name}/add", (), ReplicaAddresses => OK ReplicaInvitation;
    /// Exchanges a new replica's token for its files. It needs no other credential.
    JOIN_REPLICA: POST "/muster/v1/replicas/join", (), ReplicaJoinRequest => OK ReplicaFiles;
    /// Begins to remove a replica.
    REMOVE_REPLICA: POST "/muster/v1/replicas/{name}/remove", (), RemoveReplica => OK ReplicaSet;
    /// Changes a replica's addresses.
    MOVE_REPLICA: POST "/muster/v1/replicas/{name}/move", (), MoveReplica => OK ReplicaSet;
    /// Makes a replica the leader.
    TRANSFER_LEADER: POST "/muster/v1/replicas/{name}/lead", (), Empty => OK ReplicaSet;
    /// Shows the progress of an upgrade.
    UPGRADE: GET "/muster/v1/upgrade", (), () => OK Upgrade;
    /// Enables the features of a new version. No replica can go back afterwards.
    FINISH_UPGRADE: POST "/muster/v1/upgrade/finish", (), () => OK Upgrade;
    /// Shows the sealing keys and their use.
    SEALING_KEYS: GET "/muster/v1/secrets", (), () => OK SealingKeys;
    /// Switches to another sealing key, and reseals all objects.
    ROTATE_SEALING_KEY: POST "/muster/v1/secrets/rotate", (), RotateSecrets => OK SealingKeys;
    /// Shows the certificate authorities.
    AUTHORITIES: GET "/muster/v1/authority", (), () => OK Authorities;
    /// Replaces the certificate authority.
    ROTATE_AUTHORITY: POST "/muster/v1/authority/rotate", (), RotateAuthority => OK RotationStep;
    /// Shows the keys and authorities of the answering replica.
    REPLICA_IDENTITY: GET "/muster/v1/replica/identity", (), () => OK ReplicaIdentity;
    /// Lists the credentials and the disabled users.
    CREDENTIALS: GET "/muster/v1/credentials", (), () => OK CredentialList;
    /// Issues a token or a certificate.
    ISSUE_CREDENTIAL: POST "/muster/v1/credentials", (), IssueRequest => CREATED IssuedCredential;
    /// Revokes a credential.
    REVOKE_CREDENTIAL: DELETE "/muster/v1/credentials/{id}", (), () => OK Success;
    /// Issues a certificate for the user who asks.
    RENEW_CERTIFICATE: POST "/muster/v1/kubeconfig", (), RenewRequest => CREATED Login;
    /// Refuses every credential of a user.
    DISABLE_USER: POST "/muster/v1/users/disable", (), UserRequest => OK Success;
    /// Accepts a disabled user's credentials again.
    ENABLE_USER: POST "/muster/v1/users/enable", (), UserRequest => OK Success;
    /// Shows the OpenID Connect provider.
    OIDC_PROVIDER: GET "/muster/v1/oidc", (), () => OK OidcProvider;
    /// Sets the OpenID Connect provider.
    SET_OIDC_PROVIDER: PUT "/muster/v1/oidc", (), OidcProvider => OK Success;
    /// Stops accepting ID tokens.
    REMOVE_OIDC_PROVIDER: DELETE "/muster/v1/oidc", (), () => OK Success;
    /// Lists the faults of the last day.
    FAULTS: GET "/muster/v1/faults", (), () => OK FaultList;
    /// Injects a fault.
    INJECT_FAULT: POST "/muster/v1/faults", (), InjectRequest => OK Fault;
    /// Ends a fault.
    ABORT_FAULT: POST "/muster/v1/faults/{id}/abort", (), Empty => OK Fault;
    /// Ends all faults and game days.
    ABORT_CHAOS: POST "/muster/v1/chaos/abort", (), Empty => OK Success;
    /// Ends all faults, and refuses new ones.
    STOP_CHAOS: POST "/muster/v1/chaos/stop", (), Empty => OK Success;
    /// Accepts new faults again.
    RESUME_CHAOS: POST "/muster/v1/chaos/resume", (), Empty => OK Success;
    /// Lists the faults that a replica must inject into itself.
    FAULT_ORDERS: GET "/muster/v1/replicas/{name}/faults", (), () => OK Vec<FaultOrder>;
    /// Plans a game day without running it.
    PLAN_GAME_DAY: GET "/muster/v1/gamedays/{name}/plan", (), () => OK GameDayPlan;
    /// Reports the current and the last run of a game day.
    GAME_DAY_RUNS: GET "/muster/v1/gamedays/{name}/runs", (), () => OK GameDayRuns;
    /// Runs a reviewed plan.
    RUN_GAME_DAY: POST "/muster/v1/gamedays/{name}/run", (), PlanHashRequest => OK Success;
    /// Approves a plan to run on its schedule.
    APPROVE_GAME_DAY: POST "/muster/v1/gamedays/{name}/approve", (), PlanHashRequest => OK Approval;
    /// Stops the current run of a game day, and reverts its faults.
    ABORT_GAME_DAY: POST "/muster/v1/gamedays/{name}/abort", (), Empty => OK Success;
}
