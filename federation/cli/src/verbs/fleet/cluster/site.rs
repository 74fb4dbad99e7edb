//! `muster cluster join SITE --ssh HOST...`: installs or upgrades the agents of several machines, each as one member.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use futures::StreamExt;
use http::{Method, StatusCode};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use muster_api::members::JoinTokenRequest;
use muster_api::routes;
use muster_model::label;
use serde_json::Value;

use super::host::{HOSTS_AT_A_TIME, Host, Installed, SshArgs, member_name};
use super::{CLUSTERS, is_ready};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::installation::{Join, Order, Outcome};
use crate::up::MemberEntry;
use crate::verbs::fleet::join_token::{check_reach, pin};
use crate::verbs::print::grid::grid;
use crate::verbs::print::screen::{self, harmless};

/// The flags of `muster cluster join` for several machines.
#[derive(Args)]
pub struct SiteArgs {
    /// Install or upgrade the agent on these machines with your ssh; each becomes the member NAME-HOST
    #[arg(long, value_name = "HOST", num_args = 1.., conflicts_with = "kubernetes", group = "installer")]
    pub ssh: Vec<String>,
    /// With --ssh: folder on a local disk of each host [default: /opt/muster, or ~/.local/share/muster/members]
    #[arg(long, value_name = "DIR", requires = "ssh")]
    folder: Option<PathBuf>,
    /// With --ssh: the build of muster to install, for hosts with another processor [default: this one]
    #[arg(long, value_name = "FILE", requires = "ssh")]
    executable: Option<PathBuf>,
    #[command(flatten)]
    pub(super) connection: SshArgs,
}

/// One run of the command.
pub struct Site<'a> {
    pub api: Api,
    pub name: &'a str,
    pub args: &'a SiteArgs,
    /// The entry for all machines, if the user has given one.
    pub entry: Option<MemberEntry>,
    pub turns_images_on: bool,
}

/// The result for one host.
struct Done {
    is_new: bool,
    outcome: Outcome,
}

impl SiteArgs {
    /// Returns the build of `muster` that the hosts get.
    pub(super) fn executable(&self) -> anyhow::Result<PathBuf> {
        let own = || std::env::current_exe().context("this executable's own path");
        self.executable.clone().map_or_else(own, Ok)
    }
}

