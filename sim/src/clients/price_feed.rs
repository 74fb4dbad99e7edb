//! A price feed and its importer, which runs `muster prices import` repeatedly.
//!
//! ```text
//!  true prices --published, corrupted by faults--> files --import--> PriceBook --log--> placement: prices in a plan
//! ```
//!
//! Import and admission are the product's own code. The correct values are kept beside the files for the checks.

use std::collections::BTreeMap;
use std::fmt;
use std::fmt::{Display, Formatter};

use muster_kubeapi::kinds::{StoredKind, admit, render};
use muster_model::{
    Command, DocumentHash, DurationMs, GpuModel, Key, Location, MicroUsd, Object, Precondition, Principal,
    PutMode, TimeMs, Uid, kinds,
};
use muster_prices::{ImportOptions, PriceFile, import};
use serde_json::{Value, json};

use crate::base::Random;
use crate::invariants::{OfferedPrice, OfferedPrices};

/// Figures older than this are stale.
const MAX_AGE_MS: u64 = 60_000;
/// GPUs of a machine in the cloud's list.
const MACHINE_GPUS: i64 = 8;
/// The location and initial hourly price of the members' own GPUs.
pub(crate) const OWN: Slot = ("onprem", "berlin", "A100", 1_400_000);
/// Locations and initial prices for a cloud that lists prices per machine.
const MACHINES: [(&str, Slot); 2] = [
    ("p4d.24xlarge", ("aws", "us-east-1", "NVIDIA-A100-SXM4-40GB", 4_096_000)),
    ("p4de.24xlarge", ("aws", "us-east-1", "NVIDIA-A100-SXM4-80GB", 5_120_000)),
];
/// The location and initial price for a cloud that lists prices per GPU.
const OTHER: Slot = ("gcp", "us-central1", "A100", 3_600_000);
/// Texts that are not valid prices.
const NO_PRICES: [&str; 8] = ["-4.20", "NaN", "inf", "-inf", "1e400", "99999999999999", "4.O0", "12;50"];

/// Other currencies than dollars.
const CURRENCIES: [&str; 3] = ["EUR", "JPY", "cents"];

/// Provider, region, model, and micro-dollars per GPU and hour.
type Slot = (&'static str, &'static str, &'static str, i64);

/// A fault of the feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The feed stays dated `as_of`.
    Stale { as_of: TimeMs },
    /// There is no file.
    Silent,
    /// Some values are invalid or far from the true price.
    Mad,
    /// Prices are in another currency.
    Foreign,
    /// The feed is dated `days` in the future.
    Ahead { days: u64 },
    /// The GPUs of burst pool members cost twice as much.
    Doubled,
}

pub struct PriceFeed {
    pub(crate) random: Random,
    /// Hourly GPU prices by slot: `OWN`, `MACHINES`, then `OTHER`.
    pub(crate) prices: Vec<i64>,
    troubles: BTreeMap<usize, Trouble>,
}

/// The feed's files at one point in time.
#[derive(Clone, Debug)]
pub struct PublishedPrices {
    machines: String,
    own: String,
    as_of: TimeMs,
    /// When the feed was read.
    at: TimeMs,
    submit: DocumentHash,
    trouble: Option<Trouble>,
}

/// The on-demand and spot cells of one row, and whether they are correct.
struct Row {
    on_demand: String,
    spot: String,
    is_sound: bool,
}

impl Display for PublishedPrices {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "prices of {}", self.as_of)?;
        self.trouble.map_or(Ok(()), |trouble| write!(f, ", {trouble:?}"))
    }
}

/// Returns the key of the feed's PriceBook.
pub fn book_key() -> Key {
    Key::new(kinds::PRICE_BOOK, "", "feed")
}

impl PriceFeed {
    /// A sound feed.
    pub fn new(random: Random) -> PriceFeed {
        let prices = slots().map(|(_, _, _, price)| price).collect();
        PriceFeed { random, prices, troubles: BTreeMap::new() }
    }

    /// Starts a fault of the feed.
    pub fn hurt(&mut self, fault: usize, trouble: Trouble) {
        self.troubles.insert(fault, trouble);
    }

    /// Ends a fault of the feed.
    pub fn mend(&mut self, fault: usize) {
        self.troubles.remove(&fault);
    }

    /// Returns the published files and their correct values; `None` if there is no file. Only the latest active fault
    /// applies.
    pub(crate) fn publish(
        &mut self,
        at: TimeMs,
        submit: DocumentHash,
    ) -> Option<(PublishedPrices, OfferedPrices)> {
        let trouble = self.troubles.values().next_back().copied();
        if trouble == Some(Trouble::Silent) {
            return None;
        }
        if !matches!(trouble, Some(Trouble::Stale { .. })) {
            self.walk();
        }
        let as_of = match trouble {
            Some(Trouble::Stale { as_of }) => as_of,
            Some(Trouble::Ahead { days }) => whole_seconds(at.0 + days * 24 * 3_600_000),
            _ => whole_seconds(at.0),
        };
        let currency = if trouble == Some(Trouble::Foreign) { self.foreign() } else { "" };
        let (mut machines, mut own) =
            (header("instance_type,region,od_usd_h,spot_usd_h", currency), String::new());
        own.push_str(&header("provider,region,gpuModel,onDemand,spot,source,asOf", currency));
        let mut rows = Vec::new();
        for (at, slot) in slots().enumerate() {
            let machine = at.checked_sub(1).and_then(|n| MACHINES.get(n)).map(|(name, _)| *name);
            // Burst pool members use the last slot.
            let dear = trouble == Some(Trouble::Doubled) && slot == OTHER;
            let price = self.prices[at] * if dear { 2 } else { 1 };
            let row = self.row(trouble, price, machine.is_some());
            let behind = if currency.is_empty() { String::new() } else { format!(",{currency}") };
            let (provider, region, model, _) = slot;
            match machine {
                Some(name) => {
                    machines.push_str(&format!("{name},{region},{},{}{behind}\n", row.on_demand, row.spot));
                }
                None => own.push_str(&format!(
                    "{provider},{region},{model},{},{},feed,{as_of}{behind}\n",
                    row.on_demand, row.spot
                )),
            }
            rows.push(OfferedPrice {
                place: Location::region(provider, region),
                model: GpuModel::new(model),
                on_demand: MicroUsd(price),
                spot: MicroUsd(price / 2),
                is_sound: row.is_sound && currency.is_empty(),
            });
        }
        let published = PublishedPrices { machines, own, as_of, at, submit, trouble };
        Some((published, OfferedPrices { at, as_of, max_age: DurationMs(MAX_AGE_MS), rows }))
    }

