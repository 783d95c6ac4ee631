//! Compiles the fault library, which the crate embeds. Where that is impossible, the embedded file is empty, and the
//! faults that need it are reported as unavailable.

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

const SOURCE: &str = "src/machine/preload.c";
/// Fortified headers define some of the functions that the library replaces. Stripping removes build paths.
const FLAGS: &[&str] = &["-std=gnu11", "-O2", "-Wall", "-Wextra", "-U_FORTIFY_SOURCE", "-shared", "-fPIC", "-s"];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={SOURCE}");
    let library = Path::new(&variable("OUT_DIR")).join("preload.so");
    if let Err(error) = compile(&library) {
        println!("cargo::warning=this build cannot inject power, disk or clock faults: {error}");
        fs::write(library, b"")?;
    }
    Ok(())
}

fn compile(library: &Path) -> io::Result<()> {
    let target = ["OS", "ENV", "POINTER_WIDTH"].map(|name| variable(&format!("CARGO_CFG_TARGET_{name}")));
    if target != ["linux", "gnu", "64"] || variable("CARGO_CFG_TARGET_FEATURE").contains("crt-static") {
        return Err(io::Error::other("they need 64-bit Linux and a dynamically linked glibc"));
    }
    let compiler = compiler();
    let mut words = compiler.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or("cc"));
    let status = command.args(words).args(FLAGS).arg("-o").arg(library).args([SOURCE, "-pthread", "-ldl"]).status()?;
    if status.success() { Ok(()) } else { Err(io::Error::other(format!("cannot compile {SOURCE} ({status})"))) }
}

/// Returns the compiler that is configured for the C dependencies, so that the library needs no newer glibc than they do.
fn compiler() -> String {
    let names = [format!("CC_{}", variable("TARGET").replace('-', "_")), "TARGET_CC".to_owned(), "CC".to_owned()];
    for name in &names {
        println!("cargo::rerun-if-env-changed={name}");
    }
    names.iter().find_map(|name| env::var(name).ok()).unwrap_or_default()
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}
