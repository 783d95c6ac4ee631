//! Name resolution that survives a slow or dead name server.
//!
//! The system's resolver waits five seconds for each dead server, which is longer than most callers wait for a
//! connection. A lookup therefore runs to its end even if its callers give up, and the previous result is used meanwhile.
//! Callers must keep the lookup out of their connection timeouts.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How long a caller waits if there is no previous result. Allows for two dead name servers.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(11);
/// How long a lookup may run before callers use the previous result.
const SLOW_LOOKUP: Duration = Duration::from_millis(300);
/// Lookups that take longer are logged.
const LOGGED_LOOKUP: Duration = Duration::from_secs(2);
/// Maximum number of remembered hosts, and therefore of concurrent lookups.
const MAX_HOSTS: usize = 256;
const MAX_ADDRESSES: usize = 16;

/// Resolves the names of Conclave nodes.
pub static CLUSTER: Resolver = Resolver::new(system_lookup);
/// Resolves all other names. Tenants choose some of them, and must not be able to displace those of the nodes.
pub static EXTERNAL: Resolver = Resolver::new(system_lookup);

type Addresses = Arc<[SocketAddr]>;
type Outcome = Result<Addresses, Arc<io::Error>>;

/// The system's resolver, with a memory of each host's last addresses.
#[derive(Debug)]
pub struct Resolver {
    lookup: fn(&str) -> io::Result<Addresses>,
    hosts: Mutex<BTreeMap<String, Host>>,
}

#[derive(Clone, Debug)]
struct Host {
    /// The addresses from before the latest lookup.
    previous: Option<Addresses>,
    started: Instant,
    /// `None` while the latest lookup is running.
    outcome: watch::Receiver<Option<Outcome>>,
}

impl Resolver {
    const fn new(lookup: fn(&str) -> io::Result<Addresses>) -> Self {
        Self { lookup, hosts: Mutex::new(BTreeMap::new()) }
    }

    /// Resolves a host name or an IP address without brackets. Errors and logs omit the name, which may be part of a
    /// secret.
    pub async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![(address, port).into()]);
        }
        let mut host = self.start_lookup(host)?;
        let deadline =
            if host.previous.is_some() { host.started + SLOW_LOOKUP } else { Instant::now() + LOOKUP_TIMEOUT };
        drop(timeout_at(deadline, host.outcome.wait_for(Option::is_some)).await);
        let mut addresses = host.addresses()?.to_vec();
        for address in addresses.iter_mut() {
            address.set_port(port);
        }
        Ok(addresses)
    }

    /// Like [`Self::resolve`], for `host:port`.
    pub async fn resolve_address(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "expected host:port"))?;
        self.resolve(host.trim_matches(['[', ']']), port).await
    }

    /// Starts a lookup unless one is running.
    fn start_lookup(&self, name: &str) -> io::Result<Host> {
        let mut hosts = self.hosts();
        let previous = match hosts.get(name) {
            Some(host) if host.is_running() => return Ok(host.clone()),
            Some(host) => host.addresses().ok(),
            None if hosts.len() < MAX_HOSTS => None,
            None => {
                let oldest = hosts.iter().filter(|(_, host)| !host.is_running()).min_by_key(|(_, host)| host.started);
                let oldest = oldest.ok_or_else(|| io::Error::other("too many DNS lookups are in progress"))?.0.clone();
                hosts.remove(&oldest);
                None
            }
        };
        let (sender, outcome) = watch::channel(None);
        let lookup = self.lookup;
        let owned_name = name.to_owned();
        // A thread of Tokio's blocking pool would delay the exit of the process.
        thread::Builder::new().name("dns".to_owned()).spawn(move || {
            sender.send_replace(Some(lookup(&owned_name).map_err(Arc::new)));
        })?;
        let host = Host { previous, started: Instant::now(), outcome };
        hosts.insert(name.to_owned(), host.clone());
        Ok(host)
    }

    fn hosts(&self) -> MutexGuard<'_, BTreeMap<String, Host>> {
        self.hosts.lock()
    }
}

impl Host {
    fn is_running(&self) -> bool {
        self.outcome.borrow().is_none()
    }

    /// Returns the result of the last successful lookup. No error shows that a name has ceased to exist, because glibc
    /// reports that of the last source in `nsswitch.conf`, even if the name servers before it did not respond.
    fn addresses(&self) -> io::Result<Addresses> {
        let error = match &*self.outcome.borrow() {
            Some(Ok(addresses)) => return Ok(addresses.clone()),
            Some(Err(error)) => io::Error::new(error.kind(), error.clone()),
            None => io::Error::new(io::ErrorKind::TimedOut, "the DNS lookup timed out"),
        };
        self.previous.clone().ok_or(error)
    }
}

fn system_lookup(host: &str) -> io::Result<Addresses> {
    let started = std::time::Instant::now();
    let found = (host, 0).to_socket_addrs();
    if started.elapsed() > LOGGED_LOOKUP {
        tracing::warn!(took = ?started.elapsed(), "a DNS lookup was slow: check the name servers in /etc/resolv.conf");
    }
    Ok(found?.take(MAX_ADDRESSES).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::{LazyLock, mpsc};

    use super::*;

    type LookupResult = io::Result<Addresses>;

    /// The name server's answers. A lookup blocks until the test sends one.
    static LOOKUP_RESULTS: LazyLock<(mpsc::Sender<LookupResult>, Mutex<mpsc::Receiver<LookupResult>>)> =
        LazyLock::new(|| {
            let (sender, receiver) = mpsc::channel();
            (sender, Mutex::new(receiver))
        });

    #[tokio::test(start_paused = true)]
    async fn late_answer_is_used_until_a_lookup_succeeds() {
        let resolver = Resolver::new(|_| LOOKUP_RESULTS.1.lock().recv().unwrap());
        let resolve = async || resolver.resolve_address("node:7401").await.ok().map(|found| found[0].to_string());
        assert_eq!(resolve().await, None);
        for (response, expected) in [
            (Ok(1), Some("192.0.2.1:7401")),
            (Err("Temporary failure in name resolution"), Some("192.0.2.1:7401")),
            (Ok(2), Some("192.0.2.2:7401")),
            (Err("Name or service not known"), Some("192.0.2.2:7401")),
        ] {
            let mut outcome = resolver.hosts()["node"].outcome.clone();
            let response = response.map(|last| Addresses::from([SocketAddr::from(([192, 0, 2, last], 0))]));
            LOOKUP_RESULTS.0.send(response.map_err(io::Error::other)).unwrap();
            outcome.wait_for(Option::is_some).await.unwrap();
            // Both calls share the next lookup, which has no answer yet.
            assert_eq!((resolve().await.as_deref(), resolve().await.as_deref()), (expected, expected));
        }
    }

    #[tokio::test]
    async fn memory_is_bounded_and_addresses_need_no_lookup() {
        let resolver = Resolver::new(|_| Err(io::ErrorKind::NotFound.into()));
        for number in 0..=MAX_HOSTS {
            let error = resolver.resolve(&format!("host{number}"), 1).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::NotFound);
        }
        assert_eq!(resolver.hosts().len(), MAX_HOSTS);
        assert_eq!(resolver.resolve_address("[::1]:7").await.unwrap(), ["[::1]:7".parse().unwrap()]);
    }
}
