//! The setting `cluster.hosts`: its syntax, and the leader's task that seeds it from the members' certificates.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use consensus::{Member, Replica};
use net::pki;
use state::{Command, SetSettings, State};
use tasks::Ticker;
use types::limits::{REQUEST_DEADLINE, SHARED_HOSTS};

use super::SettingValues;
use crate::pipeline::Pipeline;

const SEED_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the names that a new node's certificate needs besides its own. Until `cluster.hosts` has been set, as in a
/// cluster or a backup below level 5, these are the names that it would be seeded with.
pub fn shared_hosts<'a>(state: &State, members: impl Iterator<Item = &'a Member>) -> Vec<Arc<str>> {
    if state.were_hosts_set() {
        return state.shared_hosts().to_vec();
    }
    let reports = state.node_certificates().map(|report| report.hosts.as_slice());
    let certificates: Vec<_> = reports.filter(|names| !names.is_empty()).collect();
    let own: Vec<_> = members.map(|member| pki::host_of(&member.peer_address)).collect();
    majority_hosts(&certificates, &own)
}

/// Returns the names that most of the certificates have, other than loopback names and the members' `own`.
fn majority_hosts(certificates: &[&[Arc<str>]], own: &[String]) -> Vec<Arc<str>> {
    let is_shared = |host: &String| {
        let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        let holders = certificates.iter().filter(|names| pki::covers_host(names, host)).count();
        !is_loopback && !own.contains(host) && 2 * holders > certificates.len()
    };
    let all = pki::distinct_hosts(certificates.iter().copied().flatten().map(|host| &**host));
    all.iter().map(|host| pki::canonical_host(host)).filter(is_shared).take(SHARED_HOSTS).map(Into::into).collect()
}

/// Runs until the service is dropped.
pub(super) async fn seed(mut ticker: Ticker<Pipeline<Replica>>) {
    while let Some(pipeline) = ticker.tick(SEED_INTERVAL).await {
        let Some(command) = seed_command(&pipeline) else { continue };
        let proposed = pipeline.replicated.propose_as_system(command, REQUEST_DEADLINE).await;
        // After a conflict or a change of leader, the next pass plans again.
        if proposed.is_ok_and(|receipt| receipt.outcome.is_ok()) {
            tracing::info!("set cluster.hosts to the names that the nodes' certificates share");
        }
    }
}

fn seed_command(pipeline: &Pipeline<Replica>) -> Option<Command> {
    let replica = &pipeline.replicated;
    let state = &replica.local_state().state;
    if state.were_hosts_set() || replica.status().leader != Some(replica.id()) {
        return None;
    }
    let members = replica.members();
    let have_reported = members.keys().all(|id| state.certificates_of(*id).is_some_and(|it| !it.hosts.is_empty()));
    let hosts = shared_hosts(state, members.values());
    if !have_reported || hosts.is_empty() {
        return None;
    }
    // This fails only if another setting cannot be decrypted, which every node reports.
    let current =
        SettingValues::open(state, pipeline.barrier()).to_command(state.settings_revision(), pipeline.barrier());
    Some(Command::SetSettings(SetSettings { hosts, ..current.ok()? }))
}

pub(super) fn to_toml(hosts: &[Arc<str>]) -> String {
    toml::Value::from(hosts.iter().map(|host| &**host).collect::<Vec<&str>>()).to_string()
}

pub(super) fn parse(list: &str) -> Result<Vec<Arc<str>>, String> {
    let names = list.trim().parse::<toml::Value>().ok().and_then(|list| list.try_into::<Vec<String>>().ok());
    let names = names.ok_or("cluster.hosts: expected a list of names, such as [\"secrets.example.com\"]")?;
    if names.len() > SHARED_HOSTS {
        return Err(format!("cluster.hosts: at most {SHARED_HOSTS} names are allowed"));
    }
    // TLS libraries do not match a name in a certificate that ends with a dot.
    let is_invalid = |name: &String| name.ends_with('.') || pki::check_hosts(std::slice::from_ref(name)).is_err();
    if let Some(position) = names.iter().position(is_invalid) {
        return Err(format!(
            "cluster.hosts: entry {} must be a DNS name or an IP address, without a port, a wildcard or a final dot",
            position + 1
        ));
    }
    let distinct = pki::distinct_hosts(names.iter().map(String::as_str));
    Ok(distinct.iter().map(|host| pki::canonical_host(host).into()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_is_what_most_certificates_share() {
        let own = ["n1", "n2", "n3"].map(str::to_owned);
        for (certificates, expected) in [
            ("n1 LB localhost ::1", "lb"),
            ("n1 lb alias,n2 lb n1", "lb"),
            ("n1 lb,n2 lb,n3 alias", "lb"),
            ("n1 lb.example,*.example", "lb.example"),
            ("*.example,*.example", ""),
        ] {
            let names: Vec<Vec<Arc<str>>> =
                certificates.split(',').map(|names| names.split(' ').map(Into::into).collect()).collect();
            let names: Vec<_> = names.iter().map(Vec::as_slice).collect();
            assert_eq!(majority_hosts(&names, &own).join(" "), expected, "{certificates}");
        }
    }

    #[test]
    fn invalid_lists_are_rejected() {
        let long = format!("{:?}", ["a"; SHARED_HOSTS + 1]);
        for list in ["a", "[1]", "['']", "['a:7400']", "['*.example']", "['a.example.']", long.as_str()] {
            assert!(parse(list).is_err(), "{list}");
        }
    }
}
