//! Finds a server's peers in the responses to `INFO` and `CLUSTER NODES`.

use rotation::Failure;

use super::MAX_SERVERS;
use crate::diagnosis::connection_lost;

/// A server as another one reports it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    pub(super) host: String,
    pub(super) port: u16,
    /// A cluster node's `cluster-announce-hostname`.
    pub(super) announced_name: Option<String>,
}

/// Returns a field of a response to `INFO`.
pub(super) fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

/// Returns a server's primary, its replicas and the other nodes of its cluster.
///
/// # Errors
/// Fails on an entry that is not understood, because skipping it would leave a server without the new password.
pub(super) fn parse(info: &str, cluster_nodes: &str) -> Result<Vec<Peer>, Failure> {
    let mut peers = Vec::new();
    if let Some(host) = info_field(info, "master_host") {
        peers.push(peer(Some(host), info_field(info, "master_port"))?);
    }
    for (name, value) in info.lines().filter_map(|line| line.split_once(':')) {
        if name.strip_prefix("slave").is_some_and(|number| number.parse::<u32>().is_ok()) {
            let field = |name: &str| value.split(',').find_map(|field| field.strip_prefix(name));
            peers.push(peer(field("ip="), field("port="))?);
        }
    }
    for line in cluster_nodes.lines().filter(|line| !line.is_empty()) {
        peers.extend(cluster_node(line)?);
    }
    // A backup tool that downloads a snapshot is listed as a replica without a port.
    peers.retain(|peer| peer.port != 0);
    // A cluster node also reports its primary and its replicas in `INFO`.
    if peers.len() > 2 * MAX_SERVERS { Err(too_many()) } else { Ok(peers) }
}

pub(super) fn too_many() -> Failure {
    Failure::new(format_args!(
        "cannot change the user on every server: the primaries, replicas and cluster nodes number more than \
         {MAX_SERVERS}; rotate this secret with a script instead"
    ))
}

/// Parses `ID IP:PORT@BUS_PORT[,HOSTNAME[,...]] FLAGS ...`.
fn cluster_node(line: &str) -> Result<Option<Peer>, Failure> {
    let mut columns = line.split(' ').skip(1);
    let (Some(endpoint), Some(flags)) = (columns.next(), columns.next()) else { return Err(not_understood()) };
    // `noaddr` marks an identity whose address now belongs to another node.
    if flags.split(',').any(|flag| matches!(flag, "myself" | "noaddr")) {
        return Ok(None);
    }
    let address = endpoint.split(['@', ',']).next().and_then(|address| address.rsplit_once(':'));
    let (host, port) = address.unzip();
    let announced_name = endpoint.split(',').nth(1).filter(|name| !name.is_empty()).map(str::to_owned);
    Ok(Some(Peer { announced_name, ..peer(host, port)? }))
}

fn peer(host: Option<&str>, port: Option<&str>) -> Result<Peer, Failure> {
    let host = host.filter(|host| !host.is_empty()).ok_or_else(not_understood)?;
    let port = port.and_then(|port| port.parse().ok()).ok_or_else(not_understood)?;
    Ok(Peer { host: host.to_owned(), port, announced_name: None })
}

fn not_understood() -> Failure {
    connection_lost("cannot list the server's replicas and cluster nodes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(info: &str, cluster_nodes: &str) -> Vec<String> {
        let describe = |peer: Peer| format!("{} {} {}", peer.host, peer.port, peer.announced_name.unwrap_or_default());
        parse(info, cluster_nodes).unwrap().into_iter().map(describe).collect()
    }

    #[test]
    fn replication_is_followed_in_both_directions() {
        let info = "role:slave\r\nmaster_host:db1\r\nmaster_port:6379\r\nslave_priority:100\r\n\
                    slave0:ip=::1,port=6380,state=online\r\nslave1:ip=10.0.0.9,port=0,state=wait_bgsave\r\n";
        assert_eq!(addresses(info, ""), ["db1 6379 ", "::1 6380 "]);
    }

    #[test]
    fn cluster_nodes_include_failed_ones() {
        let nodes = "a :7000@17000 myself,master - 0 0 1 connected 0-5460\n\
                     b 10.0.0.2:7001@17001,db2,shard-id=1 master,fail - 0 0 2 disconnected\n\
                     c fd00::3:7002@17002,,tls-port=0 slave a 0 0 1 connected\n\
                     d :0@0 master,noaddr - 0 0 3 disconnected\n";
        assert_eq!(addresses("", nodes), ["10.0.0.2 7001 db2", "fd00::3 7002 "]);
    }

    #[test]
    fn unknown_entry_is_an_error() {
        for (info, nodes) in [("slave0:10.0.0.2,6379,online", ""), ("master_host:db1", ""), ("", "a db master")] {
            assert_eq!(parse(info, nodes), Err(not_understood()), "{info}{nodes}");
        }
    }
}
