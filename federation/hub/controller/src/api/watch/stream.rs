//! Watches: existing objects if requested, then every change in order until disconnect, timeout or shutdown.
//!
//! ```text
//!  Initial(items) --> Following: look --changes--> events
//!                        ^   |nothing
//!                        +---+ wait: change | bookmark | deadline
//! ```
//!
//! The connection pulls events, so a client that does not read uses no memory. Once the ring has overwritten its
//! position, it gets 410.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use muster_kubeapi::list::ListMeta;
use muster_kubeapi::negotiate::{Endpoint, Shape};
use muster_kubeapi::options::Options;
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Resource;
use muster_kubeapi::status::Status;
use muster_kubeapi::table::{IncludeObject, TableStyle, TableWriter, partial_metadata};
use muster_kubeapi::watch::{self, EventType};
use serde_json::Value;
use tokio::time::Instant;

use super::change::{Moved, NextChanges};
use super::source::Source;
use crate::api::access::managers;
use crate::api::http::call::Call;
use crate::api::http::gate::Ticket;
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::items::item::{Filter, Item, Templates};
use crate::api::objects::lookup::kind_of;
use crate::api::objects::read;
use crate::random::random_id;

/// Interval between bookmarks, as in kube-apiserver.
const BOOKMARK_EVERY: Duration = Duration::from_secs(60);
/// The last bookmark is sent this long before the watch ends, so the client can resume from it.
const LAST_BOOKMARK: Duration = Duration::from_secs(2);
/// Default watch timeout; kube-apiserver picks a random value between this and twice this.
const DEFAULT_TIMEOUT_S: u64 = 1_800;
/// Maximum watch timeout; clients must then start a new watch.
const TIMEOUT_MAX_S: u64 = 24 * 3_600;
/// Approximate size of a chunk of events.
const CHUNK_BYTES: usize = 64 << 10;

/// GET of a collection with `watch=true`, of a stored kind.
///
/// # Errors
/// 406, 410, or an error from reading the state.
pub async fn stored(call: &Call, request: &Request) -> Answered {
    // Subscribe before reading the state, so that no change in between is missed.
    let source = Source::stored(&call.api, kind_of(request.resource)?);
    let start = Start::of(&request.options);
    let state = match start {
        Start::After(revision) => {
            read::state_for(call, &Options { resource_version: Some(revision), ..Options::default() }).await?
        }
        Start::Everything | Start::Now => read::state_for(call, &request.options).await?,
    };
    let items = match start {
        Start::Everything => read::select(call, &state, request, None, usize::MAX)?,
        Start::Now | Start::After(_) => Vec::new(),
    };
    let after = match start {
        Start::After(revision) => revision,
        Start::Everything | Start::Now => state.revision().0,
    };
    respond(call, request, source, Initial { items, after })
}

/// Where a watch begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// With all existing objects.
    Everything,
    /// With the next change.
    Now,
    /// With the first change after this revision.
    After(u64),
}

impl Start {
    /// Applies the Kubernetes rules for `resourceVersion` and `sendInitialEvents`.
    pub fn of(options: &Options) -> Start {
        match (options.send_initial_events, options.resource_version) {
            (Some(true), _) | (None, None | Some(0)) => Start::Everything,
            (Some(false), None | Some(0)) => Start::Now,
            (_, Some(revision)) => Start::After(revision),
        }
    }
}

/// A watch's initial items, and the revision after which changes follow.
pub struct Initial {
    pub items: Vec<Item>,
    /// The revision of the items.
    pub after: u64,
}

