//! Publishes the addresses in this node's configuration, if the membership has others.

use std::sync::Arc;
use std::time::Duration;

use consensus::{Member, MembershipError, Replica};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::Config;
use crate::startup::validation::address_defects;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node may take to catch up before it suspects that its own copy of the membership is outdated.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);

/// Starts publishing the addresses. The result holds the reason why they are not in the membership yet.
pub(super) fn publish(replica: Replica, config: Arc<Config>) -> watch::Receiver<Option<String>> {
    let (problem, receiver) = watch::channel(None);
    let spawner = replica.supervisor().isolated();
    spawner.spawn("address update", async move { run(&replica, &config, &problem).await });
    receiver
}

async fn run(replica: &Replica, config: &Config, problem: &watch::Sender<Option<String>>) {
    let wanted = config.member();
    let started = Instant::now();
    while replica.eviction_reason().is_none() {
        tokio::time::sleep(RETRY_INTERVAL).await;
        let has_caught_up = replica.has_caught_up();
        let Some(known) = replica.members().remove(&replica.id()) else { continue };
        if known == wanted && has_caught_up {
            break;
        }
        if known == wanted && started.elapsed() < CATCH_UP_TIME {
            continue;
        }
        let failure = attempt(replica, config).await.err().filter(|_| known != wanted).map(|reason| {
            let Member { peer_address, client_address } = &known;
            format!("`advertise`: the membership still has {peer_address} and {client_address}: {reason}")
        });
        if problem.send_replace(failure.clone()) != failure
            && let Some(failure) = failure
        {
            tracing::warn!("cannot apply {failure}");
        }
    }
    problem.send_replace(None);
}

async fn attempt(replica: &Replica, config: &Config) -> Result<(), String> {
    if let Some(defect) = address_defects(config).next() {
        return Err(defect.to_string());
    }
    replica.publish_addresses(&config.member()).await.map_err(|error| match error {
        MembershipError::NoLeader => {
            "no leader responds. If other nodes have moved too, list the new addresses in [peer.dial] on every node"
                .to_owned()
        }
        error => error.to_string(),
    })
}
