//! Links `src/tests/sim/determinism.c` into this crate's test binary. Link arguments do not reach dependent crates, so
//! the file is never part of the product.

use std::env;

const SOURCE: &str = "src/tests/sim/determinism.c";

fn main() {
    println!("cargo::rerun-if-changed={SOURCE}");
    if env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "linux") {
        // The linker is the C compiler's driver, which compiles a source file among its inputs.
        println!("cargo::rustc-link-arg={}/{SOURCE}", env::var("CARGO_MANIFEST_DIR").unwrap_or_default());
    }
}
