//! Everything that the tests need of a machine besides Rust and a C compiler. A new need is one row of [`NEEDS`].
//!
//! A row names the parts of the run that use it. A part is a stage, such as `e2e`, or a stage and the start of some of
//! its tests' names, such as `e2e images::`. Programs whose exact version matters are not listed: the stages install
//! them through `tools.rs` and `e2e/kube/build`.

/// A program, some packages or a right.
pub struct Need {
    pub name: &'static str,
    /// A shell command that succeeds if the need is met. `has PROGRAM...` searches `PATH`.
    pub probe: &'static str,
    /// The package of conda-forge, followed by the programs that are taken from it.
    pub conda: Option<&'static str>,
    /// The Debian packages, separated by spaces.
    pub apt: Option<&'static str>,
    /// The user's next step, for a need that no package meets.
    pub advice: Option<&'static str>,
    used_by: &'static [&'static [&'static str]],
}

/// The name of the right to create namespaces and mounts.
pub const ROOT: &str = "root";
/// The name of conda-forge's client.
pub const MICROMAMBA: &str = "micromamba";
/// The advice for all that only conda-forge has.
pub const INSTALL_MICROMAMBA: &str = "put micromamba on PATH (https://mamba.readthedocs.io)";

/// Each need with its probe, its users and its sources. Debian 12's Go, Python and Node.js are too old.
#[rustfmt::skip]
pub static NEEDS: &[Need] = &[
    need(ROOT, "[ $(id -u) = 0 ] && unshare --net --pid --fork --mount-proc true", &[CLUSTERS, SANDBOXES, MOUNTS, &[PROTECTIONS]])
        .advice(r#"sudo -E env "PATH=$PATH" cargo xtask test"#),
    need(MICROMAMBA, "has micromamba", &[CONDA_ONLY]).advice(INSTALL_MICROMAMBA),
    need("git", "has git", &[&["tidy", "plant", "check", "scripts", "console", "unit tests::git::", "unit verbs::jobs::git::"], SESSIONS])
        .conda("git=2 git").apt("git"),
    // An older Go downloads the version that `go.mod` names, unless `GOTOOLCHAIN` forbids it.
    need("Go 1.27", "go -C e2e/kube/hey list -m", &[INSTALLERS, SESSIONS, CLUSTERS])
        .conda("go-nocgo=1 go"),
    // The version is that of `.python-version`, because Ray has no build for 3.15 yet.
    need("Python 3.14", "has python3 && python3.14 -c 'import ensurepip'", &[&["scripts", RAY_SUBMITTER], INSTALLERS, SESSIONS, CLUSTERS])
        .conda("python=3.14 python3 python3.14"),
    need("Node.js 26", "has npm && [ $(node -p 'process.versions.node.split(`.`)[0]') -ge 26 ]", &[&["console", "e2e security::oidc::"], BROWSER])
        .conda("nodejs=26 node npm"),
    need("Terraform", r#"has "${MUSTER_TERRAFORM:-terraform}""#, &[&["e2e burst::", "e2e answers::burst::", MANUAL, "managers", "boot"]])
        .conda("terraform=1 terraform"),
    need("curl", "has curl", &[SESSIONS, CLUSTERS]).conda("curl=8 curl").apt("curl"),
    need("jq", "has jq", &[&["add-ons"], SESSIONS, CLUSTERS]).conda("jq=1 jq").apt("jq"),
    need("procps", "has ps pgrep && env kill -l", &[SESSIONS, CLUSTERS]).conda("procps-ng=4 ps pgrep pkill kill").apt("procps"),
    need("OpenSSH", "has ssh", &[SESSIONS, CLUSTERS]).conda("openssh=10 ssh scp sftp ssh-keygen").apt("openssh-client"),
    need("OpenSSL", "has openssl", &[SESSIONS, CLUSTERS]).conda("openssl=3 openssl").apt("openssl"),
    // With micromamba, the stage installs its pinned version.
    need("shellcheck", "has micromamba || has shellcheck", &[&["scripts"]]).apt("shellcheck"),
    // The layout of the console's pages depends on the font.
    need("Chromium", "has chromium && ls -d /usr/share/fonts/*/liberation*", &[BROWSER]).apt("chromium fonts-liberation"),
    need("Prometheus", "has prometheus promtool", &[PROMETHEUS]).apt("prometheus"),
    need("libfaketime", "ls /usr/lib/*/faketime/libfaketimeMT.so.1", &[&["e2e expiry::"]]).apt("libfaketime"),
    need("BusyBox", "has /bin/busybox", &[BUSYBOX, CLUSTERS]).apt("busybox-static"),
    need("network tools", "has /usr/sbin/ip /usr/sbin/iptables", &[SANDBOXES, CLUSTERS]).apt("iproute2 iptables"),
    need("mkfs.ext4", "has /sbin/mkfs.ext4", &[&["e2e power_loss::"]]).apt("e2fsprogs"),
    need("Perl", "has /usr/bin/perl", &[&[PROTECTIONS, "mutants"]]).apt("perl-base"),
    need("a registry and sshd", "has docker-registry htpasswd zstd /usr/sbin/sshd", &[&[IMAGES, "trainers-2", "features", "slurm", "python"]])
        .apt("docker-registry apache2-utils zstd openssh-server"),
    need("packaging tools", "has dpkg-shlibdeps systemd-analyze", &[&["e2e-2 package::", "outages", "wheel", "packages"]]).apt("dpkg-dev systemd"),
    // The probes of Ray's Pods use wget.
    need("a container runtime", "has containerd /usr/sbin/runc /usr/lib/cni/bridge wget", &[CLUSTERS])
        .apt("containerd runc containernetworking-plugins wget"),
    // bindfs plays a shared folder that caches attributes.
    need("Slurm", "has sbatch munge bindfs /usr/sbin/slurmctld /usr/sbin/slurmd /usr/sbin/slurmdbd /usr/sbin/mariadbd", &[&["e2e slurm::", "slurm", "features", "python"]])
        .apt("slurm-client munge bindfs slurmctld slurmd slurmdbd mariadb-server"),
    need("Lmod", "has /usr/share/lmod/lmod/libexec/lmod", &[&["slurm"]]).apt("lmod"),
    need("HAProxy", "has /usr/sbin/haproxy", &[&["outages"]]).apt("haproxy"),
    need("Tinyproxy", "has tinyproxy", &[&["e2e upkeep::"]]).apt("tinyproxy-bin"),
    need("debootstrap", "has /usr/sbin/debootstrap", &[&["slurm"]]).apt("debootstrap"),
    need("systemd's containers", "has mmdebstrap systemd-nspawn", &[&["boot"]]).apt("mmdebstrap systemd-container"),
];

const IMAGES: &str = "e2e-2 images::";
const PROTECTIONS: &str = "unit protections::";
const RAY_SUBMITTER: &str = "unit kinds::work::ray_job::submitter_tests::entrypoints_run";
const MANUAL: &str = "e2e manual::documented_commands";
const BROWSER: &[&str] = &["e2e console_pages::", "bench console-pages", "pages", "workbench", "models"];
/// The stages that run `e2e/kube/build`.
const INSTALLERS: &[&str] = &["tools", "kubernetes", "add-ons"];
/// The stages that run shell sessions against a hub, without a cluster.
const SESSIONS: &[&str] = &["e2e", "e2e-2", "mutants", "models", "slurm", "outages", "wheel", "python"];
/// The stages on real clusters, and the one that only installs their parts.
const CLUSTERS: &[&str] = &[
    "kubernetes",
    "cluster",
    "kube-1",
    "kube-2",
    "manual",
    "training",
    "trainers-1",
    "trainers-2",
    "workbench",
    "production",
    "managers",
    "volumes",
    "features",
    "boot",
];
/// The tests that have a network of their own.
const SANDBOXES: &[&str] = &[
    "e2e burst::first_pool::",
    "e2e-2 configuration::",
    "e2e-2 replicas::clients::",
    "e2e upkeep::",
    "e2e expiry::",
    "e2e checkpoints::the_installed_command",
    "e2e features::a_process_member",
    "e2e volumes::",
    "e2e launchers::",
    IMAGES,
    "e2e manual::a_failing_command",
    MANUAL,
    "e2e models::",
    "e2e-2 package::",
    "e2e partitions::",
    "e2e python::",
    "python",
    "e2e slurm::",
    "slurm",
    "outages",
    "wheel",
];
/// The tests that mount file systems or switch users.
const MOUNTS: &[&str] = &[
    "unit fence_sidecar::",
    "unit full_disk::",
    "unit job_files::a_namespaces_own_user",
    "unit team_images::",
    "unit users::each_namespace",
    "e2e checkpoints::a_full_disk",
    "e2e disk::full::",
    "e2e disk::refused::a_folder_that_cannot",
    "e2e lost_hub::",
    "e2e power_loss::",
];
const BUSYBOX: &[&str] = &[
    "unit conformance::images::",
    "unit team_images::",
    "e2e checkpoints::the_installed_command",
    "e2e daily::a_stop_reaches",
    "e2e daily::openssh",
    "e2e features::a_process_member",
    "e2e volumes::",
    "e2e launchers::",
    IMAGES,
    "mutants",
    "slurm",
];
const PROMETHEUS: &[&str] = &[
    "e2e-2 game_days::conditions::stop_conditions",
    "e2e monitoring::each_alert",
    "e2e monitoring::prometheus_sees",
    "kube-2 kube::drills::",
];
/// The users of SeaweedFS, k9s, PyTorch and other programs that have no second source.
const CONDA_ONLY: &[&str] = &[
    "e2e clients::everyday::everyday_clients",
    "e2e lost_hub::",
    "e2e-2 replicas::a_hub_with_a_bucket",
    "e2e scheduled_backups::a_new_leader",
    "e2e store::a_bucket",
    "e2e transfers::sites::",
    "kube-2 kube::travel::",
    "add-ons",
    "training",
    "trainers-1",
    "trainers-2",
    "models",
    "slurm",
    "workbench",
    "boot",
    "wheel",
    "packages",
];

impl Need {
    /// Returns the parts of the run that cannot do without this need.
    pub fn parts(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.used_by.iter().copied().flatten().copied()
    }

    const fn conda(self, package_and_programs: &'static str) -> Need {
        Need { conda: Some(package_and_programs), ..self }
    }

    const fn apt(self, packages: &'static str) -> Need {
        Need { apt: Some(packages), ..self }
    }

    const fn advice(self, advice: &'static str) -> Need {
        Need { advice: Some(advice), ..self }
    }
}

/// Returns the stage that a part belongs to.
pub fn stage_of(part: &str) -> &str {
    part.split_once(' ').map_or(part, |(stage, _tests)| stage)
}

const fn need(name: &'static str, probe: &'static str, used_by: &'static [&'static [&'static str]]) -> Need {
    Need { name, probe, conda: None, apt: None, advice: None, used_by }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stages::STAGES;

    #[test]
    fn every_need_has_a_source_and_names_existing_stages() {
        for need in NEEDS {
            assert!(need.conda.or(need.apt).or(need.advice).is_some(), "{}", need.name);
            for part in need.parts() {
                assert!(STAGES.iter().any(|stage| stage.name == stage_of(part)), "{part}");
            }
        }
    }

    #[test]
    fn every_stage_that_starts_clusters_has_their_needs() {
        for stage in STAGES.iter().filter(|stage| stage.command.starts_with("kube ")) {
            assert!(CLUSTERS.contains(&stage.name), "{}", stage.name);
        }
    }
}
