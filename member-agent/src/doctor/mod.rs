//! Examines a machine or a cluster with the code that an agent uses, for `muster doctor`. It needs no hub.

mod cluster;
mod job;
mod machine;

pub use cluster::examine_cluster;
pub use machine::{Containers, cdi_problem, examine_machine};

/// One line of the report.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Finding {
    pub subject: String,
    pub ok: bool,
    /// What was read, or else the problem and the next step.
    pub text: String,
}

impl Finding {
    fn new(subject: impl Into<String>, result: Result<String, String>) -> Finding {
        Finding {
            subject: subject.into(),
            ok: result.is_ok(),
            text: result.unwrap_or_else(|problem| problem),
        }
    }
}
