//! Gives a new Budget its namespace's spending of the month, so that deleting a Budget forgives nothing.

use muster_core::State;
use muster_kubeapi::status::Status;
use muster_model::{Kind, MicroUsd, OpeningBalance, Put, PutMode, Spec, TimeMs, TransferPhase, kinds, level};
use muster_views::cost::Spending;

use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::clock::now;
use crate::history::{By, CostQuery, History, HistoryError, StreamName, Table};

const BEFORE_UPGRADE: &str =
    "this Budget counts from now on; after `muster upgrade finish`, create it again to count the whole month";
const WITH_GAPS: &str = "this replica lacks a part of the ledger, so the Budget may start too low; once `muster audit \
                         verify` finds the history whole, create the Budget again";

/// Adds the balance to the command that creates a Budget. Returns a warning if it may be too low.
///
/// # Errors
/// 503 without a leader or history.
pub async fn add_to(call: &Call, put: &mut Put) -> Result<Option<String>, Status> {
    let (Spec::Budget(spec), PutMode::Create { .. }) = (&mut put.spec, put.mode) else { return Ok(None) };
    let state = call.newest().await?;
    if state.feature_level() < level::OPENING_BALANCES {
        return Ok(Some(BEFORE_UPGRADE.to_owned()));
    }
    let unreadable = |error: HistoryError| {
        refusal::unavailable(&format!("a new Budget needs the ledger: {error}; try another hub replica"))
    };
    let history = call.api.hub.history().clone();
    history.flush().await.map_err(unreadable)?;
    let has_gaps = !history.gaps(StreamName::Ledger).is_empty();

    let at = state.time().max(now());
    let namespace = put.key.namespace.to_string();
    let sum = tokio::task::spawn_blocking(move || spent(&history, &state, &namespace, at)).await;
    let spent = sum.map_err(|error| Status::internal(&error.to_string()))?.map_err(unreadable)?;
    *spec.opening = OpeningBalance { at, spent };
    Ok(has_gaps.then(|| WITH_GAPS.to_owned()))
}

/// Sums the bookings up to this state and the costs that are open in it, so that each run counts once.
fn spent(history: &History, state: &State, namespace: &str, at: TimeMs) -> Result<MicroUsd, HistoryError> {
    let query = CostQuery::new(By::Namespace, at.month_start(), state.ledger().sequence);
    let mut open = Table::new(&query);
    for cost in state.open_costs(at).filter(|cost| &*cost.run.job.namespace == namespace) {
        open.add(&Spending::open(&cost, at, query.until), &std::collections::BTreeMap::new());
    }
    let mut rows = open.into_rows();
    rows.extend(history.cost_within(query, &|other| other == namespace)?);
    let total: i128 = rows.iter().map(|row| row.sums.total()).sum();
    Ok(MicroUsd(total.try_into().unwrap_or(i64::MAX)) + open_prefetches(state, namespace))
}

/// A budget counts a prefetch at its start and the ledger at its end, so neither would count one that is under way.
fn open_prefetches(state: &State, namespace: &str) -> MicroUsd {
    let kind = Kind::new(kinds::TRANSFER);
    let transfers = state.list(&kind, Some(namespace), None).filter_map(|object| object.transfer());
    let open = transfers.filter(|transfer| transfer.is_prefetch() && transfer.phase == TransferPhase::Open);
    open.map(|transfer| transfer.egress).sum()
}
