//! Decides which expensive tests CI runs, from the files that have changed.

use std::path::PathBuf;

use super::catalog::Test;
use super::needs::Need;

/// The source that some expensive tests with a browser, a database or a third-party tool are about.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Subject {
    /// The name that tests declare, as in `on-change=console`.
    pub(super) name: &'static str,
    /// Files and directories, relative to the workspace root.
    paths: &'static [&'static str],
}

pub(super) const SUBJECTS: &[Subject] = &[
    Subject {
        name: "console",
        paths: &[
            "crates/node/console",
            "crates/node/service/src/sign_in",
            "tests/clients/javascript",
            "tests/it/clients/console",
        ],
    },
    Subject { name: "chaos-report", paths: &["crates/commands/chaos/src/report"] },
    Subject { name: "rotation", paths: &["crates/features/rotators", "crates/node/service/src/rotation"] },
    Subject { name: "ansible", paths: &["crates/node/aws", "tests/clients/ansible"] },
    Subject { name: "terraform", paths: &["crates/node/aws", "tests/clients/terraform"] },
    Subject { name: "kms", paths: &["crates/node/service/src/kms"] },
    Subject { name: "import", paths: &["crates/commands/import"] },
    Subject { name: "chart", paths: &["crates/commands/cli-admin/src/provision", "deploy/helm"] },
    Subject { name: "backup-store", paths: &["crates/features/backup-store"] },
    Subject { name: "observability", paths: &["deploy/observability"] },
    Subject {
        name: "packages",
        paths: &["crates/tools/xtask/src/dist", "deploy/conclave.service", "deploy/deb", "deploy/rpm", "proto/clients"],
    },
];

/// Returns whether CI runs `test` after `changed_files` have changed. A test's own file is part of its subject.
pub(super) fn runs_in_ci(test: &Test, changed_files: &[PathBuf]) -> bool {
    let mut subjects = test.needs.iter().filter_map(Need::subject).peekable();
    let is_unconditional = subjects.peek().is_none();
    let mut paths = subjects.flat_map(|subject| subject.paths);
    is_unconditional
        || changed_files.contains(&test.file)
        || paths.any(|path| changed_files.iter().any(|file| file.starts_with(path)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::root;
    use crate::test::needs;

    fn runs_after(needs: &str, changed_file: &str) -> bool {
        let needs = needs::parse(needs).unwrap();
        let test = Test { package: "tests".into(), name: "example".into(), file: "tests/it/example.rs".into(), needs };
        runs_in_ci(&test, &[changed_file.into()])
    }

    #[test]
    fn every_path_exists() {
        for path in SUBJECTS.iter().flat_map(|subject| subject.paths) {
            assert!(root().join(path).exists(), "{path} does not exist");
        }
    }

    #[test]
    fn ci_always_runs_a_test_without_a_subject() {
        assert!(runs_after("vault", "README.md"));
    }

    #[test]
    fn ci_runs_a_test_when_its_subject_or_its_file_changes() {
        let needs = "vault, on-change=import";
        assert!(runs_after(needs, "crates/commands/import/src/lib.rs"));
        assert!(runs_after(needs, "tests/it/example.rs"));
        assert!(!runs_after(needs, "crates/commands/importer/src/lib.rs"));
        assert!(!runs_after(needs, "README.md"));
    }
}
