//! The agents port: members join, renew, and hold one session each with the leader.
//!
//! ```text
//!  Session stream --> service --> inbound --> leading (decisions), members (Pods, logs)
//!  Exec stream -----> service --> members::execs
//!  Files call ------> files ----> the store's routes in api
//!  GET /boot -------> boot -----> the authority and the executable, for new machines
//!  a job's token ---> pod_requests --> the API
//! ```

mod boot;
mod files;
mod images;
mod inbound;
mod outbound;
mod pod_requests;
mod service;

pub use boot::boot_routes;
pub use files::files_service;
pub use pod_requests::PodRequests;
pub use service::{AgentService, MESSAGE_MAX};
