//! Assigns each ignored test to a tier, by what it costs. In-process tests belong to every tier.

use std::path::PathBuf;

use super::catalog::Test;
use super::tools::TOOLS;

/// The first tier that runs a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tier {
    /// `cargo xtask test`.
    Default,
    /// `cargo xtask test --cluster`.
    Cluster,
    /// `cargo xtask test --all`, and every CI run.
    Tools,
    /// `cargo xtask test --all`, `cargo xtask release-check tools`, and the CI runs in which its subject has changed.
    OnChange(&'static Subject),
}

/// Expensive tests with a browser, a database or a third-party tool, and the source that they are about.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Subject {
    /// Patterns for [`Test::matches`].
    tests: &'static [&'static str],
    /// Files and directories, relative to the workspace root.
    paths: &'static [&'static str],
}

/// The cluster tests of the default tier. They need no tool and no example program, and share one process.
const DEFAULT: &[&str] = &[
    // Durable writes.
    "faults::durability::acked_writes_survive_leader_and_cluster_crashes",
    "faults::partition::partitioned_leader_serves_nothing_and_is_replaced",
    // Linearizable reads.
    "consistency::relaxed_reads::relaxed_reads_are_opt_in",
    "faults::partition::resumed_leader_serves_nothing_stale",
    // Immediate revocation.
    "aws::kms::disabling_a_key_takes_effect_everywhere_immediately",
    "security::permission_revocation::revocation_takes_effect_immediately",
    // Encryption at rest.
    "encryption::plaintext_leaks::no_plaintext_on_disk_or_in_logs",
    "encryption::seal::sealed_cluster_serves_nothing_until_unsealed",
    // Audited access.
    "audit::completeness::every_request_outcome_is_recorded",
    "audit::completeness::two_machine_records_survive_node_crash",
    // AWS's behavior.
    "aws::secrets::both_apis_match_aws_behavior",
    "aws::sigv4::bad_signatures_get_aws_error_codes",
    "aws::traces::recorded_traces_replay_on_both_apis",
    // The command line and the client library.
    "clients::cli_contract::commands_use_documented_exit_codes",
    "clients::cli_contract::dev_keeps_its_contract",
    "clients::failover::client_fails_over_transparently",
    "clients::run::run_becomes_the_program_or_starts_nothing",
    // Tenants, joins and restores.
    "operations::join::setup::init_and_two_joins_give_three_voters",
    "operations::restore::clone_and_recover_leave_the_cluster_intact",
    "security::account_isolation::accounts_are_isolated_except_by_policy",
];

/// The packages whose in-process tests pin the documents, the help and the messages of the commands.
pub(super) const CONTRACT_PACKAGES: [&str; 6] = ["cli", "cli-admin", "conclave", "manual", "tests", "xtask"];

/// The cluster tests that pin documents, messages and exit codes.
pub(super) const CONTRACTS: &[&str] = &[
    "clients::cli_contract::",
    "clients::cli_usability::",
    "docs::",
    "operations::monitoring_reference::",
    "operations::operator_errors::",
    "operations::prometheus::prometheus_queries_",
    "security::terminal_output::",
];

/// The tests that need a tool and that CI always runs. This list overrides [`SUBJECTS`].
const ALWAYS: &[&str] = &[
    // Guarantees, and compatibility with AWS's SDKs and with earlier releases.
    "audit::",
    "aws::",
    "clients::agent::",
    "clients::certificate_authorities::",
    "clients::console::versions_",
    "clients::dotenv::",
    "clients::edit::",
    "clients::expiry::",
    "clients::go_library::",
    "clients::interop::",
    "clients::libraries::",
    "encryption::",
    "faults::disk_full::",
    "faults::fsync::",
    "key-service/",
    "operations::certificates::",
    "operations::cluster_health::",
    "operations::drill::",
    "operations::health",
    "operations::outbound::",
    "operations::released_data::",
    "operations::repairs::",
    "operations::restore::",
    "operations::server_ca::",
    "operations::startup_checks::",
    "operations::takeover::",
    "rotation::rotators::python_",
    "rotators/paused_leader::postgres_",
    "rotators/transport_security::postgres_rotates_",
    "security::",
    // The manual, and the examples and configuration files in it.
    "clients::kms_tools::cosign_",
    "clients::kubernetes::",
    "docs::",
    "operations::backup::stores_",
    "operations::load_balancer::",
    "operations::prometheus::prometheus_queries_",
    // One test each with a browser, a database and a third-party tool.
    "clients::console::browser_blocks_xss_",
    "rotation::under_chaos::",
    "clients::kms_tools::sops_",
];

