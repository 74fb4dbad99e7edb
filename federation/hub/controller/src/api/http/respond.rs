//! Renders objects, lists and failures in the format that the client requested.

use std::cell::RefCell;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER, WARNING};
use http::{HeaderValue, Response, StatusCode};
use muster_api::{Route, to_json};
use muster_kubeapi::document::Encoding;
use muster_kubeapi::kinds::{self, Rows, render};
use muster_kubeapi::list::ListMeta;
use muster_kubeapi::negotiate::{self, Accepted, Endpoint, Shape};
use muster_kubeapi::options::Query;
use muster_kubeapi::resource::Resource;
use muster_kubeapi::status::Status;
use muster_kubeapi::table::{IncludeObject, TableStyle, TableWriter, partial_metadata};
use muster_kubeapi::validate::warning_header;
use muster_model::TimeMs;
use serde::Serialize;
use serde_json::Value;

use super::call::Call;
use crate::api::items::item::Item;
use crate::clock::now;

/// A response or an error status.
pub type Answered = Result<Response<Body>, Status>;

/// Total size of a response's warnings, as in kube-apiserver: clients reject oversized headers.
const WARNINGS_MAX_BYTES: usize = 4 << 10;
const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// The response format that the client requested.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// Encoding and shape.
    pub accepted: Accepted,
    /// The part of each object to include in Table rows.
    pub include: IncludeObject,
    /// Whether to indent the output.
    pub pretty: bool,
}

impl Wanted {
    /// Reads the format from the request's headers and query.
    ///
    /// # Errors
    /// 406 if no accepted media type is served, 400 for an invalid option.
    pub fn of(call: &Call, endpoint: Endpoint, query: &Query) -> Result<Wanted, Status> {
        let accepted = negotiate::accept(call.header(&http::header::ACCEPT), endpoint)?;
        let include = IncludeObject::parse(query)?;
        Ok(Wanted { accepted, include, pretty: query.flag("pretty") })
    }

    /// Returns whether rendered JSON must be re-encoded before it is sent.
    pub fn is_rewritten(&self) -> bool {
        self.pretty || self.accepted.encoding == Encoding::Yaml
    }
}

/// Responds with one object in the requested shape.
///
/// # Errors
/// 500 if the rendered object is not JSON, which should not happen.
pub fn object(resource: &Resource, wanted: &Wanted, code: StatusCode, item: &Item) -> Answered {
    let complete = with_creator(item);
    let item = complete.as_ref().unwrap_or(item);
    let bytes = match wanted.accepted.shape {
        Shape::Table(version) => {
            let hidden = unused_column(resource, std::slice::from_ref(item));
            let style = TableStyle { include: wanted.include, with_columns: true, hidden };
            table(resource, version, style, item)
        }
        Shape::PartialMetadata(version) | Shape::PartialMetadataList(version) => {
            partial_metadata(version, item.render_metadata().as_bytes())
        }
        Shape::Full | Shape::Discovery(_) => item.render().into_bytes(),
    };
    finish(wanted, code, bytes)
}

/// Adds the derived `managedFields`, which only responses with one object have.
fn with_creator(item: &Item) -> Option<Item> {
    thread_local!(static LAST: RefCell<render::LastCreator> = RefCell::default());
    let Item::Stored(kind, object, lease) = item else { return None };
    Some(Item::Stored(kind, Arc::new(LAST.with_borrow_mut(|last| last.complete(kind, object))?), *lease))
}

/// Returns the position of a column that a Table of these items leaves out.
pub fn unused_column(resource: &Resource, items: &[Item]) -> Option<usize> {
    let objects =
        items.iter().map(|item| if let Item::Stored(_, object, _) = item { Some(&**object) } else { None });
    kinds::unused_column(resource, objects)
}

/// A Table with one row.
pub fn table(resource: &Resource, version: &str, style: TableStyle, item: &Item) -> Vec<u8> {
    let mut table = TableWriter::new(resource, version, &ListMeta::at(item.revision()), style);
    row(&mut table, style.include, item, &mut Rows::new(now()), now());
    table.finish()
}

/// Adds a row, with as much of the object as is wanted.
pub fn row(table: &mut TableWriter, include: IncludeObject, item: &Item, rows: &mut Rows, now: TimeMs) {
    let object = match include {
        IncludeObject::None => String::new(),
        IncludeObject::Metadata => item.render_metadata(),
        IncludeObject::Object => item.render(),
    };
    table.row(&item.cells(rows, now), object.as_bytes());
}

