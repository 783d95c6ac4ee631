//! The cluster's endpoints, and what a client's calls have learned about them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tonic::Status;

use crate::call_limit::CallLimit;
use crate::error::{AttemptError, Why};
use crate::hedge_budget::HedgeBudget;
use crate::link::Transport;

/// The endpoints that a client shares with all clients derived from it.
pub(crate) struct Endpoints {
    all: Vec<Endpoint>,
    /// The endpoint that calls try first: the last one that responded or, after a failure, the next one in the list.
    preferred: AtomicUsize,
    pub(crate) hedge_budget: HedgeBudget,
    pub(crate) call_limit: CallLimit,
}

impl Endpoints {
    pub(crate) fn new(all: Vec<Endpoint>, first: usize) -> Self {
        Self { all, preferred: first.into(), hedge_budget: HedgeBudget::default(), call_limit: CallLimit::default() }
    }

    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = &str> {
        self.all.iter().map(|endpoint| &*endpoint.address)
    }

    /// Returns the endpoint to try first. It leaves a node that has gone silent, even if a watch still waits for it.
    pub(crate) fn preferred(&self) -> usize {
        let position = self.preferred.load(Ordering::Relaxed);
        if matches!(&self.at(position).link, Transport::Channel(node) if node.is_silent()) {
            self.avoid(position);
        }
        self.preferred.load(Ordering::Relaxed)
    }

    /// Returns the endpoint at `position`, wrapping around.
    pub(crate) fn at(&self, position: usize) -> &Endpoint {
        &self.all[position % self.all.len()]
    }

    /// Makes the next endpoint the preferred one, unless a concurrent call has already changed the preference.
    pub(crate) fn avoid(&self, position: usize) {
        let position = position % self.all.len();
        let next = (position + 1) % self.all.len();
        // A failure means that another call won the race.
        let _ = self.preferred.compare_exchange(position, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub(crate) fn record_success(&self, position: usize, latency: Duration) {
        self.preferred.store(position % self.all.len(), Ordering::Relaxed);
        self.at(position).served.fetch_add(1, Ordering::Relaxed);
        self.hedge_budget.record_success(latency);
        self.call_limit.record_success();
    }

    /// Returns whether any endpoint has ever served a call.
    pub(crate) fn has_served(&self) -> bool {
        self.all.iter().any(|endpoint| endpoint.served() > 0)
    }
}

pub(crate) struct Endpoint {
    pub(crate) address: Arc<str>,
    pub(crate) link: Transport,
    served: AtomicU64,
    abandoned: watch::Sender<()>,
}

impl Endpoint {
    pub(crate) fn new(address: impl Into<Arc<str>>, link: Transport) -> Self {
        Self { address: address.into(), link, served: AtomicU64::new(0), abandoned: watch::Sender::default() }
    }

    /// Returns the number of calls that have succeeded here.
    pub(crate) fn served(&self) -> u64 {
        self.served.load(Ordering::Relaxed)
    }

    /// Records that another node has answered a call that was sent here first, when [`Self::served`] returned `served`.
    /// Unless this node has served other calls since, its watches follow.
    pub(crate) fn record_overtaken(&self, served: u64) {
        if self.served() == served {
            self.abandoned.send_replace(());
        }
    }

    /// Returns a receiver that changes whenever calls leave this node because it does not respond.
    pub(crate) fn abandonment(&self) -> watch::Receiver<()> {
        self.abandoned.subscribe()
    }

    pub(crate) fn status_error(&self, status: &Status) -> AttemptError {
        self.error(Why::from_status(status))
    }

    pub(crate) fn error(&self, why: Why) -> AttemptError {
        AttemptError { endpoint: self.address.to_string(), why }
    }
}
