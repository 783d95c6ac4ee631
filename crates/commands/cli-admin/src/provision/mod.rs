//! `conclave provision`: prepares a container's volume so that a node can start from it, with no operator present.
//!
//! The command runs before every start of the node, and repeats these checks until one of them succeeds:
//!
//! | Volume | Cluster store | Action |
//! |---|---|---|
//! | Holds a usable node | Anything, even unreachable | None |
//! | Empty, or its node is unusable or was removed | Names a cluster | Join, replacing any member on this host |
//! | Empty | Empty | The first peer creates the cluster, and the others wait |
//!
//! An empty volume never suffices to create a cluster, because the volume may have been lost. Both stores must be
//! empty too, and every other peer must confirm that it has no data. A peer that does not respond counts as having data.

pub mod args;
mod create;
mod enroll;
mod kubernetes;
mod ownership;
mod record;
mod store;
mod volume;

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context;
use cli::output::Output;
use cli::output::progress::report_progress;
use client::ErrorCode;
use net::join::{Challenge, fetch_challenge, serve_challenge};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use self::enroll::Enrollment;
use self::record::ClusterRecord;
use self::store::Store;
use self::volume::{Contents, Volume};
use crate::operator::{ConfiguredNode, bracketed};
use crate::provision::args::{KEYFILE_VARIABLE, ProvisionArgs};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How often to repeat an unchanged reason for waiting.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);
/// What a node without data sends to anyone who connects to its peer port, while no cluster exists.
const VACANT: Challenge = *b"conclave: no data on this volume";

pub fn run(args: &ProvisionArgs, output: Output) -> anyhow::Result<()> {
    let volume = Volume::new(args)?;
    let provisioner = Provisioner {
        args,
        volume: &volume,
        cluster_store: Store::open(&args.cluster_store, args)?,
        operator_store: args.operator_store.as_ref().map(|location| Store::open(location, args)).transpose()?,
        enrollment: Enrollment::new(args, &volume.node, output),
        output,
    };
    let runtime = tokio::runtime::Runtime::new()?;
    let provisioned = runtime.block_on(Box::pin(until_signal(Box::pin(provisioner.provision()))));
    // A DNS lookup may still be in flight.
    runtime.shutdown_background();
    let node = provisioned?;
    let config = volume.node.config();
    let json = json!({ "cluster_id": node.cluster.to_string(), "node": node.id.0, "config": config });
    output.print(&json, |out| writeln!(out, "Node {} of cluster {} is ready to start.", node.id, node.cluster))?;
    if !args.run {
        return Ok(());
    }
    Err(server_command(args, &volume).exec()).context("cannot start the node")
}

/// A container's first process ignores the signals that it does not handle.
async fn until_signal<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = work => return result,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    anyhow::bail!("stopped by a signal before the node was ready")
}

fn server_command(args: &ProvisionArgs, volume: &Volume) -> Command {
    let mut command = Command::new(platform::process::executable());
    command.arg0("conclave").args(["server", "--config"]).arg(volume.node.config());
    command.env(KEYFILE_VARIABLE, &args.private_keyfile);
    command
}

fn address(host: &str, port: u16) -> String {
    format!("{}:{port}", bracketed(host))
}

struct Provisioner<'a> {
    args: &'a ProvisionArgs,
    volume: &'a Volume,
    cluster_store: Store,
    operator_store: Option<Store>,
    enrollment: Enrollment<'a>,
    output: Output,
}

/// The result of one round of checks. An error, in contrast, needs an operator.
enum Step {
    Ready(ConfiguredNode),
    /// The volume has changed, so the next round starts immediately.
    Progressed,
    Waiting(String),
    /// Neither this volume nor the cluster store knows a cluster, and another peer must create it.
    Vacant,
}

impl Step {
    fn retry(error: &anyhow::Error) -> Self {
        Self::Waiting(format!("{error:#}"))
    }
}

