//! A registry in the test's process, which can misbehave as no real one does on request. The agent's tests use it too.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use serde_json::{Value, json};
use tar::{EntryType, Header};

pub const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

#[derive(Clone, Default)]
pub struct Registry {
    pub host: String,
    pub content: Arc<Mutex<Content>>,
}

#[derive(Default)]
pub struct Content {
    /// Manifests and blobs, by tag or digest.
    pub objects: BTreeMap<String, Vec<u8>>,
    /// The `Authorization` header that requests need.
    pub login: Option<&'static str>,
    /// Whether the login buys a token, as at Docker Hub.
    pub has_tokens: bool,
    pub is_overloaded: bool,
    /// The blob whose second half never comes.
    pub stalls: Option<String>,
    /// A proxy ends each answer after so many bytes.
    pub bytes_per_answer: Option<usize>,
    /// The server ignores ranges, and ends only its first long answer early.
    pub ignores_ranges: bool,
    pub requests: Vec<String>,
    /// The requests that Docker Hub would count as pulls.
    pub counted_pulls: usize,
}

impl Registry {
    pub async fn start() -> Registry {
        let _installed_before = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let registry = Registry { host: listener.local_addr().unwrap().to_string(), ..Registry::default() };
        let routes = axum::Router::new().fallback(answer).with_state(registry.clone());
        tokio::spawn(async { axum::serve(listener, routes).await });
        registry
    }

    /// Stores an image under a tag, in every repository. Returns the digests of its layers.
    pub fn push(&self, tag: &str, architecture: &str, layers: &[Vec<u8>]) -> Vec<String> {
        let config = json!({"architecture": architecture, "os": "linux", "config": {"Env": ["PATH=/bin"]}});
        let config = self.blob(config.to_string().as_bytes());
        let layers: Vec<Value> = layers.iter().map(|layer| self.blob(layer)).collect();
        let kind = "application/vnd.oci.image.manifest.v1+json";
        let manifest =
            json!({"schemaVersion": 2, "mediaType": kind, "config": config, "layers": layers}).to_string();
        self.content.lock().unwrap().objects.insert(tag.to_owned(), manifest.into());
        layers.iter().map(|layer| layer["digest"].as_str().unwrap().to_owned()).collect()
    }

    pub fn blob(&self, bytes: &[u8]) -> Value {
        let digest = digest_of(bytes);
        self.content.lock().unwrap().objects.insert(digest.clone(), bytes.into());
        json!({"mediaType": "application/vnd.oci.image.layer.v1.tar", "digest": digest, "size": bytes.len()})
    }
}

async fn answer(State(registry): State<Registry>, request: Request) -> Response {
    let mut content = registry.content.lock().unwrap();
    let name = request.uri().path().rsplit('/').next().unwrap().to_owned();
    content.requests.push(name.clone());
    if content.is_overloaded {
        return StatusCode::TOO_MANY_REQUESTS.into_response();
    }
    let needed = if content.has_tokens && name != "token" { Some("Bearer abc") } else { content.login };
    if needed.is_some_and(|login| request.headers().get("authorization").is_none_or(|given| given != login)) {
        let scheme = if content.has_tokens { "Bearer" } else { "Basic" };
        let challenge = format!("{scheme} realm=\"http://{}/token\"", registry.host);
        return (StatusCode::UNAUTHORIZED, [("www-authenticate", challenge)]).into_response();
    }
    if name == "token" {
        return r#"{"token": "abc"}"#.into_response();
    }
    if name == "endless" {
        let parts = futures::stream::repeat_with(|| std::io::Result::Ok(vec![b' '; 1 << 16]));
        return Body::from_stream(parts).into_response();
    }
    let is_manifest = request.uri().path().contains("/manifests/");
    content.counted_pulls += usize::from(is_manifest && request.method() == "GET");
    match content.objects.get(&name).cloned() {
        Some(bytes) if is_manifest => ([("docker-content-digest", digest_of(&bytes))], bytes).into_response(),
        Some(bytes) if content.stalls == Some(name) => {
            let half = futures::stream::iter([std::io::Result::Ok(bytes[..bytes.len() / 2].to_vec())]);
            Body::from_stream(half.chain(futures::stream::pending())).into_response()
        }
        Some(bytes) => blob_answer(&mut content, &request, bytes),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

fn blob_answer(content: &mut Content, request: &Request, mut bytes: Vec<u8>) -> Response {
    let mut status = StatusCode::OK;
    if let Some(range) = request.headers().get("range")
        && !content.ignores_ranges
    {
        let offset = range.to_str().unwrap().trim_matches(|c: char| !c.is_ascii_digit());
        bytes = bytes.split_off(offset.parse().unwrap());
        status = StatusCode::PARTIAL_CONTENT;
    }
    if let Some(limit) = content.bytes_per_answer.filter(|limit| *limit < bytes.len()) {
        bytes.truncate(limit);
        if content.ignores_ranges {
            content.bytes_per_answer = None;
        }
    }
    (status, bytes).into_response()
}

fn digest_of(bytes: &[u8]) -> String {
    let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, bytes);
    hash.as_ref().iter().fold("sha256:".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

/// Builds a layer without the checks of the `tar` package. The data of a link is its target.
pub fn layer(entries: &[(&str, EntryType, u32, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for &(path, kind, mode, data) in entries {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        let is_link = kind.is_symlink() || kind.is_hard_link();
        if is_link {
            header.set_link_name_literal(data).unwrap();
        }
        let content = if is_link { &[] } else { data };
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(content.len() as u64);
        header.set_cksum();
        archive.append(&header, content).unwrap();
    }
    archive.into_inner().unwrap()
}
