//! Allowed dependencies: the arrows of docs/architecture.md, and the crates permitted in pure packages.
//!
//! The arrows also apply to dev- and build-dependencies: tests must respect the same boundaries.

use std::collections::BTreeSet;

use super::problem::Problem;
use super::tree::Tree;
use crate::purity;
use crate::workspace::{Dependency, Package};

/// A package and the workspace packages it may use.
pub struct Arrow {
    /// The dependent package.
    pub from: &'static str,
    /// The packages that `from` may depend on.
    pub to: &'static [&'static str],
}

/// Every package of the workspace. The model is the common language, so that all but `consensus` (bytes in, bytes out)
/// may speak it.
pub const ARROWS: [Arrow; 47] = [
    Arrow { from: "muster-commit", to: &[] },
    Arrow { from: "muster-mutant", to: &[] },
    Arrow { from: "muster-model", to: &["muster-mutant"] },
    Arrow { from: "muster-quota", to: &["muster-model"] },
    Arrow { from: "muster-core", to: &["muster-model", "muster-quota"] },
    Arrow { from: "muster-placement", to: &["muster-model", "muster-quota"] },
    Arrow { from: "muster-devices", to: &["muster-model"] },
    Arrow {
        from: "muster-kubeapi",
        to: &["muster-model", "muster-devices", "muster-pipeline", "muster-pod"],
    },
    Arrow { from: "muster-prices", to: &["muster-model", "muster-kubeapi"] },
    Arrow { from: "muster-cel", to: &["muster-model"] },
    Arrow { from: "muster-pipeline", to: &["muster-model", "muster-cel"] },
    Arrow {
        from: "muster-admission",
        to: &["muster-model", "muster-core", "muster-kubeapi", "muster-devices", "muster-cel"],
    },
    Arrow {
        from: "muster-reconcile",
        to: &[
            "muster-api",
            "muster-model",
            "muster-core",
            "muster-kubeapi",
            "muster-admission",
            "muster-pipeline",
            "muster-pod",
        ],
    },
    Arrow { from: "muster-store", to: &["muster-model", "muster-core"] },
    Arrow { from: "muster-forecast", to: &["muster-model", "muster-core", "muster-placement"] },
    Arrow { from: "muster-traces", to: &["muster-model", "muster-prices"] },
    Arrow { from: "muster-api", to: &[] },
    Arrow { from: "muster-console", to: &["muster-api"] },
    Arrow { from: "muster-files", to: &["muster-model", "muster-api"] },
    Arrow { from: "muster-tracking", to: &["muster-mutant", "muster-api"] },
    Arrow { from: "muster-container", to: &["muster-mutant"] },
    Arrow { from: "muster-images", to: &["muster-mutant", "muster-container"] },
    Arrow { from: "muster-proxy", to: &[] },
    Arrow { from: "muster-strangers", to: &["muster-mutant"] },
    Arrow { from: "muster-gateway", to: &["muster-mutant", "muster-api", "muster-strangers"] },
    Arrow { from: "muster-proto", to: &["muster-model"] },
    Arrow { from: "muster-chaos-plan", to: &["muster-model"] },
    Arrow { from: "muster-member-machine", to: &["muster-model"] },
    Arrow {
        from: "muster-leader",
        to: &["muster-model", "muster-core", "muster-placement", "muster-forecast", "muster-chaos-plan"],
    },
    Arrow {
        from: "muster-views",
        to: &[
            "muster-tracking",
            "muster-reconcile",
            "muster-pipeline",
            "muster-model",
            "muster-core",
            "muster-quota",
            "muster-placement",
            "muster-leader",
            "muster-forecast",
            "muster-kubeapi",
            "muster-prices",
            "muster-admission",
            "muster-api",
            "muster-proto",
            "muster-chaos-plan",
            "muster-pod",
        ],
    },
    Arrow { from: "muster-consensus", to: &["muster-mutant", "muster-proto"] },
    Arrow { from: "muster-chaos-inject", to: &["muster-model", "muster-chaos-plan"] },
    Arrow {
        from: "muster-controller",
        to: &[
            "muster-pipeline",
            "muster-forecast",
            "muster-quota",
            "muster-model",
            "muster-core",
            "muster-placement",
            "muster-leader",
            "muster-consensus",
            "muster-kubeapi",
            "muster-prices",
            "muster-reconcile",
            "muster-store",
            "muster-strangers",
            "muster-admission",
            "muster-views",
            "muster-api",
            "muster-console",
            "muster-files",
            "muster-tracking",
            "muster-proto",
            "muster-chaos-inject",
            "muster-chaos-plan",
            "muster-pod",
        ],
    },
    Arrow { from: "muster-pod", to: &["muster-model"] },
    Arrow {
        from: "muster-backend",
        to: &[
            "muster-files",
            "muster-member-machine",
            "muster-model",
            "muster-pod",
            "muster-proto",
            "muster-shim",
        ],
    },
    Arrow {
        from: "muster-gpus",
        to: &["muster-backend", "muster-member-machine", "muster-model", "muster-shim"],
    },
    Arrow {
        from: "muster-backend-kubernetes",
        to: &[
            "muster-backend",
            "muster-container",
            "muster-devices",
            "muster-files",
            "muster-member-machine",
            "muster-model",
            "muster-pod",
            "muster-proto",
            "muster-shim",
        ],
    },
    Arrow {
        from: "muster-backend-process",
        to: &[
            "muster-backend",
            "muster-container",
            "muster-files",
            "muster-images",
            "muster-model",
            "muster-pod",
            "muster-proto",
            "muster-shim",
        ],
    },
    Arrow { from: "muster-launcher", to: &["muster-model"] },
    Arrow { from: "muster-shim", to: &["muster-container", "muster-model"] },
    Arrow {
        from: "muster-backend-simulated",
        to: &["muster-backend", "muster-model", "muster-pod", "muster-shim"],
    },
    Arrow {
        from: "muster-backend-slurm",
        to: &[
            "muster-backend",
            "muster-backend-process",
            "muster-container",
            "muster-files",
            "muster-gpus",
            "muster-images",
            "muster-model",
            "muster-pod",
            "muster-proto",
            "muster-shim",
        ],
    },
    Arrow {
        from: "muster-member-agent",
        to: &[
            "muster-proxy",
            "muster-model",
            "muster-api",
            "muster-files",
            "muster-tracking",
            "muster-proto",
            "muster-member-machine",
            "muster-chaos-inject",
            "muster-container",
            "muster-images",
            "muster-backend",
            "muster-backend-kubernetes",
            "muster-backend-process",
            "muster-backend-simulated",
            "muster-backend-slurm",
            "muster-gpus",
            "muster-pod",
            "muster-shim",
        ],
    },
    Arrow {
        from: "muster",
        to: &[
            "muster-proxy",
            "muster-pipeline",
            "muster-commit",
            "muster-forecast",
            "muster-traces",
            "muster-model",
            "muster-api",
            "muster-console",
            "muster-files",
            "muster-tracking",
            "muster-gateway",
            "muster-controller",
            "muster-member-agent",
            "muster-kubeapi",
            "muster-prices",
            "muster-proto",
            "muster-backend",
            "muster-backend-kubernetes",
            "muster-backend-process",
            "muster-backend-slurm",
            "muster-launcher",
            "muster-shim",
            "muster-pod",
        ],
    },
    Arrow {
        from: "muster-sim",
        to: &[
            "muster-pipeline",
            "muster-forecast",
            "muster-model",
            "muster-core",
            "muster-placement",
            "muster-kubeapi",
            "muster-prices",
            "muster-reconcile",
            "muster-store",
            "muster-proto",
            "muster-member-machine",
            "muster-leader",
            "muster-consensus",
            "muster-chaos-inject",
            "muster-controller",
            "muster-backend-kubernetes",
            "muster-shim",
        ],
    },
    Arrow {
        from: "muster-e2e",
        to: &[
            "muster-pipeline",
            "muster-forecast",
            "muster-traces",
            "muster",
            "muster-api",
            "muster-leader",
            "muster-model",
            "muster-core",
            "muster-placement",
            "muster-kubeapi",
            "muster-proto",
            "muster-controller",
            "muster-files",
            "muster-gateway",
            "muster-tracking",
            "muster-sim",
        ],
    },
    Arrow { from: "xtask", to: &[] },
];

