//! Dev cluster options and port allocation. Both are saved so that a later run can resume the cluster.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Context;
use chaos::cluster::ports::PortReservations;
use files::Access;
use serde::{Deserialize, Serialize};
use types::report::Usage;
use types::{AccessKeyId, AccountId, NodeId, Region};
use zeroize::Zeroizing;

use super::layout::Layout;
use crate::dev::args::DevArgs;
use crate::operator::{self, Credentials};

const DEFAULT_NODES: u64 = 3;
const DEFAULT_ACCOUNT: &str = "123456789012";
const DEFAULT_REGIONS: [&str; 6] = ["us-east-1", "us-east-2", "us-west-1", "us-west-2", "eu-west-1", "eu-central-1"];

/// The options given on the command line.
pub(crate) struct DevOptions {
    nodes: Option<u64>,
    account: Option<AccountId>,
    regions: Option<Vec<Region>>,
    base_port: Option<u16>,
    expose: bool,
    hosts: Vec<String>,
    credentials: Option<Credentials>,
}

impl DevOptions {
    pub(crate) fn from_args(args: &DevArgs) -> anyhow::Result<Self> {
        let credentials = match (&args.access_key_id, &args.secret_access_key) {
            (Some(id), Some(secret)) => Some(Credentials {
                access_key_id: AccessKeyId::parse(id)
                    .ok_or_else(|| Usage("--access-key-id: must be 4 to 128 letters and digits".to_owned()))?,
                secret_access_key: secret_access_key(secret)?,
            }),
            _ => None,
        };
        net::pki::check_hosts(&args.hosts).map_err(|error| Usage(format!("--host: {error}")))?;
        Ok(Self {
            nodes: args.nodes,
            account: args.account_id.as_deref().map(operator::account).transpose()?,
            regions: if args.regions.is_empty() { None } else { Some(operator::regions(&args.regions)?) },
            base_port: args.base_port,
            expose: args.expose,
            hosts: args.hosts.clone(),
            credentials,
        })
    }

    /// Applies the defaults and allocates ports for a new cluster.
    pub(crate) fn into_new(self, reserved: &mut PortReservations) -> anyhow::Result<(NewCluster, SavedOptions)> {
        let account = match self.account {
            Some(account) => account,
            None => operator::account(DEFAULT_ACCOUNT)?,
        };
        let regions = match self.regions {
            Some(regions) => regions,
            None => operator::regions(&DEFAULT_REGIONS.map(str::to_owned))?,
        };
        let ports = ports(self.nodes.unwrap_or(DEFAULT_NODES), self.base_port, reserved)?;
        let saved = SavedOptions {
            account_id: account.to_string(),
            regions: regions.iter().map(|region| region.as_str().to_owned()).collect(),
            ports,
            expose: self.expose,
            hosts: self.hosts,
            unfinished: true,
        };
        let credentials = self.credentials.unwrap_or_else(Credentials::generate);
        Ok((NewCluster { account, regions, credentials }, saved))
    }

    /// Rejects options that conflict with those of the cluster being resumed.
    pub(crate) fn ensure_compatible(&self, saved: &SavedOptions, known: &Credentials) -> anyhow::Result<()> {
        let nodes = self.nodes.is_none_or(|nodes| nodes == saved.ports.len() as u64);
        let account = self.account.is_none_or(|account| account.to_string() == saved.account_id);
        let regions = self
            .regions
            .as_ref()
            .is_none_or(|regions| regions.iter().map(Region::as_str).eq(saved.regions.iter().map(String::as_str)));
        let port = self.base_port.is_none_or(|port| saved.ports.first().is_some_and(|first| first.client == port));
        let key_id = self.credentials.as_ref().is_none_or(|given| given.access_key_id == known.access_key_id);
        let key = self.credentials.as_ref().is_none_or(|given| *given.secret_access_key == *known.secret_access_key);
        for (fits, option) in [
            (nodes, "--nodes"),
            (account, "--account-id"),
            (regions, "--region"),
            (port, "--base-port"),
            (!self.expose || saved.expose, "--expose"),
            (self.hosts.is_empty() || self.hosts == saved.hosts, "--host"),
            (key_id, "--access-key-id"),
            (key, "--secret-access-key"),
        ] {
            if !fits {
                return Err(Usage(format!(
                    "{option}: the cluster in this directory was created with a different value; omit the option"
                ))
                .into());
            }
        }
        Ok(())
    }
}

fn secret_access_key(text: &str) -> anyhow::Result<Zeroizing<String>> {
    let fits = (1..=128).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic() && b != b'\'');
    if !fits {
        return Err(
            Usage("--secret-access-key: must be 1 to 128 printable characters, without quotes".to_owned()).into()
        );
    }
    Ok(Zeroizing::new(text.to_owned()))
}

