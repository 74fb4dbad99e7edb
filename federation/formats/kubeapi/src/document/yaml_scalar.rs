//! The type and value of one YAML scalar, by the rules of kubectl or of PyYAML.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Number, Value};
use serde_saphyr::granit_parser::{ScalarStyle, Tag};

/// The program whose rules decide the type of a scalar without quotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Kubectl,
    /// PyYAML writes texts such as `y`, `08` and `1e-5` without quotes.
    Python,
}

/// Quoted scalars and those with an unknown tag are text.
pub(super) fn scalar(
    text: &str,
    style: ScalarStyle,
    tag: Option<&Tag>,
    dialect: Dialect,
) -> Result<Value, String> {
    let Some(tag) = tag else {
        return match (style, dialect) {
            (ScalarStyle::Plain { .. }, Dialect::Kubectl) => plain(text),
            (ScalarStyle::Plain { .. }, Dialect::Python) => Ok(plain_of_python(text)),
            _ => Ok(text.into()),
        };
    };
    let name = tag.suffix_in_namespace("tag:yaml.org,2002:").unwrap_or_default();
    let value = match &*name {
        "int" => integer(&text.replace('_', "")).map(Value::Number),
        "float" => number(text).map(Value::Number),
        "bool" => plain(text).ok().filter(Value::is_boolean),
        "null" => plain(text).ok().filter(Value::is_null),
        "binary" => {
            let bytes = BASE64_STANDARD.decode(text.split_whitespace().collect::<String>());
            bytes.ok().map(|bytes| String::from_utf8_lossy(&bytes).into())
        }
        _ => Some(text.into()),
    };
    value.ok_or_else(|| format!("the value does not fit its tag; correct it, or remove `!!{name}`"))
}

fn plain(text: &str) -> Result<Value, String> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if matches!(unsigned, ".inf" | ".Inf" | ".INF") || matches!(text, ".nan" | ".NaN" | ".NAN") {
        return Err("a number must be finite; put text in quotes".to_owned());
    }
    Ok(match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => true.into(),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => false.into(),
        _ => number(text).map_or_else(|| text.into(), Value::Number),
    })
}

/// A number needs its usual form, and a fraction and a sign if it has an exponent.
fn plain_of_python(text: &str) -> Value {
    let is_usual = text
        .split_once(['e', 'E'])
        .is_none_or(|(digits, exponent)| digits.contains('.') && exponent.starts_with(['+', '-']));
    match plain(text) {
        Ok(Value::Number(_)) if is_usual => text.parse().map_or_else(|_| text.into(), Value::Number),
        Ok(Value::Bool(truth)) if text.len() > 1 => truth.into(),
        Ok(Value::Null) => Value::Null,
        _ => text.into(),
    }
}

fn number(text: &str) -> Option<Number> {
    let digits = match text.chars().next()? {
        '0'..='9' | '+' | '-' => text.replace('_', ""),
        '.' => text.to_owned(),
        _ => return None,
    };
    integer(&digits).or_else(|| {
        let float: f64 = digits.parse().ok()?;
        // kubectl sends `3.0` as `3`, which integer fields accept.
        integer(&float.to_string()).or_else(|| Number::from_f64(float))
    })
}

fn integer(text: &str) -> Option<Number> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ if unsigned.starts_with('0') => (8, unsigned),
        _ => (10, unsigned),
    };
    let size = i128::from(u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?);
    Number::from_i128(if text.starts_with('-') { -size } else { size })
}