/// Crates from outside that a pure package may list: values and containers, nothing that can do I/O.
pub const PURE_ALLOWED: [&str; 7] =
    ["imbl", "memchr", "serde", "serde_json", "sha2", "siphasher", "thiserror"];
/// External crates that a pure package may list for its tests.
pub const PURE_DEV_ALLOWED: [&str; 2] = ["expect-test", "proptest"];

/// Crates that one package alone may list, so that it can be exchanged in one place.
pub const OWNED: [(&str, &str); 2] = [("raft", "muster-consensus"), ("protobuf", "muster-consensus")];

/// All rules over all packages.
pub fn check(tree: &Tree) -> Vec<Problem> {
    let members: BTreeSet<&str> = tree.packages.iter().map(|package| package.name.as_str()).collect();
    tree.packages
        .iter()
        .flat_map(|package| {
            let path = format!("{}/Cargo.toml", tree.folders[&package.name]);
            problems(package, &members).into_iter().map(move |text| Problem::file(&path, text))
        })
        .collect()
}

/// Returns the violations in one package's dependencies.
pub fn problems(package: &Package, members: &BTreeSet<&str>) -> Vec<String> {
    let Some(arrow) = ARROWS.iter().find(|arrow| arrow.from == package.name) else {
        return vec![format!(
            "package {} has no arrow: say in xtask/src/tidy/direction.rs what it may use, and in \
             docs/architecture.md why",
            package.name
        )];
    };
    package.dependencies.iter().filter_map(|dependency| problem(arrow, dependency, members)).collect()
}