/// Responds with JSON converted to the requested encoding.
///
/// # Errors
/// 500 if the bytes are not JSON, which should not happen.
pub fn finish(wanted: &Wanted, code: StatusCode, json: Vec<u8>) -> Answered {
    let bytes = match wanted.accepted.encoding {
        Encoding::Yaml => negotiate::to_yaml(&json)?,
        Encoding::Json | Encoding::Protobuf if wanted.pretty => indented(&json)?,
        Encoding::Json | Encoding::Protobuf => json,
    };
    let content_type = HeaderValue::from_str(&wanted.accepted.content_type()).unwrap_or(JSON);
    Ok(response(code, content_type, bytes.into()))
}

/// A JSON document.
pub fn json(code: StatusCode, value: &Value) -> Response<Body> {
    response(code, JSON, value.to_string().into())
}

/// Responds with the answer of one of Muster's own routes.
pub fn answer<Query, Request, Answer: Serialize>(
    route: &Route<Query, Request, Answer>,
    answer: &Answer,
) -> Answered {
    Ok(json(route.status, &to_json(answer)))
}

/// Responds with already serialized JSON.
pub fn json_bytes(code: StatusCode, bytes: impl Into<Bytes>) -> Response<Body> {
    response(code, JSON, bytes.into())
}

/// Responds with plain text.
pub fn text(code: StatusCode, text: &str) -> Response<Body> {
    response(
        code,
        HeaderValue::from_static("text/plain; charset=utf-8"),
        Bytes::copy_from_slice(text.as_bytes()),
    )
}

/// Responds with a body that is produced as the client reads it.
pub fn stream(content_type: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Responds with an error status, adding `Retry-After` if it has one.
pub fn failure(status: &Status) -> Response<Body> {
    let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = json_bytes(code, status.to_bytes());
    if let Some(seconds) = status.retry_after_seconds() {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

/// Responds with another replica's serialized status. Its headers do not travel, so a 429 gets `Retry-After` again.
pub fn relayed_failure(code: StatusCode, body: Bytes) -> Response<Body> {
    let status = parsed(&body).unwrap_or_default();
    let mut response = json_bytes(code, body);
    if code == StatusCode::TOO_MANY_REQUESTS
        && let Some(seconds @ 1..) = status["details"]["retryAfterSeconds"].as_u64()
    {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

/// Adds a `Warning` header per text, skipping invalid header values. Warnings beyond [`WARNINGS_MAX_BYTES`] are
/// replaced by one that counts them.
pub fn with_warnings(mut response: Response<Body>, warnings: &[String]) -> Response<Body> {
    let mut add = |text: &str| {
        // A warning may quote the user's text, and `from_str` takes only ASCII.
        if let Ok(value) = HeaderValue::from_bytes(warning_header(text).as_bytes()) {
            response.headers_mut().append(WARNING, value);
        }
    };
    let mut left = WARNINGS_MAX_BYTES;
    for (told, warning) in warnings.iter().enumerate() {
        let Some(rest) = left.checked_sub(warning.len()) else {
            add(&format!("{} more warnings are left out", warnings.len() - told));
            break;
        };
        left = rest;
        add(warning);
    }
    response
}

/// Parses JSON that the hub rendered.
///
/// # Errors
/// 500 if the bytes are not JSON, which should not happen.
pub fn parsed(rendered: &[u8]) -> Result<Value, Status> {
    serde_json::from_slice(rendered).map_err(|error| Status::internal(&error.to_string()))
}

/// Pretty-prints JSON with a trailing newline.
///
/// # Errors
/// 500 if it is not JSON.
pub fn indented(json: &[u8]) -> Result<Vec<u8>, Status> {
    let mut bytes =
        serde_json::to_vec_pretty(&parsed(json)?).map_err(|error| Status::internal(&error.to_string()))?;
    bytes.push(b'\n');
    Ok(bytes)
}

fn response(code: StatusCode, content_type: HeaderValue, bytes: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::from(bytes));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_may_quote_any_letters() {
        let response = with_warnings(json_bytes(StatusCode::OK, Vec::new()), &["größe".to_owned()]);
        assert_eq!(response.headers()[WARNING].as_bytes(), "299 - \"größe\"".as_bytes());
    }

    #[test]
    fn warnings_fit_into_a_head() {
        let warnings: Vec<String> = (0..40_000).map(|n| format!("unknown field \"spec.f{n:05}\"")).collect();
        let response = with_warnings(json_bytes(StatusCode::OK, Vec::new()), &warnings);
        let told: Vec<_> = response.headers().get_all(WARNING).iter().map(|w| w.to_str().unwrap()).collect();
        let fit = WARNINGS_MAX_BYTES / warnings[0].len();
        assert_eq!(told.len(), fit + 1);
        assert_eq!(told[fit], format!("299 - \"{} more warnings are left out\"", warnings.len() - fit));
    }
}
