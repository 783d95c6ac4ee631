//! Compiles the on-disk protobuf schema without `protoc` and generates the conversions for its messages.

#![allow(clippy::print_stdout, reason = "build scripts talk to cargo through stdout")]

use std::path::{Path, PathBuf};
use std::{env, fs};

mod conversions;

const FILE: &str = "conclave/storage/v1/storage.proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Read at run time, because cargo may reuse a build script that was compiled in another directory.
    let root = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("../../../proto");
    println!("cargo:rerun-if-changed={}", root.join(FILE).display());
    println!("cargo:rerun-if-changed=build");
    let descriptors = protox::compile([FILE], [&root])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("conversions.rs"), conversions::write(&descriptors)?)?;
    // Almost every message carries customer data or ciphertext, so none derives `Debug`.
    tonic_prost_build::configure()
        .build_client(false)
        .build_server(false)
        .bytes(".")
        .skip_debug(["."])
        .compile_fds(descriptors)?;
    Ok(())
}
