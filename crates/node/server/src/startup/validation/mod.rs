//! Loads and validates everything that a node needs from its configuration, before it binds or writes anything.
//!
//! Startup and `server --check` both begin with [`Prepared::load`], and startup takes its settings only from the
//! result. Any new setting that can fail belongs here, so that the check cannot miss it.
//!
//! There are three severities. An *error* fails both startup and the check. A *warning* fails neither. A *defect* is a
//! setting that can never work but does not prevent the node from serving. It fails the check, but startup only logs it
//! and continues, so that an upgrade or a reboot does not turn a broken sink into an outage.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, anyhow, ensure};
use service::{Destinations, MailServer, Monitoring, MonitoringSettings, NotifySettings, RotationSettings};

use super::preflight;
use crate::audit::sinks::Sinks;
use crate::config::{Config, host_and_port};
use crate::options::Options;
use crate::sealed;
use crate::tls::renewal::CertificateRenewer;

/// A validated configuration, with the contents of the files that it references.
pub(crate) struct Prepared {
    pub(crate) config: Arc<Config>,
    pub(crate) renewer: CertificateRenewer,
    pub(crate) services: Services,
    pub(crate) defects: Vec<anyhow::Error>,
    pub(crate) warnings: Vec<String>,
}

/// Settings for the components that start once the node is unsealed.
pub(crate) struct Services {
    pub(crate) sinks: Sinks,
    pub(crate) key_sources: Destinations,
    pub(crate) rotation: RotationSettings,
    pub(crate) monitoring: Monitoring,
    /// This node's ports that do not appear in the cluster membership.
    pub(crate) other_ports: Vec<u16>,
}

impl Prepared {
    /// Has no side effects, because health checks repeat it while the node runs.
    pub(crate) fn load(config: Config, args: &Options) -> anyhow::Result<Self> {
        let warnings = preflight::check(&config, args)?;
        let mut defects = Vec::new();
        // A rejoining node moves its old data aside, so that data need not be valid.
        if !args.rejoin {
            let node = &config.node;
            let cluster = config.cluster.id;
            consensus::check_data_dir(&node.data_dir, cluster, node.id, args.levels)
                .context("the node cannot start")?;
            sealed::ensure_keyring_is_current(&config)?;
            defects.extend(preflight::check_trail_access(&node.data_dir).err());
        }
        if config.keys.keyfile.as_ref().is_some_and(|path| path.as_os_str().is_empty()) {
            defects.push(anyhow!("[keys] keyfile is empty: set it to a path, or remove it"));
        }
        let config = Arc::new(config);
        let renewer = CertificateRenewer::read(&config)?;
        defects.extend(renewer.certificates().ensure_valid(SystemTime::now()).err());
        let services = Services::load(&config, &mut defects)?;
        Ok(Self { config, renewer, services, defects, warnings })
    }
}

impl Services {
    fn load(config: &Config, defects: &mut Vec<anyhow::Error>) -> anyhow::Result<Self> {
        let console = config.console.as_ref().map(|console| console.listen);
        let other_ports: Vec<u16> = config.metrics.listen.iter().chain(&console).map(SocketAddr::port).collect();
        let sinks = Sinks::load(config)?;
        let notify = config.notify.settings().context("[notify]")?;
        defects.extend(address_defects(config).chain(sinks.defects()).chain(notify_defects(&notify)));
        let monitoring = MonitoringSettings {
            notify,
            prices: config.usage.prices()?,
            skips_counting: !config.usage.count_requests,
            ports: other_ports.clone(),
        };
        Ok(Self {
            sinks,
            key_sources: config.oidc.key_sources()?,
            rotation: config.rotation.settings(other_ports.clone())?,
            monitoring: monitoring.prepare().map_err(|reason| anyhow!("[notify.smtp] {reason}"))?,
            other_ports,
        })
    }
}

/// Finds malformed advertised and dial addresses.
pub(crate) fn address_defects(config: &Config) -> impl Iterator<Item = anyhow::Error> {
    let advertised = [("[client] advertise", &config.client.advertise), ("[peer] advertise", &config.peer.advertise)];
    let dialed = config.peer.dial.values().map(|address| ("[peer.dial]", address));
    advertised.into_iter().chain(dialed).filter_map(|(key, address)| {
        let is_valid = host_and_port(address).is_some_and(|(host, port)| is_host(&host) && port > 0);
        (!is_valid).then(|| anyhow!("{key}: {address:?} is not host:port"))
    })
}

pub(crate) fn notify_defects(notify: &NotifySettings) -> impl Iterator<Item = anyhow::Error> {
    notify.mail.iter().flat_map(validate_mail).filter_map(|result| result.context("[notify.smtp]").err())
}

fn validate_mail(server: &MailServer) -> Vec<anyhow::Result<()>> {
    let address = || {
        ensure!(is_host(&server.host) && server.port > 0, "address must be host:port without a scheme");
        Ok(())
    };
    let password = server.login.iter().map(|(_, password)| {
        let password = password.expose_secret();
        ensure!(!password.is_empty(), "password_file is empty");
        ensure!(!password.iter().any(|byte| b"\r\n".contains(byte)), "password_file has more than one line");
        Ok(())
    });
    let domains = server.domains.iter().map(|domain| validate_domain(domain));
    std::iter::once(address()).chain(password).chain(domains).collect()
}

/// Checks that an `allow_domains` entry can match the domain of an email address.
fn validate_domain(domain: &str) -> anyhow::Result<()> {
    let is_address_literal = domain.starts_with('[') && domain.ends_with(']');
    let advice = if domain.contains('@') {
        "list only the part after the `@`"
    } else if domain.contains('*') || domain.starts_with('.') {
        "wildcards are not supported, so list each domain"
    } else if is_address_literal || is_host(domain) && !domain.ends_with('.') {
        return Ok(());
    } else {
        "each entry must be one domain, such as example.com"
    };
    Err(anyhow!("allow_domains: {domain:?} can never match: {advice}"))
}

/// Returns whether `host` is a host name or an IP address.
fn is_host(host: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || "-_".contains(c));
    let without_zone = host.split_once('%').map_or(host, |(address, _)| address);
    without_zone.parse::<std::net::Ipv6Addr>().is_ok()
        || host.strip_suffix('.').unwrap_or(host).split('.').all(is_label)
}

#[cfg(test)]
mod tests;
