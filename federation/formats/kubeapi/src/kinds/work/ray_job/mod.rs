//! `ray.io/v1 RayJob`: a Ray cluster and one job that is submitted to it. The hub treats it as a JobSet with the same
//! pods. Hub and members replace KubeRay's operator (1.8), as they do JobSet's controller (decision 0027).
//!
//! ```text
//!  RayJob --default--> templates with Ray's start commands, and a submitter pod
//!         \--as_job_set--> JobSet of head, workers and submitter; ends with the submitter
//! ```

mod as_job_set;
mod default;
mod entrypoint;
mod environment;
mod show;
mod submitter;
mod validate;

#[cfg(test)]
mod submitter_tests;
#[cfg(test)]
mod tests;

use crate::kinds::stored::kind::StoredKind;
use crate::kinds::stored::opaque::NAMESPACED;
use crate::quirks::Quirks;
use crate::resource::{Origin, Resource, Subresource};

pub(crate) static KIND: StoredKind = StoredKind {
    resource: Resource {
        group: "ray.io",
        kind: "RayJob",
        plural: "rayjobs",
        singular: "rayjob",
        categories: &["all"],
        subresources: &[Subresource::writable_status("RayJob")],
        columns: show::COLUMNS,
        schema: "io.ray.v1.RayJob",
        origin: Origin::Custom,
        default: default::default,
        validate: validate::validate,
        quirks: Quirks { pod_controller: Some(("ray.io/v1", "RayCluster")), ..Quirks::NONE },
        ..NAMESPACED
    },
    read: |object| {
        let mut reading = as_job_set::as_job_set(object).read()?;
        reading.warnings.extend(validate::warnings(object).into_iter().map(Into::into));
        Ok(reading)
    },
    show: show::show,
    cells: show::cells,
};
