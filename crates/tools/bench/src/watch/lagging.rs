//! Benchmarks watchers that have fallen far behind: `cargo xtask bench watch behind`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use proto::secrets::v1::WatchSecretsRequest;
use proto::secrets::v1::watch_secrets_response::Event;
use serde_json::json;
use testkit::Cluster;
use testkit::bulk_calls::{Call, fill};
use testkit::process::resident;
use tokio::time::sleep;
use types::limits;
use uuid::Uuid;

use super::{NODES, name, next};
use crate::output::print_line;

const SECRETS: u32 = 10_000;
/// Number of secrets that change while the watcher is disconnected.
const CHANGED: u32 = 1_000;
/// Number of changes to the slow watcher's secret.
const FLOOD: u32 = 100_000;
/// How long the slow watcher pauses between events while the changes continue.
const SLOW: Duration = Duration::from_secs(1);
const LAST: &str = "the last change";

/// The events that a watch delivered before `Synced`.
#[derive(Default)]
struct CatchUpEvents {
    changed: Vec<String>,
    resets: usize,
}

pub(super) async fn run() -> Result<()> {
    let cluster = Cluster::start(NODES)?;
    call(&cluster, 0..SECRETS, create).await?;
    let mut request = WatchSecretsRequest { name_prefixes: vec!["watch/".to_owned()], ..Default::default() };
    catch_up(&cluster, &mut request).await?;

    call(&cluster, 0..CHANGED, put).await?;
    cluster.conclave(["cluster", "snapshot"]).run()?.success()?;
    let ids = cluster.ids()?;
    cluster.kill_9(&ids)?;
    cluster.restart_all(&ids)?;
    cluster.settled().await?;
    let CatchUpEvents { changed, resets } = catch_up(&cluster, &mut request).await?;
    let events = changed.len();
    print_line(format_args!(
        "{CHANGED} of {SECRETS} secrets changed, all nodes restarted: {events} events, {resets} resets"
    ))?;

    let deletions = u32::try_from(limits::SECRET_TOMBSTONES)? + 1;
    call(&cluster, SECRETS..SECRETS + deletions, create).await?;
    call(&cluster, SECRETS..SECRETS + deletions, delete).await?;
    let CatchUpEvents { changed, resets } = catch_up(&cluster, &mut request).await?;
    let is_all = changed.into_iter().collect::<BTreeSet<_>>() == (0..SECRETS).map(name).collect();
    ensure!(is_all, "after a reset, the watcher's secrets differ from the stored ones");
    print_line(format_args!(
        "{deletions} deletions later: {resets} resets, followed by the {SECRETS} existing secrets"
    ))?;
    drop(cluster);
    slow_watcher().await
}

/// Measures a watcher that consumes one event per second while its secret changes continuously.
async fn slow_watcher() -> Result<()> {
    let cluster = Cluster::start(1)?;
    let pid = cluster.node(1)?.pid;
    call(&cluster, 0..1, create).await?;
    let flood = async || -> Result<f64> {
        let before = resident(pid)?;
        call(&cluster, 0..FLOOD, |number| describe(&number.to_string())).await?;
        Ok((resident(pid)? as f64 - before as f64) / 1e6)
    };
    // The first burst of changes warms the node's caches.
    flood().await?;
    let alone = flood().await?;

    let request =
        WatchSecretsRequest { secret_ids: vec![name(0)], include_metadata_changes: true, ..Default::default() };
    let mut stream = cluster.secrets(1)?.watch_secrets(request).await?.into_inner();
    let mut flood = Box::pin(flood());
    let watched = loop {
        tokio::select! {
            grown = &mut flood => break grown?,
            () = sleep(SLOW) => drop(next(&mut stream).await?),
        }
    };
    call(&cluster, 0..1, |_| describe(LAST)).await?;
    let mut events = 1;
    while !is_last(&next(&mut stream).await?) {
        events += 1;
    }
    print_line(format_args!(
        "{FLOOD} changes to one secret: node memory grew by {watched:.1} MB with a slow watcher and by {alone:.1} \
         MB without one. The latest change arrived {events} events later"
    ))
}

fn is_last(event: &Event) -> bool {
    let Event::Changed(changed) = event else { return false };
    changed.secret.as_ref().is_some_and(|secret| secret.description.as_deref() == Some(LAST))
}

/// Watches until the watcher is in sync, and updates `request` to resume from that point.
async fn catch_up(cluster: &Cluster, request: &mut WatchSecretsRequest) -> Result<CatchUpEvents> {
    let mut stream = cluster.secrets(1)?.watch_secrets(request.clone()).await?.into_inner();
    let mut events = CatchUpEvents::default();
    loop {
        let message = stream.message().await?.context("the watch stream closed")?;
        request.after_index = Some(message.index);
        if !message.history.is_empty() {
            request.history = message.history;
        }
        match message.event {
            Some(Event::Changed(changed)) => events.changed.extend(changed.secret.map(|secret| secret.name)),
            Some(Event::Reset(_)) => events.resets += 1,
            Some(Event::Synced(_)) => return Ok(events),
            _ => {}
        }
    }
}

async fn call(cluster: &Cluster, numbers: Range<u32>, call: impl Fn(u32) -> Call) -> Result<()> {
    fill(&cluster.signed(cluster.leader(None).await?)?, numbers.map(call).collect()).await
}

fn create(number: u32) -> Call {
    let token = Uuid::new_v4().to_string();
    Call::secrets("CreateSecret", &json!({"Name": name(number), "ClientRequestToken": token, "SecretString": "v"}))
}

fn put(number: u32) -> Call {
    let token = Uuid::new_v4().to_string();
    Call::secrets(
        "PutSecretValue",
        &json!({"SecretId": name(number), "ClientRequestToken": token, "SecretString": "w"}),
    )
}

fn delete(number: u32) -> Call {
    Call::secrets("DeleteSecret", &json!({"SecretId": name(number), "ForceDeleteWithoutRecovery": true}))
}

fn describe(description: &str) -> Call {
    let token = Uuid::new_v4().to_string();
    Call::secrets(
        "UpdateSecret",
        &json!({"SecretId": name(0), "ClientRequestToken": token, "Description": description}),
    )
}
