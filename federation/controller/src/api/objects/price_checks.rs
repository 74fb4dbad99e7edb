//! Checks of PriceBooks and BurstPools that depend on the state.

use std::sync::Arc;

use muster_kubeapi::field::FieldError;
use muster_kubeapi::kinds::StoredKind;
use muster_kubeapi::status::Status;
use muster_model::{BurstPoolSpec, Key, Kind, Put, Spec, kinds, level};
use muster_placement::{View, pool_price};

use crate::api::http::call::Call;
use crate::api::http::refusal;

/// Rejects a pool whose cap is below its member price in the current price books. Later price changes are reported in
/// the pool's condition. Also rejects a new pool whose module this replica cannot read.
///
/// # Errors
/// 422 with the field.
pub async fn check_price(call: &Call, name: &str, spec: &Spec) -> Result<(), Status> {
    let Spec::BurstPool(pool) = spec else { return Ok(()) };
    let state = call.newest().await?;
    let books = state.list(&Kind::new(kinds::PRICE_BOOK), None, None);
    let view = View::new(books, state.revision());
    let kind = StoredKind::of(&Kind::new(kinds::BURST_POOL)).ok_or_else(Status::path_not_found)?;
    let is_new = state.get(&Key::new(kinds::BURST_POOL, "", name)).is_none();
    let error = over_cap(&view, pool).or_else(|| is_new.then(|| missing_module(call, pool))?);
    error.map_or(Ok(()), |error| Err(Status::invalid(&kind.resource, name, &[error])))
}

fn missing_module(call: &Call, pool: &BurstPoolSpec) -> Option<FieldError> {
    let error = crate::terraform::module_files(&pool.module, call.api.modules.as_deref()).err()?;
    Some(FieldError::invalid_text("spec.module", &pool.module, error.to_string()))
}

/// Returns an error if the member price exceeds the pool's cap. A missing price is not an error here.
fn over_cap(view: &View, pool: &BurstPoolSpec) -> Option<FieldError> {
    let hourly = pool_price(view, pool).ok().filter(|hourly| *hourly > pool.price_cap)?.up_to_cents();
    let rule = format!(
        "is below the price of a member, ${hourly}/h: raise it, or choose smaller nodes or another place"
    );
    Some(FieldError::invalid_text("spec.priceCap".to_owned(), &pool.price_cap.to_string(), &rule))
}

const VERSION_WITHOUT_DETAILS: u16 = 2;

/// During an upgrade, stores a book as the older version reads it. The document keeps everything, and it is read again when
/// the feature level rises.
///
/// # Errors
/// 503 for a book that the older version cannot store.
pub fn for_this_hub(call: &Call, put: &mut Put) -> Result<(), Status> {
    let Spec::PriceBook(book) = &mut put.spec else { return Ok(()) };
    let level = call.api.hub.stale().feature_level();
    if book.has_details() && level < level::PRICE_DETAILS {
        // An entry without an on-demand price would be read as free, so such a book waits for the level.
        let complete = Arc::make_mut(book).compute.iter_mut().filter(|price| price.on_demand().is_some());
        complete.for_each(|price| price.details = None);
        if book.has_details() {
            return Err(refusal::unavailable(
                "feeds, zone ids and entries with only a spot price need an upgraded hub; run `muster upgrade finish`",
            ));
        }
        put.typed_version = VERSION_WITHOUT_DETAILS;
    }
    Ok(())
}
