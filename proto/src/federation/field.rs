//! Errors that name the field, and the checks that all conversions share.

use std::fmt;

use bytes::Bytes;
use muster_model::Uid;

/// An invalid field in a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldError {
    /// Path of the field: `hello.attempts[3].uid`.
    pub field: String,
    /// Description of the problem.
    pub problem: &'static str,
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.problem)
    }
}

impl std::error::Error for FieldError {}

impl FieldError {
    pub(super) fn new(field: &str, problem: &'static str) -> FieldError {
        FieldError { field: field.to_owned(), problem }
    }

    /// Prefixes the field path with the enclosing field.
    pub(super) fn inside(self, outer: &str) -> FieldError {
        FieldError { field: format!("{outer}.{}", self.field), problem: self.problem }
    }
}

/// The problem of an enum value that this version does not know, 0 included.
pub(super) const UNKNOWN_VALUE: &str = "is not a value of this version";

/// Unwraps a required message.
pub(super) fn required<T>(value: Option<T>, field: &str) -> Result<T, FieldError> {
    value.ok_or_else(|| FieldError::new(field, "is missing"))
}

/// Unwraps and converts a required message.
pub(super) fn convert<P, T>(value: Option<P>, field: &str) -> Result<T, FieldError>
where
    T: TryFrom<P, Error = FieldError>,
{
    T::try_from(required(value, field)?).map_err(|error| error.inside(field))
}

/// Converts all elements. An error includes the index.
pub(super) fn convert_all<P, T>(values: Vec<P>, field: &str) -> Result<Vec<T>, FieldError>
where
    T: TryFrom<P, Error = FieldError>,
{
    let convert_one =
        |(i, value)| T::try_from(value).map_err(|e: FieldError| e.inside(&format!("{field}[{i}]")));
    values.into_iter().enumerate().map(convert_one).collect()
}

/// Converts messages in the log's format. The error names only the outer field; the agent's own log has the details.
pub(super) fn log_forms<T: crate::log::LogForm>(
    values: Vec<T::Form>,
    field: &str,
) -> Result<Vec<T>, FieldError> {
    crate::log::read_forms(values).map_err(|_| FieldError::new(field, "is not what the log's format says"))
}

/// Parses a 128-bit ID.
pub(super) fn id128(bytes: &[u8], field: &str) -> Result<u128, FieldError> {
    let bytes = bytes.try_into().map_err(|_| FieldError::new(field, "must be 16 bytes"))?;
    Ok(u128::from_be_bytes(bytes))
}

/// Parses a UID from 16 bytes.
pub(super) fn uid(bytes: &[u8], field: &str) -> Result<Uid, FieldError> {
    id128(bytes, field).map(Uid)
}

/// Encodes a 128-bit ID for the wire.
pub(super) fn id_bytes(id: u128) -> Bytes {
    Bytes::copy_from_slice(&id.to_be_bytes())
}

/// Rejects an empty string.
pub(super) fn nonempty(text: String, field: &str) -> Result<String, FieldError> {
    if text.is_empty() { Err(FieldError::new(field, "must not be empty")) } else { Ok(text) }
}
