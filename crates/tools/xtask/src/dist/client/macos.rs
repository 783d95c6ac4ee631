//! Links for macOS without Apple's SDK, whose license restricts it to Apple's hardware.
//!
//! Zig compiles the C code, with the headers that Apple publishes under the APSL. The program is linked against empty
//! stubs that only name the system's libraries, so macOS looks its imports up when it starts. Zig also has the SDK's
//! list of the symbols in libSystem. That file states no license, so it is only used to check the imports.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::provision::{self, Source};
use crate::step::{Step, target};

pub(super) const ZIG: Source = Source::Conda { packages: &["zig=0.15.2"], path: "" };
pub(super) const LINKER_FLAGS: [&str; 3] =
    ["-Clinker=rust-lld", "-Clinker-flavor=ld64.lld", "-Clink-args=-undefined dynamic_lookup"];

const LIBSYSTEM: &str = "/usr/lib/libSystem.B.dylib";
/// The libraries that Rust's crates ask for, all of whose symbols that the client uses are in libSystem.
const LIBRARIES: [&str; 4] = ["System", "c", "m", "iconv"];
/// The frameworks that provide the system's trusted CAs, with the prefix of their symbols.
const FRAMEWORKS: [(&str, &str); 2] = [("CoreFoundation", "CF"), ("Security", "Sec")];

/// Passes a C compiler's arguments to Zig, except for those that select Apple's platform and SDK.
const COMPILER: &str = r#"#!/bin/sh
skip=
for argument do
    shift
    case $skip$argument in
    -arch | -isysroot) skip=next ;;
    next* | --target=* | -mmacosx-version-min=*) skip= ;;
    *) set -- "$@" "$argument" ;;
    esac
done
exec "$ZIG" cc -target aarch64-macos.11.0 -fno-sanitize=undefined "$@"
"#;

/// Writes a compiler script and the stubs into `dir`, and makes `cargo` use them.
pub(super) fn with_sdk(cargo: Step, dir: &Path) -> Result<Step> {
    let sdk = dir.join("macos-sdk");
    for name in LIBRARIES {
        write_stub(&sdk.join(format!("usr/lib/lib{name}.tbd")), LIBSYSTEM)?;
    }
    for (name, _) in FRAMEWORKS {
        let framework = format!("System/Library/Frameworks/{name}.framework");
        write_stub(&sdk.join(format!("{framework}/{name}.tbd")), &format!("/{framework}/Versions/A/{name}"))?;
    }
    let compiler = sdk.join("cc");
    fs::write(&compiler, COMPILER)?;
    fs::set_permissions(&compiler, Permissions::from_mode(0o755))?;
    Ok(cargo
        .env("CC_aarch64_apple_darwin", compiler)
        .env("AR_aarch64_apple_darwin", provision::llvm_tool("llvm-ar")?)
        .env("ZIG", ZIG.install(&target()?)?.join("bin/zig"))
        .env("ZIG_GLOBAL_CACHE_DIR", dir.join("zig-cache"))
        .env("ZIG_LOCAL_CACHE_DIR", dir.join("zig-cache"))
        .env("SDKROOT", sdk))
}

/// Fails if `program` imports a symbol that libSystem lacks and that is not named like a framework's.
pub(super) fn check_imports(program: &Path) -> Result<()> {
    let exports = fs::read_to_string(ZIG.install(&target()?)?.join("lib/zig/libc/darwin/libSystem.tbd"))?;
    let nm = Step::new("macOS imports", provision::llvm_tool("llvm-nm")?);
    let imports = nm.args(["--undefined-only", "--just-symbol-name"]).args([program]).output()?;
    let missing = missing_imports(&imports, &exports);
    ensure!(missing.is_empty(), "macOS does not provide {}", missing.join(", "));
    Ok(())
}

fn missing_imports<'a>(imports: &'a str, exports: &str) -> Vec<&'a str> {
    let exports: BTreeSet<&str> = exports.split([' ', ',', '\'', '\n']).collect();
    let mut missing: Vec<&str> = imports.lines().collect();
    missing.retain(|symbol| !exports.contains(symbol) && !is_in_framework(symbol));
    missing
}

/// The names of constants start with `k`.
fn is_in_framework(symbol: &str) -> bool {
    let name = symbol.trim_start_matches(['_', 'k']);
    FRAMEWORKS.iter().any(|(_, prefix)| name.starts_with(prefix))
}

fn write_stub(path: &Path, library: &str) -> Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let stub = format!("--- !tapi-tbd\ntbd-version: 4\ntargets: [ arm64-macos ]\ninstall-name: '{library}'\n...\n");
    Ok(fs::write(path, stub)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linux_only_import_is_reported() {
        let exports = "symbols: [ _open, '_realpath$DARWIN_EXTSN', \n _epoll ]";
        let imports = "_open\n_realpath$DARWIN_EXTSN\n_epoll_wait\n_kCFAllocatorDefault\n_SecCertificateCopyData";
        assert_eq!(missing_imports(imports, exports), ["_epoll_wait"]);
    }
}
