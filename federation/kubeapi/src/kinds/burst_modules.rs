//! Terraform modules that burst pools may name, with the variables that a pool may set. They are part of the executable: see
//! `terraform/modules`.

/// A Terraform module that is built into the executable.
#[derive(Debug)]
pub struct Module {
    /// The name used in `spec.module`.
    pub name: &'static str,
    /// Variables that a pool may set.
    pub variables: &'static [Variable],
    /// Variables that the hub sets.
    pub of_the_hub: &'static [&'static str],
}

/// A variable of a module.
#[derive(Debug)]
pub struct Variable {
    pub name: &'static str,
    /// The variable's type.
    pub takes: Takes,
}

/// The type of a module variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    Text,
    /// A non-negative integer.
    Number,
}

/// All built-in modules.
pub static MODULES: &[Module] = &[Module {
    name: "process-cluster",
    variables: &[
        Variable { name: "root", takes: Takes::Text },
        Variable { name: "log_level", takes: Takes::Text },
        Variable { name: "stop_seconds", takes: Takes::Number },
    ],
    of_the_hub: &["intent", "pool", "member", "join_url", "ca_pin", "members_entry", "muster"],
}];

/// The module of this name.
pub fn find(name: &str) -> Option<&'static Module> {
    MODULES.iter().find(|module| module.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_variables_are_those_of_the_module() {
        let text = include_str!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/embedded/modules/process-cluster/variables.tf"
        ));
        let declared: BTreeSet<&str> =
            text.lines().filter_map(|line| line.strip_prefix("variable \"")?.split('"').next()).collect();
        let module = find("process-cluster").unwrap();
        let own = module.variables.iter().map(|variable| variable.name);
        let known: BTreeSet<&str> = own.chain(module.of_the_hub.iter().copied()).collect();
        assert_eq!(known, declared);
    }
}
