//! The name of a run as `muster history` prints it: a job, or `JOB:INDEX` for one index of it.

use std::fmt;

use super::pick::{JobName, WorkKind};
use crate::exit::Failure;

#[derive(Clone)]
pub struct RunName {
    pub job: JobName,
    /// The index that the program saw. In a retry, it differs from the pod's.
    pub index: Option<u32>,
}

impl RunName {
    pub fn parse(word: &str, default_namespace: &str) -> Result<RunName, Failure> {
        let malformed =
            || Failure::usage(format!("{word:?} names no run; write JOB, or JOB:INDEX as in tune:3"));
        let (job, index) = match word.split_once(':') {
            Some((job, index)) => (job, Some(index.parse().map_err(|_| malformed())?)),
            None => (word, None),
        };
        let mut job = JobName::parse(job, default_namespace);
        // A list of all namespaces has NAMESPACE/KIND/NAME.
        if WorkKind::given_in(&job.name).is_some() {
            job = JobName::parse(&job.name, &job.namespace);
        }
        if job.name.is_empty() || job.name.contains('/') {
            return Err(malformed());
        }
        Ok(RunName { job, index })
    }
}

impl fmt::Display for RunName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.index {
            Some(index) => write!(out, "{}:{index}", self.job),
            None => write!(out, "{}", self.job),
        }
    }
}
