//! Indents the lines that continue a quoted scalar.
//!
//! YAML 1.2 and our parser want them deeper than their key, while kubectl and PyYAML take any indentation. Blanks at the start
//! of such a line are no part of the value, so adding some changes neither the value nor the numbers of the lines.

use std::ops::Range;

use serde_saphyr::granit_parser::{self, ErrorKind, ScanError, Scanner, StrInput};

/// The blanks that may be added to one text. Scalars beyond this stay as they are, and the parser refuses them.
const ADDED_BYTES_MAX: usize = 8 << 20;
/// Each scalar within brackets that is indented by a tab takes one more pass over the text.
const PASSES_MAX: usize = 16;

/// Returns the text with enough indentation within quotes, or `None` if none is lacking. It takes linear time.
pub fn indent_quoted_lines(text: &str) -> Option<String> {
    let mut added = 0;
    let mut repaired = indent_once(text.trim_start_matches('\u{feff}'), &mut added)?;
    for _ in 1..PASSES_MAX {
        let Some(next) = indent_once(&repaired, &mut added) else { break };
        repaired = next;
    }
    Some(repaired)
}

/// Repairs the scalars up to the first one within brackets, and counts the blanks in `added`.
fn indent_once(mut rest: &str, added: &mut usize) -> Option<String> {
    let mut repaired = String::new();
    // The scanner can start after a scalar, since it leaves the nesting of blocks to the parser.
    while let Some((scalar, column)) = first_shallow_scalar(rest) {
        let quoted = &rest[scalar.clone()];
        *added += quoted.lines().count() * column;
        if *added > ADDED_BYTES_MAX || quoted.lines().any(is_document_marker) {
            break;
        }
        repaired.push_str(&rest[..scalar.start]);
        repaired.push_str(&quoted.replace('\n', &format!("\n{}", " ".repeat(column))));
        rest = &rest[scalar.end..];
        if continues_brackets(rest) {
            break;
        }
    }
    (!repaired.is_empty()).then(|| repaired + rest)
}

/// Whether the text after a scalar may belong to `[..]` or `{..}`, in the middle of which no scanner can start.
fn continues_brackets(rest: &str) -> bool {
    let next = rest.lines().map(str::trim_start).find(|line| !line.is_empty() && !line.starts_with('#'));
    next.is_some_and(|line| line.starts_with([',', ']', '}', ':']))
}

/// Returns the bytes and the column of the quoted scalar that the scanner refuses for its indentation.
fn first_shallow_scalar(text: &str) -> Option<(Range<usize>, usize)> {
    let error = first_error(text)?;
    if !matches!(error.kind(), ErrorKind::InvalidQuotedScalarIndent | ErrorKind::TabInIndentation) {
        return None;
    }
    // Only the error about an unclosed scalar says where it starts, so the text is cut after the line before.
    let before = text.get(..error.marker().byte_offset()?)?;
    let unclosed = first_error(before.trim_end_matches([' ', '\t', '\r', '\n', '\\']))?;
    if !matches!(unclosed.kind(), ErrorKind::UnclosedQuotedScalar) {
        return None;
    }
    let start = unclosed.marker().byte_offset()?;
    let length = quoted_length(text.get(start..)?)?;
    Some((start..start + length, unclosed.marker().col()))
}

fn first_error(text: &str) -> Option<ScanError> {
    let options = granit_parser::options! { emit_comments: false };
    Scanner::with_options(StrInput::new(text), options).find_map(Result::err)
}

/// Returns the length of the scalar at the start of a text, with both quotes.
fn quoted_length(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let quote = *bytes.first()?;
    let mut at = 1;
    loop {
        match (quote, *bytes.get(at)?, bytes.get(at + 1)) {
            (b'"', b'\\', _) | (b'\'', b'\'', Some(b'\'')) => at += 2,
            (_, byte, _) if byte == quote => return Some(at + 1),
            _ => at += 1,
        }
    }
}

/// A forgotten quote must not swallow the next document.
fn is_document_marker(line: &str) -> bool {
    matches!(line.split([' ', '\t']).next(), Some("---" | "..."))
}

#[cfg(test)]
mod tests {
    use crate::document::{Dialect, read_yaml};

    fn read(text: &str) -> String {
        read_yaml(text, 1, Dialect::Kubectl)
            .map_or_else(|error| error.to_string(), |all| all[0].value.to_string())
    }

    #[test]
    fn quoted_lines_may_have_any_indentation() {
        for (yaml, json) in [
            ("a: \"é\nb\"", r#"{"a":"é b"}"#),
            (
                "a:\n  b: 'it\n''s\n\n# c: \\'\nd: \"\\\"\\\\\n- e\"",
                r#"{"a":{"b":"it 's\n# c: \\"},"d":"\"\\ - e"}"#,
            ),
            ("a:\r\n  - 'b\r\n\tc' # it's\r\n  - 'd\r\ne'\r\n", r#"{"a":["b c","d e"]}"#),
            (
                "a: 'b\nc'\nd: |\n  e: 'f\n  g'\nh: it's\ni: 'j\nk'",
                r#"{"a":"b c","d":"e: 'f\ng'\n","h":"it's","i":"j k"}"#,
            ),
            ("a:\n  b: ['c\n\td', e]\nf: 'g\nh'", r#"{"a":{"b":["c d","e"]},"f":"g h"}"#),
        ] {
            assert_eq!(read(yaml), json, "{yaml}");
        }
    }

    #[test]
    fn mistakes_keep_their_lines() {
        for (yaml, line) in [("a: 'b\nc: d", 2), ("a: 'b\nc\n---\nd'", 2), ("a: 'b\nc'\nd: *e", 3)] {
            assert!(read(yaml).contains(&format!(" at line {line},")), "{}", read(yaml));
        }
    }

    #[test]
    fn many_scalars_are_read_and_the_added_blanks_are_limited() {
        assert_eq!(read(&"- 'a\nb'\n".repeat(20_000)).matches("a b").count(), 20_000);
        let wide = format!("a:{}'{}'", " ".repeat(100_000), "b\n".repeat(100_000));
        assert!(read(&wide).contains("invalid indentation"));
    }
}
