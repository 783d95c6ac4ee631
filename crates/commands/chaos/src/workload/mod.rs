//! The clients of `chaos run` and `chaos verify`, and the observations that they collect.
//!
//! Each node has its own clients on both APIs, so both sides of a partition get requests. Further tasks revoke a
//! permission and disable a key in rounds, watch the secrets, and follow the leader. All requests share one rate limit,
//! and all resources share one prefix.
//!
//! This module only observes. [`crate::guarantees`] judges.

mod audit_search;
mod availability;
mod aws;
mod cleanup;
mod context;
mod inspect;
mod monitor;
mod pacer;
mod registers;
mod revoker;
mod secret_call;
mod setup;
mod target;
mod watcher;
mod worker;

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use fastrand::Rng;
use futures_util::future::join_all;
use parking_lot::MutexGuard;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

pub(crate) use self::availability::Outage;
pub(crate) use self::cleanup::Leftover;
pub(crate) use self::secret_call::Version;
pub(crate) use self::target::{Failure, Node, Target, call};

use self::context::{Context, RETRY_DELAY};
use self::revoker::Revoker;
use self::secret_call::Api;
use self::watcher::Watcher;
use self::worker::{Role, Worker};
use crate::guarantees::revocation::Mechanism;
use crate::guarantees::{Check, Observations};
use crate::history::Recorder;
use crate::progress::Progress;

/// How long the revocation rounds may continue after the faults, to cover nodes that they have not reached yet.
const COVERAGE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) seed: u64,
    /// Requests per second, over all clients.
    pub(crate) rate: NonZeroU32,
    pub(crate) checks: BTreeSet<Check>,
    /// True if the cluster exists only for this run. Its outages are then no news, the final inspection is not rate
    /// limited, and leftover keys do not matter.
    pub(crate) is_throwaway: bool,
    /// True if a node's clock may be wrong for a while.
    pub(crate) shifts_clocks: bool,
}

/// A workload. Dropping it aborts all clients, and leaves its resources in the cluster.
pub(crate) struct Workload {
    context: Arc<Context>,
    clients: JoinSet<()>,
    /// By slot.
    watchers: Vec<Watcher>,
}

impl Workload {
    pub(crate) fn new(target: Arc<Target>, options: Options, recorder: Recorder, progress: Progress) -> Self {
        let context = Arc::new(Context::new(target, options, recorder, progress));
        Self { context, clients: JoinSet::new(), watchers: Vec::new() }
    }

    /// Returns the name that the names of all created resources start with.
    pub(crate) fn prefix(&self) -> &str {
        &self.context.prefix
    }

    /// Creates the resources and starts the clients.
    pub(crate) async fn start(&mut self) -> Result<()> {
        let context = self.context.clone();
        let account = setup::find_account(&context).await?;
        let account = context.account.get_or_init(|| account);
        if self.checks(Check::Revocation) {
            match setup::create_user(&context, account).await {
                Ok(user) => drop(context.user.set(user)),
                Err(failure) if failure.is_transient() => return Err(failure).context("cannot create the test user"),
                Err(failure) => context.observations().permission.obstacle = Some(failure.to_string()),
            }
        }
        if context.route(Api::Aws).api() != Api::Aws {
            context.progress.note("all requests use gRPC, because there is no access key for the AWS API");
        }
        self.spawn_clients();
        Ok(())
    }

    fn spawn_clients(&mut self) {
        let context = self.context.clone();
        let mut random = Rng::with_seed(self.context.options.seed);
        for slot in 0..context.target.nodes().len() {
            for api in [Api::Grpc, Api::Aws] {
                for role in [Role::Reader, Role::Writer, Role::RetryingWriter] {
                    self.clients.spawn(Worker::new(&context, slot, api, role).run(random.fork()));
                }
            }
            if self.checks(Check::Watch) {
                self.watchers.push(Watcher::start(&context, slot));
            }
        }
        if context.user.get().is_some() {
            self.clients.spawn(Revoker::new(&context, Mechanism::Permission).run());
        }
        if self.checks(Check::DisabledKey) {
            self.clients.spawn(Revoker::new(&context, Mechanism::Key).run());
        }
        self.clients.spawn(monitor::follow_leader(context.clone()));
        self.clients.spawn(monitor::report_status(context));
    }

