//! The error that names a field.

use std::borrow::Cow;

/// An invalid or missing field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct FieldError {
    /// Path of the field: `put.spec.pod_sets[0].request`.
    pub field: String,
    /// Description of the problem.
    pub problem: Cow<'static, str>,
}

impl FieldError {
    /// Creates an error without a path; [`FieldError::inside`] adds it.
    pub(super) fn new(problem: impl Into<Cow<'static, str>>) -> FieldError {
        FieldError { field: String::new(), problem: problem.into() }
    }

    /// Creates the error for a missing required field.
    pub(super) fn missing(field: &str) -> FieldError {
        FieldError { field: field.to_owned(), problem: "is missing".into() }
    }

    /// Prefixes the field path with the enclosing field.
    pub(super) fn inside(mut self, outer: &str) -> FieldError {
        let join = if self.field.is_empty() || self.field.starts_with('[') { "" } else { "." };
        self.field = format!("{outer}{join}{}", self.field);
        self
    }
}