impl Site<'_> {
    /// Works on all hosts, whatever happens to some of them.
    pub async fn join(&self) -> anyhow::Result<Exit> {
        let entries = self.entries()?;
        let executable = self.args.executable()?;
        let architecture = architecture_of(&executable)?;
        let bars = MultiProgress::new();
        let mut jobs = Vec::new();
        for (host, entry) in self.args.ssh.iter().zip(&entries) {
            let bar = bars.add(ProgressBar::new(1).with_prefix(harmless(host)).with_message("waits"));
            bar.set_style(ProgressStyle::with_template("{prefix:24} {bar:24} {msg}")?);
            let executable = &executable;
            jobs.push(async move {
                let done = Box::pin(self.join_one(host, entry, executable, architecture, &bar)).await;
                bar.finish_with_message(if done.is_ok() { "done" } else { "failed" });
                done
            });
        }
        let results: Vec<_> = futures::stream::iter(jobs).buffered(HOSTS_AT_A_TIME).collect().await;
        bars.clear()?;
        self.report(&entries, &results)
    }

    fn entries(&self) -> Result<Vec<MemberEntry>, Failure> {
        let mut names = BTreeSet::new();
        let mut entries = Vec::new();
        for host in &self.args.ssh {
            let name = member_name(self.name, host);
            let mut entry = self.entry.clone().unwrap_or_else(|| MemberEntry::of_machine(&name, self.name));
            entry.name.clone_from(&name);
            entry.labels.insert(label::SITE.to_owned(), self.name.to_owned());
            entry.check().map_err(|reason| Failure::input(format!("member {name}: {reason}")))?;
            if entry.is_cluster() {
                return Err(Failure::input(
                    "--members-entry: backend: must be process; a cluster joins with --kubernetes",
                ));
            }
            if !names.insert(name.clone()) {
                return Err(Failure::usage(format!(
                    "--ssh: two hosts would be the member {name}; give one another name in ~/.ssh/config"
                )));
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    async fn join_one(
        &self,
        destination: &str,
        entry: &MemberEntry,
        executable: &Path,
        architecture: &str,
        bar: &ProgressBar,
    ) -> Result<Done, Failure> {
        let step = |text: &'static str| match bar.is_hidden() {
            true => screen::warn(&format!("{destination}: {text}")),
            false => bar.set_message(text),
        };
        step("connecting");
        let path = format!("{CLUSTERS}/{}", entry.name);
        let found = self.api.request(Method::GET, &path, None).await?;
        let cluster = (found.status != StatusCode::NOT_FOUND).then(|| found.json()).transpose()?;
        let installed = self.place(destination, &entry.name, cluster.as_ref(), architecture).await?;
        step("copying the executable");
        installed.copy(executable, bar).await?;

        step("starting the agent");
        let is_in_contact = cluster.as_ref().is_some_and(is_ready);
        let join = if is_in_contact { None } else { Some(self.token(&entry.name).await?) };
        let keeps_entry = self.entry.is_none();
        let order = Order { entry: entry.clone(), keeps_entry, turns_images_on: self.turns_images_on, join };
        let outcome = installed.install(&order).await?;
        let patch = bytes::Bytes::from(installed.patch().to_string());
        self.api
            .request_as(
                Method::PATCH,
                &path,
                "application/json",
                Some(("application/merge-patch+json", patch)),
            )
            .await?
            .json()?;
        Ok(Done { is_new: cluster.is_none(), outcome })
    }

    /// Finds the folder of a member's agent, and checks that the member is this host's.
    async fn place(
        &self,
        destination: &str,
        name: &str,
        cluster: Option<&Value>,
        architecture: &str,
    ) -> Result<Installed, Failure> {
        let earlier = cluster.and_then(|cluster| Installed::of(cluster, &self.args.connection));
        if let Some(other) =
            earlier.as_ref().map(|it| &it.host.destination).filter(|other| *other != destination)
        {
            return Err(Failure::negative(format!(
                "{name} was joined as {other}; use that name, or remove the member first"
            )));
        }
        let host = Host::new(destination, &self.args.connection);
        let facts = host.examine().await?;
        if facts.architecture != architecture {
            let found = facts.architecture;
            return Err(Failure::negative(format!(
                "its processor is {found}, not {architecture}; name a build for it with --executable"
            )));
        }
        let folder =
            earlier.map_or_else(|| self.args.folder.clone().unwrap_or(facts.base).join(name), |it| it.folder);
        // A unit would read spaces, quotes, `$` and `%` as its own syntax.
        let is_plain = folder.to_string_lossy().chars().all(|c| c.is_alphanumeric() || "/._-+@".contains(c));
        if !is_plain || folder.is_relative() {
            let rule = "must be absolute, with only letters, digits and /._-+@; name another with --folder";
            return Err(Failure::usage(format!("the folder {} {rule}", folder.display())));
        }
        Ok(Installed { host, folder })
    }

    async fn token(&self, name: &str) -> Result<Join, Failure> {
        let body = JoinTokenRequest { name: name.to_owned(), ttl_seconds: None };
        let made = self.api.call(&routes::CREATE_JOIN_TOKEN).body(&body).ask().await?;
        check_reach(&made.url, "other machine")?;
        Ok(Join { url: made.url.clone(), token: made.token.clone(), ca_pin: pin(&made) })
    }

    fn report(&self, entries: &[MemberEntry], results: &[Result<Done, Failure>]) -> anyhow::Result<Exit> {
        let mut rows = Vec::new();
        for ((host, entry), result) in self.args.ssh.iter().zip(entries).zip(results) {
            let (images, result) = match result {
                Ok(Done { is_new, outcome }) => {
                    outcome
                        .warnings
                        .iter()
                        .for_each(|warning| screen::warn(&format!("muster: warning: {host}: {warning}")));
                    let word = if *is_new { "joined" } else { "upgraded" };
                    (if outcome.runs_images { "on" } else { "off" }, word.to_owned())
                }
                Err(failure) => ("-", format!("failed: {failure}")),
            };
            rows.push(vec![harmless(host), entry.name.clone(), images.to_owned(), harmless(&result)]);
        }
        screen::print(&grid(&["HOST", "MEMBER", "IMAGES", "RESULT"], &rows))?;
        let able = results.iter().flatten().filter(|done| done.outcome.could_run_images).count();
        if able > 0 {
            screen::say(&format!(
                "{able} of these machines can run jobs in their images; repeat the command with --images"
            ));
        }
        match results.iter().filter(|result| result.is_err()).count() {
            0 => Ok(Exit::Done),
            failed => Err(Failure::negative(format!(
                "{failed} of {} hosts failed; repeat the command for them",
                results.len()
            ))
            .into()),
        }
    }
}

/// Reads the processor from an ELF header, as `uname -m` names it.
pub(super) fn architecture_of(executable: &Path) -> Result<&'static str, Failure> {
    let mut header = [0; 20];
    let wrong = |reason: String| Failure::input(format!("--executable {}: {reason}", executable.display()));
    let read = std::fs::File::open(executable).and_then(|mut file| file.read_exact(&mut header));
    read.map_err(|error| wrong(error.to_string()))?;
    match header {
        [0x7f, b'E', b'L', b'F', .., 0x3e, 0] => Ok("x86_64"),
        [0x7f, b'E', b'L', b'F', .., 0xb7, 0] => Ok("aarch64"),
        _ => Err(wrong("it is no build of muster for Linux".to_owned())),
    }
}
