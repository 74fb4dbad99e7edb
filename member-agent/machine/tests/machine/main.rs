//! Tests the machine as its driver uses it: inputs, actions, and crashes in between.

mod acceptance;
mod allocations;
mod children;
mod faults;
mod fences;
mod fetch;
mod freeing;
mod gangs;
mod leftovers;
mod moves;
mod notices;
mod places;
mod policies;
mod random;
mod restarts;
mod retries;
mod rig;
mod rules;
mod sessions;
mod stops;
mod world;
