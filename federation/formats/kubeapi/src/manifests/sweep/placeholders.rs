//! Lets `{name}` in a command's argument take a sweep's value.
//!
//! Arguments are often programs, and many languages have their own use for braces. Those uses must keep their meaning, so
//! only the exact name of an axis counts, and only where no language that is known here would claim it.

use muster_model::mutant;

use super::{Axis, quoted};

/// A brace after one of these belongs to a shell or Hydra, Perl, Ruby, curl or a regular expression.
const FOREIGN_PREFIXES: [&str; 5] = ["$", "$ENV", "#", "%", "\\"];

/// Returns an axis whose name stands in braces without taking its value, because the user may expect that it does.
pub fn unfilled<'a>(axes: &'a [Axis], argument: &str) -> Option<&'a Axis> {
    for (start, _) in argument.match_indices('{') {
        let inside = argument[start + 1..].split(['}', ':', '{']).next().unwrap_or_default();
        let Some(axis) = axes.iter().find(|axis| inside == axis.name || inside == axis.variable()) else {
            continue;
        };
        if !argument[..start].ends_with('$') && !is_placeholder(argument, start, &axis.name) {
            return Some(axis);
        }
    }
    None
}

/// Returns shell code that replaces the arguments that have placeholders. It is empty if none has.
pub fn script(axes: &[Axis], arguments: &[String]) -> String {
    let mut arms = String::new();
    for argument in arguments {
        if let Some(filled) = filled(axes, argument) {
            arms.push_str(&format!("{}) set -- \"$@\" {filled};;\n", quoted(argument)));
        }
    }
    if arms.is_empty() {
        return arms;
    }
    // A POSIX shell cannot assign to an argument, so each round moves the first one to the end.
    format!("for muster_word do\ncase $1 in\n{arms}*) set -- \"$@\" \"$1\";;\nesac\nshift\ndone\n")
}

/// Returns the argument as one word of the shell, with variables for its placeholders.
fn filled(axes: &[Axis], argument: &str) -> Option<String> {
    let mut word = String::new();
    let mut copied = 0;
    for (start, _) in argument.match_indices('{') {
        let Some(axis) = axes.iter().find(|axis| is_placeholder(argument, start, &axis.name)) else {
            continue;
        };
        word.push_str(&quoted(&argument[copied..start]));
        word.push_str(&format!("\"${}\"", axis.variable()));
        copied = start + axis.name.len() + "{}".len();
    }
    if word.is_empty() {
        return None;
    }
    word.push_str(&quoted(&argument[copied..]));
    Some(word)
}

fn is_placeholder(argument: &str, start: usize, name: &str) -> bool {
    let before = &argument[..start];
    let Some(after) = argument[start..].strip_prefix(&format!("{{{name}}}")) else { return false };
    if mutant!(sweeps_fill_foreign_braces) {
        return true;
    }
    let is_doubled = before.ends_with('{') && after.starts_with('}');
    let is_foreign = FOREIGN_PREFIXES.iter().any(|prefix| before.ends_with(prefix));
    !is_doubled && !is_foreign && !has_own_variable(argument, name)
}

/// Whether the argument is a Python program that reads this name from its environment. Its `f"{lr}"` means its own variable.
fn has_own_variable(argument: &str, name: &str) -> bool {
    if !["environ[", "environ.get(", "getenv("].iter().any(|call| argument.contains(call)) {
        return false;
    }
    let plain = argument.replace('\\', "").replace('\'', "\"");
    let literal = format!("\"{name}\"");
    // Before a colon, the name is only the key of a dictionary.
    plain.split(&literal).skip(1).any(|after| !after.starts_with(':'))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::super::{INDEX, launcher};
    use super::*;

    /// Returns the arguments that a program gets through the launcher.
    fn received(arguments: &[&str]) -> Vec<String> {
        let axes = ["lr=1,2", "model.name=it's $x * {lr}"].map(|text| Axis::parse(text).unwrap());
        let command = Vec::from_iter(["printf", "%s|"].iter().chain(arguments).map(ToString::to_string));
        let words = launcher(&axes, &command).unwrap();
        let output =
            Command::new(&words[0]).args(&words[1..]).args(&command).env(INDEX, "1").output().unwrap();
        String::from_utf8(output.stdout).unwrap().split_terminator('|').map(str::to_owned).collect()
    }

    #[test]
    fn placeholders_take_their_values_once() {
        for (argument, want) in [
            ("{lr}", "2"),
            ("--out=é/{lr}{lr}_x", "--out=é/22_x"),
            ("{model.name}", "it's $x * {lr}"),
            ("echo '{lr}' ${lr} `a` *\n", "echo '2' ${lr} `a` *\n"),
            (r#"save({"lr": {lr}}, environ["OUT"])"#, r#"save({"lr": 2}, environ["OUT"])"#),
        ] {
            assert_eq!(received(&["", argument, "a b", argument]), ["", want, "a b", want]);
        }
    }

    #[test]
    fn the_braces_of_other_languages_stay() {
        let arguments = [
            "{} {print $1} {other} { lr } {lr:.2f} {lr,x} {lr",
            "${lr} ${model.name} $ENV{lr} #{lr} %{lr} {{lr}}",
            r#"lr = 2 * float(os.environ["lr"]); print(f"{lr}")"#,
            r#"python -c "lr = os.getenv('lr')[0]; print(f'{lr}')""#,
        ];
        assert_eq!(received(&arguments), arguments);
    }

    #[test]
    fn near_misses_are_found() {
        let axes = [Axis::parse("a.b=1").unwrap()];
        for argument in ["run#{a.b}", "{a.b:.2f}", "{a_b}"] {
            assert!(unfilled(&axes, argument).is_some(), "{argument}");
        }
        assert!(unfilled(&axes, "{a.b} ${a_b} {a} {").is_none());
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_that_fills_foreign_braces_is_caught() {
        let test: fn() = the_braces_of_other_languages_stay;
        muster_model::mutants::assert_each_is_caught(&[("sweeps_fill_foreign_braces", test)]);
    }
}
