//! Ledger totals by day, namespace and member, so that a query over a year reads only the records of its boundary day.
//! Queries by label, job or run read the records themselves.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use muster_model::{CostKind, CostLine, TimeMs};
use muster_proto::history::{Booked, decode_booking};

use super::frame;
use super::stream::Page;

const DAY_MS: u64 = 24 * 3600 * 1000;
/// Maximum rows of a result by job or run; a larger query must be narrowed.
pub const ROWS_MAX: usize = 20_000;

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
    /// The value of a label of the job; empty if it has none.
    Label(String),
    /// All labels of the job, `KEY=VALUE`: a job with two labels counts under both.
    Labels,
}

/// Totals of bookings, in integers wide enough never to overflow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sums {
    /// Number of attempts.
    pub runs: u64,
    /// Micro-dollars by [`CostKind`].
    pub lines: [i128; 5],
    /// GPU-milliseconds that were paid for.
    pub gpu_ms: u128,
    /// GPU-milliseconds of work that was lost.
    pub lost_gpu_ms: u128,
}

impl Sums {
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
        self.runs += other.runs;
        self.lines.iter_mut().zip(other.lines).for_each(|(line, more)| *line += more);
        self.gpu_ms += other.gpu_ms;
        self.lost_gpu_ms += other.lost_gpu_ms;
    }

    fn minus(&mut self, other: &Sums) {
        self.runs = self.runs.saturating_sub(other.runs);
        self.lines.iter_mut().zip(other.lines).for_each(|(line, less)| *line -= less);
        self.gpu_ms = self.gpu_ms.saturating_sub(other.gpu_ms);
        self.lost_gpu_ms = self.lost_gpu_ms.saturating_sub(other.lost_gpu_ms);
    }
}

/// The parameters of a cost query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CostQuery {
    /// The grouping of the rows.
    pub by: By,
    /// Include attempts booked at or after this time.
    pub since: TimeMs,
    /// The last booking to include, so that the result matches one state even if the books are ahead.
    pub up_to: u64,
}

/// One row of the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CostRow {
    /// The value that the row is grouped by.
    pub name: Arc<str>,
    pub sums: Sums,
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
        if sums.runs == 0 {
            self.cells.remove(&cell);
        }
    }

    /// Returns the totals from `day` onwards.
    pub fn since_day(&self, day: u64, by: &By, shows: &dyn Fn(&str) -> bool) -> BTreeMap<Arc<str>, Sums> {
        let mut rows: BTreeMap<Arc<str>, Sums> = BTreeMap::new();
        for ((_, namespace, cluster), sums) in self.cells.range((day, "".into(), "".into())..) {
            if !shows(namespace) {
                continue;
            }
            let name = if *by == By::Cluster { cluster } else { namespace };
            match rows.get_mut(name) {
                Some(row) => row.plus(sums),
                None => drop(rows.insert(Arc::clone(name), *sums)),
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
        let days = match query.by {
            By::Namespace | By::Cluster => books.since_day(first_whole_day(query.since), &query.by, shows),
            By::Job | By::Run | By::Label(_) | By::Labels => BTreeMap::new(),
        };
        Question { query, days, pages }
    }

    /// Returns the rows sorted by name, or `None` if there are too many.
    ///
    /// # Errors
    /// If disk I/O fails.
    pub fn answer(self, shows: &dyn Fn(&str) -> bool) -> io::Result<Option<Vec<CostRow>>> {
        let CostQuery { by, since, up_to } = &self.query;
        let is_summed = matches!(by, By::Namespace | By::Cluster);
        let edge = first_whole_day(*since).saturating_mul(DAY_MS);
        let mut rows = self.days;
        let ends = self.pages.iter().skip(1).map(|next| (next.segment.first_time_ms, next.name.0));
        for (page, (end_ms, next_key)) in self.pages.iter().zip(ends.chain([(u64::MAX, u64::MAX)])) {
            // Skip records covered by the totals, unless they are newer than `up_to` and must be subtracted.
            let holds_edge = end_ms >= since.0 && (!is_summed || page.segment.first_time_ms < edge);
            let holds_newer = is_summed && next_key > *up_to;
            if !holds_edge && !holds_newer {
                continue;
            }
            for record in frame::records(&page.read()?) {
                let is_in_sums = is_summed && record.time_ms >= edge;
                let is_newer = record.key > *up_to;
                if record.time_ms < since.0 || is_in_sums != is_newer {
                    continue;
                }
                let Ok(booked) = decode_booking(record.payload) else { continue };
                if !shows(&booked.booking.run.job.namespace) {
                    continue;
                }
                let sums = sums_of(&booked);
                for name in names_of(&booked, by) {
                    let row = rows.entry(name).or_default();
                    if is_newer { row.minus(&sums) } else { row.plus(&sums) }
                }
                if rows.len() > ROWS_MAX {
                    return Ok(None);
                }
            }
        }
        let rows = rows.into_iter().filter(|(_, sums)| sums.runs > 0);
        Ok(Some(rows.map(|(name, sums)| CostRow { name, sums }).collect()))
    }
}

/// The first day that begins at or after this.
fn first_whole_day(since: TimeMs) -> u64 {
    since.0.div_ceil(DAY_MS)
}

fn cell_of(booked: &Booked) -> Cell {
    let run = &booked.booking.run;
    (booked.booking.time.0 / DAY_MS, Arc::clone(&run.job.namespace), run.cluster.as_str().into())
}

fn sums_of(booked: &Booked) -> Sums {
    let run = &booked.booking.run;
    let mut sums = Sums { runs: 1, ..Sums::default() };
    sums.add_lines(&run.cost);
    sums.gpu_ms = booked.booking.gpu_ms.into();
    sums.lost_gpu_ms = run.lost_gpu_ms.into();
    sums
}

/// The rows a booking belongs to.
fn names_of(booked: &Booked, by: &By) -> Vec<Arc<str>> {
    let run = &booked.booking.run;
    let name = match by {
        By::Namespace => Arc::clone(&run.job.namespace),
        By::Cluster => run.cluster.as_str().into(),
        By::Job => format!("{}/{}", run.job.namespace, run.job.name).into(),
        By::Run => format!("{}/{}@{}", run.job.namespace, run.job.name, run.epoch.0).into(),
        By::Label(key) => booked.labels.get(key.as_str()).map_or_else(|| "".into(), Arc::clone),
        By::Labels => {
            let pair = |(key, value): (&Arc<str>, &Arc<str>)| format!("{key}={value}").into();
            return booked.labels.iter().map(pair).collect();
        }
    };
    vec![name]
}
