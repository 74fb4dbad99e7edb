//! The import graph between the files of a crate.
//!
//! A file imports another when it names one of its items, in a `use` or in a path. A re-exported name belongs to the
//! file that defines it. A submodule is part of its parent, so its use of the parent's own items is no import.

use std::collections::{BTreeMap, BTreeSet};

use super::modules::parent;
use super::scan;

/// Maximum length of a chain of re-exports.
const MAX_HOPS: usize = 8;

/// The names that each file takes from each other file.
pub type Imports<'a> = BTreeMap<&'a str, BTreeMap<&'a str, BTreeSet<&'a str>>>;

/// The segments of `a::b::C`.
type Path<'a> = Vec<&'a str>;

/// The modules of all crates, keyed by [`module_of`].
struct Modules<'a>(BTreeMap<&'a str, Module<'a>>);

#[derive(Default)]
struct Module<'a> {
    file: &'a str,
    /// The names that `use` brings into scope.
    bindings: BTreeMap<&'a str, Path<'a>>,
    /// All paths in the file except re-exports.
    paths: Vec<Path<'a>>,
}

/// Builds the graph from the masked code of each file.
pub fn graph(code: &BTreeMap<String, String>) -> Imports<'_> {
    let modules =
        Modules(code.iter().map(|(file, code)| (module_of(file), Module::parse(file, code))).collect());
    let mut imports = Imports::new();
    for (key, module) in &modules.0 {
        for (target, name) in module.paths.iter().filter_map(|path| modules.resolve(key, path, MAX_HOPS)) {
            if !std::path::Path::new(key).starts_with(target) {
                imports
                    .entry(module.file)
                    .or_default()
                    .entry(modules.0[target].file)
                    .or_default()
                    .extend(name);
            }
        }
    }
    imports
}

/// The folder that holds the file's submodules, if it has any.
pub fn module_of(file: &str) -> &str {
    ["/mod.rs", "/lib.rs", ".rs"].iter().find_map(|end| file.strip_suffix(end)).unwrap_or(file)
}

impl<'a> Modules<'a> {
    /// The module that a path leads to, and the item in it. `None` for other crates.
    fn resolve(&self, from: &'a str, path: &[&'a str], hops: usize) -> Option<(&'a str, Option<&'a str>)> {
        let Some((&first, rest)) = path.split_first() else {
            return self.0.contains_key(from).then_some((from, None));
        };
        let next = match first {
            "crate" => from.find("/src").map(|at| &from[..at + "/src".len()]),
            "super" => Some(parent(from)),
            "self" => Some(from),
            _ => self.0.get_key_value(format!("{from}/{first}").as_str()).map(|(key, _)| *key),
        };
        match (next, self.0.get(from).and_then(|module| module.bindings.get(first))) {
            (Some(next), _) => self.resolve(next, rest, hops),
            (None, Some(bound)) => self.resolve(from, &[bound, rest].concat(), hops.checked_sub(1)?),
            (None, None) => self.0.contains_key(from).then_some((from, Some(first))),
        }
    }
}

impl<'a> Module<'a> {
    fn parse(file: &'a str, code: &'a str) -> Self {
        let mut module = Self { file, ..Self::default() };
        let mut from = 0;
        for at in scan::words(code, "use").filter(|at| code[*at..].starts_with("use ")) {
            let end = code[at..].find(';').map_or(code.len(), |length| at + length);
            let before = &code[from.min(at)..at];
            module.paths.extend(paths(before));
            let reexport =
                before.rsplit('\n').next().is_some_and(|line| line.trim_start().starts_with("pub"));
            for (name, path) in use_tree(&code[at + "use ".len()..end], &[]) {
                module.paths.extend((!reexport).then(|| path.clone()));
                module.bindings.insert(name, path);
            }
            from = end;
        }
        module.paths.extend(paths(&code[from..]));
        module
    }
}

/// The paths of two or more segments in `code`.
fn paths(code: &str) -> impl Iterator<Item = Path<'_>> {
    code.split(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter))
        .filter(|word| word.contains("::"))
        .map(|word| word.split("::").collect())
}

/// The names that a `use` binds, with their paths.
fn use_tree<'a>(mut text: &'a str, prefix: &[&'a str]) -> Vec<(&'a str, Path<'a>)> {
    let mut bound = Vec::new();
    while !text.trim().is_empty() {
        let mut end = text.find(['{', ',']).unwrap_or(text.len());
        let (head, alias) = text[..end].split_once(" as ").unzip();
        let segments = head.unwrap_or(&text[..end]).split("::").map(str::trim);
        let path: Path<'a> = prefix
            .iter()
            .copied()
            .chain(segments.filter(|segment| !["", "self"].contains(segment)))
            .collect();
        if text[end..].starts_with('{') {
            let open = end;
            end = scan::closing(text, open);
            bound.extend(use_tree(text.get(open + 1..end - 1).unwrap_or_default(), &path));
        } else if let Some(name) = alias.or(path.last().copied()) {
            bound.push((name.trim(), path));
        }
        text = text[end..].trim_start_matches(',');
    }
    bound
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_resolve_to_the_file_that_defines_them() {
        for (source, expected) in [
            ("use crate::a::A;", "a.rs A"),
            ("use crate::{a::{self, A}, f::c::C as D};", "a.rs A, f/c.rs C"),
            ("use crate::Renamed;", "f/c.rs C"),
            ("use super::C;", "f/c.rs C"),
            ("use super::c;\nfn f() { c::run() }", "f/c.rs run"),
            ("fn f(a: crate::a::A) -> impl Sized + use<> { super::super::a::run() }", "a.rs A run"),
            ("use super::Parent;", ""),
            ("pub(crate) use crate::a::A;", ""),
            ("use other::a::A;\nuse anyhow::anyhow;", ""),
        ] {
            let files = [
                ("lib.rs", "pub use f::C as Renamed;"),
                ("a.rs", ""),
                ("f/mod.rs", "pub use self::c::C;\nstruct Parent;"),
                ("f/b.rs", source),
                ("f/c.rs", ""),
            ];
            let code = files.map(|(file, code)| (format!("p/src/{file}"), code.to_owned())).into();
            let imports = graph(&code).remove("p/src/f/b.rs").unwrap_or_default().into_iter();
            let found: Vec<String> =
                imports.map(|(file, names)| format!("{file} {}", Vec::from_iter(names).join(" "))).collect();
            assert_eq!(found.join(", ").replace("p/src/", ""), expected, "{source}");
        }
    }
}
