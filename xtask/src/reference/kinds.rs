//! The page of Muster's own kinds, from the schemas that the hub serves.

use std::path::Path;

use anyhow::Context;
use serde_json::{Map, Value};

use super::table::{Row, Table};

const FOLDER: &str = "federation/formats/kubeapi/src/schema";
const FILES: [&str; 2] = ["muster.json", "queues.json"];
const PREFIX: &str = "sh.muster.v1alpha1.";

pub fn page(root: &Path) -> anyhow::Result<String> {
    let mut definitions = Map::new();
    for file in FILES {
        let text = std::fs::read_to_string(root.join(FOLDER).join(file)).context(file)?;
        let mut schemas: Value = serde_json::from_str(&text).context(file)?;
        definitions.append(schemas["definitions"].as_object_mut().context("it has no definitions")?);
    }
    let is_kind =
        |(name, schema): &(&String, &Value)| name.starts_with(PREFIX) && schema.get("gvk").is_some();
    let kinds: Vec<(&String, &Value)> = definitions.iter().filter(is_kind).collect();
    let link = |(name, _): &(&String, &Value)| {
        let kind = &name[PREFIX.len()..];
        format!("[{kind}](#{})", kind.to_lowercase())
    };
    let mut page = format!(
        "# Muster's kinds\n\n<!-- `cargo xtask fix` generates this page from {FOLDER}. -->\n\n\
         These kinds have `apiVersion: muster.sh/v1alpha1`. `kubectl explain placement.spec` prints the same texts. The\n\
         kinds of Kubernetes, Kueue and the training operators have the fields that those projects document.\n\n\
         {}.\n",
        Vec::from_iter(kinds.iter().map(link)).join(", ")
    );
    for (name, schema) in kinds {
        let mut table = Table::default();
        add_fields(&mut table, "", schema, &definitions);
        let about = schema["description"].as_str().with_context(|| format!("{name} has no description"))?;
        page += &format!("\n## {}\n\n{about}\n\n{}", &name[PREFIX.len()..], table.render(name)?);
    }
    Ok(page)
}

/// Adds each field, followed by the fields inside it. `spec` comes before `status`.
fn add_fields(table: &mut Table, prefix: &str, schema: &Value, definitions: &Map<String, Value>) {
    let required = schema["required"].as_array().map(Vec::as_slice).unwrap_or_default();
    for (name, field) in schema["fields"].as_object().into_iter().flatten() {
        let code = field.as_str().or(field["type"].as_str()).unwrap_or_default();
        let (wrappers, inner) = code.split_at(code.find(|letter| !"[{".contains(letter)).unwrap_or(0));
        let nested = inner.strip_prefix('#').and_then(|name| definitions.get(name));
        let about =
            field["description"].as_str().or(nested.and_then(|nested| nested["description"].as_str()));
        let path = format!("{prefix}{name}");
        table.rows.push(Row {
            name: path.clone(),
            kind: kind(wrappers, inner, field),
            is_required: required.iter().any(|one| one == name),
            meaning: about.unwrap_or_default().to_owned(),
        });
        if let Some(nested) = nested {
            let inside = wrappers.replace('[', "[]").replace('{', ".KEY");
            add_fields(table, &format!("{path}{inside}."), nested, definitions);
        }
    }
}

/// Words a type such as `[string`, which is a list of strings.
fn kind(wrappers: &str, inner: &str, field: &Value) -> String {
    let mut words: String =
        wrappers.chars().map(|wrapper| if wrapper == '[' { "list of " } else { "map of " }).collect();
    let choices = field["enum"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let choices: Vec<String> = choices.map(|choice| format!("`{choice}`")).collect();
    words += &match inner {
        _ if !choices.is_empty() => choices.join(", "),
        _ if inner.ends_with("Quantity") => "quantity".to_owned(),
        _ if inner.ends_with(".Time") => "time".to_owned(),
        _ if inner.starts_with('#') => "object".to_owned(),
        _ => inner.split('/').next().unwrap_or(inner).to_owned(),
    };
    words
}
