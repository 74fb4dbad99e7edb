//! Random histories of the state machine: invariants at each index, equal replay, snapshot round trip; and the rules of
//! deletion, leases and reservations one by one.

mod archive;
mod bare_pods;
mod burst;
mod checkpoint_dirs;
mod checkpoints;
mod costs;
mod data_versions;
mod decisions;
mod dependencies;
mod exchanges;
mod fault_options;
mod faults;
mod gangs;
mod histories;
mod idle;
mod ledger;
mod models;
mod nodes;
mod notifiers;
mod outputs;
mod owners;
mod policies;
mod provenance;
mod relays;
mod resource_quotas;
mod restores;
mod retention;
mod rules;
mod shares;
mod silence;
mod site_queues;
mod transfers;
mod trees;
mod volumes;
mod world;
