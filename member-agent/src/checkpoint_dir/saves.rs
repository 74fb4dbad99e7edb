//! Finds the saves in a checkpoint folder, by the job's marker or by the table of formats. Pure.
//!
//! A save is the innermost folder above a marker that is named after a step, so `step-5/weights/.metadata` marks all
//! of `step-5`. A folder without a marker is an unfinished save if its name continues a series of marked ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use muster_model::mutant;

use super::formats::{FORMATS, Format, is_among, is_step, series};
use super::merge::Held;

/// The state of a save, as far as names tell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// These files say that it is complete.
    Marked(Vec<PathBuf>),
    /// It has the name of a format's save but no marker, so it may be of another format.
    Doubtful,
    Unfinished,
}

/// The state of each save, by its folder. The empty path stands for a checkpoint folder that is one save.
pub(super) type Saves = BTreeMap<PathBuf, Standing>;

/// Finds the saves among entries that are sorted by name. `known` has the series that had marked saves before.
pub(super) fn find(merged: &[Held], marker: Option<&Path>, known: &BTreeSet<PathBuf>) -> Saves {
    let mut markers = BTreeMap::<PathBuf, Vec<PathBuf>>::new();
    for held in merged {
        let name = held.name();
        let is_marker = !held.is_folder() && is_marker(name, marker);
        let is_start = marker.is_none() && FORMATS.iter().any(|format| starts_save(format, held));
        if is_marker || is_start {
            let is_itself = held.is_folder() && !FORMATS.iter().any(|format| is_among(format.signs, name));
            let save = if is_itself { name } else { save_above(name, marker) };
            markers.entry(save.to_owned()).or_default().extend(is_marker.then(|| name.to_owned()));
        }
    }
    let mut marked_series = known.clone();
    marked_series.extend(markers.iter().filter(|(_, own)| !own.is_empty()).map(|(save, _)| series(save)));
    for folder in merged.iter().filter(|held| held.is_folder()).map(Held::name) {
        if marked_series.contains(&series(folder)) {
            markers.entry(folder.to_owned()).or_default();
        }
    }
    let mut saves = Saves::new();
    for (save, own) in unnested(markers, marker.is_none()) {
        let standing = match marker {
            Some(_) if own.is_empty() => Standing::Unfinished,
            Some(_) => Standing::Marked(own),
            None => standing(&save, own, merged, marked_series.contains(&series(&save))),
        };
        saves.insert(save, standing);
    }
    saves
}

/// Returns a folder's entries, and its own first.
pub(super) fn within<'a>(merged: &'a [Held], folder: &Path) -> &'a [Held] {
    let start = merged.partition_point(|held| held.name() < folder);
    let count = merged[start..].partition_point(|held| held.name().starts_with(folder));
    &merged[start..start + count]
}

pub(super) fn is_marker(name: &Path, marker: Option<&Path>) -> bool {
    match marker {
        Some(marker) => name.ends_with(marker),
        None => FORMATS.iter().any(|format| is_among(format.markers, name)),
    }
}

/// Whether an entry shows that a save has begun.
fn starts_save(format: &Format, held: &Held) -> bool {
    let is_save = held.is_folder()
        && (is_among(format.folders, held.name()) || is_among(format.unfinished, held.name()));
    is_save || (format.folders.is_empty() && is_among(format.signs, held.name()))
}

/// Returns the save to which a marker or a sign belongs.
fn save_above<'a>(file: &'a Path, marker: Option<&Path>) -> &'a Path {
    let depth = marker.map_or(1, |marker| marker.components().count());
    let folder = file.ancestors().nth(depth).unwrap_or(Path::new(""));
    if depth > 1 || mutant!(parts_of_a_save_are_judged_apart) {
        return folder;
    }
    folder.ancestors().find(|above| is_step(above)).unwrap_or(folder)
}

