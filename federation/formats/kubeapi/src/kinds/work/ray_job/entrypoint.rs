//! Passes a RayJob's entrypoint through `ray job submit`, so that Bash on the head runs it as it was written.
//!
//! That command takes a list of arguments, and joins them into one line for the shell. How it quotes them depends on the
//! Ray in the user's image, which the hub does not know. Ray 2.52 puts double quotes around arguments with blanks
//! (`subprocess.list2cmdline`), and Ray 2.61 puts single quotes around those with any special character (`shlex.join`).
//! Both mean the same for two kinds of argument, and only those are used here:
//!
//! - a plain word, which neither of them quotes;
//! - a text with a blank, but without `$`, backticks and backslashes other than those before a digit.
//!
//! Entrypoints are written for Bash, with which KubeRay reads them. Ray's own shell is `sh`, and where that is dash,
//! `train &> log` would start the program in the background and succeed at once.

use muster_model::mutant;

/// Turns the variable `line` into a program without the characters that are special in double quotes.
///
/// They become octal escapes, as does the single quote, and `printf` restores them on the head. The braces make the
/// shell read the whole entrypoint before it starts, so that no command can take the rest as its input.
const ENCODE: &str = r#"for code in 134 044 047 140; do printf -v sign "\\$code"; line=${line//"$sign"/"\\0$code"}; done
line="printf %b '{ $line

} </dev/null' | /bin/bash"
"#;

/// The parts of the submitter's Bash script that pass the entrypoint.
pub(super) struct Passing {
    /// Whole lines, which must run before `ray job submit`.
    pub preparation: String,
    /// The arguments after `--`.
    pub arguments: String,
}

impl Passing {
    /// Chooses the most readable form that keeps this command line, because Ray shows it in its log and dashboard.
    pub fn of(line: &str) -> Passing {
        let unprepared = |arguments| Passing { preparation: String::new(), arguments };
        if line.split(' ').all(is_plain) {
            return unprepared(line.to_owned());
        }
        if mutant!(ray_gets_operators_as_words) {
            return unprepared(line.split(' ').map(quoted).collect::<Vec<_>>().join(" "));
        }
        if line.contains(' ') && !line.contains(['$', '`', '\\']) {
            return unprepared(format!("/bin/bash -c {}", quoted(line)));
        }
        // The submitter encodes the line itself, because its `$(NAME)` references are replaced only when the pod starts.
        let preparation = format!("line={}\n{ENCODE}", unexpanded(&quoted(line)));
        Passing { preparation, arguments: r#"sh -c "$line""#.to_owned() }
    }
}

/// Whether a shell needs no quotes around this word.
fn is_plain(word: &str) -> bool {
    let is_plain_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"_-+./:=,@%".contains(&byte);
    !word.is_empty() && word.bytes().all(is_plain_byte)
}

/// Protects `$$`, which container arguments treat as an escaped `$`. `$(NAME)` and `$$(NAME)` keep their usual meaning.
fn unexpanded(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        out.push_str(before);
        rest = after;
        if let Some(after) = rest.strip_prefix('$') {
            out.push_str(if after.starts_with('(') { "$$" } else { "$$$$" });
            rest = after;
            continue;
        }
        out.push('$');
        // Kubernetes reads all up to the next parenthesis as a name, and leaves it alone if no variable has that name.
        if rest.starts_with('(')
            && let Some(end) = rest.find(')')
        {
            out.push_str(&rest[..end]);
            rest = &rest[end..];
        }
    }
    out + rest
}

/// Quotes the text as one shell word.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}
