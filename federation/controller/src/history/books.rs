//! Ledger totals by day, namespace and member, so that a query over a year reads only the records of its boundary days.
//! Other groupings read the records themselves.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use muster_kubeapi::access::split_audit_name;
use muster_model::{CostKind, CostLine, IntentId, Run, TimeMs};
use muster_proto::history::{Booked, decode_booking};

use super::frame;
use super::stream::Page;

const DAY_MS: u64 = 24 * 3600 * 1000;
/// Maximum rows of a result by job or run; a larger query must be narrowed.
pub const ROWS_MAX: usize = 20_000;
/// Maximum amounts by period in one result, over all rows.
const PERIODS_MAX: usize = 200_000;
/// Stands for the tenant in the rows of the pools' overhead. No namespace, queue or label can have this name.
const POOLS: &str = "<pools>";

/// The grouping of a cost query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum By {
    /// The tenant's namespace.
    Namespace,
    /// The member that ran the attempt.
    Cluster,
    /// The job, `NAMESPACE/NAME`.
    Job,
    /// The attempt, `NAMESPACE/NAME@EPOCH`.
    Run,
    /// The user who submitted the job; empty if unknown.
    User,
    /// The ClusterQueue; empty for jobs without one.
    Queue,
    /// The calendar day of the booking in this time zone.
    Day(TimeZone),
    /// The value of a label of the job; empty if it has none.
    Label(String),
    /// All labels of the job, `KEY=VALUE`: a job with two labels counts under both.
    Labels,
}

impl By {
    /// Returns the rows of a run that is booked at `time`, and whose job has these labels.
    pub fn rows_of(&self, run: &Run, time: TimeMs, labels: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<Arc<str>> {
        let tenant = tenant(&run.job.namespace);
        let job = &run.job.name;
        let submission = run.submission.as_deref();
        let name = match self {
            By::Namespace => tenant,
            By::Cluster => run.cluster.as_str().into(),
            By::Job => format!("{tenant}/{job}").into(),
            By::Run if run.is_pool_overhead() => format!("{tenant}/{job}@{}", IntentId(run.epoch.0)).into(),
            By::Run => format!("{tenant}/{job}@{}", run.epoch.0).into(),
            By::Day(zone) => day_of(time, zone).into(),
            By::User | By::Queue | By::Label(_) | By::Labels if run.is_pool_overhead() => tenant,
            By::User => submission.map_or("", |it| split_audit_name(&it.user).0).into(),
            By::Queue => submission.map(|it| Arc::clone(&it.cluster_queue)).unwrap_or_default(),
            By::Label(key) => labels.get(key.as_str()).cloned().unwrap_or_default(),
            By::Labels => return labels.iter().map(|(key, value)| format!("{key}={value}").into()).collect(),
        };
        vec![name]
    }

    /// Whether the books have daily totals for this grouping.
    fn is_summed(&self) -> bool {
        matches!(self, By::Namespace | By::Cluster)
    }
}

/// The periods over which a row's total is divided, in a time zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Per {
    /// Hours, such as `2026-01-31T09`.
    Hour(TimeZone),
    /// Calendar days.
    Day(TimeZone),
}

impl Per {
    /// Returns the name of the period that contains `time`.
    pub fn period_of(&self, time: TimeMs) -> String {
        match self {
            Per::Hour(zone) => local(time, zone).strftime("%Y-%m-%dT%H").to_string(),
            Per::Day(zone) => day_of(time, zone),
        }
    }
}

/// Totals of bookings, in integers wide enough never to overflow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sums {
    /// Number of attempts and pool members.
    pub bookings: u64,
    /// Number of attempts.
    pub runs: u64,
    /// Micro-dollars by [`CostKind`].
    pub lines: [i128; 5],
    /// GPU-milliseconds that were paid for.
    pub gpu_ms: u128,
    /// GPU-milliseconds of work that was lost.
    pub lost_gpu_ms: u128,
    /// GPU-milliseconds that have samples.
    pub measured_gpu_ms: u128,
    /// GPU-milliseconds that were idle.
    pub idle_gpu_ms: u128,
    /// Micro-dollars of the compute line that were spent on idle GPUs.
    pub idle: i128,
    /// Number of attempts whose samples were simulated.
    pub simulated: u64,
}

impl Sums {
    /// Returns the totals of one run.
    pub fn of(run: &Run, gpu_ms: u64) -> Sums {
        let used = run.gpu_use.as_deref().copied().unwrap_or_default();
        let mut sums = Sums {
            bookings: 1,
            runs: u64::from(!run.is_pool_overhead()),
            gpu_ms: gpu_ms.into(),
            lost_gpu_ms: run.lost_gpu_ms.into(),
            // The agent's clock and the hub's differ a little, and a part must not exceed the whole.
            measured_gpu_ms: used.measured_gpu_ms.min(gpu_ms).into(),
            idle_gpu_ms: used.idle_gpu_ms.min(gpu_ms).into(),
            idle: run.idle_cost(gpu_ms).0.into(),
            simulated: u64::from(used.is_simulated),
            ..Sums::default()
        };
        sums.add_lines(&run.cost);
        sums
    }

