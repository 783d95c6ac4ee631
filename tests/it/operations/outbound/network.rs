//! A site's name servers, proxy and certificates, all on the loopback interface.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread;

use anyhow::{Context, Result, ensure};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use testkit::{Provision, tool};
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

use super::Route;
use super::server::{Protocol, Server};
use crate::support::proxy::Proxy;

pub(super) const DOMAIN: &str = "outbound.test";
const DNS_HEADER_BYTES: usize = 12;

/// Servers have certificates from a private CA, except with [`Self::SelfSigned`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// The first of two name servers never responds, so each lookup takes five seconds.
    DeadNameServer,
    /// `HTTPS_PROXY` is set, without `NO_PROXY`.
    Proxy,
    /// Servers have a certificate like those of `openssl req -x509`, which is configured in place of a CA.
    SelfSigned,
}

type Hosts = Arc<Mutex<BTreeMap<String, Route>>>;

pub(super) struct Network {
    pub(super) condition: Condition,
    dir: TempDir,
    hosts: Hosts,
    proxy: Option<Proxy>,
    tls: ServerConfig,
    /// Bound, so that queries are dropped instead of refused.
    _dead_name_server: UdpSocket,
}

impl Network {
    pub(super) fn start(condition: Condition) -> Result<Self> {
        let dir = TempDir::new()?;
        let hosts = Hosts::default();
        let dead = bind_name_server()?;
        let live = bind_name_server()?;
        let name_servers = if condition == Condition::DeadNameServer { vec![&dead, &live] } else { vec![&live] };
        let lines = name_servers.iter().map(|socket| Ok(format!("nameserver {}\n", socket.local_addr()?.ip())));
        fs::write(dir.path().join("resolv.conf"), lines.collect::<Result<String>>()?)?;
        let known = hosts.clone();
        thread::spawn(move || {
            serve_names(&live, |name| {
                let route = known.lock().unwrap().get(name).copied();
                route.is_some_and(|route| route == Route::Direct || condition != Condition::Proxy)
            })
        });

        let (trusted, tls) = certificates(condition)?;
        let proxy = (condition == Condition::Proxy).then(Proxy::start).transpose()?;
        let network = Self { condition, dir, hosts, proxy, tls, _dead_name_server: dead };
        fs::write(network.ca_file(), trusted)?;
        network.write_launcher()?;
        Ok(network)
    }

    /// Returns a provision whose binary uses this network's name servers.
    pub(super) fn provision(&self) -> Result<Provision> {
        Ok(Provision::from_environment()?.with_binary(&self.file("conclave")))
    }

    fn write_launcher(&self) -> Result<()> {
        let paths = [tool("mount")?, self.file("resolv.conf"), Provision::from_environment()?.binary().to_owned()];
        let [mount, resolver, binary] = paths.map(|path| path.display().to_string());
        let script = format!(
            "#!/bin/sh\nexec unshare --mount sh -c '\"$0\" --bind \"$1\" /etc/resolv.conf && shift && exec \"$@\"' \
             '{mount}' '{resolver}' '{binary}' \"$@\"\n"
        );
        // Another thread may fork while this process has the script open for writing, and running it would then fail.
        let write = testkit::Program::new("/bin/sh", self.dir.path()).args(["-c", "cat > \"$0\""]);
        write.args([self.file("conclave")]).stdin(script).run()?.success()?;
        Ok(fs::set_permissions(self.file("conclave"), fs::Permissions::from_mode(0o755))?)
    }

    /// Returns the environment variables of every node and command.
    pub(super) fn variables(&self) -> Vec<(&'static str, String)> {
        let proxy = self.proxy.iter().map(|proxy| ("HTTPS_PROXY", proxy.url().to_owned()));
        proxy.chain([("AWS_EC2_METADATA_DISABLED", "true".to_owned())]).collect()
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the file with the certificate to trust.
    pub(super) fn ca_file(&self) -> String {
        self.file("ca.pem").display().to_string()
    }

    /// Returns a new name for 127.0.0.1. With a name of its own, no feature benefits from another one's lookup.
    pub(super) fn add_host(&self, label: &str, route: Route) -> String {
        let host = format!("{label}.{DOMAIN}");
        self.hosts.lock().unwrap().insert(host.clone(), route);
        host
    }

    pub(super) fn serve(&self, label: &'static str, protocol: Protocol, route: Route) -> Result<Server> {
        Server::start(label, &self.add_host(label, route), protocol, self.tls.clone(), self.condition)
    }

    pub(super) fn check_proxy_use(&self) -> Result<()> {
        let hosts = self.hosts.lock().unwrap();
        for target in self.proxy.iter().flat_map(Proxy::targets) {
            let host = target.rsplit_once(':').map(|(host, _)| host);
            let route = host.and_then(|host| hosts.get(host));
            ensure!(route == Some(&Route::Proxied), "the proxy was asked for {target}");
        }
        Ok(())
    }
}

/// Returns the PEM certificate that clients must trust, and the servers' configuration.
fn certificates(condition: Condition) -> Result<(String, ServerConfig)> {
    let mut leaf = CertificateParams::new([format!("*.{DOMAIN}")])?;
    let key = KeyPair::generate()?;
    let (trusted, certificate) = if condition == Condition::SelfSigned {
        leaf.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = leaf.self_signed(&key)?;
        (certificate.pem(), certificate)
    } else {
        let mut ca = CertificateParams::default();
        let ca_key = KeyPair::generate()?;
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.distinguished_name.push(DnType::CommonName, "private CA");
        (ca.self_signed(&ca_key)?.pem(), leaf.signed_by(&key, &Issuer::new(ca, ca_key))?)
    };
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
    Ok((trusted, config))
}

/// `resolv.conf` cannot name a port, so each name server needs a loopback address of its own.
fn bind_name_server() -> Result<UdpSocket> {
    let mut addresses = std::iter::repeat_with(|| Ipv4Addr::new(127, 53, fastrand::u8(..), fastrand::u8(1..255)));
    let socket = addresses.by_ref().take(100).find_map(|address| UdpSocket::bind((address, 53)).ok());
    socket.context("cannot bind port 53 on a loopback address")
}

/// Resolves every name that exists to 127.0.0.1, until the process exits.
fn serve_names(socket: &UdpSocket, exists: impl Fn(&str) -> bool) -> Result<()> {
    let mut buffer = [0; 512];
    loop {
        let (_, client) = socket.recv_from(&mut buffer)?;
        let mut labels = Vec::new();
        let mut at = DNS_HEADER_BYTES;
        while let length @ 1.. = usize::from(buffer[at]) {
            labels.push(String::from_utf8_lossy(&buffer[at + 1..=at + length]));
            at += 1 + length;
        }
        let is_known = exists(&labels.join("."));
        let has_answer = is_known && buffer[at + 1..at + 3] == [0, 1];
        // RFC 1035, section 4.1: the query's ID, the flags with NXDOMAIN (3), the counts, and the question.
        let header = [0x81, if is_known { 0x80 } else { 0x83 }, 0, 1, 0, u8::from(has_answer), 0, 0, 0, 0];
        let mut response = [&buffer[..2], &header, &buffer[DNS_HEADER_BYTES..at + 5]].concat();
        if has_answer {
            // A pointer to the question's name, type A, class IN, no time to live, and the address.
            response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1]);
        }
        socket.send_to(&response, client)?;
    }
}
