//! Keeps a list of endpoints in step with the cluster's members.
//!
//! Every authenticated caller learns the members from `GetCallerIdentity`. A command that uses a saved cluster makes
//! that call alongside its own, on the same connection.

use std::cell::RefCell;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use client::Client;
use client::sessions::{ClusterInfo, GetCallerIdentityRequest, GetCallerIdentityResponse};
use files::Access;
use futures_util::future::join_all;
use net::{Trust, connect_tls, pki};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use crate::connection::{Connection, Environment, saved_clusters};

/// Spares the audit trail a second record for every command of a script.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How long an address has to prove that it is reachable. Only a login or a change of the members waits for it.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Limits a refresh that a command waits for.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a finished command waits for the response, which has usually arrived by then.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(250);

thread_local! {
    static REFRESHES: RefCell<Vec<Refresh>> = RefCell::default();
}

struct Refresh {
    /// Closed once the call has returned.
    responded: oneshot::Receiver<()>,
    task: JoinHandle<()>,
}

/// The addresses that a cluster last reported. They tell a node that has left from a load balancer that is down.
#[derive(Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
struct Known {
    cluster_id: String,
    nodes: Vec<String>,
    shared_address: Option<String>,
    #[serde(default)]
    drill: bool,
}

impl Known {
    fn of(cluster: &ClusterInfo) -> Self {
        Self {
            cluster_id: cluster.cluster_id.clone(),
            nodes: [&cluster.member_addresses[..], &cluster.joining_addresses].concat(),
            shared_address: cluster.shared_address.clone(),
            drill: cluster.drill,
        }
    }

    fn read(path: &Path) -> Option<Self> {
        serde_json::from_str(&files::read_text(path).ok()?).ok()
    }

    fn write(&self, path: &Path) -> anyhow::Result<()> {
        // The modification time limits the rate of refreshes. Setting it spares ordinary commands a sync.
        if Self::read(path).as_ref() == Some(self) {
            return Ok(fs::File::options().write(true).open(path)?.set_modified(SystemTime::now())?);
        }
        files::replace(path, Access::Private, &serde_json::to_vec(self)?)
    }
}

/// Starts to refresh the connection's saved cluster, unless that has just been done.
pub(crate) fn start_refresh(client: &Client, connection: &Connection) {
    let Some(name) = &connection.details.cluster else { return };
    let Ok(path) = saved_clusters::members_file(name, Environment::from_process()) else { return };
    let age = fs::metadata(path).ok().and_then(|metadata| metadata.modified().ok()?.elapsed().ok());
    if let Ok(runtime) = Handle::try_current()
        && age.is_none_or(|age| age >= MIN_REFRESH_INTERVAL)
    {
        let client = client.clone();
        let connection = connection.clone();
        let (in_flight, responded) = oneshot::channel();
        let task = runtime.spawn(async move {
            let caller = client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await;
            drop(in_flight);
            if let Ok(caller) = caller {
                record(&caller, &connection, false).await;
            }
        });
        REFRESHES.with_borrow_mut(|refreshes| refreshes.push(Refresh { responded, task }));
    }
}

/// Lets the refreshes that this thread has started finish, unless the cluster is slow to respond.
pub(crate) async fn finish_refresh() {
    let deadline = Instant::now() + RESPONSE_TIMEOUT;
    for Refresh { responded, task } in REFRESHES.take() {
        if timeout_at(deadline, responded).await.is_ok() {
            let _best_effort = task.await;
        }
    }
}

/// Updates the connection's saved cluster. Failures are ignored, because the next command tries again.
pub async fn refresh(client: &Client, connection: &Connection) {
    if connection.details.cluster.is_some()
        && let Ok(caller) =
            client.with_deadline(CALL_TIMEOUT).sessions().get_caller_identity(GetCallerIdentityRequest {}).await
    {
        record(&caller, connection, false).await;
    }
}

/// Like [`refresh`], with an existing response. A login also retries the members that were unreachable before.
pub(super) async fn record(caller: &GetCallerIdentityResponse, connection: &Connection, is_login: bool) {
    if let Some(name) = &connection.details.cluster {
        let _best_effort = Box::pin(update(name, caller.cluster.as_ref(), connection, is_login)).await;
    }
}

/// Returns the ID of the cluster that a saved name last reached, and whether that was a drill.
pub(super) fn known_cluster(name: &str, environment: Environment<'_>) -> Option<(String, bool)> {
    let known = Known::read(&saved_clusters::members_file(name, environment).ok()?)?;
    (!known.cluster_id.is_empty()).then_some((known.cluster_id, known.drill))
}

