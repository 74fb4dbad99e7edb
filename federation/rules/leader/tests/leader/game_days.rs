//! Game days on the leader and the real state machine, with scripted members.

mod drill;
mod plans;
mod preemptions;
mod replicas;
mod schedules;
mod verdicts;
