//! The pages of the files that configure members and hub replicas, from the structs that read them.
//!
//! The sources are read as text, because this package depends on no other. rustfmt gives each doc comment, attribute and
//! field lines of its own.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context;

use super::table::{Row, Table};

/// A file format: its outermost struct, and the sources of all its structs.
struct Format {
    root: &'static str,
    sources: &'static [&'static str],
}

const MEMBER: Format = Format {
    root: "MemberEntry",
    sources: &[
        "federation/cli/src/up/members.rs",
        "federation/cli/src/up/members/images.rs",
        "federation/cli/src/up/members/site.rs",
        "federation/cli/src/up/members/slurm.rs",
        "federation/cli/src/up/members/volumes.rs",
        "member-agent/kubernetes/src/objects/gang_network.rs",
        "member-agent/process/src/users.rs",
        "member-agent/slurm/src/settings.rs",
    ],
};

const REPLICA: Format = Format {
    root: "ControllerConfig",
    sources: &[
        "federation/hub/controller/src/config/controller.rs",
        "federation/hub/controller/src/config/backups.rs",
        "federation/hub/controller/src/config/store.rs",
        "federation/hub/controller/src/history/store.rs",
        "federation/hub/controller/src/history/stream.rs",
    ],
};

const MEMBER_INTRODUCTION: &str = "\
# A member's entry

An entry describes one member: where it is, how it runs pods, and what it offers. `muster agent` reads one with
`--members-entry FILE`, and so does `muster cluster join` with `--ssh` or `--kubernetes`. `muster up --members FILE` reads a
list of them under `members:`.

```yaml
name: onprem-paris
location: {provider: onprem, region: paris}
priceClass: onPrem
cacheSize: 500Gi
```

An unknown field is refused. A field inside a block is required only if you write that block.
";

const REPLICA_INTRODUCTION: &str = "\
# A hub replica's configuration

`muster controller --config FILE` reads this JSON file when it starts. `muster up` writes one to
`DIR/controllers/NAME/config.json`, and the [installation on machines](../operate/packages.md) shows a whole example.

An unknown field is refused. A field inside a block is required only if you write that block.
";

/// One field of a struct.
#[derive(Debug, Default, PartialEq)]
struct Field {
    /// Its name in the file.
    name: String,
    rust_type: String,
    doc: String,
    has_default: bool,
}

type Structs = BTreeMap<String, Vec<Field>>;

pub fn member_page(root: &Path) -> anyhow::Result<String> {
    page(root, &MEMBER, MEMBER_INTRODUCTION)
}

pub fn replica_page(root: &Path) -> anyhow::Result<String> {
    page(root, &REPLICA, REPLICA_INTRODUCTION)
}

fn page(root: &Path, format: &Format, introduction: &str) -> anyhow::Result<String> {
    let mut structs = Structs::new();
    for source in format.sources {
        structs.extend(read(&std::fs::read_to_string(root.join(source)).context(*source)?));
    }
    let mut table = Table::default();
    add_fields(&mut table, "", format.root, &structs)?;
    let note = format!("<!-- `cargo xtask fix` generates this page from {}. -->", format.sources[0]);
    Ok(format!("{introduction}\n{note}\n\n{}", table.render(format.root)?))
}

/// Returns the structs of a source that serde reads.
fn read(source: &str) -> Structs {
    let mut structs = Structs::new();
    let mut attributes = String::new();
    let mut lines = source.lines();
    while let Some(line) = lines.next() {
        if line.starts_with("#[") {
            attributes += line;
            continue;
        }
        let name = line.split_once("struct ").and_then(|(_, rest)| rest.strip_suffix(" {"));
        if let Some(name) = name
            && attributes.contains("Deserialize")
        {
            let body = lines.by_ref().take_while(|line| *line != "}");
            structs.insert(name.to_owned(), fields(body, &attributes));
        }
        attributes.clear();
    }
    structs
}