    /// Adds the lines of a bill.
    pub fn add_lines(&mut self, lines: &[CostLine]) {
        for line in lines {
            self.lines[line.kind as usize] += i128::from(line.amount.0);
        }
    }

    /// All lines together, in micro-dollars.
    pub fn total(&self) -> i128 {
        self.lines.iter().sum()
    }

    /// Returns the total for one cost kind, in micro-dollars.
    pub fn line(&self, kind: CostKind) -> i128 {
        self.lines[kind as usize]
    }

    /// Adds `other` to these totals.
    pub fn plus(&mut self, other: &Sums) {
        self.bookings += other.bookings;
        self.runs += other.runs;
        self.lines.iter_mut().zip(other.lines).for_each(|(line, more)| *line += more);
        self.gpu_ms += other.gpu_ms;
        self.lost_gpu_ms += other.lost_gpu_ms;
        self.measured_gpu_ms += other.measured_gpu_ms;
        self.idle_gpu_ms += other.idle_gpu_ms;
        self.idle += other.idle;
        self.simulated += other.simulated;
    }

    fn minus(&mut self, other: &Sums) {
        self.bookings = self.bookings.saturating_sub(other.bookings);
        self.runs = self.runs.saturating_sub(other.runs);
        self.lines.iter_mut().zip(other.lines).for_each(|(line, less)| *line -= less);
        self.gpu_ms = self.gpu_ms.saturating_sub(other.gpu_ms);
        self.lost_gpu_ms = self.lost_gpu_ms.saturating_sub(other.lost_gpu_ms);
        self.measured_gpu_ms = self.measured_gpu_ms.saturating_sub(other.measured_gpu_ms);
        self.idle_gpu_ms = self.idle_gpu_ms.saturating_sub(other.idle_gpu_ms);
        self.idle -= other.idle;
        self.simulated = self.simulated.saturating_sub(other.simulated);
    }
}

/// The parameters of a cost query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CostQuery {
    /// The grouping of the rows.
    pub by: By,
    /// Include attempts booked at or after this time.
    pub since: TimeMs,
    /// Include attempts booked before this time.
    pub until: TimeMs,
    /// The last booking to include, so that the result matches one state even if the books are ahead.
    pub up_to: u64,
    /// Keeps only the attempts in this row of another grouping.
    pub only: Option<(By, Arc<str>)>,
    /// Also divides each row's total over time.
    pub per: Option<Per>,
}

impl CostQuery {
    /// Creates a query for all attempts from `since` on.
    pub fn new(by: By, since: TimeMs, up_to: u64) -> CostQuery {
        CostQuery { by, since, until: TimeMs(u64::MAX), up_to, only: None, per: None }
    }

    /// Returns the rows of a run like [`By::rows_of`], or none if `only` leaves it out.
    pub fn rows_of(&self, run: &Run, time: TimeMs, labels: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<Arc<str>> {
        match &self.only {
            Some((by, name)) if !by.rows_of(run, time, labels).contains(name) => Vec::new(),
            _ => self.by.rows_of(run, time, labels),
        }
    }

    /// Whether the rows depend on the labels of jobs.
    pub fn needs_labels(&self) -> bool {
        let is_label = |by: &By| matches!(by, By::Label(_) | By::Labels);
        is_label(&self.by) || self.only.as_ref().is_some_and(|(by, _)| is_label(by))
    }

    /// Returns the whole days of the period, counted since 1970 in UTC, if their totals can be used.
    fn summed_days(&self) -> Range<u64> {
        let is_summed = self.by.is_summed() && self.only.is_none() && self.per.is_none();
        if is_summed { self.since.0.div_ceil(DAY_MS)..self.until.0 / DAY_MS } else { 0..0 }
    }
}

/// One row of the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CostRow {
    /// The value that the row is grouped by.
    pub name: Arc<str>,
    pub sums: Sums,
    /// Micro-dollars by period, if the query asks for them.
    pub periods: BTreeMap<String, i128>,
}

/// Day since 1970, namespace, member.
type Cell = (u64, Arc<str>, Arc<str>);

/// Sums by day, namespace and member.
#[derive(Clone, Debug, Default)]
pub struct Books {
    cells: BTreeMap<Cell, Sums>,
}

impl Books {
    /// Adds a booking to the totals.
    pub fn add(&mut self, booked: &Booked) {
        self.cells.entry(cell_of(booked)).or_default().plus(&sums_of(booked));
    }

    /// Subtracts a booking that retention drops.
    pub fn forget(&mut self, booked: &Booked) {
        let cell = cell_of(booked);
        let Some(sums) = self.cells.get_mut(&cell) else { return };
        sums.minus(&sums_of(booked));
        if sums.bookings == 0 {
            self.cells.remove(&cell);
        }
    }

