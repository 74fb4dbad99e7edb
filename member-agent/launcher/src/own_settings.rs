//! Finds the job's own settings for Open MPI, which refuses some of them beside Muster's defaults.

use std::fs;
use std::path::{Path, PathBuf};

use crate::gang::Gang;
use crate::pod;

const SETTINGS_FILE: &str = "openmpi-mca-params.conf";
/// A larger file is data, and no script.
const SCRIPT_BYTES_MAX: u64 = 1 << 16;

/// The lines in which a job may have set something, in lower case.
pub(crate) struct OwnSettings(Vec<String>);

impl OwnSettings {
    /// Reads the variables, the command, the scripts that it names, and Open MPI's files of settings.
    pub(crate) fn find(gang: &Gang, words: &[String]) -> OwnSettings {
        let of_mpi = pod::variables().filter(|(name, _)| name.contains("_MCA_"));
        let mut texts: Vec<String> = of_mpi.map(|(name, value)| format!("{name}={value}")).collect();
        texts.extend_from_slice(words);
        let named = words.iter().flat_map(|word| word.split_whitespace()).map(PathBuf::from);
        texts.extend(named.chain(settings_files(gang)).filter_map(|file| small_text(&file)));

        let lines = texts.iter().flat_map(|text| text.lines());
        OwnSettings(lines.filter(|line| !line.trim_start().starts_with('#')).map(str::to_lowercase).collect())
    }

    /// Whether the job excludes network interfaces. Open MPI then takes no list of those to include.
    pub(crate) fn excludes_interfaces(&self) -> bool {
        self.0.iter().any(|line| line.contains("if_exclude"))
    }

    /// Whether the job asks for cores for each rank, as in `--map-by slot:PE=4`. That needs binding.
    pub(crate) fn counts_cores(&self) -> bool {
        self.0.iter().any(|line| line.contains(":pe="))
    }
}

fn settings_files(gang: &Gang) -> Vec<PathBuf> {
    let mut files = vec![Path::new("/etc/openmpi").join(SETTINGS_FILE)];
    let installed = gang.hidden_program("mpirun").and_then(|program| program.canonicalize().ok());
    if let Some(prefix) = installed.as_ref().and_then(|program| program.ancestors().nth(2)) {
        files.push(prefix.join("etc").join(SETTINGS_FILE));
    }
    files.extend(std::env::home_dir().map(|home| home.join(".openmpi/mca-params.conf")));
    files
}

fn small_text(file: &Path) -> Option<String> {
    let facts = fs::metadata(file).ok()?;
    if !facts.is_file() || facts.len() > SCRIPT_BYTES_MAX {
        return None;
    }
    fs::read_to_string(file).ok()
}
