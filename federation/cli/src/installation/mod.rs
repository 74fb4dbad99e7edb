//! `muster agent install` and `uninstall`: what `muster cluster join --ssh` and `muster cluster remove` run on a host.
//!
//! ```text
//!  FOLDER/muster       this executable       FOLDER/agent.env   the join token
//!  FOLDER/entry.json   the member's entry    FOLDER/state/      the agent's state
//! ```

mod service;

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::service::Service;
use crate::exit::{Exit, Failure};
use crate::up::MemberEntry;
use crate::verbs::print::screen::{self, ANSWER};
use crate::verbs::typed_yaml;

const ENTRY_FILE: &str = "entry.json";
const JOIN_FILE: &str = "agent.env";
const CONTACT_FILE: &str = "contact";
const CONTACT_PATIENCE: Duration = Duration::from_secs(45);

/// What to install. It arrives on standard input, where other users cannot see the token.
#[derive(Serialize, Deserialize)]
pub struct Order {
    pub entry: MemberEntry,
    /// Whether an entry that the host already has stays.
    pub keeps_entry: bool,
    pub turns_images_on: bool,
    /// `None` for an upgrade.
    pub join: Option<Join>,
}

#[derive(Serialize, Deserialize)]
pub struct Join {
    pub url: String,
    pub token: String,
    pub ca_pin: String,
}

#[derive(Serialize, Deserialize)]
pub struct Outcome {
    pub runs_images: bool,
    /// Whether images would work, although they are off.
    pub could_run_images: bool,
    pub warnings: Vec<String>,
}

/// Starts or restarts the agent, and waits until the hub has heard from it. Running pods stay.
pub async fn install() -> anyhow::Result<Exit> {
    let order: Order = serde_json::from_reader(std::io::stdin()).context("standard input")?;
    let folder = own_folder()?;
    let entry_file = folder.join(ENTRY_FILE);
    let mut entry =
        if order.keeps_entry && entry_file.exists() { read_entry(&entry_file)? } else { order.entry };
    if order.turns_images_on {
        entry.images.get_or_insert_default();
    }
    // The agent would find these faults too, but only after the working one has been stopped.
    let settings = entry.settings()?.process.images;
    let images = muster_backend_process::check_machine(&folder);
    if let (Some(_), Err(error)) = (&entry.images, &images) {
        return Err(Failure::input(format!("images: {error:#}")).into());
    }

    if let Some(Join { url, token, ca_pin }) = &order.join {
        let text = format!("MUSTER_JOIN_TOKEN={token}\nMUSTER_JOIN_ARGS=--join {url} --ca-pin {ca_pin}\n");
        write_private(&folder.join(JOIN_FILE), &text)?;
    } else if !folder.join(JOIN_FILE).exists() {
        let advice = "remove that member first, or give the --folder in which it is installed";
        return Err(Failure::negative(format!(
            "{} is in contact, but is not installed here; {advice}",
            entry.name
        ))
        .into());
    }
    write_private(&entry_file, &serde_json::to_string_pretty(&entry)?)?;
    let service = Service::new(&entry.name, &folder);
    let mut warnings = service.restart()?;
    wait_for_contact(&folder, &service).await?;

    let runs_images = entry.images.is_some();
    let gpu_problem =
        muster_member_agent::doctor::cdi_problem(tempfile::tempdir()?.path(), settings.as_ref());
    let is_able = images.is_ok() && gpu_problem.is_none();
    if runs_images && let Some(problem) = gpu_problem {
        warnings.push(format!("jobs with GPUs will wait: {problem}"));
    }
    let outcome = Outcome { runs_images, could_run_images: is_able && !runs_images, warnings };
    screen::print(&format!("\n{ANSWER}{}\n", serde_json::to_string(&outcome)?))?;
    Ok(Exit::Done)
}

/// Stops the agent, which ends its pods, and deletes its unit and its folder.
pub async fn uninstall() -> anyhow::Result<Exit> {
    let folder = own_folder()?;
    // Only the folder of an installation has this file.
    let entry = read_entry(&folder.join(ENTRY_FILE))?;
    Service::new(&entry.name, &folder).remove().await?;
    muster_shim::file_tree::remove(&folder).with_context(|| format!("delete {}", folder.display()))?;
    Ok(Exit::Done)
}

async fn wait_for_contact(folder: &Path, service: &Service) -> Result<(), Failure> {
    let contact = folder.join(CONTACT_FILE);
    // The earlier agent is gone by now, so only the new one can write it again.
    let _absent = fs::remove_file(&contact);
    let deadline = Instant::now() + CONTACT_PATIENCE;
    while !contact.exists() {
        if Instant::now() > deadline || service.has_failed() {
            let log = service.last_lines();
            return Err(Failure::negative(format!(
                "its agent has not reached the hub; repeat the command once this is fixed: {log}"
            )));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

fn read_entry(path: &Path) -> anyhow::Result<MemberEntry> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    Ok(typed_yaml(&text).map_err(|reason| Failure::input(format!("{}: {reason}", path.display())))?)
}

fn own_folder() -> anyhow::Result<PathBuf> {
    let mut path = std::env::current_exe().context("this executable's own path")?;
    path.pop();
    Ok(path)
}

fn write_private(path: &Path, text: &str) -> anyhow::Result<()> {
    let draft = path.with_extension("new");
    let write = || {
        let mut file =
            fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, path)
    };
    write().with_context(|| format!("write {}", path.display()))
}
