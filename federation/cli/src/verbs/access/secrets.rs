//! `muster secrets`: the keys that Secrets are sealed with.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use muster_api::keys::{ReplicaKeys, RotateSecrets, SealingKeys};
use muster_api::routes;

use crate::exit::{Exit, Failure};
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

/// Poll interval during a rotation.
const LOOK: Duration = Duration::from_millis(200);

/// Arguments of `muster secrets`.
#[derive(Args)]
pub struct SecretsArgs {
    #[command(subcommand)]
    verb: SecretsVerb,
}

#[derive(Subcommand)]
enum SecretsVerb {
    /// Add a new random key to a key file; distribute the file to every hub replica, then rotate
    #[cfg(server)]
    AddKey(AddKeyArgs),
    /// Show the keys, how many objects each seals, and which keys may be removed
    Status(StatusArgs),
    /// Switch to another key and reseal all existing objects
    Rotate(RotateArgs),
}

#[derive(Args)]
struct AddKeyArgs {
    /// The key file; `muster up` keeps its own in DIR/keys/secrets.key
    #[arg(long, value_name = "FILE")]
    file: PathBuf,
}

#[derive(Args)]
struct StatusArgs {
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct RotateArgs {
    /// The key [default: the last one in the key file]
    #[arg(long, value_name = "KEY-ID")]
    to: Option<String>,
    /// Do not wait until everything is resealed
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs a verb about sealing keys.
pub async fn run(args: SecretsArgs) -> anyhow::Result<Exit> {
    match args.verb {
        #[cfg(server)]
        SecretsVerb::AddKey(args) => add_key(&args),
        SecretsVerb::Status(args) => {
            let answer = args.hub.api()?.call(&routes::SEALING_KEYS).ask().await?;
            let text = match args.output {
                Some(format) => format.render(answer.json())?,
                None => table(&answer),
            };
            screen::print(&text)?;
            Ok(Exit::Done)
        }
        SecretsVerb::Rotate(args) => rotate(&args).await,
    }
}

#[cfg(server)]
fn add_key(args: &AddKeyArgs) -> anyhow::Result<Exit> {
    let added = muster_controller::secrets::add_key(&args.file);
    let id = added.map_err(|error| Failure::input(format!("--file: {error}")))?;
    screen::print(&format!(
        "key {id} added to {}; when every hub replica has the file, `muster secrets rotate --to {id}`\n",
        args.file.display()
    ))?;
    Ok(Exit::Done)
}

async fn rotate(args: &RotateArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let body = RotateSecrets { to: args.to.clone() };
    let mut answer = api.call(&routes::ROTATE_SEALING_KEY).body(&body).ask().await?;
    let bar = indicatif::ProgressBar::new(total(&answer));
    bar.set_style(indicatif::ProgressStyle::with_template("resealed {pos} of {len} {bar:30}")?);
    while !args.no_wait && left(&answer) > 0 {
        bar.set_length(total(&answer));
        bar.set_position(total(&answer) - left(&answer));
        tokio::time::sleep(LOOK).await;
        answer = api.call(&routes::SEALING_KEYS).ask().await?;
    }
    bar.finish_and_clear();
    screen::print(&ending(&answer))?;
    Ok(Exit::Done)
}

fn total(answer: &SealingKeys) -> u64 {
    answer.sealed_with.values().sum()
}

/// Counts the objects sealed with a key other than the current one.
fn left(answer: &SealingKeys) -> u64 {
    answer
        .sealed_with
        .iter()
        .filter(|(id, _)| answer.current.as_ref() != Some(id))
        .map(|(_, count)| count)
        .sum()
}

fn ending(answer: &SealingKeys) -> String {
    let current = answer.current.as_deref().unwrap_or_default();
    if left(answer) > 0 {
        return format!(
            "key {current} seals from now on; {} of {} objects are left: `muster secrets status`\n",
            left(answer),
            total(answer)
        );
    }
    format!("key {current} seals all {} objects\n{}", total(answer), removable(answer))
}

/// Formats one line per key that can be removed.
fn removable(answer: &SealingKeys) -> String {
    let lines = answer.unused.iter().map(|id| {
        format!("key {id} seals nothing: keep it as long as backups need it, then remove its line from the key files\n")
    });
    lines.collect()
}

fn table(answer: &SealingKeys) -> String {
    let ids: BTreeSet<&String> =
        answer.sealed_with.keys().chain(&answer.current).chain(&answer.unused).collect();
    let row = |id: &String| {
        let count = answer.sealed_with.get(id).copied().unwrap_or(0);
        let current = if answer.current.as_ref() == Some(id) { "current" } else { "" };
        let has_key = |replica: &&ReplicaKeys| replica.keys.as_ref().is_some_and(|keys| keys.contains(id));
        let on = answer.replicas.iter().filter(has_key).count();
        vec![id.clone(), current.to_owned(), count.to_string(), format!("{on}/{}", answer.replicas.len())]
    };
    let rows: Vec<_> = ids.into_iter().map(row).collect();
    grid(&["KEY", "USE", "OBJECTS", "REPLICAS"], &rows) + &removable(answer)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn keys_in_a_table() {
        let answer = sample(
            json!({"current": "bbbb", "sealedWith": {"aaaa": 2, "bbbb": 5}, "unused": ["cccc"], "replicas": [
            {"name": "controller-1", "keys": ["aaaa", "bbbb", "cccc"]}, {"name": "controller-2", "keys": null}]}),
        );
        expect![[r#"
            KEY    USE       OBJECTS   REPLICAS
            aaaa             2         1/2
            bbbb   current   5         1/2
            cccc             0         1/2
            key cccc seals nothing: keep it as long as backups need it, then remove its line from the key files
        "#]]
        .assert_eq(&table(&answer));
        assert_eq!((total(&answer), left(&answer)), (7, 2));
        let done = sample(json!({"current": "bbbb", "sealedWith": {"bbbb": 7}, "unused": []}));
        assert_eq!(ending(&done), "key bbbb seals all 7 objects\n");
    }
}
