//! How each fault strikes and ends.
//!
//! ```text
//!  plan --Event::Fault--> strike --by theme--> network | disk | clock | process | member | hardware | identity | feed | chaos | pool --> Undo
//!                                                                             Event::Mend --> undo
//! ```
//!
//! A fault that cannot take effect (for example, the process is already down) is skipped and not counted.

mod chaos;
mod clock;
mod disk;
mod feed;
mod hardware;
mod identity;
mod links;
mod member;
mod network;
mod pool;
mod process;
mod strike;
mod target;
mod undo;

pub(crate) use self::links::around;
pub use undo::Undo;
