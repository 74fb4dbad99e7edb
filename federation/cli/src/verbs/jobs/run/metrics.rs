//! The table at the end of a sweep: each pod's values, its exit code, and the fields of its `metrics.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures::{StreamExt, stream};
use muster_api::files::PodPart;
use muster_files::{Client, Error, read_file};
use muster_kubeapi::manifests::indexes::Indexes;
use serde_json::{Map, Value};

use super::outputs::Outputs;
use crate::exit::Failure;
use crate::verbs::data::output_list::index_of;
use crate::verbs::print::grid::grid;
use crate::verbs::print::screen::{harmless, warn};

const FILE: &str = "metrics.json";
const FILE_BYTES_MAX: u64 = 64 << 10;
const PARALLEL: usize = 8;
const METRICS_MAX: usize = 12;
const CELL_CHARS_MAX: usize = 40;

pub use crate::verbs::follow::ranking::Metrics;

/// The fields of one pod's file, or the reason why it cannot be read.
type Fields = Result<Map<String, Value>, String>;

/// The files of a job's pods.
#[derive(Default)]
pub struct Reading {
    /// Each file with its pod's index.
    pub files: Vec<(Option<u32>, Fields)>,
    /// Set if the store went away before all were read.
    pub outage: Option<Failure>,
}

/// Reads the files of all indexes. One that cannot be read causes a warning.
pub async fn read(outputs: &Outputs, exit_codes: &BTreeMap<Option<u32>, i64>) -> Metrics {
    let mut metrics = Metrics::new();
    for (index, fields) in read_all(outputs, exit_codes).await.files {
        match fields {
            Ok(fields) => metrics.extend(index.map(|index| (index, fields))),
            Err(problem) => warn(&format!("muster: warning: {}", harmless(&problem))),
        }
    }
    metrics
}

/// Reads all pods' files.
pub async fn read_all(outputs: &Outputs, exit_codes: &BTreeMap<Option<u32>, i64>) -> Reading {
    // A later file replaces an earlier one, so that of the outputs counts.
    let kept = outputs.kept.extras.iter().filter(|item| item.part != Some(PodPart::Log));
    let reads = kept
        .chain(&outputs.items)
        // A successful pod that stored nothing must not show the metrics of a failed one before it.
        .filter(|item| item.exit_code == Some(0) || exit_codes.get(&index_of(item)) != Some(&0))
        .map(|item| async move { (item, read_one(&outputs.client, &item.tree.name, Path::new("")).await) });
    let mut reads = stream::iter(reads).buffered(PARALLEL);
    let mut reading = Reading::default();
    while let Some((item, result)) = reads.next().await {
        let pod = &item.pod;
        let fields = match &result {
            Ok(None) => continue,
            Ok(Some(bytes)) => {
                parse(bytes).ok_or_else(|| format!("{FILE} of pod {pod} is not a JSON object"))
            }
            Err(error) => Err(format!("{FILE} of pod {pod}: {error}")),
        };
        reading.files.push((index_of(item), fields));
        // Each further read would wait out the same outage.
        if let Err(error @ Error::Unavailable(_)) = result {
            reading.outage = Some(error.into());
            break;
        }
    }
    reading
}

/// Returns the file in a folder of one stored tree.
pub async fn read_one(client: &Client, tree: &str, folder: &Path) -> Result<Option<Vec<u8>>, Error> {
    let tree = client.tree(tree).await?;
    let manifest = tree.manifest().await?;
    read_file(&tree, &manifest, &folder.join(FILE), FILE_BYTES_MAX).await
}

/// Python writes a diverged loss as `NaN` or `Infinity`. These are no JSON, so they become texts.
pub fn parse(bytes: &[u8]) -> Option<Map<String, Value>> {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    if let Ok(fields) = serde_json::from_slice(bytes) {
        return Some(fields);
    }
    let mut text = String::from_utf8_lossy(bytes).into_owned();
    for word in ["NaN", "Infinity", "-Infinity"] {
        for before in [": ", ":", ", ", "["] {
            text = text.replace(&format!("{before}{word}"), &format!("{before}\"{word}\""));
        }
    }
    serde_json::from_str(&text).ok()
}

/// Formats one row for each of these indexes. The metric `first` leads the others.
pub fn table(
    indexes: &Indexes,
    rows: &[u32],
    exit_codes: &BTreeMap<Option<u32>, i64>,
    metrics: &Metrics,
    first: Option<&str>,
) -> String {
    let fields = metrics.values().flatten().filter(|(_, value)| !value.is_array() && !value.is_object());
    let names: BTreeSet<&str> = fields.map(|(name, _)| name.as_str()).collect();
    let mut names = Vec::from_iter(names);
    names.sort_by_key(|name| Some(*name) != first);
    names.truncate(METRICS_MAX);
    let mut header = vec!["INDEX".to_owned()];
    header.extend(indexes.axes.iter().map(|axis| axis.name.clone()));
    header.push("EXIT".to_owned());
    header.extend(names.iter().copied().map(cell));

    let row = |index: u32| {
        let mut row = vec![indexes.original(index).to_string()];
        row.extend(indexes.values(index).iter().map(|value| cell(value)));
        row.push(exit_codes.get(&Some(index)).map_or_else(|| "-".to_owned(), i64::to_string));
        row.extend(names.iter().map(|name| match metrics.get(&index).and_then(|own| own.get(*name)) {
            None | Some(Value::Null) => "-".to_owned(),
            Some(Value::String(text)) => cell(text),
            Some(value) => cell(&value.to_string()),
        }));
        row
    };
    let rows: Vec<_> = rows.iter().copied().map(row).collect();
    grid(&header.iter().map(String::as_str).collect::<Vec<_>>(), &rows)
}

fn cell(text: &str) -> String {
    let mut shown: String = text.chars().take(CELL_CHARS_MAX).collect();
    if shown.len() < text.len() {
        shown.push_str("...");
    }
    harmless(&shown).replace('\t', " ")
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_table_has_values_exit_codes_and_metrics() {
        let job = json!({"metadata": {"annotations": {"muster.sh/sweep": r#"["lr=0.1,1,10"]"#}}});
        let metrics = Metrics::from([
            (0, parse(br#"{"loss": 0.25, "note": "a\u001b[31m\nb", "curve": [1, 2]}"#).unwrap()),
            (1, parse(br#"{"loss": NaN}"#).unwrap()),
        ]);
        let exit_codes = BTreeMap::from([(Some(0), 0), (Some(1), 3)]);
        expect![[r#"
            INDEX   lr    EXIT   loss   note
            0       0.1   0      0.25   a^[[31m^Jb
            1       1     3      NaN    -
            2       10    -      -      -
        "#]]
        .assert_eq(&table(&Indexes::of(&job), &[0, 1, 2], &exit_codes, &metrics, None));
        assert_eq!(parse(b"[1]"), None);
        assert_eq!(parse("\u{feff}{}\r\n".as_bytes()), Some(Map::new()));
    }
}
