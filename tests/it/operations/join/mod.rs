//! `conclave init`, join tokens, `conclave join` and `conclave cluster replace-node`.

mod audit_trail;
mod crashes;
mod dead_share;
mod lifecycle;
mod load;
mod production;
mod providers;
mod replacement;
mod setup;
pub(crate) mod tokens;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use testkit::Program;

use crate::support::joined_cluster::Machine;

/// Asserts that a command exits with status 1 and that its error contains `expected`.
#[track_caller]
fn assert_refused(command: &Program, expected: &str) {
    let finished = command.run().unwrap();
    assert!(finished.code == Some(1) && finished.stderr.contains(expected), "expected {expected:?}: {finished:?}");
}

/// Like [`assert_refused`], and also asserts that the machine's directories are unchanged.
#[track_caller]
fn assert_refused_without_changes(machine: &Machine, command: &Program, expected: &str) {
    let snapshot = || [machine.dir(), machine.data_dir()].map(|dir| (dir.exists(), contents(&dir)));
    let before = snapshot();
    assert_refused(command, expected);
    assert!(snapshot() == before, "`{command}` changed the directories");
}

/// Reads every file below `dir`.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path()) {
        match path.is_dir() {
            true => files.append(&mut contents(&path)),
            false => _ = files.insert(path.clone(), fs::read(path).unwrap()),
        }
    }
    files
}

/// Returns the `aside-*` directories in `dir`.
fn asides(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("aside-")).collect()
}
