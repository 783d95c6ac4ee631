//! Restricts the path of a file sink that was set through the API.
//!
//! An API caller need not have access to the nodes' machines, and must not be able to damage their files. The sink
//! therefore writes only to files that are named like a log and contain nothing but audit records.

use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, bail, ensure};

use super::inspection::inspect;

const EXTENSIONS: [&str; 4] = ["json", "jsonl", "ndjson", "log"];
/// Allowed despite the other rules, because containers log there.
const STDOUT: &str = "/dev/stdout";
/// How every line of an audit file begins.
pub(super) const RECORD_START: &[u8] = br#"{"eventVersion":"#;
/// The number of bytes of an existing file that are inspected.
const INSPECTED_BYTES: u64 = 64;

/// The rules for one node.
#[derive(Clone, Debug)]
pub(crate) struct Confinement {
    protected: Vec<PathBuf>,
}

impl Confinement {
    /// Creates rules that also exclude the node's data directory and the directory of its configuration file.
    pub(crate) fn new(data_dir: &Path, config_file: &Path) -> Self {
        let config_file = std::path::absolute(config_file).unwrap_or_else(|_| config_file.to_owned());
        // Protecting the root directory would leave no valid path.
        let config_dir = config_file.parent().filter(|dir| dir.parent().is_some());
        Self { protected: config_dir.into_iter().chain([data_dir]).map(resolve).collect() }
    }

    /// Like [`Self::check`], but within a time limit.
    pub(crate) fn validate(&self, path: &Path) -> anyhow::Result<()> {
        let rules = self.clone();
        let owned = path.to_owned();
        inspect(path, move || rules.check(&owned))
    }

    /// Checks that the sink may write to `path`. The file and its directory need not exist.
    pub(super) fn check(&self, path: &Path) -> anyhow::Result<()> {
        if path == Path::new(STDOUT) {
            return Ok(());
        }
        let shown = path.display();
        let is_plain = path.is_absolute() && !path.components().any(|part| part == Component::ParentDir);
        ensure!(is_plain, "path {shown} must be absolute and must not contain `..`");
        let is_log = path.extension().is_some_and(|found| EXTENSIONS.iter().any(|allowed| found == *allowed));
        ensure!(is_log, "path {shown} must end in .json, .jsonl, .ndjson or .log");
        let resolved = resolve(path);
        ensure!(
            !self.protected.iter().any(|dir| resolved.starts_with(dir)),
            "path {shown} is in the node's data or configuration directory: choose a file outside them"
        );
        match fs::symlink_metadata(path) {
            Ok(metadata) if metadata.is_file() => ensure_audit_file(path),
            Ok(_) => bail!("path {shown} is not a regular file"),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error).with_context(|| format!("cannot inspect {shown}")),
        }
    }
}

/// Resolves the symbolic links in the part of `path` that exists.
fn resolve(path: &Path) -> PathBuf {
    let resolved = path.ancestors().find_map(|dir| Some(dir.canonicalize().ok()?.join(path.strip_prefix(dir).ok()?)));
    resolved.unwrap_or_else(|| path.to_owned())
}

fn ensure_audit_file(path: &Path) -> anyhow::Result<()> {
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(INSPECTED_BYTES).read_to_end(&mut start));
    read.with_context(|| format!("cannot inspect {}", path.display()))?;
    // A crash may have cut off the first record.
    let first_line = start.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    let is_record = first_line.starts_with(RECORD_START) || RECORD_START.starts_with(first_line) && first_line != b"{";
    ensure!(
        is_record,
        "path {} exists and is not an audit file: choose another path, or move the file \
        away",
        path.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_audit_files_outside_node_directories_are_allowed() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for name in ["data", "etc"] {
            fs::create_dir(at(name)).unwrap();
        }
        fs::write(at("other.json"), "{\n  \"a\": 1\n}").unwrap();
        fs::write(at("used.json"), "{\"eventVersion\":\"1.11\"}\n").unwrap();
        fs::write(at("empty.log"), "").unwrap();
        symlink(at("data"), at("alias")).unwrap();
        symlink(at("nowhere"), at("link.json")).unwrap();
        let confinement = Confinement::new(&at("data"), &at("etc/conclave.toml"));
        for allowed in ["new.json", "used.json", "empty.log", "missing/audit.json"] {
            confinement.check(&at(allowed)).unwrap();
        }
        for (refused, reason) in [
            ("data/peers.json", "data or configuration directory"),
            ("alias/log/1.log", "data or configuration directory"),
            ("etc/audit.json", "data or configuration directory"),
            ("missing/../data/a.json", "`..`"),
            ("root.keyfile", "must end in"),
            ("other.json", "not an audit file"),
            ("link.json", "not a regular file"),
        ] {
            let error = confinement.check(&at(refused)).unwrap_err().to_string();
            assert!(error.contains(reason), "{refused}: {error}");
        }
        assert!(confinement.check(Path::new("relative.json")).is_err());
    }
}
