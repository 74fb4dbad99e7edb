//! The stages of `cargo xtask test` and `cargo xtask release`. A new stage is one line.
//!
//! ```text
//!  build --+-- unit --- e2e --- e2e-2* --+-- cluster* --- kube-1* ... boot* --- soak** --- upgrades**
//!  tools --+-- kubernetes* --------------+-- kube-2* --- manual* --- training* --- models* --- slurm* ... wheel*
//!          +-- add-ons* -----------------+
//!          +-- check, mutants*, sim, packages**, ...
//!
//!  * only with `--full`, and in a release     ** only in a release
//! ```
//!
//! The two long rows have tests with deadlines. The stages of the last row use the time that those leave.
//!
//! In a command, `cargo` is the toolchain's, `xtask` is this program, and `nextest` runs tests of the stage `build` by a
//! profile of `.config/nextest.toml`. All other programs come from that build too. Variables may precede the program,
//! as in a shell. `RESULTS` is the folder with the logs of the run.

/// One command of the test run.
pub struct Stage {
    pub name: &'static str,
    /// Stages that must have ended, if they take part in the run.
    pub after: &'static [&'static str],
    /// Stages that only compute get a high value, so that they delay no test that has a deadline.
    pub nice: u8,
    /// The expected time on two cores without caches, beside the other stages. More gives a warning.
    pub budget_minutes: u64,
    /// Words separated by single spaces.
    pub command: &'static str,
}

/// The budget of the run of CI.
pub const CI_MINUTES: u64 = 35;
/// The budget of a run with `--full`.
pub const FULL_MINUTES: u64 = 185;
/// The budget of a release.
pub const RELEASE_MINUTES: u64 = 360;
/// The stage that all runs need.
pub const BUILD: &str = "build";
/// The stages that build or install the programs of the other stages. `console` installs the browser's driver.
pub const PREPARATIONS: [&str; 5] = [BUILD, "tools", "kubernetes", "add-ons", "console"];
/// The stages of `--quick`.
pub const QUICK: [&str; 3] = ["tidy", BUILD, "unit"];
/// The stages that only `--full` runs. Suites with large outside programs belong here, and so do long simulations.
pub const FULL_ONLY: [&str; 26] = [
    "kubernetes",
    "add-ons",
    "e2e-2",
    "cluster",
    "kube-1",
    "kube-2",
    "manual",
    "training",
    "trainers-1",
    "trainers-2",
    "models",
    "slurm",
    "outages",
    "python",
    "wheel",
    "pages",
    "workbench",
    "production",
    "managers",
    "volumes",
    "features",
    "boot",
    "bench",
    "site",
    "mutants",
    "seeds",
];
/// The stages that only a release runs. They build the files to publish, and test the executable in them.
pub const RELEASE_ONLY: [&str; 5] = ["packages", "image", "sources", "soak", "upgrades"];
/// The stages that build or test the executable that ships. Their passes hold only for the folder that contains it.
pub const PACKAGED: [&str; 4] = ["packages", "image", "soak", "upgrades"];