/// Answers with the stream of a watch.
///
/// # Errors
/// 406, or an error for invalid options.
pub fn respond(call: &Call, request: &Request, source: Source, initial: Initial) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Collection, &request.query)?;
    let options = &request.options;
    let lasts = timeout(options.timeout_seconds);
    let now = Instant::now();
    let watch = Watch {
        source,
        filter: managers::filter(call, request),
        frames: Frames {
            resource: request.resource,
            shape: wanted.accepted.shape,
            include: wanted.include,
            with_columns: true,
            hidden: None,
        },
        initial: initial.items.into_iter(),
        end_of_initial: options.send_initial_events == Some(true) && options.allow_watch_bookmarks,
        after: initial.after,
        next_bookmark: options.allow_watch_bookmarks.then(|| next_bookmark(now, now + lasts)),
        deadline: now + lasts,
        over: false,
        templates: Templates::new(&call.api.hub),
        _ticket: call.ticket.clone(),
    };
    let chunks = futures::stream::unfold(watch, async |mut watch: Watch| {
        let chunk = watch.next().await?;
        Some((Ok::<_, Status>(Bytes::from(chunk)), watch))
    });
    Ok(respond::stream("application/json", Body::from_stream(chunks)))
}

fn timeout(asked: Option<u64>) -> Duration {
    let drawn = u64::try_from(random_id() % u128::from(DEFAULT_TIMEOUT_S)).unwrap_or_default();
    let seconds = asked.filter(|seconds| *seconds > 0).unwrap_or(DEFAULT_TIMEOUT_S + drawn);
    Duration::from_secs(seconds.min(TIMEOUT_MAX_S))
}

/// When the bookmark after `now` is due.
fn next_bookmark(now: Instant, deadline: Instant) -> Instant {
    let last = deadline.checked_sub(LAST_BOOKMARK).filter(|last| *last > now);
    last.map_or(now + BOOKMARK_EVERY, |last| last.min(now + BOOKMARK_EVERY))
}

/// One watch under way.
struct Watch {
    source: Source,
    filter: Filter,
    frames: Frames,
    initial: std::vec::IntoIter<Item>,
    end_of_initial: bool,
    after: u64,
    next_bookmark: Option<Instant>,
    deadline: Instant,
    over: bool,
    templates: Templates,
    _ticket: Ticket,
}

impl Watch {
    /// The next chunk; `None` at the end.
    async fn next(&mut self) -> Option<Vec<u8>> {
        let first = self.next_initial();
        if !first.is_empty() {
            return Some(first);
        }
        while !self.over {
            match self.source.look(self.after, &mut self.templates) {
                NextChanges::Failed(status) => {
                    self.over = true;
                    return Some(watch::error(&status));
                }
                NextChanges::Gone => {
                    self.over = true;
                    return Some(watch::error(&Status::expired(format!(
                        "too old resource version: {}",
                        self.after
                    ))));
                }
                NextChanges::Changes(changes) => {
                    let events = self.events(&changes);
                    if !events.is_empty() {
                        return Some(events);
                    }
                }
                NextChanges::NothingUpTo(revision) => {
                    self.after = revision;
                    if self.bookmark_is_due() {
                        return Some(self.frames.bookmark(revision, false));
                    }
                    self.rest().await;
                }
            }
        }
        None
    }

    fn next_initial(&mut self) -> Vec<u8> {
        let mut out = Vec::new();
        while out.len() < CHUNK_BYTES {
            match self.initial.next() {
                Some(item) => out.extend(self.frames.event(EventType::Added, &item)),
                None if std::mem::take(&mut self.end_of_initial) => {
                    out.extend(self.frames.bookmark(self.after, true));
                    break;
                }
                None => break,
            }
        }
        out
    }

    /// Renders about one chunk of events; remaining changes are fetched again later.
    fn events(&mut self, changes: &[Moved]) -> Vec<u8> {
        let mut out = Vec::new();
        for moved in changes {
            out.extend(self.event(moved));
            self.after = moved.revision;
            if out.len() >= CHUNK_BYTES {
                break;
            }
        }
        out
    }

