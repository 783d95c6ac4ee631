//! The `[console]` configuration section.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use serde::Deserialize;
use service::SessionTimeouts;

/// The [web console](guides/console.md) and `conclave login --user` are disabled on a node without this section.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Console {
    /// Address to bind, usually on port 7402.
    pub(crate) listen: SocketAddr,
    /// Accepted host names, in addition to those in the certificate and in `cluster.hosts`. Links use the first name in
    /// the list.
    #[serde(default)]
    pub(crate) hosts: Vec<String>,
    /// A separate certificate for the console. Changes are picked up within 10 seconds, but new host names require a
    /// restart. Default: that of `[client]`.
    pub(crate) certificate: Option<PathBuf>,
    /// The private key of `certificate`, which is set together with it.
    pub(crate) key: Option<PathBuf>,
    /// Session lifetime (1 to 36). Also applies to `conclave login --user`, up to 12 hours. Default: 8.
    session_hours: Option<u64>,
    /// Idle timeout (10 to 2160). A session may expire up to 5 minutes early. Default: 30.
    idle_minutes: Option<u64>,
    /// Send an HSTS header, which makes browsers require HTTPS on every port of the host. Default: `false`.
    #[serde(default)]
    pub(crate) hsts: bool,
    /// Disable TLS. Requires a loopback address, and cannot be combined with `certificate` or `hsts`. Default: `false`.
    #[serde(default)]
    pub(crate) plain_http: bool,
}

impl Console {
    pub(crate) fn times(&self) -> SessionTimeouts {
        SessionTimeouts {
            whole: Duration::from_secs(self.session_hours.unwrap_or(8) * 60 * 60),
            idle: Duration::from_secs(self.idle_minutes.unwrap_or(30) * 60),
        }
    }

    pub(super) fn check(&self) -> anyhow::Result<()> {
        ensure!(
            self.certificate.is_some() == self.key.is_some(),
            "[console]: set both certificate and key, or neither"
        );
        ensure!(
            self.session_hours.is_none_or(|hours| (1..=36).contains(&hours)),
            "[console] session_hours: must be 1 to 36"
        );
        ensure!(
            self.idle_minutes.is_none_or(|idle| (10..=2160).contains(&idle)),
            "[console] idle_minutes: must be 10 to 2160"
        );
        let is_host = |host: &String| {
            host.parse::<std::net::IpAddr>().is_ok()
                || !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._*".contains(&byte))
        };
        ensure!(
            self.hosts.iter().all(is_host),
            "[console] hosts: entries must be host names or IP addresses, without a scheme or port"
        );
        ensure!(
            !self.plain_http || self.listen.ip().is_loopback() && self.certificate.is_none() && !self.hsts,
            "[console] plain_http: requires a loopback listen address, and cannot be combined with certificate or \
             hsts"
        );
        Ok(())
    }
}