    /// Moves prices by a small random step, keeping them near their initial values.
    fn walk(&mut self) {
        for (price, (_, _, _, first)) in self.prices.iter_mut().zip(slots()) {
            let moved = *price * self.random.between(900, 1_100) as i64 / 1_000;
            // Keep the price even, so that half of it is an integer.
            *price = moved.clamp(first * 7 / 10, first * 14 / 10) / 2 * 2;
        }
    }

    fn foreign(&mut self) -> &'static str {
        CURRENCIES[self.random.index(CURRENCIES.len())]
    }

    fn row(&mut self, trouble: Option<Trouble>, price: i64, is_machine: bool) -> Row {
        let gpus = if is_machine { MACHINE_GPUS } else { 1 };
        let text = |price: i64| MicroUsd(price * gpus).to_string();
        let sound = Row { on_demand: text(price), spot: text(price / 2), is_sound: true };
        if trouble != Some(Trouble::Mad) || self.random.chance(250) {
            return sound;
        }
        let wild = match self.random.below(4) {
            0 | 1 => (*self.random.pick(&NO_PRICES)).to_owned(),
            2 => text(price * self.random.between(7, 50) as i64),
            // This must also be far below the spot price.
            _ => text((price / 2 / self.random.between(7, 50) as i64).max(1)),
        };
        match self.random.chance(700) {
            true => Row { on_demand: wild, is_sound: false, ..sound },
            false => Row { spot: wild, is_sound: false, ..sound },
        }
    }
}

fn slots() -> impl Iterator<Item = Slot> {
    [OWN].into_iter().chain(MACHINES.map(|(_, slot)| slot)).chain([OTHER])
}

fn header(columns: &str, currency: &str) -> String {
    if currency.is_empty() { format!("{columns}\n") } else { format!("{columns},currency\n") }
}

/// Times in files have whole seconds.
pub(crate) fn whole_seconds(ms: u64) -> TimeMs {
    TimeMs(ms / 1_000 * 1_000)
}

pub(crate) fn import_command(
    prices: &PublishedPrices,
    book: Option<&Object>,
    uid: impl FnOnce() -> Uid,
) -> Result<Command, String> {
    let kind = StoredKind::of(&book_key().kind).ok_or("there are no price books")?;
    let options = ImportOptions {
        as_of: Some(prices.as_of),
        max_age: DurationMs(MAX_AGE_MS),
        partial: true,
        ..ImportOptions::new(prices.at)
    };
    let files = [
        PriceFile { name: "machines.csv", text: &prices.machines },
        PriceFile { name: "own.csv", text: &prices.own },
    ];
    let shown: Option<Value> = book.map(|book| render::value(kind, book));
    let mut document = import(shown.as_ref(), "feed", &files, &options)?.document;
    let mode = match book {
        Some(book) => {
            PutMode::Replace(Precondition { revision: Some(book.meta.revision), uid: Some(book.meta.uid) })
        }
        None => PutMode::Create { uid: uid() },
    };
    if let PutMode::Create { uid } = &mode {
        document["metadata"]["uid"] = json!(uid.to_string());
    }
    let admitted = admit(kind, document, shown.as_ref()).map_err(|errors| format!("{errors:?}"))?;
    let put = admitted.put(book_key(), mode, Principal::new("importer"), Some(prices.submit));
    Ok(Command::Put(Box::new(put)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::EPOCH_MS;

    #[test]
    fn each_trouble_shows_in_what_is_published() {
        let at = TimeMs(EPOCH_MS + 500_000);
        let say = |trouble: Option<Trouble>| {
            let mut feed = PriceFeed::new(Random::new(5, 20));
            if let Some(trouble) = trouble {
                feed.hurt(1, trouble);
            }
            feed.publish(at, DocumentHash(1))
        };
        let (sound, offered) = say(None).expect("a sound feed says something");
        assert!(offered.rows.iter().all(|row| row.is_sound) && offered.rows.len() == 4);
        assert_eq!(sound.machines.lines().count() + sound.own.lines().count(), 6);
        assert!(say(Some(Trouble::Silent)).is_none());
        let (foreign, offered) = say(Some(Trouble::Foreign)).expect("it says something");
        assert!(foreign.own.contains(",currency\n") && !offered.rows.iter().any(|row| row.is_sound));
        let (_, offered) = say(Some(Trouble::Ahead { days: 2 })).expect("it says something");
        assert!(offered.as_of.0 > at.0 + 40 * 3_600_000);
        let (_, offered) = say(Some(Trouble::Mad)).expect("it says something");
        assert!(offered.rows.iter().any(|row| !row.is_sound));
    }
}
