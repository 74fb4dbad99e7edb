//! Reads `.env` files as shells, Docker Compose and python-dotenv agree on them.
//!
//! Errors name a line and never quote it, because it may hold a secret. Libraries quote it, and turn `pa$word` into `pa`.

use std::collections::BTreeMap;

use muster_model::mutant;

pub type Values = BTreeMap<String, String>;

/// The most text that references may add to a file. A Secret holds no more.
const EXPANDED_BYTES_MAX: usize = 1 << 20;

/// The rest of a file, and the variables so far.
struct Parser<'a> {
    rest: &'a str,
    values: Values,
    expanded_bytes: usize,
    environment: &'a dyn Fn(&str) -> Option<String>,
}

/// Parses a file. `${NAME}` and a line with only a name take earlier values, or those of the environment.
pub fn parse(bytes: &[u8], environment: &dyn Fn(&str) -> Option<String>) -> Result<Values, String> {
    let text = decode(bytes).ok_or("this is no text in UTF-8 or UTF-16; save it as UTF-8")?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut parser = Parser {
        rest: text.trim_start_matches('\u{feff}').trim_start(),
        values: Values::new(),
        expanded_bytes: 0,
        environment,
    };
    while !parser.rest.is_empty() {
        let before = &text[..text.len() - parser.rest.len()];
        parser.entry().map_err(|reason| format!("line {}: {reason}", before.matches('\n').count() + 1))?;
        parser.rest = parser.rest.trim_start();
    }
    Ok(parser.values)
}

/// Whether a name is valid both as a variable and as a Secret's key.
pub fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

/// PowerShell writes UTF-16 with a byte order mark.
fn decode(bytes: &[u8]) -> Option<String> {
    let unit = match bytes {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return String::from_utf8(bytes.to_vec()).ok().filter(|text| !text.contains('\0')),
    };
    let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
    String::from_utf16(&units).ok().filter(|text| !text.contains('\0'))
}

