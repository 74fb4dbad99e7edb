//! The flag `--label` of `muster run` and `muster retry`.

use clap::Args;
use serde_json::{Value, json};

/// Labels for a new Job. The hub checks their syntax.
#[derive(Args)]
pub struct LabelArgs {
    /// Label of the Job, by which `muster history -l` finds it; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = super::manifest::variable)]
    label: Vec<(String, String)>,
}

impl LabelArgs {
    pub fn add_to(&self, manifest: &mut Value) {
        for (name, value) in &self.label {
            manifest["metadata"]["labels"][name] = json!(value);
        }
    }
}