fn fields<'a>(body: impl Iterator<Item = &'a str>, of_struct: &str) -> Vec<Field> {
    let mut fields = Vec::new();
    let mut docs = Vec::new();
    let mut attributes = String::new();
    for line in body.map(str::trim) {
        if let Some(text) = line.strip_prefix("///") {
            docs.push(text.trim());
            continue;
        }
        if line.starts_with("//") {
            continue;
        }
        let Some((left, rust_type)) = line.strip_suffix(',').and_then(|line| line.split_once(": ")) else {
            attributes += line;
            continue;
        };
        let name = left.rsplit(' ').next().unwrap_or(left);
        let renamed = attributes.split_once("rename = \"").and_then(|(_, rest)| rest.split('"').next());
        if attributes.contains("(flatten)") {
            // The file chooses the name of such a field.
            let name = name.to_uppercase();
            fields.push(Field {
                name,
                rust_type: "Value".to_owned(),
                doc: docs.join(" "),
                has_default: true,
            });
        } else if !attributes.contains("(skip)") {
            fields.push(Field {
                name: renamed.map_or_else(|| camel_case(name), str::to_owned),
                rust_type: rust_type.to_owned(),
                doc: docs.join(" "),
                has_default: [&attributes, of_struct].iter().any(|text| has_default(text)),
            });
        }
        docs.clear();
        attributes.clear();
    }
    fields
}

fn has_default(attributes: &str) -> bool {
    attributes.contains("(default") || attributes.contains(" default")
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |text, word| text + &word[..1].to_uppercase() + &word[1..])
}

/// Adds each field of a struct, followed by the fields inside it.
fn add_fields(table: &mut Table, prefix: &str, name: &str, structs: &Structs) -> anyhow::Result<()> {
    for field in structs.get(name).with_context(|| format!("no source has the struct {name}"))? {
        let path = format!("{prefix}{}", field.name);
        let optional = inside(&field.rust_type, "Option<");
        let shape = Shape::of(optional.unwrap_or(&field.rust_type));
        let is_nested = structs.contains_key(shape.element);
        let element = if is_nested { Some("object") } else { scalar(shape.element) };
        let element =
            element.with_context(|| format!("{path}: add the source of {} to {}", shape.element, file!()))?;
        table.rows.push(Row {
            name: path.clone(),
            kind: format!("{}{element}", shape.words),
            is_required: optional.is_none() && !field.has_default,
            meaning: field.doc.clone(),
        });
        if is_nested {
            add_fields(table, &format!("{path}{}.", shape.step), shape.element, structs)?;
        }
    }
    Ok(())
}

/// A type as a list, a map or a single value.
struct Shape<'a> {
    /// The words before the element's type.
    words: &'static str,
    /// The part of a path that leads to an element.
    step: &'static str,
    /// The element's type, without its module.
    element: &'a str,
}

impl Shape<'_> {
    fn of(rust_type: &str) -> Shape<'_> {
        let list = inside(rust_type, "Vec<").map(|element| ("list of ", "[]", element));
        let map = inside(rust_type, "BTreeMap<String, ").map(|element| ("map of ", ".NAME", element));
        let (words, step, element) = list.or(map).unwrap_or(("", "", rust_type));
        let element = inside(element, "Option<").unwrap_or(element);
        Shape { words, step, element: element.rsplit("::").next().unwrap_or(element) }
    }
}

fn inside<'a>(rust_type: &'a str, wrapper: &str) -> Option<&'a str> {
    rust_type.strip_prefix(wrapper)?.strip_suffix('>')
}

fn scalar(rust_type: &str) -> Option<&'static str> {
    Some(match rust_type {
        "String" => "string",
        "Vec<String>" => "list of string",
        "bool" => "boolean",
        "u8" | "u16" | "u32" | "u64" | "usize" => "integer",
        "PathBuf" => "path",
        "IpAddr" => "IP address",
        "SocketAddr" => "IP:PORT",
        "Address" => "HOST:PORT",
        "Value" => "value",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = r#"
#[derive(Deserialize)]
pub struct Outer {
    /// The Nodes,
    /// in groups.
    #[serde(default)]
    pub node_groups: Vec<other::Inner>,
    #[serde(skip)]
    pub hidden: bool,
}

#[derive(Deserialize)]
struct Inner {
    /// Their number.
    #[serde(rename = "n")]
    count: u32,
}
"#;

    #[test]
    fn nested_fields_have_their_paths_in_the_file() {
        let mut table = Table::default();
        add_fields(&mut table, "", "Outer", &read(SOURCE)).unwrap();
        let text = table.render("Outer").unwrap();
        let rows: Vec<&str> = text.lines().skip(2).collect();
        let groups = "| `nodeGroups` | list of object | The Nodes, in groups. |";
        assert_eq!(rows, [groups, "| `nodeGroups[].n` | integer, required | Their number. |"]);
    }

    #[test]
    fn a_struct_without_a_source_fails_the_page() {
        let structs = read(&SOURCE.replace("struct Inner", "struct Other"));
        let error = add_fields(&mut Table::default(), "", "Outer", &structs).unwrap_err();
        assert!(error.to_string().starts_with("nodeGroups: add the source of Inner"), "{error}");
    }
}
