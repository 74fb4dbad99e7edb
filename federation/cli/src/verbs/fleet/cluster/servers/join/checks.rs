//! The checks of all hosts before a join. `check.sh` examines each host, and this module compares them.

use crate::exit::Failure;
use crate::verbs::fleet::cluster::servers::{Server, act_on_all, all_or_report, together};

/// Certificates and tokens tolerate a few minutes, and an answer may be some seconds old.
const CLOCK_ERROR_MAX_SECONDS: u64 = 30;
const ADVICE: &str = "nothing was changed";

pub(super) struct Expected<'a> {
    pub member: &'a str,
    /// Whether the hub has a member of this name.
    pub has_member: bool,
    /// The hosts that this member has.
    pub known: &'a [String],
    pub architecture: &'a str,
}

/// A host that has passed its own checks.
pub(super) struct Checked {
    pub address: String,
    pub gpu: String,
    /// The version of Kubernetes; empty on a host that is no Node yet.
    pub kubernetes: String,
    /// The SHA-256 of the installed `muster`, if any.
    pub executable: String,
    pub has_rdma: bool,
    missing_packages: String,
}

impl Checked {
    pub fn is_new(&self) -> bool {
        self.kubernetes.is_empty()
    }

    pub fn change(&self, sha256: &str) -> String {
        if !self.is_new() {
            return if self.executable == sha256 { "none" } else { "upgrade muster" }.to_owned();
        }
        match self.missing_packages.as_str() {
            "" => "new".to_owned(),
            packages => format!("new, with the packages {packages}"),
        }
    }

    pub fn outcome(&self, sha256: &str) -> &'static str {
        if self.is_new() {
            return "joined";
        }
        if self.executable == sha256 { "up to date" } else { "upgraded" }
    }
}

/// Checks all hosts, and sets the address of each. Prints the problems of all hosts if there are any.
pub(super) async fn run(servers: &mut [Server], expected: &Expected<'_>) -> anyhow::Result<Vec<Checked>> {
    let mut results = together(servers.iter().map(|server| check(server, expected)).collect()).await;
    for index in 0..results.len() {
        let Ok(host) = &results[index] else { continue };
        let earlier: Vec<(&str, &Checked)> = servers
            .iter()
            .zip(&results[..index])
            .filter_map(|pair| Some((pair.0.host.destination.as_str(), pair.1.as_ref().ok()?)))
            .collect();
        let lost = (index == 0 && expected.has_member && host.is_new()).then(|| no_cluster(expected.member));
        if let Some(problem) = lost.or_else(|| conflict(host, &earlier)) {
            results[index] = Err(Failure::negative(problem));
        }
    }
    let advice = match expected.has_member {
        true => format!(
            "{ADVICE}; `muster cluster remove {} --ssh HOST --force` removes a dead host",
            expected.member
        ),
        false => ADVICE.to_owned(),
    };
    let checked = all_or_report(servers, results, &advice)?;
    for (server, host) in servers.iter_mut().zip(&checked) {
        server.set("ADDRESS", &host.address);
    }
    check_ports(servers).await?;
    Ok(checked)
}

async fn check(server: &Server, expected: &Expected<'_>) -> Result<Checked, Failure> {
    server.show("checking");
    let answers = server.act("check").await?;
    let architecture = answers.one("architecture");
    if architecture != expected.architecture {
        return Err(Failure::negative(format!(
            "its processor is {architecture}, not {}; name a build for it with --executable",
            expected.architecture
        )));
    }
    let error = jiff::Timestamp::now().as_second().abs_diff(answers.one("time").parse().unwrap_or_default());
    if error > CLOCK_ERROR_MAX_SECONDS {
        return Err(Failure::negative(format!(
            "its clock differs from this machine's by {error} s; run `timedatectl set-ntp true` on the wrong one"
        )));
    }
    // A host that was removed while it was down still has its cluster's files, but is set up anew.
    let has_left = !expected.known.is_empty() && !expected.known.contains(&server.host.destination);
    let kubernetes = if has_left { "" } else { answers.one("kubernetes") };
    Ok(Checked {
        address: answers.one("address").to_owned(),
        gpu: answers.one("gpu").to_owned(),
        kubernetes: kubernetes.to_owned(),
        executable: answers.one("executable").to_owned(),
        has_rdma: !answers.one("rdma").is_empty(),
        missing_packages: answers.one("packages").to_owned(),
    })
}

fn no_cluster(member: &str) -> String {
    format!(
        "the hub has a member {member}, whose cluster is not here; choose another name, or remove that member"
    )
}

/// Compares a host with those before it.
fn conflict(host: &Checked, earlier: &[(&str, &Checked)]) -> Option<String> {
    if let Some((name, _)) = earlier.iter().find(|other| other.1.address == host.address) {
        return Some(format!("it has the address {}, as {name} has; name each host once", host.address));
    }
    let (name, first) = earlier.first()?;
    (host.is_new() && first.gpu != host.gpu).then(|| {
        format!("its GPUs are {}, and those of {name} are {}; join it as another member", host.gpu, first.gpu)
    })
}

/// Each host listens at its ports, and tries those of all others.
async fn check_ports(servers: &mut [Server]) -> anyhow::Result<()> {
    let listening = act_on_all(servers, "listen").await;
    let targets: Vec<&str> = listening.iter().flatten().flat_map(|answers| answers.all("target")).collect();
    let targets = targets.join(" ");
    for server in servers.iter_mut() {
        server.show("checking ports");
        server.set("TARGETS", &targets);
    }
    let probed = act_on_all(servers, "probe").await;
    let stopped = act_on_all(servers, "stop_listening").await;
    let steps = listening.into_iter().zip(probed).zip(stopped);
    let results = steps.map(|((listening, probed), stopped)| listening.and(probed).and(stopped)).collect();
    all_or_report(servers, results, ADVICE).map(drop)
}
