//! Builds a binary that runs on older distributions, by linking it against glibc 2.28 instead of the host's.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::release::{DATE_VARIABLE, RUST_TARGET, Release};
use crate::provision;
use crate::step::{Step, cargo_home, root, target};

/// The oldest supported glibc, which RHEL 8 ships.
pub(super) const GLIBC: &str = "2.28";

/// Fails unless `rustc` is the version that CI and releases use.
pub(super) fn ensure_pinned_compiler() -> Result<()> {
    let toolchain = fs::read_to_string(root().join(".ci/toolchain")).context("cannot read .ci/toolchain")?;
    let pinned = toolchain.trim();
    let compiler = Step::new("compiler", "rustc").args(["--version"]).output()?;
    ensure!(
        compiler.split(' ').nth(1) == Some(pinned),
        "only Rust {pinned} reproduces a release, but this is {compiler}; use `cargo +{pinned} xtask`"
    );
    Ok(())
}

/// Builds the binary in `dir`, with additional compiler flags, and returns its path.
pub(super) fn build(dir: &Path, rustflags: &[String]) -> Result<PathBuf> {
    portable_build(dir, rustflags)?.args(["--profile", "dist"]).run()?;
    let binary = dir.join(RUST_TARGET).join("dist/conclave");
    Requirements::of(&binary)?.ensure_portable()?;
    Ok(binary)
}

/// Returns a reproducible build for this machine's architecture and [`GLIBC`]. The caller selects the profile.
pub(super) fn portable_build(dir: &Path, rustflags: &[String]) -> Result<Step> {
    let compiler = provision::portable_compiler(&target()?, GLIBC)?;
    // Debuggers find the symbols by this ID, which is a hash of the contents.
    let rustflags = [rustflags, &["-Clink-arg=-Wl,--build-id".to_owned()]].concat();
    Ok(reproducible_build(Step::cargo("build"), RUST_TARGET, dir, &rustflags)?
        .args(["--config", &format!("target.{RUST_TARGET}.linker={}", toml::Value::from(&*compiler.to_string_lossy()))])
        .env("CC", &compiler))
}

/// Makes `cargo` build the binary for `platform` in `dir`, with a result that depends neither on the time nor on this
/// machine's paths.
pub(super) fn reproducible_build(cargo: Step, platform: &str, dir: &Path, rustflags: &[String]) -> Result<Step> {
    // The last matching prefix applies.
    let prefixes =
        [(root(), "/conclave"), (cargo_home()?, "/cargo"), (target()?, "/target"), (dir.to_owned(), "/build")];
    let remap = |flag: &str| prefixes.each_ref().map(|(from, to)| format!("{flag}={}={to}", from.display()));
    let rustflags = [&remap("--remap-path-prefix"), rustflags].concat();
    // Cargo appends to the list that `.cargo/config.toml` has for the platform, whereas the variables would replace it.
    let list = if platform == RUST_TARGET { "build".to_owned() } else { format!("target.{platform}") };
    Ok(cargo
        .args(["build", "--locked", "--package", "conclave", "--bin", "conclave", "--target", platform, "--target-dir"])
        .args([dir])
        .args(["--config", &format!("{list}.rustflags={}", toml::Value::from(rustflags))])
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .env("CFLAGS", remap("-ffile-prefix-map").join(" "))
        // mimalloc embeds `__DATE__` and `__TIME__`, and Windows programs contain the time at which they were linked.
        // The commit's date would not do, because Cargo reuses the output when this variable changes.
        .env(DATE_VARIABLE, "0")
        // The MongoDB driver's macros generate identifiers from this seed, which is otherwise random.
        .env("CONST_RANDOM_SEED", "conclave"))
}

/// Copies a binary into the release, with its debug symbols in a separate file where backtraces can find them.
pub(super) fn strip(binary: &Path, release: &Release) -> Result<()> {
    let symbols = release.out.join("conclave.debug");
    Step::new("symbols", "objcopy")
        .args(["--only-keep-debug"])
        .args(release.compress.then_some("--compress-debug-sections=zlib"))
        .args([binary, &symbols])
        .run()?;
    let link = format!("--add-gnu-debuglink={}", symbols.display());
    Step::new("program", "objcopy").args(["--strip-all", &link]).args([binary, &release.program()]).run()
}

/// What a binary needs from the dynamic loader.
#[derive(Debug)]
pub(super) struct Requirements {
    /// The newest glibc symbol version.
    pub(super) glibc: String,
    has_search_path: bool,
}

impl Requirements {
    pub(super) fn of(binary: &Path) -> Result<Self> {
        let headers = Step::new("glibc", "objdump").args(["--private-headers"]).args([binary]).output();
        headers.and_then(|headers| Self::parse(&headers)).with_context(|| format!("cannot use {}", binary.display()))
    }

    /// Parses the output of `objdump --private-headers`.
    fn parse(headers: &str) -> Result<Self> {
        let mut newest = None;
        for version in headers.split_whitespace().filter_map(|word| word.strip_prefix("GLIBC_")) {
            newest = newest.max(Some((numbers(version)?, version)));
        }
        let (_, glibc) = newest.context("the binary references no glibc version")?;
        let has_search_path = headers.split_whitespace().any(|word| word == "RPATH" || word == "RUNPATH");
        Ok(Self { glibc: glibc.to_owned(), has_search_path })
    }

    pub(super) fn ensure_portable(&self) -> Result<()> {
        ensure!(numbers(&self.glibc)? <= numbers(GLIBC)?, "the binary requires glibc {}, not {GLIBC}", self.glibc);
        // Whoever can create that directory on a user's machine could inject a library.
        ensure!(!self.has_search_path, "the binary has a library search path (RPATH) from the build machine");
        Ok(())
    }
}

fn numbers(version: &str) -> Result<Vec<u32>> {
    let numbers = version.split('.').map(str::parse).collect::<Result<_, _>>();
    numbers.with_context(|| format!("GLIBC_{version} is not a valid glibc version"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glibc_versions_compare_numerically() {
        let headers = "required from libm.so.6:\n 0x06969189 0x00 11 GLIBC_2.29\nrequired from libc.so.6:\n \
                       0x09691a75 0x00 03 GLIBC_2.2.5\n 0x069691b4 0x00 02 GLIBC_2.34\n 0x0d696919 0x00 17 GLIBC_2.9\n";
        assert_eq!(Requirements::parse(headers).unwrap().glibc, "2.34");
        assert!(Requirements::parse("0x0 0x00 02 GLIBC_ABI_DT_RELR").is_err());
        assert!(Requirements::parse("not a dynamic executable").is_err());
    }

    #[test]
    fn portable_binary_has_old_glibc_and_no_search_path() {
        let is_portable = |headers| Requirements::parse(headers).unwrap().ensure_portable().is_ok();
        assert!(is_portable("GLIBC_2.9 GLIBC_2.28"));
        assert!(!is_portable("GLIBC_2.29"));
        assert!(!is_portable("RPATH /home/builder/lib\nGLIBC_2.28"));
    }
}
