//! `/openapi/v2`, without definitions. kubectl reads it before it splits a `kind: List`. Without a definition it leaves
//! validation to the server, which validates anyway. The full schemas are in version 3.

use serde_json::{Value, json};

/// The protobuf media type in kubectl's `Accept` header, and its spelling in the response, where `@` is not allowed.
pub const PROTOBUF: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
];

const TITLE: &str = "Muster";
const VERSION: &str = "unversioned";

/// The document as JSON.
pub fn json() -> Value {
    json!({"swagger": "2.0", "info": {"title": TITLE, "version": VERSION}, "paths": {}, "definitions": {}})
}

/// The document in protobuf: `swagger` is field 1, `info` 2 with `title` 1 and `version` 2, `paths` 8.
pub fn protobuf() -> Vec<u8> {
    let info = [text(1, TITLE), text(2, VERSION)].concat();
    [text(1, "2.0"), field(2, &info), field(8, &[])].concat()
}

fn text(number: u8, text: &str) -> Vec<u8> {
    field(number, text.as_bytes())
}

/// Encodes a length-delimited field whose length fits in one byte.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let length = u8::try_from(bytes.len()).expect("everything in this document is short");
    [&[number << 3 | 2, length], bytes].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_document_is_what_clients_take_apart() {
        assert_eq!(json()["swagger"], "2.0");
        assert_eq!(protobuf(), b"\x0a\x032.0\x12\x15\x0a\x06Muster\x12\x0bunversioned\x42\x00");
    }
}
