//! Reads the leaves of a pipeline: containers with their Kubernetes settings, and importers.

use std::collections::BTreeSet;

use muster_model::annotation;
use serde_json::Value;

use crate::definition::{Body, Container, Importer, Signature, Source};
use crate::error::SyntaxError;
use crate::pod::SETTINGS;
use crate::reader::{At, Refusal};
use crate::template::{Hole, Text, Word, map_texts};
use crate::values::with_integers;

/// Each amount: its list and resource in a pod, its field, and the older numeric field with its unit.
const AMOUNTS: [(&str, &str, &str, &str, &str); 4] = [
    ("limits", "cpu", "resourceCpuLimit", "cpuLimit", ""),
    ("requests", "cpu", "resourceCpuRequest", "cpuRequest", ""),
    ("limits", "memory", "resourceMemoryLimit", "memoryLimit", "G"),
    ("requests", "memory", "resourceMemoryRequest", "memoryRequest", "G"),
];

/// Reads an executor. `kubernetes` has its settings for that platform.
pub fn read(executor: &At<'_>, kubernetes: &At<'_>, outputs: &Signature) -> Result<Body, Refusal> {
    executor.only(&["container", "importer"])?;
    let importer = executor.field("importer");
    if importer.is_set() {
        return read_importer(&importer).map(Body::Importer);
    }
    let at = executor.field("container");
    let container = read_container(&at, kubernetes)?;
    let is_declared =
        |name: &String| outputs.parameters.contains_key(name) || outputs.artifacts.contains_key(name);
    for hole in container.command.iter().chain(&container.args).flat_map(Word::holes) {
        if let Hole::OutputPath(name) = hole
            && !is_declared(name)
        {
            return Err(at.refuse(format!("writes the output {name}, which its component does not declare")));
        }
    }
    Ok(Body::Container(Box::new(container)))
}

fn read_container(at: &At<'_>, kubernetes: &At<'_>) -> Result<Container, Refusal> {
    at.only(&["image", "command", "args", "env", "resources"])?;
    let image = at.field("image");
    if image.required_text()?.starts_with("argostub/") {
        return Err(image.refuse(
            "CreatePVC and DeletePVC are not supported; steps may run on different clusters, so pass files as artifacts",
        ));
    }
    let words = |field: &str| -> Result<Vec<Word>, Refusal> {
        let parse = |item: &At<'_>| match item.value.as_str() {
            Some(text) => Word::parse(text).map_err(|reason| item.refuse(reason)),
            None => Err(item.refuse("must be a text; put it in quotes")),
        };
        at.field(field).list()?.iter().map(parse).collect()
    };
    let mut env = Vec::new();
    for variable in at.field("env").list()? {
        variable.only(&["name", "value"])?;
        let value = variable.field("value");
        let text = Text::parse(value.text()).map_err(|reason| value.refuse(reason))?;
        env.push((variable.field("name").required_text()?.to_owned(), text));
    }
    check_settings(kubernetes)?;
    let resources = at.field("resources");
    Ok(Container {
        image: value_text(&image)?,
        command: words("command")?,
        args: words("args")?,
        env,
        resources: amounts(&resources)?,
        accelerator: accelerator(&resources.field("accelerator"))?,
        kubernetes: kubernetes.value.clone(),
    })
}

fn amounts(at: &At<'_>) -> Result<Vec<(&'static str, &'static str, Text)>, Refusal> {
    let fields = AMOUNTS.iter().flat_map(|amount| [amount.2, amount.3]);
    at.only(&Vec::from_iter(fields.chain(["accelerator"])))?;
    let mut amounts = Vec::new();
    for (list, resource, field, older, unit) in AMOUNTS {
        let older = at.field(older);
        if at.field(field).is_set() {
            amounts.push((list, resource, value_text(&at.field(field))?));
        } else if older.is_set() {
            let text = Text::parse(&format!("{}{unit}", with_integers(older.value)));
            amounts.push((list, resource, text.map_err(|reason| older.refuse(reason))?));
        }
    }
    Ok(amounts)
}

fn accelerator(at: &At<'_>) -> Result<Option<(Text, Text)>, Refusal> {
    at.only(&["type", "count", "resourceType", "resourceCount"])?;
    let either =
        |field: &str, older: &str| if at.field(field).is_set() { at.field(field) } else { at.field(older) };
    let kind = either("resourceType", "type");
    let count = either("resourceCount", "count");
    if kind.text().to_lowercase().contains("tpu") {
        return Err(kind.refuse("TPUs are not supported; name a GPU, such as nvidia.com/gpu"));
    }
    let count = match count.value {
        Value::Null if !kind.is_set() => return Ok(None),
        Value::Null => Text::parse("1").unwrap_or_default(),
        Value::String(_) => value_text(&count)?,
        number => Text::parse(&with_integers(number).to_string()).unwrap_or_default(),
    };
    Ok(Some((value_text(&kind)?, count)))
}

/// Parses a text that is needed before the pod exists.
fn value_text(at: &At<'_>) -> Result<Text, Refusal> {
    check_constant(at, at.value)?;
    Text::parse(at.text()).map_err(|reason| at.refuse(reason))
}

/// Checks the placeholders in the texts of a value, and returns the value with whole numbers as integers.
pub fn check_constant(at: &At<'_>, value: &Value) -> Result<Value, Refusal> {
    let check = |text: &str| match Text::parse(text)?.holes().all(Hole::is_value) {
        true => Ok(text.to_owned()),
        false => Err(SyntaxError::PathOutsideCommand),
    };
    map_texts(&with_integers(value), &check).map_err(|reason| at.refuse(reason))
}

fn check_settings(at: &At<'_>) -> Result<(), Refusal> {
    at.only(&SETTINGS.map(|(name, _)| name))?;
    for (name, fields) in SETTINGS.iter().filter(|(_, fields)| !fields.is_empty()) {
        let setting = at.field(name);
        let parts = if setting.value.is_array() { setting.items() } else { vec![setting] };
        parts.iter().try_for_each(|part| part.only(&Vec::from_iter(fields.split(' '))))?;
    }
    let writable = at.field("podMetadata").field("annotations").field(annotation::WRITABLE_INPUTS);
    if writable.is_set() && !["all", "none"].contains(&writable.text()) {
        return Err(writable.refuse("must be all or none"));
    }
    let mut paths = BTreeSet::new();
    for path in
        at.entries().iter().flat_map(|(_, setting)| setting.items()).map(|item| item.field("mountPath"))
    {
        if path.is_set() && !paths.insert(path.text()) {
            return Err(path.refuse("has another volume already; choose another path"));
        }
    }
    Ok(())
}

fn read_importer(at: &At<'_>) -> Result<Importer, Refusal> {
    at.only(&["artifactUri", "typeSchema", "metadata", "reimport"])?;
    let uri = at.field("artifactUri");
    uri.only(&["constant", "runtimeParameter"])?;
    let constant = uri.field("constant");
    if constant.text().starts_with("oci://") {
        return Err(constant
            .refuse("models in images are not supported; use `muster model register`, and model://NAME"));
    }
    let source = match uri.field("runtimeParameter").text() {
        "" => Source::Constant(check_constant(&constant, &constant.required_text()?.into())?),
        input => Source::Input(input.to_owned()),
    };
    let metadata = at.field("metadata");
    Ok(Importer {
        uri: source,
        kind: at.field("typeSchema").field("schemaTitle").text().to_owned(),
        metadata: check_constant(&metadata, metadata.value)?,
    })
}