/// Each stage with those that it follows, its niceness, its budget and its command.
#[rustfmt::skip]
pub static STAGES: [Stage; 45] = [
    stage("tidy",       &[],                      0,  2, "xtask tidy"),
    stage(BUILD,        &[],                      0, 18, "xtask build"),
    stage("tools",      &["console"],             5,  6, TOOLS),
    stage("kubernetes", &["tools"],              10, 20, KUBERNETES),
    stage("add-ons",    &["kubernetes"],         10, 18, ADD_ONS),
    stage("unit",       &[BUILD],                 0,  3, "nextest --profile unit"),
    stage("e2e",        &["unit", "tools"],       0, 14, "nextest --profile e2e"),
    stage("e2e-2",      &["e2e", "kubernetes"],   0,  8, "nextest --profile e2e-2"),
    stage("cluster",    &["e2e-2"],               0,  5, "kube --no-add-ons -- nextest --profile cluster"),
    stage("kube-1",     &["cluster", "add-ons"],  0, 14, "kube -- nextest --profile kube-1"),
    stage("kube-2",     &["e2e-2", "add-ons"],    0, 16, "kube -- nextest --profile kube-2"),
    stage("manual",     &["kube-2"],              0,  4, "kube -- nextest --profile manual"),
    stage("training",   &["manual"],              0, 60, "kube --no-add-ons --clusters 1 -- nextest --profile training"),
    stage("trainers-1", &["training"],            0, 40, "kube --no-add-ons --clusters 1 -- nextest --profile trainers-1"),
    stage("trainers-2", &["trainers-1"],          0, 50, "kube --no-add-ons --clusters 1 -- nextest --profile trainers-2"),
    stage("models",     &["trainers-2"],          0, 10, "nextest --profile models"),
    stage("slurm",      &["models"],              0, 15, "nextest --profile slurm"),
    stage("outages",    &["slurm"],               0,  6, "nextest --profile outages"),
    stage("python",     &["outages", "tools"],    0, 20, "nextest --profile python"),
    stage("wheel",      &["python"],              0, 30, "e2e/shell/wheel/run.sh"),
    stage("pages",      &["bench"],               0, 10, "nextest --profile pages"),
    stage("workbench",  &["pages", "add-ons"],    0, 25, "kube --no-add-ons --clusters 1 -- nextest --profile workbench"),
    stage("production", &["workbench"],           0, 15, "kube --no-add-ons -- nextest --profile production"),
    stage("managers",   &["production"],          0, 15, "kube --no-add-ons -- nextest --profile managers"),
    stage("volumes",    &["managers"],            0,  4, "kube --no-add-ons --clusters 1 -- nextest --profile volumes"),
    stage("features",   &["volumes"],             0, 15, "kube --no-add-ons --clusters 1 -- nextest --profile features"),
    stage("boot",       &["features"],            0, 50, "terraform/test/run boot servers"),
    stage("soak",       &["boot", "packages"],    0, 35, "MUSTER_EXE=RESULTS/muster soak"),
    stage("upgrades",   &["soak"],                0, 35, "MUSTER_EXE=RESULTS/muster xtask upgrade --all"),
    stage("bench",      &["e2e", "kube-1"],       0,  2, "bench all --smoke"),
    stage("scripts",    &[BUILD],                15,  5, "xtask scripts"),
    stage("console",    &[],                      5,  5, "federation/hub/console/run check"),
    stage("site",       &[],                     15,  5, "xtask docs"),
    stage("plant",      &[BUILD],                15,  5, "xtask tidy --plant"),
    stage("check",      &[BUILD],                15, 35, "xtask check"),
    stage("examples",   &["check"],              15,  2, "cargo test --doc --workspace --locked --quiet"),
    stage("mutants",    &[BUILD],                 0, 45, "xtask mutants --no-build"),
    stage("sim",        &[BUILD],                19, 15, "sim --seeds 40"),
    stage("spread",     &["sim"],                19,  7, "sim --scenario spread-jobs --seeds 20"),
    stage("queues",     &["spread"],             19,  2, "sim --scenario queues --seeds 20"),
    stage("stories",    &["queues"],             19,  2, "sim --scenario all --seeds 60"),
    stage("seeds",      &["stories"],            19, 30, "sim --seeds 200"),
    stage("packages",   &[BUILD],                19, 90, "xtask dist --out RESULTS"),
    stage("image",      &["packages"],           19,  5, "xtask image --executable RESULTS/muster --out RESULTS/muster-image.tar"),
    // Its builds get a folder of their own, so that they neither hold cargo's lock nor replace the programs of the tests.
    // An archive lacks the workspace's profiles, so only the variable keeps debug information from filling the disk.
    stage("sources",    &["image"],              19, 90, "CARGO_PROFILE_DEV_DEBUG=false cargo package --workspace --locked --target-dir RESULTS/sources"),
];

/// Installs the programs that the stage `e2e` uses. A test would install its own, but within its time limit.
const TOOLS: &str = "e2e/kube/build --cache kubectl-1.34 kubectl-1.32 helm moto python-client sdks kfp pytest generator stern k9s ec2-metadata-mock seaweedfs";
/// Installs the parts of real clusters, and the Go clients, which share most of their libraries.
const KUBERNETES: &str = "e2e/kube/build --cache kube-apiserver kube-controller-manager kube-scheduler kubelet etcd coredns dra-driver clients kubectl-kueue";
/// Installs the controllers that tests compare with, Ray, PyTorch, MPI and the model servers.
const ADD_ONS: &str = "e2e/kube/build --cache jobset trainer training-operator lws kuberay kueue kueue-kinds kueue-webhooks kwok karpenter ray training workbench model-clients smollm vllm launchers";

const fn stage(
    name: &'static str,
    after: &'static [&'static str],
    nice: u8,
    budget_minutes: u64,
    command: &'static str,
) -> Stage {
    Stage { name, after, nice, budget_minutes, command }
}
