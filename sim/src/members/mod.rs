//! The members: the product's machine with simulated hardware and pods. `world` steps them.

mod hardware;
mod member;
mod pod;
mod pod_life;
mod pod_object;

pub use hardware::{GPUS, Hardware, NODES};
pub use member::{Certificate, Member};
pub use pod::{Behaviour, Pod};
pub use pod_life::PodLife;
pub use pod_object::{Disruption, PodObject};