/// Discards what is known about a saved name, which may now stand for another cluster.
pub(super) fn forget(name: &str, environment: Environment<'_>) -> anyhow::Result<()> {
    let path = saved_clusters::members_file(name, environment).map_err(anyhow::Error::msg)?;
    if path.exists() { files::remove(&path) } else { Ok(()) }
}

async fn update(
    name: &str,
    cluster: Option<&ClusterInfo>,
    connection: &Connection,
    is_login: bool,
) -> anyhow::Result<()> {
    let load = || saved_clusters::find(name, Environment::from_process()).map_err(anyhow::Error::msg);
    let path = saved_clusters::members_file(name, Environment::from_process()).map_err(anyhow::Error::msg)?;
    let mut saved = load()?;
    // `--endpoints` may lead to a drill or a clone.
    if connection.endpoints.as_ref() != Some(&saved.endpoints) {
        return Ok(());
    }
    let before = Known::read(&path).unwrap_or_default();
    let is_same =
        |cluster: &&ClusterInfo| is_login || before.cluster_id.is_empty() || before.cluster_id == cluster.cluster_id;
    let Some(cluster) = cluster.filter(is_same).filter(|cluster| !cluster.member_addresses.is_empty()) else {
        return before.write(&path);
    };
    let now = Known::of(cluster);
    if is_login || now != before {
        let endpoints = merge(saved.addresses().collect(), &before.nodes, &now, connection).await.join(",");
        // Do not undo a concurrent login or logout.
        if load()? != saved {
            return Ok(());
        }
        saved.endpoints = endpoints;
        saved_clusters::save_cluster(name, &saved, Environment::from_process())?;
    }
    now.write(&path)
}

/// Returns `given` with the members that a client at the same place could use.
pub(crate) async fn complete(given: Vec<&str>, cluster: &ClusterInfo, connection: &Connection) -> Vec<String> {
    merge(given, &[], &Known { nodes: cluster.member_addresses.clone(), ..Known::default() }, connection).await
}

/// Drops the nodes that have left, whose addresses a drill may reuse, and appends the current ones. A list that names no
/// node belongs to someone who may reach only a load balancer or a tunnel, so it gains only addresses that respond.
/// Addresses that do not respond go last.
async fn merge(given: Vec<&str>, former: &[String], now: &Known, connection: &Connection) -> Vec<String> {
    let is_in = |nodes: &[String], address: &str| nodes.iter().any(|node| node == address);
    let is_direct = given.iter().any(|address| is_in(former, address) || is_in(&now.nodes, address));
    let mut candidates = given.clone();
    candidates.retain(|address| is_in(&now.nodes, address) || !is_in(former, address));
    for address in now.nodes.iter().chain(&now.shared_address) {
        if !candidates.contains(&address.as_str()) {
            candidates.push(address);
        }
    }
    let results = join_all(candidates.iter().map(|address| responds(address, connection))).await;
    let mut probed: Vec<_> = candidates.into_iter().zip(results).collect();
    probed.retain(|(address, is_up)| *is_up || given.contains(address) || is_direct && is_in(&now.nodes, address));
    probed.sort_by_key(|(_, is_up)| !is_up);
    probed.into_iter().map(|(address, _)| address.to_owned()).collect()
}

/// Returns whether `address` completes a handshake with a certificate that the connection trusts.
async fn responds(address: &str, connection: &Connection) -> bool {
    let handshake = async {
        let port = address.rsplit_once(':')?.1.parse().ok()?;
        let ca = files::read_text(connection.ca.as_ref()?).ok()?;
        let config = Trust::Authorities(&ca).client_config(None).ok()?;
        Box::pin(connect_tls(&pki::host_of(address), port, config)).await.ok()
    };
    timeout(PROBE_TIMEOUT, handshake).await.is_ok_and(|stream| stream.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without a CA, no address responds.
    async fn merged(given: &[&str], former: &[&str], nodes: &[&str]) -> Vec<String> {
        let owned = |addresses: &[&str]| addresses.iter().map(ToString::to_string).collect::<Vec<_>>();
        let now = Known { nodes: owned(nodes), ..Known::default() };
        merge(given.to_vec(), &owned(former), &now, &Connection::default()).await
    }

    #[tokio::test]
    async fn unreachable_members_are_added_only_beside_a_member() {
        assert_eq!(merged(&["tunnel:1"], &[], &["a:1", "b:1"]).await, ["tunnel:1"]);
        assert_eq!(merged(&["b:1"], &[], &["a:1", "b:1"]).await, ["b:1", "a:1"]);
        assert_eq!(merged(&["lb:1", "a:1"], &["a:1"], &["b:1"]).await, ["lb:1", "b:1"]);
    }
}
