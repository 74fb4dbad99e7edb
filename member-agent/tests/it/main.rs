//! Backends, shim and the whole agent, with real processes. One binary for the package.

mod agent;
mod attaches;
mod cluster_world;
mod conformance;
mod execs;
mod fence_sidecar;
mod full_disk;
mod image_world;
mod job_files;
mod machines;
mod pods;
mod probes;
mod processes;
mod shim_faults;
mod slurm_world;
mod team_images;
mod users;
mod worlds;
