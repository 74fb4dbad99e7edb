//! Finds objects of several kinds by a part of their name.

use muster_api::overview::{SearchHit, SearchQuery, SearchResult};
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_model::{Availability, Object, kinds};

use super::{listing, rows};
use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::Answered;

const HITS: u64 = 10;
const HITS_MAX: u64 = 50;
/// The kinds beside jobs. They are few, so they come first among equally good matches.
const KINDS: [&str; 7] = [
    kinds::CLUSTER,
    kinds::CLUSTER_QUEUE,
    kinds::LOCAL_QUEUE,
    kinds::BURST_POOL,
    kinds::MODEL,
    kinds::DATASET,
    kinds::GAME_DAY,
];

/// Answers with the best matches.
///
/// # Errors
/// 400 for an invalid number, 503 without a leader.
pub async fn answer(call: &Call) -> Answered {
    let query: SearchQuery = query::of(call)?;
    let text = query.text.unwrap_or_default().trim().to_lowercase();
    let limit = query.limit.unwrap_or(HITS).min(HITS_MAX) as usize;
    let visible = listing::visibility(call);
    let scan = async {
        let state = call.newest().await?;
        let visible = visible.clone();
        call.api.scans.run(move || search(&state, &visible, &text, limit)).await
    };
    listing::shared_answer(call, &call.api.scans.answers, &visible, Box::pin(scan)).await
}

fn search(state: &State, visible: &Visibility, text: &str, limit: usize) -> SearchResult {
    if text.is_empty() {
        return SearchResult::default();
    }
    let archived = listing::archived(state, visible, text);
    let all_kinds = KINDS.into_iter().chain(kinds::WORK.map(|(kind, ..)| kind));
    let in_memory = all_kinds.flat_map(|kind| listing::listed(state, visible, kind));
    // Exact names, beginnings, and other parts.
    let mut ranks: [Vec<&Object>; 3] = Default::default();
    for object in in_memory.chain(&archived) {
        let name = &*object.key.name;
        if !name.contains(text) {
            continue;
        }
        let rank = &mut ranks[usize::from(name != text) + usize::from(!name.starts_with(text))];
        if rank.len() < limit {
            rank.push(object);
        }
    }
    SearchResult { hits: ranks.into_iter().flatten().take(limit).map(hit).collect() }
}

fn hit(object: &Object) -> SearchHit {
    let state = match object.job() {
        Some(job) => rows::state_of(object, job).to_owned(),
        None => Availability::of(object).map(Availability::words).unwrap_or_default(),
    };
    SearchHit { object: listing::object_ref(&object.key), state }
}
