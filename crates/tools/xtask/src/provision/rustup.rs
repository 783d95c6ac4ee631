//! Installs components of the Rust toolchain with rustup.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::step::Step;

/// Returns the path of one of the compiler's own LLVM tools, installing them if necessary.
///
/// The tools of an older LLVM cannot read the compiler's profiles.
pub(crate) fn llvm_tool(name: &str) -> Result<PathBuf> {
    let libraries = Step::new("compiler", "rustc").args(["--print", "target-libdir"]).output()?;
    let tool = Path::new(&libraries).with_file_name("bin").join(name);
    if !tool.is_file() {
        Step::new("LLVM tools", "rustup").args(["component", "add", "llvm-tools"]).run()?;
    }
    Ok(tool)
}
