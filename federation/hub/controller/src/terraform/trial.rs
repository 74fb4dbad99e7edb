//! Checks a module against the contract of burst pools, with the same runs as a leader but a local state.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use futures::future::BoxFuture;
use muster_kubeapi::document::{Dialect, Encoding, read_yaml};
use muster_kubeapi::kinds::burst_modules::{self, CUSTOM, POWERING_OFF};
use muster_kubeapi::kinds::{StoredKind, admit};
use muster_kubeapi::validate::{FieldValidation, decode};
use muster_model::{BurstPoolSpec, IntentId, Kind, MemberName, Spec, kinds};
use serde::Serialize;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::folder::{Folder, Workplace};
use super::hub_address;
use super::modules::{self, File};
use super::run::Run;
use super::values::Values;
use super::version::version_of;
use crate::config::TerraformConfig;
use crate::random::{random_id, secret};

const POOL: &str = "trial";
const DOCUMENTS_MAX: usize = 100;

/// A module and the pool to try it with.
pub struct ModuleTrial {
    module: Vec<File>,
    spec: Arc<BurstPoolSpec>,
    /// A random id in place of a hub's, which keeps the resources apart from those of real hubs.
    id: u128,
    /// The URLs of a real hub's ports for agents, for a trial that does not join it.
    pub hub_urls: Option<String>,
}

/// A real hub for the member to join.
pub struct TrialHub<'a> {
    pub join_url: String,
    pub ca_pin: String,
    pub token: String,
    /// Ends when the member could take jobs, with a sentence on what joined.
    pub joined: BoxFuture<'a, anyhow::Result<String>>,
}

/// The checks that ran. Only the cleanup follows a failed one.
#[derive(Debug, Default, Serialize)]
pub struct TrialReport {
    pub checks: Vec<Check>,
    /// The folder with logs and state, which is kept after a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<PathBuf>,
}

/// The result of one check.
#[derive(Debug, Serialize)]
pub struct Check {
    pub name: &'static str,
    pub passed: bool,
    pub detail: String,
}

impl ModuleTrial {
    /// Loads a built-in module or a folder. `pool` is a BurstPool; without it, one Node on premises is assumed.
    ///
    /// # Errors
    /// If the module cannot be read or the pool is invalid.
    pub fn new(module: &str, pool: Option<&[u8]>) -> anyhow::Result<ModuleTrial> {
        let (files, name) = match burst_modules::find(module) {
            Some(_) => (modules::files(module, None)?, module.to_owned()),
            None => (modules::read(Path::new(module))?, format!("{CUSTOM}{POOL}")),
        };
        let kind = StoredKind::of(&Kind::new(kinds::BURST_POOL)).context("the kind BurstPool")?;
        let mut pool = match pool {
            Some(text) => {
                decode(&kind.resource, &pool_in(text), Encoding::Yaml, FieldValidation::Strict)
                    .map_err(|status| anyhow!("{}", status.message))?
                    .object
            }
            None => json!({"spec": {
                "location": {"provider": "onprem", "region": POOL}, "priceClass": "onPrem", "priceCap": "100",
                "nodes": [{"count": 1, "cpu": "1", "memory": "1Gi"}],
            }}),
        };
        pool["metadata"] = json!({"name": POOL});
        pool["spec"]["module"] = json!(name);
        let admitted = admit(kind, pool, None).map_err(|errors| {
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            anyhow!("the module needs another pool; name one with -f:\n  {}", errors.join("\n  "))
        })?;
        let Spec::BurstPool(spec) = admitted.spec else { bail!("the file holds no BurstPool") };
        Ok(ModuleTrial { module: files, spec, id: random_id(), hub_urls: None })
    }

    /// The pool that the module is tried with.
    pub fn spec(&self) -> &BurstPoolSpec {
        &self.spec
    }

    /// Whether the machines would use the hub's own addresses, because the pool names no others.
    pub fn needs_hub_urls(&self) -> bool {
        boots_machines(&self.spec) && declared_hub_urls(&self.spec).is_none()
    }

    /// The name of the member, or of the Node group.
    pub fn member(&self) -> MemberName {
        MemberName::new(format!("{POOL}-{}", &self.tag().to_string()[..8]))
    }

