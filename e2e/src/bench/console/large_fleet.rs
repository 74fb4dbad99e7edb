//! A hub with 500 simulated members and 200,000 jobs of ten teams. The jobs that fit into the teams' quotas run; the others wait.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http::{Method, StatusCode};
use serde_json::json;
use tempfile::TempDir;

use crate::bench::context::Context;
use crate::bench::endpoint::Endpoint;
use crate::bench::load::{self, Asked, Load, Requests, Until};
use crate::bench::progress;
use crate::bench::subject::front_of;
use crate::local::{Federation, Options, job, until_within};

const KUEUE: &str = "/apis/kueue.x-k8s.io/v1beta2";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
/// A member has four Nodes, and a running job takes a whole one. One Node of each stays free.
const RUNNING_PER_MEMBER: u64 = 3;
const GPUS_PER_NODE: u32 = 8;
const STEMS: [&str; 4] = ["train", "sweep", "eval", "finetune"];

/// The running hub.
pub struct LargeFleet {
    pub federation: Federation,
    pub admin: Endpoint,
    /// A member of each team. Team N has the namespace `team-N`.
    pub teams: Vec<Endpoint>,
    /// Declared last, so that the federation has stopped when it is removed.
    _folder: TempDir,
}

impl LargeFleet {
    /// Starts the hub, and waits until its first jobs run and all others are stored.
    pub fn start(context: &Context) -> anyhow::Result<LargeFleet> {
        let members: u64 = context.amount(500, 2);
        let teams: u64 = context.amount(10, 2);
        let jobs: u64 = context.amount(200_000, 60);
        // Nothing here measures the disk. One replica suffices, because the leader answers all views.
        let folder = tempfile::tempdir_in("/dev/shm")?;
        let dir = folder.path().join("state");
        std::fs::create_dir(&dir)?;
        let args = vec![format!("--simulate={members}"), "--controllers=1".to_owned()];
        let federation = Federation::start(&Options { args, dir: Some(dir), ..Options::steady() });
        let admin = front_of(&federation)?;
        let running = members * RUNNING_PER_MEMBER;
        let quota = running / teams * u64::from(GPUS_PER_NODE);
        context
            .wait(admin.post(&format!("{KUEUE}/resourceflavors"), &json!({"metadata": {"name": "any"}})))?;
        let members_of_teams = (0..teams).map(|team| context.wait(add_team(&admin, team, quota)));
        let teams = members_of_teams.collect::<anyhow::Result<_>>()?;
        let fleet = LargeFleet { federation, admin, teams, _folder: folder };
        context.wait(fleet.submit(0, running, |_| GPUS_PER_NODE))?;
        context.wait(fleet.wait_for_jobs("state=Running", running));
        context.wait(fleet.submit(running, jobs - running, |number| 1 << (number / 7 % 4)))?;
        context.wait(fleet.wait_for_jobs("", jobs));
        Ok(fleet)
    }

    async fn submit(&self, first: u64, count: u64, gpus: fn(u64) -> u32) -> anyhow::Result<()> {
        let teams = self.teams.len() as u64;
        let requests: Requests = Arc::new(move |offset| {
            let number = first + offset;
            // The stride keeps the order of names apart from that of creation.
            let name =
                format!("{}-{:06}", STEMS[(number / teams) as usize % STEMS.len()], number * 7_919 % 999_983);
            let mut job = job(&name, "true", gpus(number));
            job["spec"]["template"]["metadata"] =
                json!({"annotations": {"muster.sh/simulated-seconds": "86400"}});
            let path = format!("/apis/batch/v1/namespaces/team-{}/jobs", number % teams);
            Asked { method: Method::POST, path, body: job.to_string().into() }
        });
        let load = Load { clients: 200, until: Until::Requests(count) };
        let answers = load::send(&self.admin, load, &requests, &progress::bar("jobs", count)).await?;
        let created = answers.of(StatusCode::CREATED);
        ensure!(created == count, "{created} of {count} jobs were created: {:?}", answers.statuses);
        Ok(())
    }

    async fn wait_for_jobs(&self, filter: &str, count: u64) {
        let path = format!("/muster/v1/jobs?limit=1&{filter}");
        let look = || async { (self.admin.get(&path).await.ok()?["total"] == count).then_some(()) };
        until_within(Duration::from_secs(300), &format!("{count} jobs at {path}"), look).await;
    }
}

/// Creates a team's namespace, queue and rights, and returns the endpoint of one of its members.
async fn add_team(admin: &Endpoint, number: u64, gpus: u64) -> anyhow::Result<Endpoint> {
    let team = format!("team-{number}");
    let resources = json!([{"name": "nvidia.com/gpu", "nominalQuota": gpus}]);
    let group =
        json!({"coveredResources": ["nvidia.com/gpu"], "flavors": [{"name": "any", "resources": resources}]});
    let queue = json!({"namespaceSelector": {}, "resourceGroups": [group]});
    let binding = |role: &str| {
        json!({"metadata": {"name": team}, "roleRef": {"kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "Group", "name": team}]})
    };
    let objects = [
        ("/api/v1/namespaces".to_owned(), json!({"metadata": {"name": team}})),
        (format!("{KUEUE}/clusterqueues"), json!({"metadata": {"name": team}, "spec": queue})),
        (
            format!("{KUEUE}/namespaces/{team}/localqueues"),
            json!({"metadata": {"name": "default"}, "spec": {"clusterQueue": team}}),
        ),
        (format!("{RBAC}/namespaces/{team}/rolebindings"), binding("edit")),
        (format!("{RBAC}/clusterrolebindings"), binding("muster:fleet-viewer")),
    ];
    for (path, object) in objects {
        admin.post(&path, &object).await?;
    }
    let user = json!({"user": format!("user-{number}"), "groups": [team]});
    let login = admin.post("/muster/v1/credentials", &user).await?;
    let text = |field: &str| login[field].as_str().with_context(|| format!("the credential has no {field}"));
    Endpoint::new(&admin.url(), text("certificateAuthority")?.as_bytes(), text("token")?)
}
