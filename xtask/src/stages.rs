//! The stages of `cargo xtask test`, in order. A new stage is one line.
//!
//! `cargo` is the toolchain's cargo, `xtask` this program, all others are programs of the workspace. They come from one build,
//! that of the tests: each other choice of packages or profile would build everything once more. A stage that prints libtest summaries counts as its tests,
//! any other one counts as one.

/// One command of the test run.
pub struct Stage {
    /// Shown above its output.
    pub name: &'static str,
    /// Whether `--quick` leaves it out.
    pub when: When,
    /// Program and arguments.
    pub command: &'static [&'static str],
}

/// In which runs a stage takes part.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// In every run.
    Always,
    /// Not with `--quick`.
    Full,
}

/// All stages, in execution order.
pub const STAGES: [Stage; 13] = [
    Stage { name: "tidy", when: When::Always, command: &["xtask", "tidy"] },
    Stage { name: "plant", when: When::Full, command: &["xtask", "tidy", "--plant"] },
    Stage { name: "check", when: When::Full, command: &["xtask", "check"] },
    // Tests of real processes start the executable.
    Stage {
        name: "build",
        when: When::Always,
        command: &["cargo", "build", "--workspace", "--all-targets", "--locked"],
    },
    Stage {
        name: "tests",
        when: When::Always,
        command: &["cargo", "test", "--workspace", "--locked", "--no-fail-fast"],
    },
    // Real API servers and kubelets; skipped, with the reason, where they are unavailable.
    Stage { name: "kube", when: When::Full, command: &["kube"] },
    // The manual installs and removes Muster, so it gets clusters of its own.
    Stage {
        name: "manual",
        when: When::Full,
        command: &["kube", "--", "cargo", "test", "--workspace", "--frozen", "--test", "it", "on_clusters::"],
    },
    Stage { name: "sim", when: When::Full, command: &["sim", "--seeds", "200"] },
    Stage {
        name: "spread",
        when: When::Full,
        command: &["sim", "--scenario", "spread-jobs", "--seeds", "20"],
    },
    Stage { name: "queues", when: When::Full, command: &["sim", "--scenario", "queues", "--seeds", "20"] },
    // The named histories, twice each, and the mixes.
    Stage { name: "stories", when: When::Full, command: &["sim", "--scenario", "all", "--seeds", "60"] },
    // Each deliberate bug is caught by the check that names it.
    Stage { name: "mutants", when: When::Full, command: &["xtask", "sim", "--mutants"] },
    // Only checks that the benchmarks work; their figures are measured on idle machines.
    Stage { name: "bench", when: When::Full, command: &["bench", "all", "--smoke"] },
];