    /// Runs the checks. With `apply`, one member is created and removed, also after a failure or cancellation.
    /// With `hub`, that member must also join.
    ///
    /// # Errors
    /// If the working folder cannot be created.
    #[tracing::instrument(name = "terraform", skip_all, fields(member = %self.member()))]
    pub async fn run(
        &self,
        apply: bool,
        hub: Option<TrialHub<'_>>,
        cancel: CancellationToken,
    ) -> anyhow::Result<TrialReport> {
        let tag = self.tag();
        let base = std::env::temp_dir().join(format!("muster-burst-test-{tag}"));
        // Stands in for a missing hub, and never answers.
        let port = TcpListener::bind("127.0.0.1:0").context("a port on loopback")?;
        let (join_url, ca_pin, token, joined) = match hub {
            Some(hub) => (hub.join_url, hub.ca_pin, hub.token, Some(hub.joined)),
            None => (
                self.hub_urls.clone().unwrap_or(format!("https://{}", port.local_addr()?)),
                format!("sha256:{:064x}", self.id),
                secret(),
                None,
            ),
        };
        let values = Values {
            hub: self.id,
            pool: POOL,
            spec: &self.spec,
            member: &self.member(),
            tag,
            join_urls: &join_url,
            ca_pin: &ca_pin,
            join_token: &token,
            muster: &std::env::current_exe()?,
            root: &base.join("members"),
        };
        let config = TerraformConfig::default();
        let providers = config.providers();
        let place = Workplace {
            base: &base,
            module: &self.module,
            backend: "local",
            providers: providers.as_deref(),
        };
        let folder = Folder::prepare(&place, &values).with_context(|| base.display().to_string())?;
        let run = Run::new(config.program(), folder, &values, cancel);
        let mut trial = Trial { run, values, checks: Vec::new() };
        if trial.dry_checks().await.is_some() && apply {
            let _passed = trial.life_checks(joined).await;
            trial.clean_up().await;
        }
        let is_passed = trial.checks.iter().all(|check| check.passed);
        if is_passed {
            std::fs::remove_dir_all(&base)?;
        }
        Ok(TrialReport { checks: trial.checks, folder: (!is_passed).then(|| base.join(POOL)) })
    }

    fn tag(&self) -> IntentId {
        IntentId((self.id >> 64) as u64)
    }
}

/// A trial in progress.
struct Trial<'a> {
    run: Run,
    values: Values<'a>,
    checks: Vec<Check>,
}

impl Trial<'_> {
    async fn dry_checks(&mut self) -> Option<()> {
        let version = version_of(&self.run.terraform, &self.run.cancel).await;
        self.note("terraform", version.map_err(|missing| anyhow!(missing)))?;
        if boots_machines(self.values.spec) {
            let urls = declared_hub_urls(self.values.spec).unwrap_or(self.values.join_urls.to_owned());
            self.note("hub", hub_address::check(&urls, self.values.spec).await)?;
        }
        self.note("list", self.is_listed(false).await.map(|()| "member.sh list works".to_owned()))?;
        let plan = match self.run.plan(self.values.spec).await {
            Ok(plan) => plan,
            Err(error) => return self.note("plan", Err(error.into())),
        };
        self.note("plan", planned(&plan))?;
        self.note("tags", tagged(&plan, self.values.tag))
    }

    async fn life_checks(&mut self, joined: Option<BoxFuture<'_, anyhow::Result<String>>>) -> Option<()> {
        self.note("create", self.create().await)?;
        if let Some(joined) = joined {
            self.note("join", self.join(joined).await)?;
        }
        let repeated = self.repeat().await;
        self.note("repeat", repeated)?;
        self.note("sweep", self.sweep().await)
    }

    async fn clean_up(&mut self) {
        self.run.cancel = CancellationToken::new();
        let mut destroyed = self.run.destroy().await;
        let swept = self.run.remove_tagged(self.values.tag).await;
        // As at the hub, Terraform can forget spot machines only after the sweep has ended them.
        if destroyed.is_err() && swept.is_ok() {
            destroyed = self.run.destroy().await;
        }
        let result = destroyed.and(swept).context("resources may be left");
        self.note("destroy", result.map(|()| "terraform destroy and member.sh destroy succeed".to_owned()));
    }

    async fn create(&self) -> anyhow::Result<String> {
        self.run.apply().await?;
        self.is_listed(true).await?;
        Ok("member.sh list prints the new intent".to_owned())
    }

    async fn join(&self, joined: BoxFuture<'_, anyhow::Result<String>>) -> anyhow::Result<String> {
        let limit = self.values.spec.join_timeout;
        let in_time = tokio::time::timeout(Duration::from_millis(limit.0), joined);
        let ended = self.run.cancel.run_until_cancelled(in_time).await.context("it was cancelled")?;
        if let Ok(result) = ended {
            return result;
        }
        let cause = match self.run.console().await.last() {
            Some(line) => format!("the console ends with: {line}"),
            None => "see the machines' consoles, and check that they reach the hub".to_owned(),
        };
        bail!("it did not join with working Nodes within {} (spec.joinTimeout): {cause}", limit.short())
    }

    /// Plans again with the values that differ between leaders.
    async fn repeat(&mut self) -> anyhow::Result<String> {
        let (join_urls, join_token) = (&format!("{0},{0}", self.values.join_urls), &secret());
        let values = Values { join_urls, join_token, ..self.values };
        self.run.folder.set(&values)?;
        self.run.env.extend(values.environment());
        let advice = "a new join_token or join_url must change nothing: use ignore_changes";
        let plan = self.run.plan(values.spec).await.context(advice)?;
        ensure!(created(&plan).next().is_none(), "a second plan creates resources");
        Ok("a second plan with a new token changes nothing".to_owned())
    }

    async fn sweep(&self) -> anyhow::Result<String> {
        self.run.remove_tagged(self.values.tag).await?;
        self.is_listed(false).await.context("after member.sh destroy")?;
        Ok("member.sh destroy removes the intent without the state".to_owned())
    }

    async fn is_listed(&self, exists: bool) -> anyhow::Result<()> {
        let listed = self.run.list().await?.intents;
        if let Some(other) = listed.iter().find(|intent| **intent != self.values.tag) {
            bail!("member.sh list prints {other} of another pool or hub, which a leader would remove");
        }
        ensure!(
            exists || listed.is_empty(),
            "member.sh list prints the intent, which should have no resources"
        );
        ensure!(
            !exists || !listed.is_empty(),
            "member.sh list does not print the intent {}",
            self.values.tag
        );
        Ok(())
    }

    /// Records a result, and returns `None` for a failure.
    fn note(&mut self, name: &'static str, result: anyhow::Result<String>) -> Option<()> {
        let passed = result.is_ok();
        self.checks.push(Check { name, passed, detail: result.unwrap_or_else(|error| format!("{error:#}")) });
        passed.then_some(())
    }
}