    /// Returns the totals of these days.
    fn of_days(&self, days: Range<u64>, by: &By, shows: &dyn Fn(&str) -> bool) -> BTreeMap<Arc<str>, Sums> {
        let mut rows: BTreeMap<Arc<str>, Sums> = BTreeMap::new();
        for ((day, namespace, cluster), sums) in self.cells.range((days.start, "".into(), "".into())..) {
            if !days.contains(day) {
                break;
            }
            if shows(namespace) {
                let name = if *by == By::Cluster { Arc::clone(cluster) } else { tenant(namespace) };
                rows.entry(name).or_default().plus(sums);
            }
        }
        rows
    }
}

/// A point-in-time snapshot of the data needed for a cost query.
#[derive(Clone, Debug)]
pub struct Question {
    pub query: CostQuery,
    /// Totals of whole days, if the grouping can use them.
    pub days: BTreeMap<Arc<str>, Sums>,
    /// The ledger's segments, oldest first.
    pub pages: Vec<Page>,
}

impl Question {
    /// Prepares a query against these books, for the namespaces that `shows` accepts.
    pub fn new(query: CostQuery, books: &Books, pages: Vec<Page>, shows: &dyn Fn(&str) -> bool) -> Question {
        let days = books.of_days(query.summed_days(), &query.by, shows);
        Question { query, days, pages }
    }

    /// Returns the rows sorted by name, or `None` if there are too many.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn answer(self, shows: &dyn Fn(&str) -> bool) -> io::Result<Option<Vec<CostRow>>> {
        let CostQuery { since, until, up_to, per, .. } = &self.query;
        let summed_days = self.query.summed_days();
        let is_in_sums = |time_ms: u64| summed_days.contains(&(time_ms / DAY_MS));
        let mut rows = self.days;
        let mut periods = Periods::default();
        let ends = self.pages.iter().skip(1).map(|next| (next.segment.first_time_ms, next.name.0));
        for (page, (end_ms, next_key)) in self.pages.iter().zip(ends.chain([(u64::MAX, u64::MAX)])) {
            let start_ms = page.segment.first_time_ms;
            let is_outside = end_ms < since.0 || start_ms >= until.0;
            // Skip records covered by the totals, unless they are newer than `up_to` and must be subtracted.
            let is_covered = is_in_sums(start_ms) && is_in_sums(end_ms) && next_key <= *up_to;
            if is_outside || is_covered {
                continue;
            }
            for record in frame::records(&page.read()?) {
                let is_newer = record.key > *up_to;
                if !(since.0..until.0).contains(&record.time_ms) || is_in_sums(record.time_ms) != is_newer {
                    continue;
                }
                let Ok(booked) = decode_booking(record.payload) else { continue };
                if !shows(&booked.booking.run.job.namespace) {
                    continue;
                }
                let sums = sums_of(&booked);
                for name in self.query.rows_of(&booked.booking.run, booked.booking.time, &booked.labels) {
                    if let Some(per) = per {
                        periods.add(&name, per.period_of(booked.booking.time), sums.total());
                    }
                    let row = rows.entry(name).or_default();
                    if is_newer { row.minus(&sums) } else { row.plus(&sums) }
                }
                if rows.len() > ROWS_MAX || periods.count > PERIODS_MAX {
                    return Ok(None);
                }
            }
        }
        let rows = rows.into_iter().filter(|(_, sums)| sums.bookings > 0);
        Ok(Some(rows.map(|(name, sums)| CostRow { periods: periods.take(&name), name, sums }).collect()))
    }
}

/// Micro-dollars by row and period.
#[derive(Default)]
struct Periods {
    rows: BTreeMap<Arc<str>, BTreeMap<String, i128>>,
    count: usize,
}

impl Periods {
    fn add(&mut self, row: &Arc<str>, period: String, amount: i128) {
        let row = self.rows.entry(Arc::clone(row)).or_default();
        self.count += usize::from(!row.contains_key(&period));
        *row.entry(period).or_default() += amount;
    }

    fn take(&mut self, row: &str) -> BTreeMap<String, i128> {
        self.rows.remove(row).unwrap_or_default()
    }
}

fn tenant(namespace: &Arc<str>) -> Arc<str> {
    if namespace.is_empty() { POOLS.into() } else { Arc::clone(namespace) }
}

fn day_of(time: TimeMs, zone: &TimeZone) -> String {
    local(time, zone).date().to_string()
}

fn local(time: TimeMs, zone: &TimeZone) -> DateTime {
    zone.to_datetime(Timestamp::from_millisecond(time.0.cast_signed()).unwrap_or(Timestamp::MAX))
}

fn cell_of(booked: &Booked) -> Cell {
    let run = &booked.booking.run;
    (booked.booking.time.0 / DAY_MS, Arc::clone(&run.job.namespace), run.cluster.as_str().into())
}

fn sums_of(booked: &Booked) -> Sums {
    Sums::of(&booked.booking.run, booked.booking.gpu_ms)
}
