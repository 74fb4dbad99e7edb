//! Compiles every `.proto` below `proto/` without a system protoc.

use std::error::Error;
use std::path::{Path, PathBuf};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = proto_files(Path::new("proto"))?;
    let descriptors = protox::compile(files, ["proto"])?;
    tonic_prost_build::configure()
        // Chunks of logs, fragments and raft's messages are handed on without a copy.
        .bytes(".muster.federation.v1")
        .bytes(".muster.raft.v1.Batch")
        // These fields are large and mostly absent. Inline, they would make every record of a snapshot 4 KB to move.
        .boxed(".muster.log.v1.SharedJobSpec.spec.inline")
        .boxed(".muster.log.v1.Job.attempt")
        .boxed(".muster.log.v1.Job.workload")
        .compile_fds(descriptors)?;
    Ok(())
}

/// Lists all `.proto` files, sorted so that the build is reproducible.
fn proto_files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(proto_files(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}
