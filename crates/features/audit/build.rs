//! Compiles the protobuf schema of audit records, without `protoc`.

#![allow(clippy::print_stdout, reason = "cargo reads a build script's stdout")]

use std::path::Path;

const FILE: &str = "conclave/trail/v1/trail.proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Read the variable at run time, because cargo may reuse a build script that was compiled in another directory.
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../../../proto");
    println!("cargo:rerun-if-changed={}", root.join(FILE).display());
    println!("cargo:rerun-if-changed=build.rs");
    let descriptors = protox::compile([FILE], [&root])?;
    tonic_prost_build::configure()
        .build_client(false)
        .build_server(false)
        .skip_debug(["."])
        .compile_fds(descriptors)?;
    Ok(())
}
