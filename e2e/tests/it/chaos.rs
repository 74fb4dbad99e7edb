//! Chaos on real processes: runs `muster chaos` and `muster gameday` as users do, and kills the injecting processes.

mod effects;
mod faults;
mod game_days;
mod many;
pub mod verbs;
