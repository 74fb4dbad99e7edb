//! The review behind `muster prices import`.

use std::sync::Arc;

use bytes::Bytes;
use muster_api::prices::{CurrentPrice, JobOverCap, MovedJob, PriceReview, RepricedJob};
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::document::Encoding;
use muster_kubeapi::kinds::StoredKind;
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::{FieldValidation, decode};
use muster_model::{
    Answer, Command, Event, Key, Kind, MemberName, MicroUsd, Object, Precondition, PriceBookSpec, PriceClass,
    PutMode, kinds,
};
use muster_placement::{View, egress_price, gpu_price, moved_jobs, over_cap, repriced, unpriced};
use muster_prices::Slot;

use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered};
use crate::api::objects::admission;
use crate::clock::now;
use crate::pricing::priced_objects;

/// Waiting jobs that a review compares, and running jobs that it lists.
const JOBS_MAX: usize = 1_000;

/// POST of a PriceBook that is reviewed and not stored. An empty body reviews the stored prices.
///
/// # Errors
/// Any error that a write of the book would return.
pub async fn review(call: &Call, body: &Bytes) -> Answered {
    let state = call.newest().await?;
    let book = if body.is_empty() { None } else { Some(imagined(call, &state, body).await?) };
    let effects = tokio::task::spawn_blocking(move || effects(&state, book)).await;
    respond::answer(&routes::REVIEW_PRICES, &effects.map_err(|_| Status::internal("the review failed"))?)
}

fn kind() -> Result<&'static StoredKind, Status> {
    StoredKind::of(&Kind::new(kinds::PRICE_BOOK)).ok_or_else(Status::path_not_found)
}

/// The book as it would be stored.
async fn imagined(call: &Call, state: &State, body: &Bytes) -> Result<Arc<Object>, Status> {
    let mut object = decode(&kind()?.resource, body, Encoding::Json, FieldValidation::Ignore)?.object;
    admission::take_system_fields(&mut object);
    let key = Key::new(kinds::PRICE_BOOK, "", admission::name_of(&object));
    let (uid, admitted) = admission::admit_new(kind()?, object, None)?;
    admission::check_size(&admitted, call.api.limits.object_max_bytes)?;
    let replace = PutMode::Replace(Precondition { revision: None, uid: None });
    let mode = if state.get(&key).is_some() { replace } else { PutMode::Create { uid } };
    let put = admitted.put(key, mode, call.user.principal(), None);
    match call.propose(Command::Put(Box::new(put)), true).await? {
        Answer::Stored(object) | Answer::Removed(object) | Answer::Deleting(object) => Ok(object),
        Answer::Rejected(rejection) => Err(refusal::of_apply(&rejection)),
        Answer::Done | Answer::Planned(_) => Err(Status::internal("a PriceBook was expected")),
    }
}

fn effects(state: &State, book: Option<Arc<Object>>) -> PriceReview {
    let revision = state.revision();
    let before = match book {
        Some(_) => View::new(state.objects(), revision),
        None => View::new(priced_objects(state).iter(), revision),
    };
    let current = match book.as_deref().map(|book| &book.status) {
        Some(muster_model::Status::PriceBook(book)) => current_prices(&before, book),
        _ => Vec::new(),
    };
    let mut after = before.clone();
    if let Some(book) = book {
        after.update(&Event::Changed { key: book.key.clone(), old: None, new: Some(book), revision });
    }
    let member = |name: Option<MemberName>| name.map(|name| name.to_string());
    let moved = moved_jobs(&before, &after, JOBS_MAX, now()).into_iter();
    let moved = moved.map(|it| MovedJob { job: name(&it.job), from: member(it.from), to: member(it.to) });
    let over = state.live_jobs().filter_map(|object| {
        let over = over_cap(&after, object, state.attempts_of(object))?;
        Some(JobOverCap {
            job: name(&object.key),
            cluster: over.member.to_string(),
            hourly: over.hourly.to_string(),
            max_hourly_cost: over.cap.to_string(),
        })
    });
    PriceReview {
        moved: moved.collect(),
        not_compared: before.waiting().saturating_sub(JOBS_MAX),
        over_cap: over.take(JOBS_MAX).collect(),
        unpriced: unpriced(&after),
        current,
        repriced: repriced_jobs(state, &before, &after),
    }
}

fn current_prices(view: &View, book: &PriceBookSpec) -> Vec<CurrentPrice> {
    let mut all = Vec::new();
    let mut add = |slot: Slot, field: &str, found: Option<(MicroUsd, Arc<str>)>| {
        all.extend(found.map(|(price, source)| CurrentPrice {
            what: slot.to_string(),
            field: field.to_owned(),
            price: price.to_string(),
            source: source.to_string(),
        }));
    };
    for entry in &book.compute {
        let offers =
            [("onDemand", PriceClass::OnDemand, entry.on_demand()), ("spot", PriceClass::Spot, entry.spot)];
        for (field, class, _) in offers.into_iter().filter(|(.., price)| price.is_some()) {
            let slot = Slot::Compute(entry.place.clone(), entry.gpu_model.clone());
            add(slot, field, gpu_price(view, &entry.place, &entry.gpu_model, class));
        }
    }
    for route in &book.egress {
        add(
            Slot::Egress(route.from.clone(), route.to.clone()),
            "perGiB",
            egress_price(view, &route.from, &route.to),
        );
    }
    all
}

fn repriced_jobs(state: &State, before: &View, after: &View) -> Vec<RepricedJob> {
    let jobs = state.live_jobs();
    let rows = jobs.flat_map(|job| {
        repriced(before, after, state.attempts_of(job)).into_iter().map(|it| RepricedJob {
            job: name(&job.key),
            cluster: it.member.to_string(),
            old: it.old.to_string(),
            new: it.new.to_string(),
        })
    });
    rows.take(JOBS_MAX).collect()
}

fn name(job: &Key) -> String {
    format!("{}/{}", job.namespace, job.name)
}
