//! Passes published prices to the importing client and to the checks.

use std::sync::Arc;

use muster_model::{Command, DocumentHash, JobSpec, Key, Location, MicroUsd, Object, Status, TimeMs, Uid};
use muster_placement::{Basis, View, explain};

use super::World;
use crate::base::{EPOCH_MS, Random};
use crate::clients::{Ask, OWN, PublishedPrices, book_key, import_command, job_spec, whole_seconds};
use crate::invariants::check_said;

impl World {
    /// Returns the time `ms_ago` by the publisher's clock.
    pub(crate) fn feed_time(&self, ms_ago: u64) -> TimeMs {
        whole_seconds((EPOCH_MS + self.now).saturating_sub(ms_ago))
    }

    /// Returns the next import, after checking that plans report the quality of the current prices.
    pub(crate) fn next_import(&mut self) -> Option<Ask> {
        self.look_at_prices();
        self.next_serial += 1;
        let (at, submit) = (TimeMs(EPOCH_MS + self.now), DocumentHash(u128::from(self.next_serial)));
        let (published, offered) = self.feed.publish(at, submit)?;
        self.checks.prices.offered(submit, offered);
        Some(Ask::Prices(Arc::new(published)))
    }

    /// Builds the command that imports these prices into the current book.
    pub(crate) fn import(&mut self, prices: &PublishedPrices, book: Option<&Object>) -> Option<Command> {
        let made = import_command(prices, book, || {
            Uid(u128::from(self.random.bits()) << 64 | u128::from(self.random.bits()))
        });
        match made {
            Ok(command) => Some(command),
            Err(why) => {
                self.checks.fail("S22", format!("an import failed: {why}"));
                None
            }
        }
    }

    /// Plans a job and compares the reported price with the book.
    fn look_at_prices(&mut self) {
        let Some(state) = self.newest_state() else { return };
        let Some(Status::PriceBook(book)) = state.get(&book_key()).map(|book| &book.status) else { return };
        let known = state.list(&book_key().kind, None, None);
        let known = known.chain(state.list(&Key::cluster("").kind, None, None));
        let view = View::new(known, state.revision());
        let now = TimeMs(EPOCH_MS + self.now);
        let mut random = Random::new(self.seed, 21);
        let spec: Arc<JobSpec> = Arc::new(job_spec(&mut random, self.scenario));
        let report = explain(&view, &Key::job("default", "asked"), &spec, now);
        let own = Location::region(OWN.0, OWN.1);
        let quotes = report.clusters.iter().filter_map(|cluster| cluster.quote.as_ref());
        let said = quotes.flat_map(|quote| &quote.lines).filter_map(|line| match &line.basis {
            Basis::Compute { price, place, .. } if *place == own => Some((*price, line.basis.text(now))),
            _ => None,
        });
        let said: Vec<(MicroUsd, String)> = said.collect();
        let figure = book.compute.iter().find(|price| price.place == own).cloned();
        let max_age = book.max_age();
        if let Some(figure) = figure {
            check_said(&figure, max_age, &said, now, &mut self.checks.found);
        }
    }
}