impl Provisioner<'_> {
    async fn provision(mut self) -> anyhow::Result<ConfiguredNode> {
        self.volume.restrict_permissions()?;
        if !self.args.generate_keyfile || self.args.keyfile.exists() {
            volume::copy_keyfile(self.args)?;
        }
        if self.args.pause {
            report_progress(self.output, "paused for maintenance; the node will not start");
            std::future::pending::<()>().await;
        }
        let mut reported: Option<(String, Instant)> = None;
        loop {
            let (reason, is_vacant) = match Box::pin(self.step()).await? {
                Step::Ready(node) => {
                    volume::copy_keyfile(self.args)?;
                    self.volume.remove_keyfile(&self.args.private_keyfile)?;
                    return Ok(node);
                }
                Step::Progressed => continue,
                Step::Waiting(reason) => (reason, false),
                Step::Vacant => (format!("{} has not created the cluster yet", self.args.peers[0]), true),
            };
            if reported.as_ref().is_none_or(|(last, at)| *last != reason || at.elapsed() >= REPORT_INTERVAL) {
                report_progress(self.output, &format!("waiting: {reason}"));
                reported = Some((reason, Instant::now()));
            }
            if is_vacant {
                self.announce_vacancy().await?;
            } else {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }

    async fn step(&mut self) -> anyhow::Result<Step> {
        let contents = self.volume.inspect()?;
        let record = self.cluster_store.read().await.and_then(|files| ClusterRecord::parse(&files));
        let record = record.with_context(|| format!("cannot read {}", self.cluster_store));
        if let (Contents::Usable(node) | Contents::Unusable(node, _), Ok(Some(record))) = (&contents, &record) {
            anyhow::ensure!(
                node.cluster == record.id,
                "the volume belongs to cluster {}, but {} names cluster {}. Restore the matching store, or attach \
                 another volume. Nothing was changed",
                node.cluster,
                self.cluster_store,
                record.id
            );
        }
        Ok(match (contents, record) {
            (Contents::Busy, _) => Step::Waiting("a restore or a recovery of this volume has not finished".to_owned()),
            (Contents::Unpublished, _) => {
                let operator_store = self.operator_store.as_ref();
                let operator_store = operator_store.context("--operator-store is required to finish the setup")?;
                match create::publish(self.volume, operator_store, &self.cluster_store).await {
                    Ok(()) => Step::Progressed,
                    Err(error) => Step::retry(&error),
                }
            }
            (Contents::Usable(node), Ok(Some(record))) => {
                if self.enrollment.was_removed(&record, node.id).await {
                    self.join(&record, &format!("node {} is no longer a member", node.id)).await?
                } else {
                    Step::Ready(node)
                }
            }
            // A member must be able to restart while the store is unavailable.
            (Contents::Usable(node), _) => Step::Ready(node),
            (_, Err(error)) => Step::retry(&error),
            (Contents::Unusable(_, reason), Ok(Some(record))) => self.join(&record, reason).await?,
            (Contents::Empty, Ok(Some(record))) => self.join(&record, "the volume is empty").await?,
            (Contents::Unusable(_, reason), Ok(None)) => Step::Waiting(format!(
                "{reason}, and {} has no credential to join with. Check --cluster-store, or \
                    restore that store's contents",
                self.cluster_store
            )),
            (Contents::Empty, Ok(None)) if self.args.peers[0] == self.args.host() => self.create().await?,
            (Contents::Empty, Ok(None)) => Step::Vacant,
        })
    }

    async fn join(&mut self, record: &ClusterRecord, reason: &str) -> anyhow::Result<Step> {
        volume::copy_keyfile(self.args)?;
        Ok(match Box::pin(self.enrollment.join(record)).await {
            Ok(()) => Step::Progressed,
            Err(error) => {
                let advice = self.advice(&error).map(|advice| format!("\nhint: {advice}")).unwrap_or_default();
                Step::Waiting(format!("{reason}, and cluster {} cannot be joined: {error:#}{advice}", record.id))
            }
        })
    }

    /// Says what an operator can do about a failed join.
    fn advice(&self, error: &anyhow::Error) -> Option<String> {
        match error.downcast_ref::<client::Error>()?.code() {
            Some(ErrorCode::AccessDenied | ErrorCode::InvalidSignature | ErrorCode::UnrecognizedClient) => Some(
                format!("check the policy of the IAM user conclave-join, and its access key in {}", self.cluster_store),
            ),
            Some(ErrorCode::ServiceUnavailable) | None => Some(
                "start the other nodes. If most volumes are lost, run `conclave cluster recover` on a remaining one; \
                 if all are, restore a backup"
                    .to_owned(),
            ),
            Some(_) => None,
        }
    }

    async fn create(&self) -> anyhow::Result<Step> {
        if let Err(error) = self.ensure_no_cluster().await {
            return Ok(Step::retry(&error.context("not creating a cluster")));
        }
        if self.args.generate_keyfile && !self.args.keyfile.try_exists()? {
            key_service::Keyfile::create(self.args.keyfile.clone())?;
        }
        volume::copy_keyfile(self.args)?;
        report_progress(self.output, "no node has data; creating a cluster");
        Box::pin(create::create(self.args, self.volume)).await.context("cannot create the cluster")?;
        Ok(Step::Progressed)
    }

    async fn ensure_no_cluster(&self) -> anyhow::Result<()> {
        let store = self.operator_store.as_ref().context("--operator-store is not set")?;
        let files = store.read().await.with_context(|| format!("cannot read {store}"))?;
        anyhow::ensure!(
            files.is_empty(),
            "{store} holds the files of an earlier cluster. Restore that cluster, or \
            pass an empty --operator-store to create a new one"
        );
        for peer in self.args.peers.iter().filter(|peer| peer.as_str() != self.args.host()) {
            let response = fetch_challenge(&address(peer, self.volume.node.peer_port)).await;
            let unconfirmed = format!("{peer} has not confirmed that its volume is empty");
            anyhow::ensure!(response.context(unconfirmed.clone())? == VACANT, "{unconfirmed}");
        }
        Ok(())
    }

    /// Confirms to the first peer that this volume is empty, for one retry interval.
    async fn announce_vacancy(&self) -> anyhow::Result<()> {
        let address = SocketAddr::new(self.volume.node.bind, self.volume.node.peer_port);
        let listener = TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
        let _elapsed = tokio::time::timeout(RETRY_INTERVAL, serve_challenge(listener, VACANT)).await;
        Ok(())
    }
}
