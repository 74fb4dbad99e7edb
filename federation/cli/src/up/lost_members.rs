//! Members whose folders were lost with the hub. A restored hub refuses their new agents until a person declares that the old
//! jobs are over (decision 0025), so `muster up` must become ready without them.
//!
//! `muster restore` leaves the file `DIR/members/NAME.lost` for each. It stays until the member is Ready.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_controller::backup::Backup;
use muster_model::{Kind, kinds};

use super::layout::Layout;
use super::settle;
use crate::client::Api;
use crate::private_files::private_dir;
use crate::verbs::print::screen::warn;

const LOOK: Duration = Duration::from_secs(1);

/// Marks the backup's members whose folders are not in `dir`.
pub fn mark(backup: &Backup, dir: &Path) -> anyhow::Result<()> {
    let members = dir.join("members");
    private_dir(&members)?;
    for object in backup.state().list(&Kind::new(kinds::CLUSTER), None, None) {
        let name = &*object.key.name;
        let known = object.cluster().and_then(|cluster| cluster.status.incarnation.as_ref());
        let present = muster_member_agent::state_folder_id(&members.join(name));
        if known.is_some_and(|known| Some(known.folder) != present) {
            fs::write(mark_of(dir, name), "")?;
        } else if is_lost(dir, name) {
            fs::remove_file(mark_of(dir, name))?;
        }
    }
    Ok(())
}

pub fn is_lost(dir: &Path, member: &str) -> bool {
    mark_of(dir, member).exists()
}

/// Prints the next step for each lost member, and removes its mark once it is Ready.
pub fn follow(layout: &Layout) -> anyhow::Result<()> {
    for member in layout.members.iter().filter(|member| is_lost(&layout.dir, &member.name)) {
        let name = &member.name;
        warn(&format!(
            "muster: member {name} has lost its folder, and gets no jobs; \
             once its old jobs have ended, run: muster cluster declare-lost {name}"
        ));
        let api = Api::new(&layout.target())?;
        tokio::spawn(unmark_when_ready(api, name.clone(), mark_of(&layout.dir, name)));
    }
    Ok(())
}

async fn unmark_when_ready(api: Api, member: String, mark: PathBuf) {
    let members = [member];
    while !settle::are_ready(&members, &api).await {
        tokio::time::sleep(LOOK).await;
    }
    if let Err(error) = fs::remove_file(&mark) {
        warn(&format!("muster: {}: {error}", mark.display()));
    }
}

fn mark_of(dir: &Path, member: &str) -> PathBuf {
    dir.join("members").join(format!("{member}.lost"))
}