/// Returns the only pool of a file with several documents, as `muster burst init` prints it. Any other file stays as it is.
fn pool_in(file: &[u8]) -> Vec<u8> {
    let documents =
        read_yaml(&String::from_utf8_lossy(file), DOCUMENTS_MAX, Dialect::Kubectl).unwrap_or_default();
    let pools: Vec<_> = documents.iter().filter(|document| document.value["kind"] == "BurstPool").collect();
    match pools[..] {
        [pool] if documents.len() > 1 => pool.value.to_string().into_bytes(),
        _ => file.to_vec(),
    }
}

/// Whether a built-in module starts an agent in a cloud.
fn boots_machines(pool: &BurstPoolSpec) -> bool {
    POWERING_OFF.contains(&&*pool.module)
}

fn declared_hub_urls(pool: &BurstPoolSpec) -> Option<String> {
    serde_json::from_str(pool.variables.get("hub_url")?).ok()
}

fn created(plan: &Value) -> impl Iterator<Item = &Value> {
    let changes = plan["resource_changes"].as_array().into_iter().flatten();
    changes.filter(|change| change["change"]["actions"] == json!(["create"]))
}

fn planned(plan: &Value) -> anyhow::Result<String> {
    let token = &plan["configuration"]["root_module"]["variables"]["join_token"];
    ensure!(
        token.is_null() || token["sensitive"] == true,
        "join_token would be logged: declare it sensitive"
    );
    Ok(format!("resources to add: {}", created(plan).count()))
}

/// Checks that the intent appears in every resource that can have tags, and in at least one.
fn tagged(plan: &Value, tag: IntentId) -> anyhow::Result<String> {
    let mut count = 0;
    for change in created(plan) {
        let values = &change["change"]["after"];
        let is_tagged = values.to_string().contains(&tag.to_string());
        let takes_tags = ["tags", "labels"].iter().any(|field| values.get(field).is_some());
        let address = change["address"].as_str().unwrap_or_default();
        ensure!(is_tagged || !takes_tags, "{address} is not tagged with var.intent");
        count += usize::from(is_tagged);
    }
    ensure!(count > 0, "no resource is tagged with var.intent");
    Ok(format!("resources that name the intent: {count}"))
}
