//! The dataset task: scans local copies, runs the transfers that the hub orders, and reports on both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use muster_model::{
    DataReport, HeldCopy, Key, MemberName, TransferNews, TransferOrder, TransferProgress, TransferTask, Uid,
};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;

use super::cache::{Item, User};
use super::fetcher::{Fetcher, Progress};
use super::folder::DataId;
use super::scan::scan;
use super::trees::Trees;
use crate::events::{Events, News};

/// Interval between folder scans. It is extended so that scanning takes at most a twentieth of the time.
const SCAN_PERIOD: Duration = Duration::from_secs(2);
const SCAN_REST: u32 = 20;
/// Minimum interval between reports.
const REPORT_PERIOD: Duration = Duration::from_millis(250);

/// A handle to the dataset task.
#[derive(Clone)]
pub(crate) struct DatasetsLink {
    /// The sender for the hub's transfer orders.
    pub(crate) orders: Arc<watch::Sender<Vec<TransferOrder>>>,
}

/// Datasets of this member.
pub(crate) struct Datasets {
    trees: Trees,
    member: MemberName,
    events: Events,
    orders: watch::Receiver<Vec<TransferOrder>>,
    running: BTreeMap<Key, Running>,
    copies: Vec<HeldCopy>,
    /// The outputs that were kept since the running scan began.
    kept: Vec<HeldCopy>,
    limit: watch::Sender<Option<u64>>,
    changed: Arc<Notify>,
    /// Copies that transfers completed.
    finished: (mpsc::UnboundedSender<HeldCopy>, mpsc::UnboundedReceiver<HeldCopy>),
}

/// A transfer that was begun, under way or given up.
struct Running {
    uid: Uid,
    progress: Progress,
    task: JoinHandle<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Datasets {
    /// Creates the task for a folder. Its reports go to the agent's loop.
    pub(crate) fn new(trees: Trees, member: MemberName, events: Events) -> (Datasets, DatasetsLink) {
        let (sender, orders) = watch::channel(Vec::new());
        let datasets = Datasets {
            trees,
            member,
            events,
            orders,
            running: BTreeMap::new(),
            copies: Vec::new(),
            kept: Vec::new(),
            limit: watch::channel(None).0,
            changed: Arc::default(),
            finished: mpsc::unbounded_channel(),
        };
        (datasets, DatasetsLink { orders: Arc::new(sender) })
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(mut self) {
        let mut said = None;
        let mut scanning = self.begin_scan(Duration::ZERO);
        let unreported = Arc::clone(&self.trees.unreported);
        loop {
            let (kept, waits) = unreported.take();
            self.kept.extend_from_slice(&kept);
            kept.into_iter().for_each(|copy| self.take_finished(copy));
            let report = self.report();
            let is_new = said.as_ref() != Some(&report);
            if is_new {
                self.events.tell(News::Data(report.clone()));
                said = Some(report);
            }
            drop(waits);
            // A pod's end waits for the report of its outputs, so they cut the pause short.
            if is_new && tokio::time::timeout(REPORT_PERIOD, unreported.added.notified()).await.is_ok() {
                self.follow_orders();
                continue;
            }
            tokio::select! {
                changed = self.orders.changed() => match changed {
                    Ok(()) => self.follow_orders(),
                    Err(_) => return,
                },
                Some(copy) = self.finished.1.recv() => {
                    self.take_finished(copy);
                    // The running scan may predate this copy.
                    scanning.abort();
                    scanning = self.begin_scan(Duration::ZERO);
                }
                found = &mut scanning => {
                    let (took, found) = found.unwrap_or_default();
                    self.copies = found;
                    std::mem::take(&mut self.kept).into_iter().for_each(|copy| self.take_finished(copy));
                    scanning = self.begin_scan(SCAN_PERIOD.max(took * SCAN_REST));
                }
                () = self.changed.notified() => {}
                () = unreported.added.notified() => {}
            }
        }
    }

    fn begin_scan(&self, pause: Duration) -> JoinHandle<(Duration, Vec<HeldCopy>)> {
        let cache = self.trees.cache.clone();
        tokio::spawn(async move {
            tokio::time::sleep(pause).await;
            let look = move || {
                if let Err(error) = cache.save() {
                    tracing::debug!(%error, "cannot write the list of the cache");
                }
                let began = std::time::Instant::now();
                cache.remove_empty_folders();
                let found = scan(cache.root());
                (began.elapsed(), found)
            };
            tokio::task::spawn_blocking(look).await.unwrap_or_default()
        })
    }

    /// Starts newly ordered transfers and aborts withdrawn ones, keeping their partial data.
    fn follow_orders(&mut self) {
        let orders = self.orders.borrow_and_update().clone();
        let wanted = |transfer: &Key, running: &Running| {
            orders.iter().any(|order| order.transfer == *transfer && order.uid == running.uid)
        };
        self.running.retain(|transfer, running| wanted(transfer, running));
        let mut needed = BTreeSet::new();
        for order in &orders {
            for data in order.keep.iter().chain([&order.data]) {
                needed.extend(
                    DataId::new(&order.transfer.namespace, data).map(|id| Item::new(&id, data.digest)),
                );
            }
        }
        self.trees.cache.need(User::Transfers, needed);
        // The limit is set first, so that no download begins without it.
        let incoming = orders.iter().filter(|order| order.task(&self.member) != TransferTask::Upload);
        let limit = incoming.clone().filter_map(|order| order.bytes_per_second).min();
        let sharing = incoming.count().max(1) as u64;
        self.limit.send_replace(limit.map(|limit| (limit / sharing).max(1)));
        for order in &orders {
            if !self.running.contains_key(&order.transfer) {
                self.begin(order);
            }
        }
    }

    fn begin(&mut self, order: &TransferOrder) {
        let Some(id) = DataId::new(&order.transfer.namespace, &order.data) else {
            tracing::warn!(transfer = %order.transfer, "its names are not safe as folders");
            return;
        };
        let progress = Progress::new(order);
        let fetcher = Fetcher {
            order: order.clone(),
            id,
            task: order.task(&self.member),
            root: self.trees.cache.root().clone(),
            trees: self.trees.clone(),
            limit: self.limit.subscribe(),
            progress: progress.clone(),
            changed: self.changed.clone(),
        };
        let finished = self.finished.0.clone();
        let task = tokio::spawn(async move {
            if let Some(copy) = fetcher.run().await {
                let _ = finished.send(copy);
            }
        });
        self.running.insert(order.transfer.clone(), Running { uid: order.uid, progress, task });
    }

    fn take_finished(&mut self, copy: HeldCopy) {
        self.copies.retain(|held| held.dataset != copy.dataset || held.copy.version != copy.copy.version);
        self.copies.push(copy);
    }

    fn report(&self) -> DataReport {
        // An upload has no progress, and a download that waits for one does not know its size yet.
        let is_news =
            |news: &TransferNews| news.failed.is_some() || news.progress != TransferProgress::default();
        let transfers = self.running.values().map(|running| running.progress.get()).filter(is_news).collect();
        DataReport { copies: self.copies.clone(), transfers }
    }
}
