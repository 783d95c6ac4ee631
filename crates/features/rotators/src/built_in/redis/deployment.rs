//! All servers that share a user: those that a secret lists, and those that they replicate or form a cluster with.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::{IpAddr, SocketAddr};

use rotation::{Failure, Store};

use super::peers::{self, Peer};
use super::session::{RedisSession, User};
use super::{NO_TEST_QUERY, Redis};
use crate::allowlist::ParsedAllowlist;
use crate::built_in::{INVALID_HOST, Login, LoginError, MASTER_SECRET, Member, Server};
use crate::tls::Tls;

pub(super) const MAX_SERVERS: usize = 64;

const NO_USER: &str = "the user does not exist; check \"username\" in the secret, and create the user on every server, \
     because Redis does not replicate users";
const NO_PASSWORD: &str = "the user has no password, or accepts any (nopass); give it a password on every server, and \
     store that password in the secret";
const DISABLED: &str = "the user is disabled; enable it with ACL SETUSER NAME on";
const USED_BY_REPLICATION: &str = "replication logs in as this user, and would break once the old password is retired; \
     give replication a user of its own in masteruser and masterauth";

/// The master's sessions on all servers.
pub(super) struct Deployment {
    user: String,
    tls: Tls,
    nodes: Vec<Node>,
}

struct Node {
    name: NodeName,
    address: SocketAddr,
    session: RedisSession,
    /// The rotated user, if it exists on this server.
    user: Option<User>,
}

/// Identifies a server in a failure.
struct NodeName {
    member: Member,
    /// The position in the secret's `host`, or `None` for a discovered server.
    position: Option<usize>,
}

impl NodeName {
    /// Says on which server a step failed. Only those who may read the secret learn its address.
    fn locate(&self, failure: Failure) -> Failure {
        let message = match self.position {
            Some(position) => format!("server {} in \"host\": {failure}", position + 1),
            None => format!("a replica, primary or cluster node that \"host\" does not list: {failure}"),
        };
        Failure { message, ..failure }.with_rotator_message(&format!("the server is {}", self.member))
    }
}

impl Deployment {
    /// Logs in on the master's servers, and on every server that one of them reports.
    pub(super) async fn discover(
        allowlist: &ParsedAllowlist,
        tls: Tls,
        master: &Login,
        user: &str,
    ) -> Result<Self, Failure> {
        let mut deployment = Self { user: user.to_owned(), tls, nodes: Vec::new() };
        // Servers report each other by IP address, but the allowlist and the certificates may have only their names.
        let mut names = HashMap::new();
        let mut peers = VecDeque::new();
        for (position, member) in Redis::members(master)?.into_iter().enumerate() {
            let name = NodeName { member, position: Some(position) };
            let addresses = resolve(allowlist, &name).await?;
            names.extend(addresses.iter().map(|address| (*address, name.member.clone())));
            peers.extend(deployment.add(name, &addresses, master).await?);
        }
        let mut seen = HashSet::new();
        while let Some(peer) = peers.pop_front() {
            if !seen.insert(peer.clone()) {
                continue;
            }
            let address = peer.host.parse::<IpAddr>().ok().map(|ip| SocketAddr::new(ip.to_canonical(), peer.port));
            let reported = if let Some((address, member)) = address.and_then(|address| names.get_key_value(&address)) {
                deployment.add(NodeName { member: member.clone(), position: None }, &[*address], master).await?
            } else {
                let host = peer.announced_name.filter(|name| allowlist.allows_name(name)).unwrap_or(peer.host);
                let name = NodeName { member: Member::new(&host, peer.port), position: None };
                let addresses = resolve(allowlist, &name).await?;
                deployment.add(name, &addresses, master).await?
            };
            peers.extend(reported);
        }
        Ok(deployment)
    }

