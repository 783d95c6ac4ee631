//! Generates Rust from `proto/`: an input type for each request, and the descriptor tables that drive the frontends.
//!
//! A new operation may need entries in `declarations` and `audit_fields`. The other modules generate the code.

#![allow(clippy::print_stdout, reason = "Cargo reads build script directives from stdout")]

mod audit_fields;
mod declarations;
mod inputs;
mod messages;
mod names;
mod operations;
#[path = "../../../base/proto/declarations.rs"]
mod proto_declarations;
mod schema;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

use protox::Compiler;
use protox::prost_reflect::DescriptorPool;

use crate::declarations::ONLY_AWS;
use crate::inputs::InputField;
use crate::proto_declarations::MODULES;
use crate::schema::comments;

fn main() -> Result<(), Box<dyn Error>> {
    let here = std::env::var("CARGO_MANIFEST_DIR")?;
    let here = Path::new(&here);
    let proto = here.join("../../../proto");
    let mut compiler = Compiler::new([proto.as_path(), here])?;
    println!("cargo:rerun-if-changed={}", here.join(ONLY_AWS).display());
    compiler.open_file(ONLY_AWS)?;
    for (_, file) in MODULES {
        println!("cargo:rerun-if-changed={}", proto.join(file).display());
        compiler.open_file(file)?;
    }
    let mut generator = Generator::new(compiler.descriptor_pool());
    generator.inputs()?;
    generator.operations()?;
    generator.streams()?;
    generator.messages()?;
    generator.recorded()?;
    std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("api.rs"), generator.out)?;
    Ok(())
}

struct Generator {
    pool: DescriptorPool,
    /// Proto comments, by file and source location path.
    comments: BTreeMap<(String, Vec<i32>), String>,
    /// The nested input types generated so far, with their modules and fields.
    structures: BTreeMap<String, (&'static str, Vec<InputField>)>,
    out: String,
}

impl Generator {
    fn new(pool: DescriptorPool) -> Self {
        let comments = pool.files().flat_map(|file| comments(&file)).collect();
        Self { pool, comments, structures: BTreeMap::new(), out: String::new() }
    }
}
