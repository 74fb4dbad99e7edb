//! Parameter sweeps. All pods share one template, so a shell script in it derives the values from the pod's index. The
//! script's size depends on the values that were typed, not on the number of combinations.

pub mod placeholders;

/// Kubernetes' limit for a Job with `backoffLimitPerIndex`.
pub const PODS_MAX: u32 = 100_000;
/// The variable with the pod's index.
pub const INDEX: &str = "JOB_COMPLETION_INDEX";
/// The script is one argument, which Linux limits to 128 KiB.
pub const SCRIPT_BYTES_MAX: usize = 120 << 10;

/// One variable and its values.
#[derive(Clone, Debug)]
pub struct Axis {
    pub name: String,
    /// The flag's value.
    pub text: String,
    items: Vec<Item>,
}

#[derive(Clone, Debug)]
enum Item {
    Text(String),
    /// Integers, including both ends.
    Range {
        first: i64,
        last: i64,
    },
}

impl Axis {
    /// Parses `NAME=ITEM,...`, where an item is a text or a range such as `1..5`. `\,` is a comma inside a text.
    pub fn parse(text: &str) -> Result<Axis, &'static str> {
        let (name, items) = text.split_once('=').ok_or("write NAME=A,B,C or NAME=1..5")?;
        let is_letter = |c: char| c.is_ascii_alphabetic() || c == '_';
        if !name.starts_with(is_letter)
            || !name.chars().all(|c| is_letter(c) || c.is_ascii_digit() || c == '.')
        {
            return Err(
                "the name must have only letters, digits, '_' and '.', and must not start with a digit or '.'",
            );
        }
        Ok(Axis {
            name: name.to_owned(),
            text: text.to_owned(),
            items: split(items).iter().map(|item| Item::parse(item)).collect::<Result<_, _>>()?,
        })
    }

    /// Returns the name of its variable in the environment. Shells drop names with dots.
    pub fn variable(&self) -> String {
        self.name.replace('.', "_")
    }

    fn len(&self) -> u128 {
        self.items.iter().map(Item::len).sum()
    }

    fn value(&self, mut position: u128) -> String {
        for item in &self.items {
            match item {
                _ if position >= item.len() => position -= item.len(),
                Item::Text(text) => return text.clone(),
                Item::Range { first, .. } => return (i128::from(*first) + position as i128).to_string(),
            }
        }
        String::new()
    }

    /// Returns shell code that exports the variable. Its value changes every `stride` indexes.
    fn export(&self, stride: u128) -> String {
        let name = self.variable();
        let position = format!("{INDEX} / {stride} % {}", self.len());
        if let [Item::Range { first, .. }] = self.items[..] {
            return format!("export {name}=$(({first} + {position}))\n");
        }
        let values = self.items.iter().flat_map(Item::values).enumerate();
        let arms: String =
            values.map(|(at, value)| format!("{at}) export {name}={};;\n", quoted(&value))).collect();
        format!("case $(({position})) in\n{arms}esac\n")
    }
}

/// Splits a list at each comma that has no backslash before it.
fn split(list: &str) -> Vec<String> {
    let mut items: Vec<String> = Vec::new();
    for part in list.split(',') {
        match items.last_mut() {
            Some(item) if item.ends_with('\\') => {
                item.pop();
                item.push(',');
                item.push_str(part);
            }
            _ => items.push(part.to_owned()),
        }
    }
    items
}

impl Item {
    fn parse(text: &str) -> Result<Item, &'static str> {
        if text.is_empty() {
            return Err("a value is empty; write NAME=A,B,C or NAME=1..5");
        }
        // Paths such as `../data` are text.
        let is_numeric = text.contains(|c: char| c.is_ascii_digit())
            && text.chars().all(|c| c.is_ascii_digit() || "+-.e=".contains(c));
        let Some((first, last)) = text.split_once("..").filter(|_| is_numeric) else {
            return Ok(Item::Text(text.to_owned()));
        };
        let integer = |text: &str| text.parse::<i64>().ok().filter(|number| number.to_string() == text);
        match (integer(first), integer(last)) {
            (Some(first), Some(last)) if first <= last => Ok(Item::Range { first, last }),
            _ => Err(
                "a range needs two ascending integers without leading zeros, as in 1..5; list other values with commas",
            ),
        }
    }

    fn len(&self) -> u128 {
        match self {
            Item::Text(_) => 1,
            Item::Range { first, last } => u128::from(last.abs_diff(*first)) + 1,
        }
    }

    fn values(&self) -> Vec<String> {
        match self {
            Item::Text(text) => vec![text.clone()],
            Item::Range { first, last } => (*first..=*last).map(|number| number.to_string()).collect(),
        }
    }
}

/// Counts the combinations without listing them, and refuses more than one Job can hold.
pub fn combinations(axes: &[Axis]) -> Result<u32, String> {
    let count = axes.iter().map(Axis::len).try_fold(1, u128::checked_mul);
    count.and_then(|count| u32::try_from(count).ok()).filter(|count| *count <= PODS_MAX).ok_or_else(|| {
        let count = count.map_or_else(|| "too many".to_owned(), |count| count.to_string());
        let sizes: Vec<_> = axes.iter().map(|axis| format!("{} {}", axis.len(), axis.name)).collect();
        format!(
            "--sweep: {count} combinations ({}), but a Job has at most {PODS_MAX}; sweep fewer values, or use --array \
             and let each pod loop over several combinations",
            sizes.join(" x ")
        )
    })
}