    /// Adds the server at the first address that responds, unless it is already known. Returns its peers.
    async fn add(&mut self, name: NodeName, addresses: &[SocketAddr], master: &Login) -> Result<Vec<Peer>, Failure> {
        let mut denied = LoginError::Failed(Failure::new(INVALID_HOST));
        for &address in addresses {
            if self.nodes.iter().any(|node| node.address == address) {
                return Ok(Vec::new());
            }
            if self.nodes.len() == MAX_SERVERS {
                return Err(peers::too_many());
            }
            match Redis.log_in(address, &self.tls, &master.for_member(&name.member)).await {
                Ok(mut session) => {
                    let peers = session.peers().await.map_err(|failure| name.locate(failure))?;
                    let user = session.user(&self.user).await.map_err(|failure| name.locate(failure))?;
                    self.nodes.push(Node { name, address, session, user });
                    return Ok(peers);
                }
                Err(failed @ LoginError::Failed(_)) => denied = failed,
                Err(refused) => return Err(name.locate(refused.into_failure(MASTER_SECRET))),
            }
        }
        Err(name.locate(denied.into_failure(MASTER_SECRET)))
    }

    /// Returns whether the user has this password on any server.
    pub(super) fn knows(&self, password: &str) -> bool {
        self.nodes.iter().filter_map(|node| node.user.as_ref()).any(|user| user.has_password(password))
    }

    /// Checks, without changing anything, that every server allows a rotation of `login`.
    pub(super) async fn check_rotatable(&mut self, login: &Login) -> Result<(), Failure> {
        if login.test_query().is_some() {
            return Err(Failure::new(NO_TEST_QUERY));
        }
        let persists = login.persists()?;
        for node in &mut self.nodes {
            let fault = match &node.user {
                None => Some(NO_USER),
                Some(user) if !user.has_any_password() => Some(NO_PASSWORD),
                Some(user) if !user.is_enabled() => Some(DISABLED),
                Some(_) => None,
            };
            if let Some(fault) = fault {
                return Err(node.name.locate(Failure::new(fault)));
            }
            if persists {
                node.session.save_command().await.map_err(|failure| node.name.locate(failure))?;
            }
        }
        self.check_retirable().await
    }

    /// Checks that removing a password revokes it, and does not break replication.
    pub(super) async fn check_retirable(&mut self) -> Result<(), Failure> {
        for node in &mut self.nodes {
            if node.user.as_ref().is_some_and(User::accepts_any_password) {
                return Err(node.name.locate(Failure::new(NO_PASSWORD)));
            }
            if node.session.replicates_as(&self.user).await.map_err(|failure| node.name.locate(failure))? {
                return Err(node.name.locate(Failure::new(USED_BY_REPLICATION)));
            }
        }
        Ok(())
    }

    /// Logs in on every server. A failure calls the password `password_name`.
    pub(super) async fn check_login(&self, login: &Login, password_name: &str) -> Result<(), Failure> {
        for node in &self.nodes {
            let session = Redis.log_in(node.address, &self.tls, &login.for_member(&node.name.member)).await;
            session.map_err(|denied| node.name.locate(denied.into_failure(password_name)))?;
        }
        Ok(())
    }

    pub(super) async fn save(&mut self, store: &dyn Store) -> Result<(), Failure> {
        for node in &mut self.nodes {
            node.session.save(store).await.map_err(|failure| node.name.locate(failure))?;
        }
        Ok(())
    }

    /// Adds and removes a password on every server that has the user.
    pub(super) async fn change_passwords(
        &mut self,
        added: Option<&str>,
        removed: Option<&str>,
        persists: bool,
        store: &dyn Store,
    ) -> Result<(), Failure> {
        for node in self.nodes.iter_mut().filter(|node| node.user.is_some()) {
            let changed = node.session.change_passwords(&self.user, added, removed, store).await;
            changed.map_err(|failure| node.name.locate(failure))?;
            // Save even if nothing has changed, because an earlier attempt may have stopped here.
            if persists {
                node.session.save(store).await.map_err(|failure| node.name.locate(failure))?;
            }
        }
        Ok(())
    }
}

async fn resolve(allowlist: &ParsedAllowlist, name: &NodeName) -> Result<Vec<SocketAddr>, Failure> {
    allowlist.resolve(&name.member.host, name.member.port).await.map_err(|failure| name.locate(failure))
}
