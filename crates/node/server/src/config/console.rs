//! The `[console]` configuration section.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use serde::Deserialize;
use service::SessionTimeouts;

/// Web console settings. The console is disabled if the section is absent.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Console {
    pub(crate) listen: SocketAddr,
    /// Accepted host names, in addition to those in the certificate. Generated links use the first.
    #[serde(default)]
    pub(crate) hosts: Vec<String>,
    /// Must be set together with `key`. Defaults to the client port's certificate.
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    session_hours: Option<u64>,
    idle_minutes: Option<u64>,
    /// Whether to send the HSTS header, which makes browsers use HTTPS for every port on the host.
    #[serde(default)]
    pub(crate) hsts: bool,
    /// Whether to serve without TLS. Allowed only on loopback.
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
