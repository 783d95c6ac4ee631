//! The table of external tools and the tests that need them.
//!
//! A test that is listed here runs only with `--all`. `testkit::tool` refuses a tool to any other test, so a full run
//! also verifies the table.

use anyhow::Result;

use super::catalog::Test;
use crate::provision::{
    Source, check_can_chroot, check_can_isolate_network, check_can_mount, check_can_switch_user, check_can_trace,
    sources,
};

#[derive(Debug)]
pub(super) struct Tool {
    /// The name that tests pass to `testkit::tool`.
    pub(super) name: &'static str,
    pub(super) source: Source,
    /// Checks for the privilege that using the tool requires.
    pub(super) check_privilege: fn() -> Result<()>,
    /// Patterns for [`Test::matches`].
    tests: &'static [&'static str],
}

/// The test that needs the binary of the previous release.
pub(crate) const UPGRADE_TEST: &str = "operations::upgrade::previous_release_";
/// Measurements that are meaningful only with a release build.
pub(super) const MEASUREMENTS: [&str; 2] = ["clients::agent::memory::", "clients::run::run_overhead_"];

pub(super) const TOOLS: &[Tool] = &[
    Tool::new(
        "python",
        sources::PYTHON,
        &[
            "audit::completeness::every_value_",
            "audit::lookup::no_secret_",
            "audit::lookup::unmodified_",
            "aws::cloudwatch::",
            "aws::iam::aws_cli_",
            "aws::model::",
            "aws::roles::",
            "aws::sdk_coverage::aws_cli_",
            "aws::sdk_coverage::caching_library_",
            "aws::signing::",
            "aws::sts::",
            "aws::*::boto3_",
            "clients::agent::sdks::",
            "clients::ansible::",
            "clients::console::browser_",
            "clients::console::versions_",
            "clients::dotenv::",
            "clients::expiry::boto3_",
            "clients::interop::",
            "clients::kms_tools::",
            "clients::kubernetes::",
            "clients::libraries::",
            "docs::",
            "operations::load_balancer::",
            "operations::package::signed_bundle_",
            "operations::released_data::",
            "operations::restore::restore_keeps_credentials_",
            "operations::takeover::destroyed_",
            "rotation::applications::",
            "rotation::rotators::python_",
            "rotation::under_chaos::",
            "security::alarm_isolation::raw_message_",
        ],
    ),
    Tool::new(
        "node",
        sources::NODE,
        &[
            "audit::lookup::unmodified_",
            "aws::cloudwatch::clients_",
            "aws::roles::",
            "aws::sdk_coverage::javascript_",
            "clients::agent::sdks::sdks_",
            "clients::console::browser_",
            "clients::dotenv::",
            "docs::grpc::",
            "faults::chaos_check::reports_render_",
            "rotation::applications::",
        ],
    ),
    Tool::new(
        "go",
        sources::GO,
        &[
            "clients::go_library::",
            "operations::package::signed_bundle_",
            "clients::libraries::access::",
            "clients::libraries::faults::",
            "docs::grpc::",
            "operations::server_ca::",
            "rotation::applications::",
        ],
    ),
    Tool::new("aws-cli", sources::AWS_CLI, &["audit::lookup::aws_cli_2_", "aws::cloudwatch::clients_", "aws::roles::"]),
    Tool::new("chromium", sources::CHROMIUM, &["clients::console::browser_", "faults::chaos_check::reports_render_"]),
    Tool::new(
        "postgres",
        sources::POSTGRES,
        &[
            "clients::console::browser_setup::postgres_",
            "operations::drill::",
            "rotation::applications::",
            "rotation::rotators::databases_",
            "rotation::rotators::postgres_",
            "rotation::under_chaos::",
            "rotators/*postgres",
            "rotators/alternating::inaccessible_tables_",
            "rotators/pooler::",
            "rotators/rotations::unused_previous_value_",
        ],
    ),
    Tool::new("pgbouncer", sources::PGBOUNCER, &["rotators/pooler::"]),
    Tool::new("mariadb", sources::MARIADB, &["rotation::rotators::databases_", "rotators/*::mariadb_"]),
    Tool::new("mysql", sources::MYSQL, &["rotators/*::mysql_"]),
    Tool::new(
        "mongodb",
        sources::MONGODB,
        &["clients::kms_tools::mongodb_", "rotation::rotators::databases_", "rotators/*mongodb"],
    ),
    Tool::new("softhsm", sources::SOFTHSM, &["encryption::pkcs11::", "key-service/"]),
    Tool::new(
        "seaweedfs",
        sources::SEAWEEDFS,
        &[
            "audit::restore::trail_restores_from_bucket_",
            "operations::backup::proxied_versioned_bucket_",
            "operations::backup::stores_",
            "operations::restore::restore_from_object_",
        ],
    ),
    Tool::new("rsyslog", sources::RSYSLOG, &["audit::sinks::rsyslog_"]),
    Tool::new("logrotate", sources::LOGROTATE, &["audit::logrotate::"]),
    Tool::new("prometheus", sources::PROMETHEUS, &["operations::prometheus::"]),
    Tool::new("haproxy", sources::HAPROXY, &["operations::load_balancer::"]),
    Tool::new("nginx", sources::NGINX, &["operations::load_balancer::"]),
    Tool::new("terraform", sources::TERRAFORM, &["clients::terraform::"]),
    Tool::new("sops", sources::SOPS, &["aws::roles::", "clients::kms_tools::sops_"]),
    Tool::new("cosign", sources::COSIGN, &["clients::kms_tools::cosign_"]),
    Tool::new("vault", sources::VAULT, &["clients::import::vault::", "docs::migration::"]),
    Tool::new("kubernetes", sources::KUBERNETES, &["clients::kubernetes::", "deploy::chart::"]),
    Tool::new(
        "faketime",
        sources::FAKETIME,
        &[
            "operations::certificates::offline_cluster_",
            "operations::cluster_health::skewed_",
            "operations::health_fixes::expiry::skewed_",
            "operations::repairs::year_off_",
        ],
    ),
    Tool::new("compose", sources::COMPOSE, &["docs::readme_"]),
    Tool::new("jq", sources::JQ, &["clients::kubernetes::", "docs::"]),
    Tool::new(
        "openssl",
        sources::OPENSSL,
        &[
            "aws::signing::",
            "clients::certificate_authorities::",
            "clients::console::browser_sso::",
            "docs::readme_",
            "encryption::signing_keys::",
            "operations::released_data::release_0_5_",
            "operations::released_data::release_0_6_",
            "operations::server_ca::",
        ],
    ),
    Tool::new("vim", sources::VIM, &["clients::edit::vim_"]),
    Tool::new(
        "packaging",
        sources::PACKAGING,
        &["operations::package::package_", "operations::package::rpm_", "operations::package::signed_bundle_"],
    )
    .requires(check_can_chroot),
    Tool::new("debian", sources::DEBIAN_ROOT, &["operations::package::package_", "operations::package::rpm_"])
        .requires(check_can_chroot),
    Tool::new(
        "strace",
        sources::STRACE,
        &[
            "audit::completeness::record_is_synced_",
            "encryption::keyring_crashes::",
            "faults::fsync::",
            "operations::cluster_health::hanging_",
            "operations::health::hanging_disk_",
            "operations::health_fixes::membership::hanging_",
        ],
    )
    .requires(check_can_trace),
    Tool::new(
        "mount",
        sources::MOUNT,
        &[
            "audit::completeness::full_audit_disk_",
            "faults::disk_full::",
            "operations::cluster_health::filling_",
            "operations::outbound::",
        ],
    )
    .requires(check_can_mount),
    Tool::new("ip", sources::IP, &["aws::roles::"]).requires(check_can_isolate_network),
    Tool::new(
        "setpriv",
        sources::SETPRIV,
        &["encryption::key_memory::node_memory_", "operations::startup_checks::root_recovers_"],
    )
    .requires(check_can_switch_user),
];

impl Tool {
    const fn new(name: &'static str, source: Source, tests: &'static [&'static str]) -> Self {
        Self { name, source, check_privilege: || Ok(()), tests }
    }

    const fn requires(self, check_privilege: fn() -> Result<()>) -> Self {
        Self { check_privilege, ..self }
    }

    pub(super) fn is_needed_by(&self, test: &Test) -> bool {
        test.matches_any(self.tests)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::catalog::ignored_tests;

    #[test]
    fn every_pattern_matches_a_test() {
        let tests = ignored_tests().unwrap();
        for pattern in TOOLS.iter().flat_map(|tool| tool.tests).chain(&MEASUREMENTS).chain([&UPGRADE_TEST]) {
            assert!(tests.iter().any(|test| test.matches(pattern)), "{pattern} matches no ignored test");
        }
    }

    #[test]
    fn crates_ignore_only_tests_that_need_a_tool() {
        for test in ignored_tests().unwrap().iter().filter(|test| !test.needs_binary()) {
            assert!(TOOLS.iter().any(|tool| tool.is_needed_by(test)), "{test:?} is not in the table");
        }
    }
}
