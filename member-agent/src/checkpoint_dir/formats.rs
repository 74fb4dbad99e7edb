//! The table of the common trainers' saves, and rules that classify files by their names. Pure.
//!
//! In a pattern, `*` stands for any text and `#` for a number.

use std::path::Path;

/// The saves of one trainer.
pub(super) struct Format {
    /// The names of its saves. If there are none, a sign alone makes a folder a save.
    pub folders: &'static [&'static str],
    /// A save that is a file has one of these names. The other `.ckpt` files beside it belong to it.
    pub files: &'static [&'static str],
    /// Entries that it writes before the save is complete.
    pub signs: &'static [&'static str],
    /// It writes one of these files last, beside the signs.
    pub markers: &'static [&'static str],
    /// It rewrites this file beside the saves when one is complete.
    pub pointer: Option<&'static str>,
    /// Entries that it renames or removes when the save is complete.
    pub unfinished: &'static [&'static str],
    /// Groups of files in one folder, in the order in which it writes them. Any group may be absent. A save that is
    /// overwritten in place has all of its names throughout, so only this order tells that it is half done.
    pub order: &'static [&'static [&'static str]],
}

const NOTHING: Format =
    Format { folders: &[], files: &[], signs: &[], markers: &[], pointer: None, unfinished: &[], order: &[] };

pub(super) const FORMATS: [Format; 6] = [
    // Hugging Face: the Trainer and accelerate.
    Format {
        folders: &["checkpoint-#", "checkpoint_#"],
        signs: &["training_args.bin", "pytorch_model_fsdp*"],
        markers: &["trainer_state.json", "random_states_0.pkl"],
        unfinished: &["tmp-checkpoint-#", "checkpoint-is-incomplete.txt"],
        order: &[
            &["model*.safetensors", "pytorch_model*.bin", "optimizer*.bin"],
            &["random_states_0.pkl"],
            &["custom_checkpoint_#.pkl"],
        ],
        ..NOTHING
    },
    // Lightning, and NeMo on top of it.
    Format {
        files: &["*=*.ckpt", "last.ckpt", "last-v#.ckpt", "hpc_ckpt_#.ckpt"],
        unfinished: &["*-unfinished"],
        ..NOTHING
    },
    // torch.distributed.checkpoint, which torchtitan and FSDP use. Lightning adds `meta.pt`.
    Format {
        signs: &["*.distcp"],
        markers: &[".metadata"],
        order: &[&[".metadata"], &["meta.pt"]],
        ..NOTHING
    },
    // DeepSpeed.
    Format { signs: &["*_model_states.pt", "*_optim_states.pt"], pointer: Some("latest"), ..NOTHING },
    // Megatron.
    Format { folders: &["iter_#"], pointer: Some("latest_checkpointed_iteration.txt"), ..NOTHING },
    // Orbax.
    Format {
        markers: &["_CHECKPOINT_METADATA", "commit_success.txt"],
        unfinished: &["*.orbax-checkpoint-tmp*"],
        ..NOTHING
    },
];

/// The extension of the files that form one of Lightning's saves.
pub(super) const SAVE_EXTENSION: &str = "ckpt";
/// The names of the save from which Lightning resumes. It is written after the best save, and has that one's path.
pub(super) const LAST_SAVES: [&str; 2] = ["last.ckpt", "last-v#.ckpt"];
/// The words before the number in the name of a save.
const STEP_WORDS: [&str; 8] = ["checkpoint", "chkpt", "ckpt", "step", "steps", "iter", "iteration", "epoch"];
/// The words by which a name says that its folder is about to be renamed.
const TEMPORARY_WORDS: [&str; 6] = ["tmp", "temp", "partial", "staging", "incomplete", "inprogress"];
const SEPARATORS: [char; 4] = ['-', '_', '=', '.'];

