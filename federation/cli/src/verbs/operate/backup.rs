//! `muster backup`: saves the state of a running hub to a file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use http::{Method, header};
use http_body_util::BodyExt;
use indicatif::{ProgressBar, ProgressStyle};
use muster_api::history::BackupQuery;
use muster_api::routes;
use muster_controller::backup::{Check, INCOMPLETE_SUFFIX, Label};

use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster backup`.
#[derive(Args)]
#[command(
    after_help = "Secrets stay encrypted in the backup: keep the hub's key file (keys/secrets.key) in another place. `muster restore` makes a new hub from both.\n\nExit code: 1 if stored files are lost. The backup without them is FILE.incomplete, and FILE stays as it was. Also 1 if the history has a gap; FILE is then written, and can be restored."
)]
pub struct BackupArgs {
    /// File to write; `-` for standard output
    file: PathBuf,
    /// Leave out the audit log, the ledger and past events
    #[arg(long)]
    no_history: bool,
    #[command(flatten)]
    hub: HubArgs,
}

/// Takes a backup.
pub async fn run(args: BackupArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let query = BackupQuery { history: Some(!args.no_history), incomplete: Some(true) };
    let uri = routes::BACKUP.uri(&[], &query);
    if args.file.as_os_str() == "-" {
        let label = copy(&api, &uri, &mut io::stdout()).await?;
        check_complete(&label, "the backup")?;
        return Ok(Exit::Done);
    }
    // Write by rename, so that a failed backup leaves the previous file intact.
    let mut name = args.file.clone().into_os_string();
    name.push(".partial");
    let partial = PathBuf::from(name);
    let mut taken = take(&api, &uri, &partial, &args.file).await;
    // The hub breaks off if it finds damaged packs, and names their files at the next try.
    if taken.as_ref().is_err_and(Failure::is_unreachable) {
        taken = take(&api, &uri, &partial, &args.file).await;
    }
    if taken.is_err() {
        let _ = fs::remove_file(&partial);
    }
    let label = taken?;
    let name = final_path(&args.file, &label).display().to_string();
    check_complete(&label, &name)?;
    screen::warn(&format!(
        "{name}: revision {} of {}, {} bytes",
        label.revision,
        label.time,
        label.content_bytes()
    ));
    Ok(Exit::Done)
}

async fn take(api: &Api, uri: &str, partial: &Path, file: &Path) -> Result<Label, Failure> {
    let failed = |error: io::Error| Failure::input(format!("{}: {error}", file.display()));
    let mut options = OpenOptions::new();
    let mut out =
        options.write(true).create(true).truncate(true).mode(0o600).open(partial).map_err(failed)?;
    let label = copy(api, uri, &mut out).await?;
    out.sync_all().map_err(failed)?;
    fs::rename(partial, final_path(file, &label)).map_err(failed)?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(folder).and_then(|folder| folder.sync_all()).map_err(failed)?;
    Ok(label)
}

fn final_path(file: &Path, label: &Label) -> PathBuf {
    let mut path = file.as_os_str().to_owned();
    if label.losses().is_some() {
        path.push(INCOMPLETE_SUFFIX);
    }
    path.into()
}

fn check_complete(label: &Label, name: &str) -> Result<(), Failure> {
    let Some(losses) = label.losses() else { return check_history(label, name) };
    Err(Failure::negative(format!(
        "{name} lacks files that the hub has lost: {losses}; send them again or remove them, and take another backup"
    )))
}

/// A gap may be permanent, and the state matters more. Such a backup therefore keeps its name, and can be restored.
fn check_history(label: &Label, name: &str) -> Result<(), Failure> {
    let Some(problem) = &label.history_problem else { return Ok(()) };
    Err(Failure::negative(format!(
        "{name} can be restored, but its history is incomplete ({problem}); `muster audit verify` names the damaged hub \
         replicas. If none has these records, use --no-history"
    )))
}

/// Streams the backup from the hub to `out` and checks that it is complete.
async fn copy(api: &Api, uri: &str, out: &mut dyn Write) -> Result<Label, Failure> {
    let broken = |why: &dyn std::fmt::Display| {
        Failure::unreachable(format!("the backup was interrupted: {why}; take it again"))
    };
    let response = api.send(Method::GET, uri, "application/octet-stream", None).await?;
    if !response.status().is_success() {
        return Err(crate::client::collect(response).await?.failure());
    }
    let length =
        response.headers().get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    let bar = progress(length.unwrap_or_default());
    let (mut body, mut check) = (response.into_body(), Check::default());
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| broken(&error))?;
        let Some(part) = frame.data_ref() else { continue };
        check.take(part).map_err(|error| broken(&error))?;
        out.write_all(part).map_err(|error| Failure::input(format!("cannot write the backup: {error}")))?;
        bar.inc(part.len() as u64);
    }
    out.flush().map_err(|error| Failure::input(format!("cannot write the backup: {error}")))?;
    bar.finish_and_clear();
    check.finish().map_err(|error| broken(&error))
}

/// Returns a progress bar, hidden unless stderr is a terminal.
fn progress(bytes: u64) -> ProgressBar {
    if !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(bytes);
    if let Ok(style) = ProgressStyle::with_template("{bar:30} {bytes}/{total_bytes} {eta}") {
        bar.set_style(style);
    }
    bar
}
