//! Decides which expensive tests CI runs, from the files that have changed.
//!
//! A change runs every subject unless [`LOCAL`] exempts it, so a path that nobody has classified costs only time.

use std::path::{Path, PathBuf};

use super::catalog::Test;
use super::needs::Need;

/// The source that some expensive tests with a browser, a database or a third-party tool are about.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Subject {
    /// The name that tests declare, as in `on-change=console`.
    pub(super) name: &'static str,
    /// The files and directories within [`LOCAL`] that affect it.
    paths: &'static [&'static str],
}

/// The paths in which a change affects only the subjects that list it. Otherwise, the tests that always run cover them.
const LOCAL: &[&str] = &[
    "README.md",
    "crates/README.md",
    "crates/commands",
    "crates/features",
    "crates/node",
    "crates/replication",
    "deploy/docs",
    "deploy/helm",
    "deploy/observability",
    "tests/README.md",
];

pub(super) const SUBJECTS: &[Subject] = &[
    Subject {
        name: "console",
        paths: &[
            "crates/features/secret-copy",
            "crates/node/console",
            "crates/node/service/src/sign_in",
            "crates/replication/state/src/iam",
        ],
    },
    Subject { name: "chaos-report", paths: &["crates/commands/chaos"] },
    Subject {
        name: "rotation",
        paths: &[
            "crates/features/rotation",
            "crates/features/rotators",
            "crates/node/service/src/rotation",
            "crates/replication/state/src/rotation",
        ],
    },
    Subject { name: "ansible", paths: &["crates/node/api", "crates/node/aws"] },
    Subject { name: "terraform", paths: &["crates/node/api", "crates/node/aws"] },
    Subject {
        name: "kms",
        paths: &[
            "crates/node/api",
            "crates/node/aws",
            "crates/node/service/src/kms",
            "crates/replication/state/src/kms",
            "deploy/docs/guides/keys.md",
        ],
    },
    Subject { name: "import", paths: &["crates/commands/import"] },
    Subject {
        name: "chart",
        paths: &["crates/commands/cli-admin/src/provision", "deploy/helm", "deploy/observability"],
    },
    Subject { name: "backup-store", paths: &["crates/features/backup-store", "deploy/docs/operations/backups.md"] },
    Subject { name: "observability", paths: &["deploy/docs/reference/generated/metrics.md", "deploy/observability"] },
    Subject { name: "packages", paths: &["crates/commands/manual", "deploy"] },
];

/// Returns whether CI runs `test` after `changed_files` have changed. A test's own file is part of its subject.
pub(super) fn runs_in_ci(test: &Test, changed_files: &[PathBuf]) -> bool {
    let subjects: Vec<&Subject> = test.needs.iter().filter_map(Need::subject).collect();
    let is_affected_by = |file: &PathBuf| {
        *file == test.file || affects_every_subject(file) || subjects.iter().any(|it| is_within(file, it.paths))
    };
    !test.has(Need::ReleaseCheck) && (subjects.is_empty() || changed_files.iter().any(is_affected_by))
}

/// Cargo unifies features across the workspace, so any manifest can change the dependencies of any crate.
fn affects_every_subject(file: &Path) -> bool {
    file.ends_with("Cargo.toml") || !is_within(file, LOCAL)
}

fn is_within(file: &Path, paths: &[&str]) -> bool {
    paths.iter().any(|path| file.starts_with(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::root;
    use crate::test::needs;

    fn runs_after(needs: &str, changed_file: &str) -> bool {
        let needs = needs::parse(needs).unwrap();
        let test = Test {
            package: "server".into(),
            name: "example".into(),
            file: "crates/node/server/tests/it/example.rs".into(),
            needs,
        };
        runs_in_ci(&test, &[changed_file.into()])
    }

    #[test]
    fn every_path_exists() {
        for path in SUBJECTS.iter().flat_map(|subject| subject.paths).chain(LOCAL) {
            assert!(root().join(path).exists(), "{path} does not exist");
        }
    }

    #[test]
    fn ci_always_runs_a_test_without_a_subject() {
        assert!(runs_after("vault", "README.md"));
    }

    #[test]
    fn ci_never_runs_a_release_check() {
        assert!(!runs_after("vault, release-check", "Cargo.toml"));
    }

    #[test]
    fn ci_runs_a_test_when_its_subject_or_its_file_changes() {
        let needs = "vault, on-change=import";
        assert!(runs_after(needs, "crates/commands/import/src/lib.rs"));
        assert!(runs_after(needs, "crates/node/server/tests/it/example.rs"));
        assert!(!runs_after(needs, "crates/commands/importer/src/lib.rs"));
        assert!(!runs_after(needs, "README.md"));
    }

    #[test]
    fn shared_or_unknown_file_runs_every_subject() {
        for file in [
            "Cargo.toml",
            "Cargo.lock",
            "crates/node/grpc/Cargo.toml",
            ".cargo/config.toml",
            "proto/conclave/secrets/v1/secrets.proto",
            "crates/base/net/src/lib.rs",
            "crates/tools/testkit/src/lib.rs",
            "crates/tools/xtask/src/provision/sources.rs",
            "tests/clients/python/requirements.txt",
            "tests/it/support/mod.rs",
            "crates/new-group/new-crate/src/lib.rs",
        ] {
            for subject in SUBJECTS {
                assert!(runs_after(&format!("vault, on-change={}", subject.name), file), "{file}: {}", subject.name);
            }
        }
    }
}
