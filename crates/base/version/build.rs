//! Sets the build's version string: the package version, plus the commit if it is known.
//!
//! Release builds read the commit from the enclosing repository without running `git`. Other builds skip this, because
//! every commit would trigger a recompile. No timestamp is embedded, so builds are reproducible.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// Environment variable that supplies the commit when a release is built without a repository.
const COMMIT: &str = "CONCLAVE_COMMIT";
/// Length of the abbreviated commit hash.
const SHORT_COMMIT_LEN: usize = 12;

fn main() {
    println!("cargo::rerun-if-env-changed={COMMIT}");
    println!("cargo::rerun-if-changed=build.rs");
    let variable = |name: &str| env::var(name).unwrap_or_default();
    let sources = PathBuf::from(variable("CARGO_MANIFEST_DIR"));
    let given = Some(variable(COMMIT)).filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| cargo_checkout_commit(&sources)).or_else(|| {
        let is_release = variable("PROFILE") == "release";
        is_release.then(|| head_commit(&sources)).flatten()
    });
    let version = variable("CARGO_PKG_VERSION");
    match commit.map(|commit| commit.chars().take(SHORT_COMMIT_LEN).collect::<String>()) {
        Some(commit) => {
            assert!(commit.chars().all(|c| c.is_ascii_alphanumeric()), "{COMMIT} must contain only letters and digits");
            println!("cargo::rustc-env=CONCLAVE_VERSION={version}+{commit}");
        }
        None => println!("cargo::rustc-env=CONCLAVE_VERSION={version}"),
    }
}

/// Returns the commit that `cargo install --git` is building, from the path `git/checkouts/REPOSITORY/COMMIT`.
fn cargo_checkout_commit(sources: &Path) -> Option<String> {
    let parts: Vec<&str> = sources.iter().filter_map(|part| part.to_str()).collect();
    let path = parts.windows(4).find(|parts| parts[..2] == ["git", "checkouts"])?;
    Some(path[3].to_owned()).filter(|commit| is_commit(commit))
}

/// Returns the `HEAD` commit of the repository that contains `sources`.
fn head_commit(sources: &Path) -> Option<String> {
    let entry = sources.ancestors().map(|dir| dir.join(".git")).find(|entry| entry.exists())?;
    // In a linked worktree, `.git` is a file that points to the worktree's Git directory, which in turn points to the
    // common Git directory.
    let dir = match fs::read_to_string(&entry) {
        Ok(text) => entry.parent()?.join(text.strip_prefix("gitdir:")?.trim()),
        Err(_) => entry,
    };
    let common = fs::read_to_string(dir.join("commondir")).map_or(dir.clone(), |path| dir.join(path.trim()));

    let head = read_tracked(&dir.join("HEAD"))?;
    let Some(name) = head.strip_prefix("ref:").map(str::trim) else { return Some(head).filter(|head| is_commit(head)) };
    let loose = read_tracked(&common.join(name));
    let commit = loose.or_else(|| {
        // The next commit creates a loose ref and leaves `packed-refs` unchanged.
        println!("cargo::rerun-if-changed={}", common.join("refs/heads").display());
        let packed = read_tracked(&common.join("packed-refs"))?;
        packed.lines().find_map(|line| Some(line.strip_suffix(name)?.trim().to_owned()))
    });
    commit.filter(|commit| is_commit(commit))
}

/// Reads a file and makes Cargo rerun this script when it changes.
fn read_tracked(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    println!("cargo::rerun-if-changed={}", path.display());
    Some(text.trim().to_owned())
}

fn is_commit(text: &str) -> bool {
    text.len() >= 7 && text.chars().all(|c| c.is_ascii_hexdigit())
}
