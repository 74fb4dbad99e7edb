//! A device plugin with simulated GPUs: a real kubelet counts them, allocates them to containers and learns of
//! failures.
//!
//! ```text
//!  test --file of failed GPUs--> plugin --ListAndWatch--> kubelet --> Node's allocatable
//!                                plugin <--Allocate------ kubelet: ids into the container's environment
//! ```
//!
//! The plugin belongs to test clusters, never to the product. Its device IDs mark the GPUs as simulated.

mod gpus;
mod program;
mod service;

/// The kubelet's API for plugins.
mod api {
    // Parts of the generated code are unused.
    #![allow(dead_code, clippy::all)]
    tonic::include_proto!("v1beta1");
}

pub use gpus::{ALLOCATED, COUNT, MEMORY_MIB, PRODUCT, id};
pub use program::{FOLDER, OTHER_RESOURCE, PluginOptions, RESOURCE, run};