fn problem(arrow: &Arrow, dependency: &Dependency, members: &BTreeSet<&str>) -> Option<String> {
    let name = dependency.name.as_str();
    if members.contains(name) {
        let text = format!(
            "{} may not use {name}: the arrows are in xtask/src/tidy/direction.rs; move the shared part to where \
             both may see it",
            arrow.from
        );
        return (!arrow.to.contains(&name)).then_some(text);
    }
    if let Some((_, owner)) = OWNED.iter().find(|(owned, owner)| *owned == name && *owner != arrow.from) {
        return Some(format!("only {owner} may list {name}: go through its types"));
    }
    let pure = purity::PURE.iter().any(|pure| pure.name == arrow.from);
    let text = format!(
        "{} is pure and may not list {name}: take its result as an input, or argue for it in \
         xtask/src/tidy/direction.rs",
        arrow.from
    );
    (pure && !pure_allows(dependency)).then_some(text)
}

fn pure_allows(dependency: &Dependency) -> bool {
    let name = dependency.name.as_str();
    match dependency.kind.as_deref() {
        None => PURE_ALLOWED.contains(&name),
        Some("dev") => PURE_ALLOWED.contains(&name) || PURE_DEV_ALLOWED.contains(&name),
        // A build script is a program that reads files.
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(package: &str, name: &str, kind: Option<&str>) -> usize {
        let members: BTreeSet<&str> = ARROWS.iter().map(|arrow| arrow.from).collect();
        let dependency = Dependency { name: name.to_owned(), kind: kind.map(str::to_owned) };
        let package = Package {
            name: package.to_owned(),
            manifest_path: "Cargo.toml".into(),
            dependencies: vec![dependency],
            targets: Vec::new(),
        };
        problems(&package, &members).len()
    }

    #[test]
    fn allowed_and_refused() {
        for (package, dependency, kind, wrong) in [
            ("muster-core", "muster-model", None, 0),
            ("muster-model", "muster-core", None, 1),
            ("muster-model", "muster-core", Some("dev"), 1),
            ("muster-consensus", "muster-model", None, 1),
            ("muster-consensus", "raft", None, 0),
            ("muster-controller", "raft", None, 1),
            ("muster-controller", "tokio", None, 0),
            ("muster-core", "tokio", None, 1),
            ("muster-core", "tokio", Some("dev"), 1),
            ("muster-core", "proptest", Some("dev"), 0),
            ("muster-core", "proptest", None, 1),
            ("muster-core", "thiserror", Some("build"), 1),
            ("xtask", "muster-model", None, 1),
            ("muster-e2e", "xtask", None, 1),
            ("unknown", "serde", None, 1),
        ] {
            assert_eq!(count(package, dependency, kind), wrong, "{package} -> {dependency} {kind:?}");
        }
    }

    #[test]
    fn arrows_make_no_circle() {
        for arrow in &ARROWS {
            let mut reached: BTreeSet<&str> = BTreeSet::new();
            let mut next: Vec<&str> = arrow.to.to_vec();
            while let Some(name) = next.pop() {
                if reached.insert(name) {
                    next.extend(ARROWS.iter().filter(|other| other.from == name).flat_map(|other| other.to));
                }
            }
            assert!(!reached.contains(arrow.from), "{} reaches itself", arrow.from);
        }
    }
}
