//! The answers that the gateway gives in place of a replica.

use axum::body::Body;
use http::header::{CONNECTION, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{Response, StatusCode};

/// A request that gets no answer from a replica.
#[derive(Debug)]
pub struct Refusal {
    pub status: StatusCode,
    message: String,
}

impl Refusal {
    pub fn new(status: StatusCode, message: impl Into<String>) -> Refusal {
        Refusal { status, message: message.into() }
    }

    pub fn unavailable(message: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    /// Returns the answer, with the error body of KServe's inference protocols.
    pub fn into_response(self, has_request_body: bool) -> Response<Body> {
        let response = Response::builder().status(self.status).header(CONTENT_TYPE, "application/json");
        let response = match self.status {
            StatusCode::UNAUTHORIZED => response.header(WWW_AUTHENTICATE, "Bearer"),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => {
                response.header(RETRY_AFTER, "1")
            }
            _ => response,
        };
        // A request's unread body ends the connection. Without a notice, the caller's next request would fail.
        let response = if has_request_body { response.header(CONNECTION, "close") } else { response };
        let body = format!("{}\n", serde_json::json!({"error": self.message}));
        response.body(body.into()).expect("the headers are constant")
    }
}