/// Returns the value that the launcher gives each axis at this index.
pub fn values_at(axes: &[Axis], index: u32) -> Vec<String> {
    let mut rest = u128::from(index);
    let mut values = Vec::new();
    for axis in axes.iter().rev() {
        values.push(axis.value(rest % axis.len()));
        rest /= axis.len();
    }
    values.reverse();
    values
}

/// Returns the words that precede the command, if there is a sweep. The last axis changes fastest.
/// `arguments` are the words of the command in which `{name}` takes a value.
pub fn launcher(axes: &[Axis], arguments: &[String]) -> Result<Vec<String>, String> {
    if axes.is_empty() {
        return Ok(Vec::new());
    }
    let mut stride = u128::from(combinations(axes)?);
    let mut script = String::new();
    for axis in axes {
        stride /= axis.len();
        script.push_str(&axis.export(stride));
    }
    if script.len() > SCRIPT_BYTES_MAX {
        return Err(String::from(
            "--sweep: the listed values do not fit into a command; use a single range, or --array with a file of values",
        ));
    }
    script.push_str(&placeholders::script(axes, arguments));
    if script.len() > SCRIPT_BYTES_MAX {
        return Err(String::from(
            "--sweep: the arguments with {NAME} are too long; let the program read $NAME",
        ));
    }
    script.push_str("exec \"$@\"\n");
    Ok(["/bin/sh", "-c", &script, "sweep"].map(str::to_owned).into())
}

/// Refuses a setup script that reads a sweep's variable, which is set only after that script.
pub fn check_setup(axes: &[Axis], script: &str) -> Result<(), String> {
    let Some(name) = axes.iter().map(Axis::variable).find(|name| is_only_read(script, name)) else {
        return Ok(());
    };
    Err(format!(
        "--setup reads ${name}, but runs before the sweep sets it; move that step into the command, as in \
         -- sh -c 'STEP && exec PROGRAM'"
    ))
}

/// Whether a script expands a variable, and has its name nowhere else. A bare name may set it, as in `for NAME in`.
fn is_only_read(script: &str, name: &str) -> bool {
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut is_read = false;
    for (start, _) in script.match_indices(name) {
        let before = &script[..start];
        let after = &script[start + name.len()..];
        if before.ends_with(is_in_word) || after.starts_with(is_in_name) {
            continue;
        }
        if !before.ends_with('$') && !before.ends_with("${") {
            return false;
        }
        is_read = true;
    }
    is_read
}

/// Returns the text as one word of the shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn axes(texts: &[&str]) -> Vec<Axis> {
        texts.iter().map(|text| Axis::parse(text).unwrap()).collect()
    }

    #[test]
    fn a_shell_derives_each_combination_once() {
        let axes = axes(&["a=it's `$x` *,../1,7..8", "b=-1..0"]);
        let words = launcher(&axes, &[]).unwrap();
        let values = |index: u32| {
            let mut shell = Command::new(&words[0]);
            shell.args(&words[1..]).args(["sh", "-c", "printf %s \"$a:$b\""]).env(INDEX, index.to_string());
            String::from_utf8(shell.output().unwrap().stdout).unwrap()
        };
        let all: Vec<_> = (0..combinations(&axes).unwrap()).map(values).collect();
        assert_eq!(
            all,
            ["it's `$x` *:-1", "it's `$x` *:0", "../1:-1", "../1:0", "7:-1", "7:0", "8:-1", "8:0"]
        );
        let labelled: Vec<_> = (0..8).map(|index| values_at(&axes, index).join(":")).collect();
        assert_eq!(labelled, all);
    }

    #[test]
    fn a_backslash_keeps_a_comma_inside_a_value() {
        let axes = axes(&[r"layers=[64\,64],a\b,\,"]);
        let values: Vec<String> =
            (0..combinations(&axes).unwrap()).flat_map(|at| values_at(&axes, at)).collect();
        assert_eq!(values, ["[64,64]", r"a\b", ","]);
    }

    #[test]
    fn a_setup_script_must_not_read_the_values() {
        let axes = axes(&["v=1,2", "model.size=s,m"]);
        for script in ["pip install -v x==$v", "fetch \"${model_size}\"", "echo ${v:-1}"] {
            assert!(check_setup(&axes, script).is_err(), "{script}");
        }
        for script in
            ["pip install uv", "echo $venv ${dev}", "for v in 1 2; do echo $v; done", "v=1; echo $v"]
        {
            assert_eq!(check_setup(&axes, script), Ok(()), "{script}");
        }
    }

    #[test]
    fn malformed_axes_are_refused() {
        for text in [
            "a",
            "=1",
            "a=",
            "a=1,",
            "1a=1",
            ".a=1",
            "a-b=1",
            "a=5..1",
            "a=0.1..0.5",
            "a=1..",
            "a=01..10",
            "a=1..9..2",
        ] {
            assert!(Axis::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn sizes_are_limited() {
        assert!(launcher(&axes(&["a=1..1000", "b=1..100"]), &[]).unwrap()[2].len() < 200);
        assert!(launcher(&axes(&["a=0..100000"]), &[]).is_err());
        assert!(launcher(&axes(&["a=x,1..90000"]), &[]).is_err());
        assert!(launcher(&axes(&["a=-9223372036854775808..9223372036854775807"; 3]), &[]).is_err());
    }
}
