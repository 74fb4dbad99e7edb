//! Ledger totals by day, namespace and member, so that a query over a year reads only the runs that touch its boundary days.
//! Other groupings read the records themselves.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use jiff::tz::TimeZone;
use muster_kubeapi::access::split_audit_name;
use muster_model::{IntentId, Run, TimeMs, label, mutant};
use muster_proto::history::{Booked, decode_booking};
use muster_views::cost::{CostRow, Spending, Sums};

use super::frame;
use super::periods::{Per, day_of, end_of_day};
use super::segment::{SegmentName, StreamName};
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
    /// The calendar day in this time zone.
    Day(TimeZone),
    /// The value of a label of the job; empty if it has none.
    Label(String),
    /// All labels of the job, `KEY=VALUE`: a job with two labels counts under both.
    Labels,
}

impl By {
    /// Returns the rows of a run's cost at `time`. Its job has these labels.
    pub fn rows_of(&self, run: &Run, time: TimeMs, labels: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<Arc<str>> {
        let tenant = tenant(&run.job.namespace);
        let job = &run.job.name;
        let submission = run.submission.as_deref();
        let name = match self {
            By::Namespace => tenant,
            By::Cluster => run.cluster.as_str().into(),
            By::Job => format!("{tenant}/{}", labels.get(label::PARENT).unwrap_or(job)).into(),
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

/// The parameters of a cost query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CostQuery {
    /// The grouping of the rows.
    pub by: By,
    /// The start of the period.
    pub since: TimeMs,
    /// The end of the period, which is not part of it.
    pub until: TimeMs,
    /// The last booking to include, so that the result matches one state even if the books are ahead.
    pub up_to: u64,
    /// Keeps only the attempts in this row of another grouping.
    pub only: Option<(By, Arc<str>)>,
    /// Also divides each row's total over time.
    pub per: Option<Per>,
}

impl CostQuery {
    /// Creates a query for all costs from `since` on.
    pub fn new(by: By, since: TimeMs, up_to: u64) -> CostQuery {
        CostQuery { by, since, until: TimeMs(u64::MAX), up_to, only: None, per: None }
    }

    /// Returns the rows of a run like [`By::rows_of`], or none if `only` leaves it out.
    fn rows_of(&self, run: &Run, time: TimeMs, labels: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<Arc<str>> {
        match &self.only {
            Some((by, name)) if !by.rows_of(run, time, labels).contains(name) => Vec::new(),
            _ => self.by.rows_of(run, time, labels),
        }
    }

    /// Whether the rows depend on the labels of jobs.
    pub fn needs_labels(&self) -> bool {
        let is_label = |by: &By| matches!(by, By::Job | By::Label(_) | By::Labels);
        is_label(&self.by) || self.only.as_ref().is_some_and(|(by, _)| is_label(by))
    }

    /// Returns the first time after `time` at which a run's cost may go to another row or period.
    fn next_border(&self, time: TimeMs) -> TimeMs {
        let groupings = std::iter::once(&self.by).chain(self.only.as_ref().map(|(by, _)| by));
        let days = groupings
            .filter_map(|by| if let By::Day(zone) = by { Some(end_of_day(time, zone)) } else { None });
        days.chain(self.per.as_ref().map(|per| per.end_of(time))).min().unwrap_or(TimeMs(u64::MAX))
    }

    /// Returns the whole days of the period, in UTC, if their totals can be used. Otherwise it is empty, at the period's end.
    fn summed(&self) -> Range<TimeMs> {
        let is_summed = self.by.is_summed() && self.only.is_none() && self.per.is_none();
        let first = TimeMs(self.since.0.div_ceil(DAY_MS).saturating_mul(DAY_MS));
        let end = TimeMs(self.until.0 - self.until.0 % DAY_MS);
        if is_summed && first < end { first..end } else { self.until..self.until }
    }
}

/// Day since 1970, namespace, member.
type Cell = (u64, Arc<str>, Arc<str>);

/// Sums by day, namespace and member.
#[derive(Clone, Debug, Default)]
pub struct Books {
    cells: BTreeMap<Cell, Sums>,
    /// The time of the earliest cost in each segment. A run is booked at its end, which may be months later.
    earliest: BTreeMap<SegmentName, TimeMs>,
}

impl Books {
    /// Adds a booking to the totals.
    pub fn add(&mut self, booked: &Booked) {
        let spending = Spending::booked(&booked.booking);
        let start = spending.span().start;
        let earliest = self.earliest.entry(segment_of(booked)).or_insert(start);
        *earliest = start.min(*earliest);
        for (cell, part) in cells_of(&spending) {
            self.cells.entry(cell).or_default().plus(&part);
        }
    }

    /// Subtracts a booking whose segment retention drops.
    pub fn forget(&mut self, booked: &Booked) {
        self.earliest.remove(&segment_of(booked));
        for (cell, part) in cells_of(&Spending::booked(&booked.booking)) {
            let Some(sums) = self.cells.get_mut(&cell) else { continue };
            sums.minus(&part);
            if sums.parts == 0 {
                self.cells.remove(&cell);
            }
        }
    }

    /// Returns the totals of a period of whole days.
    fn of_days(
        &self,
        period: &Range<TimeMs>,
        by: &By,
        shows: &dyn Fn(&str) -> bool,
    ) -> BTreeMap<Arc<str>, Sums> {
        let days = period.start.0 / DAY_MS..period.end.0 / DAY_MS;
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
    query: CostQuery,
    /// Totals of whole days, if the grouping can use them.
    days: BTreeMap<Arc<str>, Sums>,
    /// The segments that have the rest.
    pages: Vec<Page>,
}

impl Question {
    /// Prepares a query against these books, for the namespaces that `shows` accepts. `pages` are all segments, oldest first.
    pub fn new(query: CostQuery, books: &Books, pages: Vec<Page>, shows: &dyn Fn(&str) -> bool) -> Question {
        let summed = query.summed();
        let days = books.of_days(&summed, &query.by, shows);
        let mut needed = Vec::new();
        let mut pages = pages.into_iter().peekable();
        while let Some(page) = pages.next() {
            let next = pages.peek().map(|next| (TimeMs(next.segment.first_time_ms), next.name.0));
            let (latest, next_key) = next.unwrap_or((TimeMs(u64::MAX), u64::MAX));
            let earliest = match books.earliest.get(&page.name) {
                Some(earliest) if !mutant!(reports_miss_later_bookings) => *earliest,
                _ => TimeMs(page.segment.first_time_ms),
            };
            let touches = |period: &Range<TimeMs>| {
                !period.is_empty() && earliest < period.end && period.start <= latest
            };
            let has_newer = next_key > query.up_to && touches(&summed);
            if has_newer || touches(&(query.since..summed.start)) || touches(&(summed.end..query.until)) {
                needed.push(page);
            }
        }
        Question { query, days, pages: needed }
    }

    /// Returns the rows sorted by name, or `None` if there are too many.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn answer(self, shows: &dyn Fn(&str) -> bool) -> io::Result<Option<Vec<CostRow>>> {
        let query = &self.query;
        let summed = query.summed();
        let mut table = Table { rows: self.days, ..Table::new(query) };
        for page in &self.pages {
            for record in frame::records(&page.read()?).filter(|record| record.time_ms >= query.since.0) {
                let Ok(booked) = decode_booking(record.payload) else { continue };
                if !shows(&booked.booking.run.job.namespace) {
                    continue;
                }
                let spending = Spending::booked(&booked.booking);
                if record.key > query.up_to {
                    // The totals of the days are ahead of the queried state.
                    table.subtract(&spending, &summed);
                } else {
                    table.add_within(&spending, &booked.labels, &(query.since..summed.start));
                    table.add_within(&spending, &booked.labels, &(summed.end..query.until));
                }
                if table.is_too_large() {
                    return Ok(None);
                }
            }
        }
        Ok(Some(table.into_rows()))
    }
}

/// The rows of a query, while they are added up.
#[derive(Debug)]
pub struct Table<'a> {
    query: &'a CostQuery,
    rows: BTreeMap<Arc<str>, Sums>,
    /// Micro-dollars by row and period.
    periods: BTreeMap<Arc<str>, BTreeMap<String, i128>>,
    /// The number of amounts in `periods`.
    period_count: usize,
}

impl<'a> Table<'a> {
    /// Creates an empty table.
    pub fn new(query: &'a CostQuery) -> Table<'a> {
        Table { query, rows: BTreeMap::new(), periods: BTreeMap::new(), period_count: 0 }
    }

    /// Adds the part of a run that lies in the query's period. Its job has these labels.
    pub fn add(&mut self, spending: &Spending<'_>, labels: &BTreeMap<Arc<str>, Arc<str>>) {
        self.add_within(spending, labels, &(self.query.since..self.query.until));
    }

    /// Whether the table has more amounts by period than one answer may have.
    pub fn has_too_many_periods(&self) -> bool {
        self.period_count > PERIODS_MAX
    }

    /// Returns the rows, sorted by name.
    pub fn into_rows(mut self) -> Vec<CostRow> {
        let rows = self.rows.into_iter().filter(|(_, sums)| sums.parts > 0);
        rows.map(|(name, sums)| CostRow {
            periods: self.periods.remove(&name).unwrap_or_default(),
            name,
            sums,
        })
        .collect()
    }

    fn is_too_large(&self) -> bool {
        self.rows.len() > ROWS_MAX || self.has_too_many_periods()
    }

    fn add_within(
        &mut self,
        spending: &Spending<'_>,
        labels: &BTreeMap<Arc<str>, Arc<str>>,
        period: &Range<TimeMs>,
    ) {
        let query = self.query;
        for (start, part) in spending.parts(period, |time| query.next_border(time)) {
            for name in query.rows_of(spending.run, start, labels) {
                if let Some(per) = &query.per {
                    self.add_to_period(&name, per.period_of(start), part.total());
                }
                self.rows.entry(name).or_default().plus(&part);
            }
        }
    }

    fn add_to_period(&mut self, row: &Arc<str>, period: String, amount: i128) {
        let row = self.periods.entry(Arc::clone(row)).or_default();
        self.period_count += usize::from(!row.contains_key(&period));
        *row.entry(period).or_default() += amount;
    }

    /// Takes a run out of the totals of whole days.
    fn subtract(&mut self, spending: &Spending<'_>, days: &Range<TimeMs>) {
        for (start, part) in spending.parts(days, next_utc_midnight) {
            for name in self.query.rows_of(spending.run, start, &BTreeMap::new()) {
                self.rows.entry(name).or_default().minus(&part);
            }
        }
    }
}

fn tenant(namespace: &Arc<str>) -> Arc<str> {
    if namespace.is_empty() { POOLS.into() } else { Arc::clone(namespace) }
}

fn next_utc_midnight(time: TimeMs) -> TimeMs {
    TimeMs((time.0 - time.0 % DAY_MS).saturating_add(DAY_MS))
}

/// Returns the cost of a run on each of its days.
fn cells_of(spending: &Spending<'_>) -> Vec<(Cell, Sums)> {
    let run = spending.run;
    let cell = |start: TimeMs| (start.0 / DAY_MS, Arc::clone(&run.job.namespace), Arc::clone(&run.cluster.0));
    spending.parts(&spending.span(), next_utc_midnight).map(|(start, part)| (cell(start), part)).collect()
}

fn segment_of(booked: &Booked) -> SegmentName {
    SegmentName::of(booked.booking.sequence, StreamName::Ledger.span())
}
