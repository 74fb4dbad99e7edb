//! Import cycles between files: none may cross folders, and few may exist within folders.
//!
//! `x.rs` belongs to the folder `x/` if that holds its submodules. Tests and generated files do not count.

use std::collections::{BTreeMap, BTreeSet};

use super::imports::{self, Imports};
use super::modules;
use super::problem::Problem;
use super::tree::Tree;

/// Limit for the files in cycles within folders, over the whole workspace.
pub const MAX_FILES: usize = 20;

/// Files that all reach each other through imports.
type Cycle<'a> = BTreeSet<&'a str>;

/// Checks the import cycles of all packages.
pub fn check(tree: &Tree) -> Vec<Problem> {
    problems(&product_code(tree), MAX_FILES)
}

/// The masked code of each handwritten file, without its tests.
pub fn product_code(tree: &Tree) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for (path, source) in tree.sources.iter().filter(|(_, source)| !source.test && !source.generated) {
        let mut code = source.masked.clone();
        for (from, to) in modules::test_ranges(&tree.texts[path], &source.masked).into_iter().rev() {
            code.replace_range(from..to, "");
        }
        files.insert(path.clone(), code);
    }
    files
}

/// Reports each cycle across folders, and the other cycles if they have more than `allowed` files in total.
pub fn problems(code: &BTreeMap<String, String>, allowed: usize) -> Vec<Problem> {
    let imports = imports::graph(code);
    let folders: BTreeSet<&str> = code.keys().map(|file| modules::parent(file)).collect();
    let folder_of = |file| folders.get(imports::module_of(file)).copied().unwrap_or(modules::parent(file));
    let (within, across): (Vec<_>, Vec<_>) = cycles(&imports)
        .into_iter()
        .partition(|cycle| cycle.iter().copied().map(folder_of).collect::<BTreeSet<_>>().len() == 1);
    let mut problems: Vec<Problem> =
        across.iter().map(|cycle| problem(&imports, cycle, "across folders")).collect();
    let files: usize = within.iter().map(Cycle::len).sum();
    if files > allowed {
        let reason = format!("({files} files are in cycles, {allowed} allowed)");
        problems.extend(within.iter().map(|cycle| problem(&imports, cycle, &reason)));
    }
    problems
}

fn cycles<'a>(imports: &Imports<'a>) -> BTreeSet<Cycle<'a>> {
    let reached: BTreeMap<_, _> = imports.keys().map(|file| (*file, reachable(imports, file))).collect();
    let reaches = |from: &str, to: &str| reached.get(from).is_some_and(|files| files.contains(to));
    reached
        .iter()
        .filter(|(file, others)| others.contains(*file))
        .map(|(file, others)| others.iter().copied().filter(|other| reaches(other, file)).collect())
        .collect()
}

fn reachable<'a>(imports: &Imports<'a>, start: &'a str) -> BTreeSet<&'a str> {
    let (mut reached, mut pending) = (BTreeSet::new(), vec![start]);
    while let Some(file) = pending.pop() {
        let imported = imports.get(file).into_iter().flat_map(BTreeMap::keys).copied();
        pending.extend(imported.filter(|next| reached.insert(*next)));
    }
    reached
}

fn problem(imports: &Imports<'_>, cycle: &Cycle<'_>, reason: &str) -> Problem {
    let mut lines = vec![format!(
        "import cycle of {} files {reason}: move the shared items into a file that imports none of these",
        cycle.len()
    )];
    for from in cycle {
        for (to, names) in imports[from].iter().filter(|(to, _)| cycle.contains(*to)) {
            lines.push(format!("    {from} -> {to}: {}", Vec::from_iter(names.iter().copied()).join(", ")));
        }
    }
    Problem::file(cycle.first().expect("a cycle has files"), lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files of which each imports the next, and the last one the first.
    fn ring(names: &[&str]) -> BTreeMap<String, String> {
        let pairs = names.iter().zip(names.iter().cycle().skip(1));
        pairs
            .map(|(name, next)| {
                (format!("p/src/{name}.rs"), format!("pub struct X(crate::{}::X);", next.replace('/', "::")))
            })
            .collect()
    }

    #[test]
    fn cycles_within_a_folder_are_allowed_up_to_the_limit() {
        assert_eq!(problems(&ring(&["a", "b", "c"]), 3), []);
        assert_eq!(problems(&ring(&["a", "b", "c"]), 2).len(), 1);
    }

    #[test]
    fn a_cycle_across_folders_is_reported_with_its_imports() {
        let found = problems(&ring(&["a", "f", "f/b"]), MAX_FILES)[0].to_string();
        assert!(found.starts_with("p/src/a.rs: import cycle of 3 files across folders"), "{found}");
        assert!(found.ends_with("p/src/f/b.rs -> p/src/a.rs: X"), "{found}");
    }
}
