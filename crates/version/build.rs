//! Names the build: the version of the package, and the commit where one is known.
//!
//! The commit of a release build is read from the repository that the sources lie in, without `git`. Other builds do
//! not look there, or each commit would have the program compiled again. The time is never asked, so equal commits make
//! equal programs.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// The variable with the commit, set by the build of a release from sources alone.
const COMMIT: &str = "CONCLAVE_COMMIT";
/// Characters of a commit that are shown.
const SHOWN: usize = 12;

fn main() {
    println!("cargo::rerun-if-env-changed={COMMIT}");
    println!("cargo::rerun-if-changed=build.rs");
    let variable = |name: &str| env::var(name).unwrap_or_default();
    let sources = PathBuf::from(variable("CARGO_MANIFEST_DIR"));
    let given = Some(variable(COMMIT)).filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| fetched(&sources)).or_else(|| {
        let is_release = variable("PROFILE") == "release";
        is_release.then(|| checked_out(&sources)).flatten()
    });
    let version = variable("CARGO_PKG_VERSION");
    match commit.map(|commit| commit.chars().take(SHOWN).collect::<String>()) {
        Some(commit) => {
            assert!(commit.chars().all(|c| c.is_ascii_alphanumeric()), "{COMMIT}: letters and digits");
            println!("cargo::rustc-env=CONCLAVE_VERSION={version}+{commit}");
        }
        None => println!("cargo::rustc-env=CONCLAVE_VERSION={version}"),
    }
}

/// The commit that `cargo install --git` builds: it has a directory of that name, `git/checkouts/REPOSITORY/COMMIT`.
fn fetched(sources: &Path) -> Option<String> {
    let parts: Vec<&str> = sources.iter().filter_map(|part| part.to_str()).collect();
    let place = parts.windows(4).find(|parts| parts[..2] == ["git", "checkouts"])?;
    Some(place[3].to_owned()).filter(|commit| is_commit(commit))
}

/// The commit that the repository of the sources has checked out.
fn checked_out(sources: &Path) -> Option<String> {
    let entry = sources.ancestors().map(|folder| folder.join(".git")).find(|entry| entry.exists())?;
    // A second work tree has a file here, which names a folder of its own and by that the common one.
    let folder = match fs::read_to_string(&entry) {
        Ok(text) => entry.parent()?.join(text.strip_prefix("gitdir:")?.trim()),
        Err(_) => entry,
    };
    let common = fs::read_to_string(folder.join("commondir")).map_or(folder.clone(), |path| folder.join(path.trim()));

    let head = watched(&folder.join("HEAD"))?;
    let Some(name) = head.strip_prefix("ref:").map(str::trim) else { return Some(head).filter(|head| is_commit(head)) };
    let loose = watched(&common.join(name));
    let commit = loose.or_else(|| {
        // The next commit makes a loose file and leaves the packed one as it is.
        println!("cargo::rerun-if-changed={}", common.join("refs/heads").display());
        let packed = watched(&common.join("packed-refs"))?;
        packed.lines().find_map(|line| Some(line.strip_suffix(name)?.trim().to_owned()))
    });
    commit.filter(|commit| is_commit(commit))
}

/// The text of a file whose change calls for another build.
fn watched(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    println!("cargo::rerun-if-changed={}", path.display());
    Some(text.trim().to_owned())
}

fn is_commit(text: &str) -> bool {
    text.len() >= 7 && text.chars().all(|c| c.is_ascii_hexdigit())
}
