//! A device plugin whose GPUs are simulated: a real kubelet counts them, gives them to containers, and is told which have failed.
//!
//! ```text
//!  test --file of failed GPUs--> plugin --ListAndWatch--> kubelet --> Node's allocatable
//!                                plugin <--Allocate------ kubelet: ids into the container's environment
//! ```
//!
//! It is a part of a test's cluster, never of the product. Its ids say that they are simulated.

mod gpus;
mod program;
mod service;

/// The kubelet's API for plugins.
mod api {
    // What the generator writes and nobody here calls.
    #![allow(dead_code, clippy::all)]
    tonic::include_proto!("v1beta1");
}

pub use gpus::{ALLOCATED, COUNT, MEMORY_MIB, PRODUCT, id};
pub use program::{FOLDER, OTHER_RESOURCE, PluginOptions, RESOURCE, run};