    fn event(&mut self, moved: &Moved) -> Vec<u8> {
        let matches = |item: &Option<Item>| item.as_ref().map(|item| self.filter.matches(item));
        let Some(event) = watch::transition(matches(&moved.old), matches(&moved.new)) else {
            return Vec::new();
        };
        match (event, &moved.old, &moved.new) {
            (EventType::Deleted, Some(old), _) => self.frames.event(event, &old.at(moved.revision)),
            (_, _, Some(new)) => self.frames.event(event, new),
            _ => Vec::new(),
        }
    }

    fn bookmark_is_due(&mut self) -> bool {
        let now = Instant::now();
        let due = self.next_bookmark.is_some_and(|at| at <= now);
        if due {
            self.next_bookmark = Some(next_bookmark(now, self.deadline));
        }
        due
    }

    /// Waits for a change, for the time of a bookmark, or for the end.
    async fn rest(&mut self) {
        let until = self.next_bookmark.map_or(self.deadline, |at| at.min(self.deadline));
        let moved = tokio::time::timeout_at(until, self.source.moved()).await;
        self.over = moved == Ok(false) || moved.is_err() && Instant::now() >= self.deadline;
    }
}

/// Encodes watch events.
struct Frames {
    resource: &'static Resource,
    shape: Shape,
    include: IncludeObject,
    /// Columns go with the first Table, and again when they change.
    with_columns: bool,
    hidden: Option<usize>,
}

impl Frames {
    fn event(&mut self, event: EventType, item: &Item) -> Vec<u8> {
        match self.shape {
            Shape::Table(version) => {
                let hidden = respond::unused_column(self.resource, std::slice::from_ref(item));
                self.with_columns |= std::mem::replace(&mut self.hidden, hidden) != hidden;
                let style = self.style();
                let table = respond::table(self.resource, version, style, item);
                watch::frame(event, &table)
            }
            Shape::PartialMetadata(version) | Shape::PartialMetadataList(version) => {
                watch::frame(event, &partial_metadata(version, item.render_metadata().as_bytes()))
            }
            Shape::Full | Shape::Discovery(_) => watch::frame(event, item.render().as_bytes()),
        }
    }

    /// A bookmark of the kind that the other events have: clients decode all of them alike.
    fn bookmark(&mut self, revision: u64, ends_initial: bool) -> Vec<u8> {
        let object = watch::bookmark(self.resource, revision, ends_initial);
        let shaped = match self.shape {
            Shape::Table(version) => {
                let meta = ListMeta::at(revision);
                let mut table = TableWriter::new(self.resource, version, &meta, self.style());
                table.row(&vec![Value::Null; self.resource.columns.len()], &object);
                table.finish()
            }
            Shape::PartialMetadata(version) | Shape::PartialMetadataList(version) => {
                partial_metadata(version, &object)
            }
            Shape::Full | Shape::Discovery(_) => object,
        };
        watch::frame(EventType::Bookmark, &shaped)
    }

    fn style(&mut self) -> TableStyle {
        TableStyle {
            include: self.include,
            with_columns: std::mem::take(&mut self.with_columns),
            hidden: self.hidden,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_watch_is_asked_to_last_longer_than_a_clock_can_count() {
        assert_eq!(timeout(Some(90)), Duration::from_secs(90));
        assert!(tokio::time::Instant::now().checked_add(timeout(Some(u64::MAX))).is_some());
    }

    #[test]
    fn where_a_watch_begins() {
        let start = |send_initial_events, resource_version| {
            Start::of(&Options { send_initial_events, resource_version, ..Options::default() })
        };
        for (initial, revision, want) in [
            (None, None, Start::Everything),
            (None, Some(0), Start::Everything),
            (None, Some(7), Start::After(7)),
            (Some(true), None, Start::Everything),
            (Some(true), Some(7), Start::Everything),
            (Some(false), None, Start::Now),
            (Some(false), Some(0), Start::Now),
            (Some(false), Some(7), Start::After(7)),
        ] {
            assert_eq!(start(initial, revision), want, "{initial:?} {revision:?}");
        }
    }
}
