//! The edge of idle reclaim: steps the pure tracker while this replica leads, and proposes its decisions.

use crate::hub::Hub;

/// Runs the tracker in each term that this replica leads.
pub async fn reclaim_idle(_hub: Hub) {}
