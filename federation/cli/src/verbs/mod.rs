//! Client verbs, one per file, and their shared helpers.
//!
//! ```text
//!  arguments --hub--> Api --kinds (discovery)--> paths --request--> object --grid|output--> text
//!                         --call (a route of muster_api)----------> answer --grid|output--> text
//! ```
//!
//! Verbs only print the hub's responses: columns, prices and reasons come from the server. Only the patch that `apply`
//! sends is computed here.

mod access;
mod age;
mod apply;
mod ask;
mod audit;
mod backup;
mod batch;
mod burst;
mod ca;
mod call;
mod cancel;
mod chaos;
mod checkpoint;
mod cluster;
mod completion;
mod console;
mod conversation;
mod cost;
mod curves;
mod dataset;
mod delete;
mod describe;
mod doctor;
mod documents;
mod emptied;
mod estimate;
mod events;
mod exec;
pub(crate) mod files;
mod forward;
mod gameday;
pub(crate) mod gateway;
mod get;
mod gone;
mod grid;
mod hub;
mod idle;
pub mod idle_flags;
mod import;
mod inspect;
mod join;
mod join_token;
mod kinds;
pub mod kubeconfig;
mod logs;
mod lost;
mod merge;
mod model;
mod money;
mod new;
mod node;
mod notebook;
mod object_size;
pub mod output;
pub mod output_list;
mod pick;
mod pipeline;
mod pipeline_steps;
mod plan;
mod plan_table;
mod prices;
mod queue;
mod ranking;
mod replay;
mod replicas;
mod restore;
mod run;
pub(crate) mod screen;
mod secrets;
mod series;
mod serve;
mod server_table;
mod servers;
mod services;
mod setbacks;
mod ssh;
mod standing;
mod status;
mod store;
mod stream;
mod taint;
mod terminal;
mod top;
mod tracked_job;
mod upgrade;
mod verb;
mod wait;
mod warnings;
mod why;
mod workdir;

use muster_api::url;

pub use documents::{collection_path, documents, typed_yaml, yaml_error};
pub use logs::parse_duration;
pub use verb::{Verb, run};
