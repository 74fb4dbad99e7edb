//! The machine as its edge uses it: inputs in, actions out, crashes in between.

mod acceptance;
mod children;
mod fences;
mod fetch;
mod gangs;
mod leftovers;
mod moves;
mod places;
mod policies;
mod random;
mod restarts;
mod retries;
mod rig;
mod rules;
mod sessions;
mod world;