const SUBJECTS: &[Subject] = &[
    Subject {
        tests: &["clients::console::browser_"],
        paths: &[
            "crates/node/console",
            "crates/node/service/src/sign_in",
            "tests/clients/javascript",
            "tests/it/clients/console",
        ],
    },
    Subject { tests: &["faults::chaos_check::reports_render_"], paths: &["crates/commands/chaos/src/report"] },
    Subject {
        tests: &["rotation::applications::", "rotation::rotators::", "rotators/"],
        paths: &["crates/features/rotators", "crates/node/service/src/rotation"],
    },
    Subject { tests: &["clients::ansible::"], paths: &["crates/node/aws", "tests/clients/ansible"] },
    Subject { tests: &["clients::terraform::"], paths: &["crates/node/aws", "tests/clients/terraform"] },
    Subject { tests: &["clients::kms_tools::"], paths: &["crates/node/service/src/kms"] },
    Subject { tests: &["clients::import::vault::"], paths: &["crates/commands/import"] },
    Subject { tests: &["deploy::chart::"], paths: &["crates/commands/cli-admin/src/provision", "deploy/helm"] },
    Subject { tests: &["operations::backup::proxied_"], paths: &["crates/features/backup-store"] },
    Subject { tests: &["operations::prometheus::"], paths: &["deploy/observability"] },
    Subject {
        tests: &["operations::package::"],
        paths: &["crates/tools/xtask/src/dist", "deploy/conclave.service", "deploy/deb", "deploy/rpm", "proto/clients"],
    },
];

impl Tier {
    /// Returns `None` for a test that needs a tool and that neither table lists.
    pub(super) fn of(test: &Test) -> Option<Self> {
        if test.matches_any(DEFAULT) {
            return Some(Self::Default);
        }
        if !TOOLS.iter().any(|tool| tool.is_needed_by(test)) {
            return Some(Self::Cluster);
        }
        if test.matches_any(ALWAYS) {
            return Some(Self::Tools);
        }
        SUBJECTS.iter().find(|subject| test.matches_any(subject.tests)).map(Self::OnChange)
    }
}

/// Returns whether CI runs `test` after `changed_files` have changed. A test's own file is part of its subject.
pub(super) fn runs_in_ci(test: &Test, changed_files: &[PathBuf]) -> bool {
    let Some(Tier::OnChange(subject)) = Tier::of(test) else { return true };
    changed_files.iter().any(|file| *file == test.file || subject.paths.iter().any(|path| file.starts_with(path)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::root;
    use crate::test::catalog::ignored_tests;

    fn find(pattern: &str) -> Test {
        ignored_tests().unwrap().into_iter().find(|test| test.matches(pattern)).unwrap()
    }

    #[test]
    fn every_test_belongs_to_a_tier() {
        for test in ignored_tests().unwrap() {
            assert!(Tier::of(&test).is_some(), "add {} to `ALWAYS` or `SUBJECTS` in {}", test.name, file!());
        }
    }

    #[test]
    fn every_pattern_matches_a_test() {
        let tests = ignored_tests().unwrap();
        let of_subjects = SUBJECTS.iter().flat_map(|subject| subject.tests);
        for pattern in DEFAULT.iter().chain(CONTRACTS).chain(ALWAYS).chain(of_subjects) {
            assert!(tests.iter().any(|test| test.matches(pattern)), "{pattern} matches no ignored test");
        }
    }

    #[test]
    fn every_subject_path_exists() {
        for path in SUBJECTS.iter().flat_map(|subject| subject.paths) {
            assert!(root().join(path).exists(), "{path} does not exist");
        }
    }

    #[test]
    fn ci_always_runs_the_contracts_and_the_fault_campaigns() {
        for test in ignored_tests().unwrap() {
            if test.matches_any(CONTRACTS) || test.matches_any(&["consistency::", "faults::power_cuts::"]) {
                assert!(runs_in_ci(&test, &[]), "{}", test.name);
            }
        }
    }

    #[test]
    fn ci_runs_a_test_when_its_subject_or_its_file_changes() {
        let test = find("clients::import::vault::");
        let runs_after = |file: &str| runs_in_ci(&test, &[file.into()]);

        assert!(runs_after("crates/commands/import/src/lib.rs"));
        assert!(runs_after(test.file.to_str().unwrap()));
        assert!(!runs_after("crates/commands/importer/src/lib.rs"));
        assert!(!runs_after("README.md"));
    }
}