/// Decides between saves that lie within each other. The Trainer keeps DeepSpeed's save within its own, but it also
/// leaves a marker in the folder of a whole run. accelerate may write one save into the checkpoint folder itself.
fn unnested(found: BTreeMap<PathBuf, Vec<PathBuf>>, uses_table: bool) -> Vec<(PathBuf, Vec<PathBuf>)> {
    let mut containers = BTreeSet::new();
    for save in found.keys() {
        let outer = save.ancestors().skip(1).filter(|outer| found.contains_key(*outer));
        let is_of_format = FORMATS.iter().any(|format| is_among(format.folders, save));
        let is_container = |outer: &&Path| match outer.file_name() {
            None => is_step(save) || !uses_table,
            Some(_) => is_of_format || (is_step(save) && !is_step(outer)),
        };
        containers.extend(outer.filter(is_container).map(Path::to_owned));
    }
    let mut saves: Vec<(PathBuf, Vec<PathBuf>)> = Vec::new();
    for (save, markers) in found.into_iter().filter(|(save, _)| !containers.contains(save)) {
        match saves.last_mut() {
            Some((outer, all)) if save.starts_with(&*outer) => all.extend(markers),
            _ => saves.push((save, markers)),
        }
    }
    saves
}

/// Judges a save by the table of formats.
fn standing(save: &Path, mut markers: Vec<PathBuf>, merged: &[Held], is_of_marked_series: bool) -> Standing {
    let entries = within(merged, save);
    let find = |name: &Path| within(merged, name).first().filter(|held| held.name() == name);
    // NeMo puts a file beside an unfinished save.
    let flag = PathBuf::from(format!("{}-unfinished", save.to_string_lossy().trim_end_matches(".ckpt")));
    let mut is_unfinished = find(&flag).is_some();
    for format in &FORMATS {
        is_unfinished |= entries.iter().any(|held| is_among(format.unfinished, held.name()));
        let signs = entries.iter().filter(|held| is_among(format.signs, held.name()));
        let mut places: BTreeSet<&Path> = signs.filter_map(|sign| sign.name().parent()).collect();
        let Some(pointer) = format.pointer else {
            let has_marker =
                |place: &&Path| format.markers.iter().any(|name| find(&place.join(name)).is_some());
            is_unfinished |= !places.iter().all(has_marker);
            continue;
        };
        places.extend(is_among(format.folders, save).then_some(save));
        for place in places {
            let Some(pointer) = find(&place.with_file_name(pointer)) else { continue };
            is_unfinished |= !follows(pointer, within(merged, place));
            markers.push(pointer.name().to_owned());
        }
    }
    if is_unfinished || (markers.is_empty() && is_of_marked_series) {
        return Standing::Unfinished;
    }
    if markers.is_empty() { Standing::Doubtful } else { Standing::Marked(markers) }
}

/// Whether a save has files that are newer than the marker which should follow them. A trainer that overwrites a save
/// leaves the old markers in place until it replaces them.
pub(super) fn has_stale_marker(entries: &[Held]) -> bool {
    FORMATS.iter().filter(|format| !format.markers.is_empty()).any(|format| {
        let mut signs = entries.iter().filter(|held| is_among(format.signs, held.name()));
        signs.any(|sign| {
            let beside = format.markers.iter().map(|marker| sign.name().with_file_name(marker));
            let mut markers = beside.filter_map(|name| entries.iter().find(|held| held.name() == name));
            !markers.any(|marker| follows(marker, within(entries, sign.name())))
        })
    })
}

/// Whether a file of a save is older than one that its trainer writes before it.
pub(super) fn is_out_of_order(entries: &[Held]) -> bool {
    let mut steps = FORMATS.iter().flat_map(|format| format.order.windows(2));
    steps.any(|step| {
        let mut later = entries.iter().filter(|held| is_among(step[1], held.name()));
        later.any(|later| {
            let beside = entries.iter().filter(|held| held.name().parent() == later.name().parent());
            !follows(later, beside.filter(|held| is_among(step[0], held.name())))
        })
    })
}

/// Whether a file was written after these. Only the times of one pod can be compared, and none with restored ones.
pub(super) fn follows<'a>(last: &Held, files: impl IntoIterator<Item = &'a Held>) -> bool {
    let mut written = files.into_iter().filter(|held| held.is_state() && held.is_written);
    written.all(|held| {
        last.is_written && (held.pod != last.pod || held.entry().modified() <= last.entry().modified())
    })
}
