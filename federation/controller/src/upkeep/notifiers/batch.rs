//! Reads the Events that Notifiers can choose from history, one segment at a time.

use std::time::Duration;

use muster_model::Revision;
use muster_proto::history::decode_event;

use super::message::Message;
use crate::history::{Gap, History, HistoryError, StreamName, frame_records};

/// How long Events that a snapshot skipped may take to arrive from another replica.
const GAP_PATIENCE: Duration = Duration::from_secs(60);
const GAP_POLL: Duration = Duration::from_millis(500);

/// The messages about the Events after one revision, up to another.
#[derive(Debug)]
pub struct Batch {
    pub after: Revision,
    pub to: Revision,
    pub messages: Vec<Message>,
    /// Whether history lacks these revisions, so that an unknown number of messages is lost.
    pub is_lost: bool,
}

impl Batch {
    pub fn empty(at: Revision) -> Batch {
        Batch { after: at, to: at, messages: Vec::new(), is_lost: false }
    }

    /// Reads on from `after`, at most up to `to`, which this replica must have applied. The batch is never empty of revisions.
    pub async fn read(history: &History, after: Revision, to: Revision) -> Result<Batch, HistoryError> {
        history.flush().await?;
        let gap = tokio::time::timeout(GAP_PATIENCE, async {
            while next_gap(history, after).is_some_and(|gap| gap.from <= after.0 + 1) {
                tokio::time::sleep(GAP_POLL).await;
            }
        });
        // A gap that is still open afterwards is given up below.
        let _ = gap.await;
        let history = history.clone();
        let read = tokio::task::spawn_blocking(move || Batch::read_now(&history, after, to));
        read.await.map_err(|_| HistoryError::Ended)?
    }

    fn read_now(history: &History, after: Revision, mut to: Revision) -> Result<Batch, HistoryError> {
        let first = after.0 + 1;
        let lost = |last: u64| Batch { to: Revision(last), is_lost: true, ..Batch::empty(after) };
        match next_gap(history, after) {
            Some(gap) if gap.from <= first => return Ok(lost(gap.to.min(to.0))),
            Some(gap) => to.0 = to.0.min(gap.from - 1),
            None => {}
        }
        let pages = history.pages(StreamName::Events)?;
        // Retention drops segments from the start.
        if let Some(oldest) = pages.first().filter(|oldest| oldest.name.0 > first) {
            return Ok(lost(to.0.min(oldest.name.0 - 1)));
        }
        let (begun, later) = pages.split_at(pages.partition_point(|page| page.name.0 <= first));
        if let Some(next) = later.first() {
            to.0 = to.0.min(next.name.0 - 1);
        }
        let mut batch = Batch { to, ..Batch::empty(after) };
        let has_news = history.extent(StreamName::Events).0 >= first;
        if has_news && let Some(page) = begun.last() {
            let bytes = page.read().map_err(|error| HistoryError::Failed(error.to_string()))?;
            let records = frame_records(&bytes).filter(|record| (first..=to.0).contains(&record.key));
            let events = records.filter_map(|record| decode_event(record.payload).ok());
            batch.messages = events.filter_map(Message::of).collect();
        }
        Ok(batch)
    }
}

/// Returns the first gap that has revisions after this one.
fn next_gap(history: &History, after: Revision) -> Option<Gap> {
    history.gaps(StreamName::Events).into_iter().filter(|gap| gap.to > after.0).min_by_key(|gap| gap.from)
}