/// The options for `operator init`.
pub(crate) struct NewCluster {
    pub(crate) account: AccountId,
    pub(crate) regions: Vec<Region>,
    pub(crate) credentials: Credentials,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ports {
    pub(crate) client: u16,
    pub(crate) peer: u16,
}

impl Ports {
    pub(crate) fn client_addr(self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.client))
    }

    pub(crate) fn peer_addr(self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.peer))
    }
}

/// The contents of `dev.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedOptions {
    pub(crate) account_id: String,
    pub(crate) regions: Vec<String>,
    /// In node ID order, starting with node 1.
    pub(crate) ports: Vec<Ports>,
    /// Whether the client ports listen on all interfaces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) expose: bool,
    /// The names in the certificates besides those of the loopback interface.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) hosts: Vec<String>,
    /// Whether the cluster has never been ready. Such a cluster holds no user data and is recreated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unfinished: bool,
}

impl SavedOptions {
    pub(crate) fn read(layout: &Layout) -> anyhow::Result<Option<Self>> {
        let path = layout.options_file();
        if !path.exists() {
            return Ok(None);
        }
        Ok(Some(serde_json::from_str(&files::read_text(&path)?)?))
    }

    pub(crate) fn write(&self, layout: &Layout) -> anyhow::Result<()> {
        files::replace(&layout.options_file(), Access::Private, &serde_json::to_vec_pretty(self)?)
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = (NodeId, Ports)> + '_ {
        (1..).map(NodeId).zip(self.ports.iter().copied())
    }
}

fn ports(nodes: u64, base: Option<u16>, reserved: &mut PortReservations) -> anyhow::Result<Vec<Ports>> {
    match base {
        Some(base) => (0..nodes)
            .map(|node| {
                let client = u16::try_from(u64::from(base) + 2 * node).ok();
                let ports = client.and_then(|client| Some(Ports { client, peer: client.checked_add(1)? }));
                ports.ok_or_else(|| {
                    Usage(
                        "--base-port: too high for this number of nodes: each node needs two ports, \
                    and the last must not exceed 65535"
                            .to_owned(),
                    )
                    .into()
                })
            })
            .collect(),
        None => free_ports(nodes, reserved).context("cannot allocate ports; choose them with --base-port"),
    }
}

fn free_ports(nodes: u64, reserved: &mut PortReservations) -> anyhow::Result<Vec<Ports>> {
    (0..nodes).map(|_| Ok(Ports { client: reserved.allocate()?, peer: reserved.allocate()? })).collect()
}

#[cfg(test)]
mod tests {
    use chaos::cluster::ports::listening_ports;

    use super::*;

    #[test]
    fn free_ports_are_distinct() {
        let ports = free_ports(9, &mut PortReservations::default()).unwrap();
        let mut all: Vec<u16> = ports.iter().flat_map(|p| [p.client, p.peer]).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 18);
        assert!(all.iter().all(|port| listening_ports().contains(port)));
    }

    #[test]
    fn base_port_allocates_two_ports_per_node() {
        let ports = ports(3, Some(7400), &mut PortReservations::default()).unwrap();
        assert_eq!(ports[2], Ports { client: 7404, peer: 7405 });
        assert!(super::ports(3, Some(65_533), &mut PortReservations::default()).is_err());
    }

    #[test]
    fn resume_rejects_conflicting_options() {
        let credentials = |id: &str, secret: &str| Credentials {
            access_key_id: AccessKeyId::parse(id).unwrap(),
            secret_access_key: Zeroizing::new(secret.to_owned()),
        };
        let options = |credentials| DevOptions {
            nodes: Some(1),
            account: None,
            regions: None,
            base_port: Some(7_400),
            expose: false,
            hosts: Vec::new(),
            credentials,
        };
        let known = credentials("test1", "secret");
        let (_, saved) = options(None).into_new(&mut PortReservations::default()).unwrap();
        let fits = |given| options(given).ensure_compatible(&saved, &known).map_err(|error| error.to_string());
        fits(None).unwrap();
        fits(Some(credentials("test1", "secret"))).unwrap();
        let other_id = fits(Some(credentials("test2", "secret"))).unwrap_err();
        assert!(other_id.starts_with("--access-key-id"), "{other_id}");
        let other_key = fits(Some(credentials("test1", "hunter2"))).unwrap_err();
        assert!(other_key.starts_with("--secret-access-key") && !other_key.contains("hunter2"), "{other_key}");
    }
}