/// Returns the last part of a path.
pub(super) fn own_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Whether the last part of a path fits one of the patterns.
pub(super) fn is_among(patterns: &[&str], path: &Path) -> bool {
    patterns.iter().any(|pattern| fits(pattern.as_bytes(), own_name(path).as_bytes()))
}

fn fits(pattern: &[u8], name: &[u8]) -> bool {
    match pattern.split_first() {
        None => name.is_empty(),
        Some((b'*', rest)) => (0..=name.len()).any(|taken| fits(rest, &name[taken..])),
        Some((b'#', rest)) => {
            let digits = name.iter().take_while(|byte| byte.is_ascii_digit()).count();
            digits > 0 && fits(rest, &name[digits..])
        }
        Some((byte, rest)) => name.first() == Some(byte) && fits(rest, &name[1..]),
    }
}

/// Whether a folder is named after a step of the training, as `checkpoint-500`, `global_step7` and `500` are.
pub(super) fn is_step(path: &Path) -> bool {
    let name = own_name(path).to_ascii_lowercase();
    let mut texts = name.split_inclusive(|c: char| c.is_ascii_digit());
    let has_counted_word = texts.any(|text| {
        let word =
            text.strip_suffix(|c: char| c.is_ascii_digit()).unwrap_or_default().trim_end_matches(SEPARATORS);
        STEP_WORDS.iter().any(|known| word.ends_with(known))
    });
    has_counted_word || fits(b"#", name.as_bytes()) || path.extension().is_some_and(|it| it == SAVE_EXTENSION)
}

/// Returns the numbers in the last part of a path.
pub(super) fn numbers(path: &Path) -> Vec<u128> {
    own_name(path).split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

/// Returns the pattern that successive saves share, such as `run/step-#`.
pub(super) fn series(path: &Path) -> std::path::PathBuf {
    let mut name = String::new();
    for character in own_name(path).chars() {
        match character.is_ascii_digit() {
            true if name.ends_with('#') => {}
            true => name.push('#'),
            false => name.push(character),
        }
    }
    path.with_file_name(name)
}

/// Returns the name that a temporary folder is about to get, such as `step-5` for `step-5.tmp`. It is empty for `tmp`,
/// and `None` for a folder that is not temporary.
pub(super) fn lasting_name(path: &Path) -> Option<&str> {
    let name = own_name(path);
    if let Some((lasting, _)) = name.split_once(".orbax-checkpoint-tmp") {
        return Some(lasting);
    }
    let bare = name.trim_start_matches(SEPARATORS);
    TEMPORARY_WORDS.iter().find_map(|word| {
        let after = bare.strip_prefix(word).filter(|rest| rest.is_empty() || rest.starts_with(SEPARATORS));
        let before = || name.strip_suffix(word).filter(|rest| rest.ends_with(SEPARATORS));
        after.or_else(before).map(|rest| rest.trim_matches(SEPARATORS))
    })
}

/// Whether a file is a log, which grows while a program runs. The names of folders prove nothing: Lightning keeps its
/// checkpoints below `lightning_logs`.
pub(crate) fn is_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let (stem, extension) = name.rsplit_once('.').unwrap_or((&name, ""));
    let last_word = stem.rsplit(['_', '-', '.']).next().unwrap_or_default();
    let is_table = matches!(extension, "" | "txt" | "csv" | "tsv" | "jsonl")
        && matches!(last_word, "log" | "logs" | "logging" | "metrics" | "history" | "stdout" | "stderr");
    is_table || matches!(extension, "log" | "out" | "err") || is_event_file(path)
}

/// Whether a file is a log from which no program resumes.
pub(super) fn is_event_file(path: &Path) -> bool {
    is_among(&["*.tfevents*", "*.wandb"], path)
}

/// Whether a file has a program's settings, and so none of its progress.
pub(super) fn is_settings(path: &Path) -> bool {
    is_among(&["*.yaml", "*.yml", "*.toml", "*.ini", "*.cfg", "*.conf", "config.json", "args.json"], path)
}
