//! The table of external tools.
//!
//! A test that needs one runs only with `--all`. `testkit::tool` refuses a tool to a test that has not declared it, so a
//! full run also verifies the declarations.

use anyhow::Result;

use super::catalog::Test;
use super::needs::Need;
use crate::provision::{
    Source, check_can_chroot, check_can_isolate_network, check_can_mount, check_can_switch_user, check_can_trace,
    sources,
};

#[derive(Debug)]
pub(super) struct Tool {
    /// The name that tests declare, and pass to `testkit::tool`.
    pub(super) name: &'static str,
    pub(super) source: Source,
    /// Checks for the privilege that using the tool requires.
    pub(super) check_privilege: fn() -> Result<()>,
}

pub(super) const TOOLS: &[Tool] = &[
    Tool::new("python", sources::PYTHON),
    Tool::new("node", sources::NODE),
    Tool::new("go", sources::GO),
    Tool::new("aws-cli", sources::AWS_CLI),
    Tool::new("chromium", sources::CHROMIUM),
    Tool::new("postgres", sources::POSTGRES),
    Tool::new("pgbouncer", sources::PGBOUNCER),
    Tool::new("mariadb", sources::MARIADB),
    Tool::new("mysql", sources::MYSQL),
    Tool::new("mongodb", sources::MONGODB),
    Tool::new("redis", sources::REDIS),
    Tool::new("softhsm", sources::SOFTHSM),
    Tool::new("seaweedfs", sources::SEAWEEDFS),
    Tool::new("rsyslog", sources::RSYSLOG),
    Tool::new("logrotate", sources::LOGROTATE),
    Tool::new("prometheus", sources::PROMETHEUS),
    Tool::new("haproxy", sources::HAPROXY),
    Tool::new("nginx", sources::NGINX),
    Tool::new("terraform", sources::TERRAFORM),
    Tool::new("sops", sources::SOPS),
    Tool::new("cosign", sources::COSIGN),
    Tool::new("vault", sources::VAULT),
    Tool::new("kubernetes", sources::KUBERNETES),
    Tool::new("faketime", sources::FAKETIME),
    Tool::new("compose", sources::COMPOSE),
    Tool::new("curl", sources::CURL),
    Tool::new("jq", sources::JQ),
    Tool::new("openssl", sources::OPENSSL),
    Tool::new("vim", sources::VIM),
    Tool::new("libreoffice", sources::LIBREOFFICE),
    Tool::new("packaging", sources::PACKAGING).requires(check_can_chroot),
    Tool::new("debian", sources::DEBIAN_ROOT).requires(check_can_chroot),
    Tool::new("strace", sources::STRACE).requires(check_can_trace),
    Tool::new("mount", sources::MOUNT).requires(check_can_mount),
    Tool::new("ip", sources::IP).requires(check_can_isolate_network),
    Tool::new("setpriv", sources::SETPRIV).requires(check_can_switch_user),
];

impl Tool {
    const fn new(name: &'static str, source: Source) -> Self {
        Self { name, source, check_privilege: || Ok(()) }
    }

    const fn requires(self, check_privilege: fn() -> Result<()>) -> Self {
        Self { check_privilege, ..self }
    }

    pub(super) fn is_needed_by(&self, test: &Test) -> bool {
        test.has(Need::Tool(self.name))
    }
}
