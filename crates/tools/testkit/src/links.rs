//! Network faults between the nodes of a cluster that runs with `--faults`. See [`chaos::links`] for their semantics.

use std::time::Duration;

use anyhow::{Context, Result};
use chaos::links::Change;
use chaos::links::control::ControlClient;

use crate::cluster::Cluster;

/// Controls the proxies that a cluster's `dev` process hosts. All methods panic if a node is unknown or `dev` has exited.
#[derive(Debug)]
pub struct Links(ControlClient);

impl Links {
    pub fn of(cluster: &Cluster) -> Result<Self> {
        ControlClient::connect(cluster.dir())?.map(Self).context("the cluster was started without --faults")
    }

    /// Blocks all traffic from `from` to `to`.
    pub fn cut(&self, from: u64, to: u64) {
        self.apply(Change::Cut { from: vec![from], to: vec![to] });
    }

    /// Partitions a node from all others, in both directions.
    pub fn isolate(&self, node: u64) {
        self.apply(Change::Isolate(node));
    }

    /// Blocks traffic between nodes in different groups, in both directions. Other links are unchanged.
    pub fn partition(&self, groups: &[&[u64]]) {
        self.apply(Change::Partition(groups.iter().map(|group| group.to_vec()).collect()));
    }

    /// Delays all traffic from `from` to `to`, preserving order and throughput.
    pub fn delay(&self, from: u64, to: u64, delay: Duration) {
        self.apply(Change::Delay { from, to, delay });
    }

    /// Restores all links and removes their delays.
    pub fn heal_all(&self) {
        self.apply(Change::HealAll);
    }

    pub fn apply(&self, change: Change) {
        self.0.apply(change).unwrap_or_else(|error| panic!("cannot change the links: {error:#}"));
    }
}
