//! Muster's own endpoints beyond the Kubernetes API. `verbs` lists them.

pub mod audit;
pub mod backups;
pub mod burst;
pub mod chaos;
pub mod console;
pub mod datasets;
pub mod declare_lost;
pub mod event_history;
pub mod evidence;
pub mod files;
pub mod fleet;
pub mod gpu_counts;
pub mod gpu_use;
pub mod history;
pub mod idle;
pub mod job_names;
pub mod needs;
pub mod other_teams;
pub mod plans;
pub mod prices;
pub mod queues;
pub mod replicas;
pub mod sealing;
pub mod terraform;
pub mod upgrades;
pub mod verbs;