impl<'a> Parser<'a> {
    fn entry(&mut self) -> Result<(), &'static str> {
        if self.rest.starts_with('#') {
            self.until(&['\n']);
            return Ok(());
        }
        let words: Vec<&str> = self.until(&['=', '\n']).split_whitespace().collect();
        let name = match words[..] {
            [name] | ["export", name] if is_name(name) => name,
            _ => return Err("write NAME=VALUE, and put a value of several lines in quotes"),
        };
        let value = match self.take("=") {
            true => self.value()?,
            false => {
                self.known(name)?.ok_or("it has no value, and your environment has none; write NAME=VALUE")?
            }
        };
        self.values.insert(name.to_owned(), value);
        Ok(())
    }

    fn value(&mut self) -> Result<String, &'static str> {
        let start = self.rest.trim_start_matches([' ', '\t']);
        if start.starts_with(['“', '‘', '„']) {
            return Err("the value has typographic quotes; use \" or '");
        }
        let Some(quote) = ["\"", "'"].into_iter().find(|quote| start.starts_with(quote)) else {
            return self.bare();
        };
        self.rest = &start[1..];
        let value = self.quoted(quote)?;
        let after = self.until(&['\n']).trim();
        if after.is_empty() || after.starts_with('#') {
            Ok(value)
        } else {
            Err("text follows the closing quote; remove it, or use the other kind of quotes")
        }
    }

    fn bare(&mut self) -> Result<String, &'static str> {
        let mut value = String::new();
        while !self.rest.is_empty() && !["\n", " #", "\t#"].iter().any(|end| self.rest.starts_with(end)) {
            self.expand_next(&mut value)?;
        }
        Ok(value.trim().to_owned())
    }

    fn quoted(&mut self, quote: &str) -> Result<String, &'static str> {
        const ESCAPES: [(&str, char); 6] =
            [("\\n", '\n'), ("\\r", '\r'), ("\\t", '\t'), ("\\\"", '"'), ("\\\\", '\\'), ("\\$", '$')];
        let mut value = String::new();
        while !self.take(quote) {
            if self.rest.is_empty() {
                return Err("the value's quote is never closed");
            } else if quote == "'" {
                value.push_str(self.until(&['\'']));
            } else if let Some((_, meant)) = ESCAPES.into_iter().find(|(escape, _)| self.take(escape)) {
                value.push(meant);
            } else {
                self.expand_next(&mut value)?;
            }
        }
        Ok(value)
    }

    /// Appends the next character, or the value of `${NAME}` or `${NAME:-DEFAULT}`.
    fn expand_next(&mut self, value: &mut String) -> Result<(), &'static str> {
        const UNKNOWN: &str = "a ${NAME} in it is not set; set it, or put the value in single quotes";
        /// Linux takes no longer variable.
        const VALUE_BYTES_MAX: usize = 128 << 10;
        if self.take("${") {
            let reference = self.until(&['}', '\n']);
            let found = match reference.split_once(":-") {
                Some((name, default)) => {
                    self.known(name)?.filter(|value| !value.is_empty()).or(Some(default.to_owned()))
                }
                None => self.known(reference)?,
            };
            if !self.take("}") {
                return Err(UNKNOWN);
            }
            value.push_str(&found.ok_or(UNKNOWN)?);
        } else {
            let mut characters = self.rest.chars();
            value.extend(characters.next());
            self.rest = characters.as_str();
        }
        if value.len() < VALUE_BYTES_MAX {
            Ok(())
        } else {
            Err("the value exceeds 128 KiB; mount it as a file")
        }
    }

    fn known(&mut self, name: &str) -> Result<Option<String>, &'static str> {
        let value = self.values.get(name).cloned().or_else(|| (self.environment)(name));
        self.expanded_bytes += value.as_ref().map_or(0, String::len);
        if self.expanded_bytes > EXPANDED_BYTES_MAX && !mutant!(env_files_expand_freely) {
            return Err(
                "the file's references add more than 1 MiB, which no Secret holds; repeat large values less often",
            );
        }
        Ok(value)
    }

    fn take(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    fn until(&mut self, ends: &[char]) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(bytes: &[u8]) -> Result<Values, String> {
        parse(bytes, &|name| (name == "OUTER").then(|| "outer".to_owned()))
    }

    #[test]
    fn values_are_read_as_people_write_them() {
        for (text, value) in [
            ("A=b", "b"),
            ("# it's a comment\n\n  export A = b c  # why\n", "b c"),
            ("A= # empty\nB=1", ""),
            ("A=#fff=a#b", "#fff=a#b"),
            ("A=pa$word\\n", "pa$word\\n"),
            ("A={\"k\": \"v\"}", "{\"k\": \"v\"}"),
            ("A='${B} \\n # \"' # why", "${B} \\n # \""),
            ("A=\"one\ntwo\\n\\\"\\${B}\\d\"", "one\ntwo\n\"${B}\\d"),
            ("A=1\nOUTER\nA=\"${A} ${OUTER} ${C:-ü}\"", "1 outer ü"),
        ] {
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), windows.as_bytes(), &wide] {
                assert_eq!(parsed(bytes).unwrap()["A"], value, "{text}");
            }
        }
    }

    #[test]
    fn references_add_at_most_one_mebibyte() {
        for line in ["B=${A}\n", "B=\"${A:-b}\"\n", "A\n"] {
            let file = |lines: usize| format!("A={}\n{}", "a".repeat(64 << 10), line.repeat(lines));
            assert!(parsed(file(16).as_bytes()).is_ok());
            let error = parsed(file(17).as_bytes()).map(drop).unwrap_err();
            assert!(error.starts_with("line 18: the file's references add more than 1 MiB"), "{error}");
        }
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_of_references_is_caught() {
        muster_model::mutants::assert_each_is_caught(&[(
            "env_files_expand_freely",
            references_add_at_most_one_mebibyte,
        )]);
    }

    #[test]
    fn an_error_names_its_line_and_no_value() {
        for line in
            ["hidden", "A: hidden", "A=\"hidden\n", "A='a'hidden", "A=${hidden}", "A=“hidden”", "=hidden"]
        {
            let error = parsed(format!("B='1\n2'\n{line}").as_bytes()).unwrap_err();
            assert!(error.starts_with("line 3: ") && !error.contains("hidden"), "{error}");
        }
    }
}
