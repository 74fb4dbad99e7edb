//! The requirements, attempts and results of jobs.

pub mod assignment;
pub mod attempt;
pub mod batch_options;
pub mod chain;
pub mod chained_objects;
pub mod child_jobs;
pub mod constraints;
pub mod delegation;
pub mod end_cause;
pub mod finish;
pub mod gang_sizes;
pub mod idle;
pub mod job;
pub mod job_faults;
pub mod job_rules;
pub mod job_spec;
pub mod layer;
pub mod placement_spec;
pub mod serving;
pub mod setup_script;
pub mod silence;
pub mod sized_gang;
pub mod spread;
pub mod stop;
pub mod surroundings;
pub mod workload;
