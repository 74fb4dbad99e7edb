//! Errors from decoding entries and objects.

use prost::Message;

use super::FieldError;

/// The reason that this version cannot decode an entry or object.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are corrupt or in another format.
    #[error("not a message of the durable format")]
    Malformed(#[source] prost::DecodeError),
    /// The envelope has an unknown format version.
    #[error(
        "format version {found} is not known here; this replica knows version {known}: upgrade it",
        known = super::FORMAT_VERSION
    )]
    UnknownFormat {
        /// The entry's format version.
        found: u32,
    },
    /// The entry needs a higher feature level.
    #[error(
        "the entry needs feature level {found}; this replica has {known}: upgrade it",
        known = super::FEATURE_LEVEL
    )]
    UnknownFeature {
        /// The level it needs.
        found: u32,
    },
    /// An unknown command. The replica must stop, because skipping it would make its state diverge.
    #[error("command {number} is not known here: upgrade this replica")]
    UnknownCommand {
        /// The command's field number in `Entry`.
        number: u32,
    },
    /// Unknown fields, or a non-canonical encoding.
    #[error("{excess_bytes} bytes are of fields that are not known here: upgrade this replica")]
    UnknownContent {
        /// Number of bytes that the decoder dropped.
        excess_bytes: usize,
    },
    /// A field is missing, or not a value of this version.
    #[error(transparent)]
    Field(#[from] FieldError),
}

impl DecodeError {
    /// Whether a newer version may know what this is.
    pub(super) fn is_unknown(&self) -> bool {
        match self {
            DecodeError::UnknownFeature { .. }
            | DecodeError::UnknownCommand { .. }
            | DecodeError::UnknownContent { .. } => true,
            DecodeError::Malformed(_) | DecodeError::UnknownFormat { .. } | DecodeError::Field(_) => false,
        }
    }
}

/// Decodes a message, rejecting unknown fields.
pub(super) fn decode_known<M: Message + Default>(bytes: &[u8]) -> Result<M, DecodeError> {
    let message = M::decode(bytes).map_err(DecodeError::Malformed)?;
    check_known(&message, bytes)?;
    Ok(message)
}

/// Fails if the decoder dropped bytes. Only the canonical encoding is ever written, so the re-encoded length differs
/// exactly when something was dropped.
pub(super) fn check_known<M: Message>(message: &M, bytes: &[u8]) -> Result<(), DecodeError> {
    match bytes.len().saturating_sub(message.encoded_len()) {
        0 => Ok(()),
        excess_bytes => Err(DecodeError::UnknownContent { excess_bytes }),
    }
}