    /// Waits for the nodes to recover, stops the clients and inspects the final state. Call it when the faults are over.
    pub(crate) async fn finish(&mut self) {
        let context = self.context.clone();
        let nodes = context.target.nodes();
        let recoveries = join_all((0..nodes.len()).map(|slot| inspect::recover(&context, slot))).await;
        let recovered: Vec<(usize, &Node)> =
            nodes.iter().map(Arc::as_ref).enumerate().filter(|(slot, _)| recoveries[*slot].is_ok()).collect();
        let ids: Vec<u64> = nodes.iter().map(|node| node.id).collect();
        let has_recovered = |id: &u64| recovered.iter().any(|(_, node)| node.id == *id);
        context.observations().audit.unavailable_nodes = ids.iter().copied().filter(|id| !has_recovered(id)).collect();
        context.observations().progress.recoveries = ids.iter().copied().zip(recoveries).collect();
        self.await_revocation_coverage(&recovered).await;
        self.stop().await;

        context.observations().nodes = ids;
        join_all(recovered.iter().map(|(slot, node)| self.inspect_node(*slot, node))).await;
        let recovered: Vec<&Node> = recovered.into_iter().map(|(_, node)| node).collect();
        if !recovered.is_empty() {
            tokio::join!(self.inspect_digests(), self.inspect_audit_trail(&recovered));
        }
    }

    async fn await_revocation_coverage(&self, nodes: &[(usize, &Node)]) {
        let deadline = Instant::now() + COVERAGE_TIMEOUT;
        let nodes: Vec<u64> = nodes.iter().map(|(_, node)| node.id).collect();
        for mechanism in [Mechanism::Permission, Mechanism::Key] {
            let needs_more = || self.context.observations().revocation(mechanism).needs_more_rounds(&nodes);
            while self.checks(mechanism.check()) && needs_more() && Instant::now() < deadline {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn inspect_node(&self, slot: usize, node: &Node) {
        let context = &self.context;
        let current = inspect::read_current(context, slot).await.map_err(|failure| failure.to_string());
        let versions = inspect::read_versions(context, node).await.map_err(|failure| failure.to_string());
        context.observations().durability.stored.insert(node.id, versions);
        if let Some(watcher) = self.watchers.get(slot) {
            let comparison = async { inspect::settle_watcher(context, slot, watcher, current?).await }.await;
            context.observations().watchers.insert(node.id, comparison);
        }
    }

    async fn inspect_digests(&self) {
        if self.checks(Check::Digest) {
            let digests = inspect::collect_digests(&self.context).await;
            self.context.observations().digests = digests;
        }
    }

    async fn inspect_audit_trail(&self, nodes: &[&Node]) {
        if let Some(account) = self.context.account.get().filter(|_| self.checks(Check::Audit)) {
            let searched = audit_search::find_records(&self.context, account, nodes).await;
            self.context.observations().audit.search = Some(searched.map_err(|failure| failure.to_string()));
        }
    }

    /// Stops the clients, and waits for their requests in flight. Idempotent.
    pub(crate) async fn stop(&mut self) {
        self.context.stop.cancel();
        self.context.pacer.reset();
        while let Some(ended) = self.clients.join_next().await {
            if let Err(error) = ended {
                self.context.observations().unexpected.add(format!("a test client failed: {error}"));
            }
        }
        if self.context.options.is_throwaway {
            self.context.pacer.remove_limit();
        }
    }

    /// Notes that [`Self::start`] or [`Self::finish`] was cancelled, possibly with a request in flight.
    pub(crate) fn note_cancellation(&self) {
        self.context.inventory.lock().expect_late_creation();
    }

    /// Stops the clients and deletes all resources. [`Self::leftovers`] returns what remains after an error.
    pub(crate) async fn clean_up(&mut self) -> Result<(), Failure> {
        self.stop().await;
        self.watchers.clear();
        cleanup::run(&self.context).await
    }

    pub(crate) fn leftovers(&self) -> Vec<Leftover> {
        let region = self.context.account.get().map(|account| account.region.as_str());
        self.context.inventory.lock().leftovers(self.prefix(), region)
    }

    pub(crate) fn outages(&self) -> Vec<Outage> {
        self.context.availability.lock().outages(self.context.now())
    }

    /// Gives access to the observations, to add what only the caller knows or to take them.
    pub(crate) fn observations(&self) -> MutexGuard<'_, Observations> {
        self.context.observations()
    }

    fn checks(&self, check: Check) -> bool {
        self.context.options.checks.contains(&check)
    }
}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Workload({})", self.prefix())
    }
}
