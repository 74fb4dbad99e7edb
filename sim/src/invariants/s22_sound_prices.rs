//! S22: no stale, negative or impossible price enters a book. The last good price stays and is flagged when a newer one
//! is refused. Once it is stale itself, every plan that uses it says so.
//!
//! The check knows the correct feed contents and follows the book across imports, independently of how prices are
//! parsed.

use std::collections::BTreeMap;

use muster_core::State;
use muster_model::{
    Command, DocumentHash, DurationMs, GpuModel, GpuPrice, Key, Location, MicroUsd, PriceBookSpec, PutMode,
    Revision, Status, TimeMs, kinds,
};

use super::{Violation, note};

/// The highest plausible price per GPU-hour.
const MOST: MicroUsd = MicroUsd(10_000 * 1_000_000);
/// How far in the future prices may be dated, to allow for time zones.
const AHEAD_MS: u64 = 24 * 3_600_000;

/// The feed contents offered to one import.
#[derive(Clone, Debug)]
pub struct OfferedPrices {
    /// When the feed was read.
    pub at: TimeMs,
    /// The date that the feed gives for its prices.
    pub as_of: TimeMs,
    /// Figures older than this are stale.
    pub max_age: DurationMs,
    pub rows: Vec<OfferedPrice>,
}

/// The correct values of one feed row.
#[derive(Clone, Debug)]
pub struct OfferedPrice {
    pub place: Location,
    pub model: GpuModel,
    /// Per GPU and hour on demand.
    pub on_demand: MicroUsd,
    /// Spot price per GPU-hour.
    pub spot: MicroUsd,
    /// Whether the feed delivered these values uncorrupted.
    pub is_sound: bool,
}

/// The current book and the offered imports.
#[derive(Debug, Default)]
pub struct SoundPrices {
    offered: BTreeMap<DocumentHash, OfferedPrices>,
    book: PriceBookSpec,
    revision: Option<Revision>,
}

/// The expected effect of an import on one price.
enum Fate {
    /// The offered price is accepted.
    Taken,
    /// The old price stays, flagged because a newer one was refused.
    Kept,
    /// The old price stays unflagged, because the refused one was not newer.
    Untouched,
}

impl OfferedPrices {
    fn fate(&self, row: &OfferedPrice, was: Option<&GpuPrice>) -> Fate {
        let is_newer = was.is_none_or(|was| self.as_of > was.as_of);
        let is_older = was.is_some_and(|was| self.as_of < was.as_of);
        let (is_stale, is_ahead) =
            (self.at.since(self.as_of) > self.max_age, self.as_of.0 > self.at.0 + AHEAD_MS);
        match (row.is_sound, is_ahead, is_stale) {
            (false, ..) | (_, true, _) => Fate::Kept,
            (.., true) if is_newer => Fate::Kept,
            (.., true) => Fate::Untouched,
            _ if is_older => Fate::Untouched,
            _ => Fate::Taken,
        }
    }
}

impl SoundPrices {
    /// An import is about to be tried.
    pub fn offered(&mut self, submit: DocumentHash, offered: OfferedPrices) {
        self.offered.insert(submit, offered);
    }

    /// Compares the book after an import with the offered prices.
    pub fn after(&mut self, command: &Command, after: &State, found: &mut Vec<Violation>) {
        let Command::Put(put) = command else { return };
        if !put.key.is(kinds::PRICE_BOOK) || !self.takes(&put.mode) {
            return;
        }
        let Some(object) = after.get(&put.key) else { return };
        let Status::PriceBook(book) = &object.status else { return };
        if let Some(offered) = put.idempotency.and_then(|submit| self.offered.get(&submit)) {
            self.compare(&put.key, offered, book, found);
        }
        self.book = PriceBookSpec::clone(book);
        self.revision = Some(object.meta.revision);
    }

    /// Whether a write is based on the current revision of the book.
    fn takes(&self, mode: &PutMode) -> bool {
        match mode {
            PutMode::Create { .. } => self.revision.is_none(),
            PutMode::Replace(precondition) => precondition.revision == self.revision,
        }
    }

    fn compare(&self, key: &Key, offered: &OfferedPrices, book: &PriceBookSpec, found: &mut Vec<Violation>) {
        for row in &offered.rows {
            let (was, is) = (figure(&self.book, row), figure(book, row));
            let follows = match offered.fate(row, was) {
                Fate::Taken => is.is_some_and(|is| is_as_offered(is, row, offered.as_of)),
                Fate::Kept => match (was, is) {
                    (Some(was), Some(is)) => is.held.is_some() && are_same(was, is),
                    (was, is) => was.is_none() && is.is_none(),
                },
                Fate::Untouched => was == is,
            };
            if !follows {
                let seen = format!(
                    "{key}: offered {row:?} as of {} at {}, it had {was:?} and has {is:?}",
                    offered.as_of, offered.at
                );
                note(found, "S22", seen);
            }
        }
        let amounts = book.compute.iter().flat_map(|price| [Some(price.on_demand), price.spot]);
        if let Some(wrong) = amounts.flatten().find(|amount| *amount < MicroUsd(0) || *amount > MOST) {
            note(found, "S22", format!("{key} says ${wrong}, which is no price"));
        }
    }
}

fn figure<'a>(book: &'a PriceBookSpec, row: &OfferedPrice) -> Option<&'a GpuPrice> {
    book.compute.iter().find(|price| price.place == row.place && price.gpu_model == row.model)
}

fn is_as_offered(is: &GpuPrice, row: &OfferedPrice, as_of: TimeMs) -> bool {
    (is.on_demand, is.spot, is.as_of) == (row.on_demand, Some(row.spot), as_of) && is.held.is_none()
}

fn are_same(was: &GpuPrice, is: &GpuPrice) -> bool {
    (was.on_demand, was.spot, was.as_of) == (is.on_demand, is.spot, is.as_of)
}

/// Checks that a plan shows this price with the right stale and last-good flags.
pub fn check_said(
    figure: &GpuPrice,
    max_age: DurationMs,
    said: &[(MicroUsd, String)],
    now: TimeMs,
    found: &mut Vec<Violation>,
) {
    let is_stale = now.since(figure.as_of) > max_age;
    for (price, text) in said {
        let tells = text.contains("STALE") == is_stale
            && text.contains("the last good figure") == figure.held.is_some();
        if *price != figure.on_demand || !tells {
            note(found, "S22", format!("at {now} a plan says ${price}: {text}; the book has {figure:?}"));
        }
    }
}
