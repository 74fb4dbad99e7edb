//! `muster volume`: the storage that members offer by name.

use clap::{Args, Subcommand};
use http::Method;
use muster_model::Volume;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::exit::{Exit, Failure};
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless};
use crate::verbs::requests::hub::HubArgs;

const CLUSTERS: &str = "/apis/muster.sh/v1alpha1/clusters";
const HEADER: [&str; 6] = ["NAME", "MEMBER", "ACCESS", "NAMESPACES", "ISOLATED", "PATH"];

/// Arguments of `muster volume`.
#[derive(Args)]
pub struct VolumeArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List the volumes, with their members and namespaces; -n shows those that one namespace may use
    List(ListArgs),
}

#[derive(Args)]
struct ListArgs {
    /// Output format
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// One member's volume, as the status of its Cluster has it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Row {
    name: String,
    member: String,
    path: Option<String>,
    read_only: bool,
    shared: bool,
    namespaces: Vec<String>,
    isolated: bool,
}

/// Runs `muster volume`.
pub async fn run(args: VolumeArgs) -> anyhow::Result<Exit> {
    let Command::List(args) = args.command;
    let members = args.hub.api()?.request(Method::GET, CLUSTERS, None).await?.json()?;
    let mut rows = Vec::new();
    for member in members["items"].as_array().into_iter().flatten() {
        for volume in member["status"]["volumes"].as_array().into_iter().flatten() {
            let unreadable =
                |error| Failure::unreachable(format!("the hub's list of volumes is not valid: {error}"));
            let row = Row::deserialize(volume).map_err(unreadable)?;
            rows.push(Row {
                member: member["metadata"]["name"].as_str().unwrap_or_default().to_owned(),
                ..row
            });
        }
    }
    if let Some(namespace) = &args.hub.namespace {
        rows.retain(|row| row.namespaces.iter().any(|own| own == namespace || own == Volume::ALL_NAMESPACES));
    }
    rows.sort_by(|one, other| (&one.name, &one.member).cmp(&(&other.name, &other.member)));
    let text = match args.output {
        Some(format) => format.render(&json!({"volumes": rows}))?,
        None => table(&rows),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

fn table(rows: &[Row]) -> String {
    if rows.is_empty() {
        return "No member offers a volume. An administrator adds them under `volumes` in a member's entry.\n".to_owned();
    }
    let cells: Vec<Vec<String>> = rows.iter().map(Row::cells).collect();
    let mut text = grid(&HEADER, &cells);
    if rows.iter().any(|row| !row.isolated && row.namespaces != [Volume::ALL_NAMESPACES]) {
        text.push_str("\nWhere ISOLATED is no, only file permissions keep the jobs of other namespaces from the path.\n");
    }
    text
}

impl Row {
    fn cells(&self) -> Vec<String> {
        let access = match (self.read_only, self.shared) {
            (true, _) => "read-only",
            (false, true) => "writable, shared",
            (false, false) => "writable",
        };
        let isolated = if self.isolated { "yes" } else { "no" };
        let namespaces = self.namespaces.join(",");
        let path = self.path.as_deref().unwrap_or("-");
        [&self.name, &self.member, access, &namespaces, isolated, path].map(harmless).to_vec()
    }
}
