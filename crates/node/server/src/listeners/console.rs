//! The web console's listener. It runs for the lifetime of the process, and shows a notice while the node is sealed.

use std::net::Ipv6Addr;
use std::sync::Arc;

use anyhow::Context;
use console::{Console, Settings};
use net::ListenerLimits;
use service::{ConsoleEndpoint, Service};
use state::AuthorityRole;
use tasks::Spawner;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::tls::Tls;

pub(crate) const NAME: &str = "the console port";
const CONNECTIONS: usize = 256;
/// The share of connections that one source address may use. A browser needs at most six.
const SOURCE_SHARE_PERCENT: u8 = 50;
const TASK: &str = "console listener";

pub(crate) struct ConsolePort {
    console: Arc<Console>,
    endpoint: ConsoleEndpoint,
}

impl ConsolePort {
    /// Binds the port and starts serving, if a console is configured.
    pub(crate) fn start(
        config: &Config,
        tls: &Tls,
        manual: &'static str,
        spawner: &Spawner,
    ) -> anyhow::Result<Option<Self>> {
        let Some(section) = &config.console else { return Ok(None) };
        let listener = super::bind(section.listen).and_then(super::listen).context(NAME)?;
        let is_https = !section.plain_http;
        let local = [section.listen.ip().to_string(), "localhost".to_owned()];
        let hosts = [&section.hosts[..], if is_https { &tls.console_hosts } else { &local }].concat();
        let url = format!(
            "http{}://{}:{}",
            if is_https { "s" } else { "" },
            link_host(config, &hosts),
            section.listen.port()
        );
        let console = Console::new(Settings {
            hosts,
            is_https,
            has_hsts: section.hsts,
            times: section.times(),
            endpoint: format!("https://{}", config.client.advertise),
            server_cas,
            node: config.node.id.0,
            manual,
        });
        let app = console.router();
        let browsers = Arc::new(tls.console.for_browsers());
        let limits = ListenerLimits {
            connections: CONNECTIONS,
            source_share_percent: SOURCE_SHARE_PERCENT,
            ..ListenerLimits::client()
        };
        let options = super::client_options(config);
        if is_https {
            let serving = net::serve_clients(listener, &browsers, app, limits, CancellationToken::new(), options);
            let _until_the_end = serving.supervised(spawner, TASK);
        } else {
            spawner.spawn(TASK, net::serve_plaintext(listener, app.into(), limits, options.trusted_proxies));
        }
        let certificate = Box::new(move || browsers.certificate().filter(|_| is_https));
        let endpoint = ConsoleEndpoint { url, certificate, session_lifetime: section.times().whole };
        Ok(Some(Self { console, endpoint }))
    }

    /// Connects the console to the service, which enables its pages.
    pub(crate) fn open(self, service: &Service) {
        tracing::info!(url = self.endpoint.url, "console is listening");
        service.set_console_endpoint(self.endpoint);
        self.console.open(service.clone());
    }
}

/// Returns the current server CA and, during a rotation, the previous one. Returns `None` if they verify no node.
fn server_cas(service: &Service) -> Option<String> {
    let published = service.replica().local_state();
    // A report that predates the cluster's CAs lists even the node certificate as external, so it says nothing.
    let mut reports = published.state.node_certificates().filter(|report| report.peer.authority != 0).peekable();
    let is_external = reports.peek().is_some() && reports.all(|report| report.server.authority == 0);
    let bundle = consensus::trusted_authorities(&published.state, AuthorityRole::Server);
    (!is_external && !bundle.is_empty()).then_some(bundle)
}

/// Chooses the host name for links: a configured host, then the advertised client host, then any host that the console
/// accepts.
fn link_host(config: &Config, hosts: &[String]) -> String {
    let advertised = config.client.advertise.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
    let configured = config.console.iter().flat_map(|section| &section.hosts);
    let mut whole = configured.chain(hosts.iter().filter(|host| *host == advertised)).chain(hosts);
    let host = whole.find(|host| !host.contains('*')).map_or(advertised, String::as_str);
    if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() }
}
