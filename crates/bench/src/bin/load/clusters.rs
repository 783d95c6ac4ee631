//! The two clusters of a cell.

use std::path::Path;

use anyhow::Result;
use testkit::Cluster;

use crate::args::Plan;
use crate::etcd::EtcdCluster;
use crate::resource_usage;

pub(crate) const NODES: usize = 3;

/// Both clusters, and the memory that they took when they were empty.
#[derive(Debug)]
pub(crate) struct Clusters {
    pub(crate) conclave: Cluster,
    pub(crate) etcd: Option<EtcdCluster>,
}

/// Resident bytes of the three processes of each cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Memory {
    pub(crate) conclave: u64,
    pub(crate) etcd: Option<u64>,
}

/// The log of a node that has its machine for itself. `conclave dev` gives its nodes short segments.
const INSTALLED: [(&str, &str); 1] = [("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "67108864")];
const TWO_MACHINES: [(&str, &str); 1] = [("CONCLAVE_AUDIT_DURABLE", "two-machines")];
/// Secrets that the region may have.
const SECRETS_PER_REGION: u64 = 10_000_000;

impl Clusters {
    /// Starts both, empty.
    pub(crate) async fn start(plan: &Plan) -> Result<Self> {
        Self::of_three(plan.etcd.as_deref(), if plan.two_machines { &TWO_MACHINES } else { &[] }).await
    }

    /// Starts Conclave with further settings, and etcd if there is its program, empty.
    pub(crate) async fn of_three(etcd: Option<&Path>, settings: &[(&str, &str)]) -> Result<Self> {
        let conclave = Self::with(settings)?.conclave;
        // The largest sizes are beyond what a region may have otherwise.
        conclave.client()?.set_quota("secrets-per-region", SECRETS_PER_REGION).await?;
        let etcd = match etcd {
            Some(program) => Some(EtcdCluster::start(program).await?),
            None => None,
        };
        Ok(Self { conclave, etcd })
    }

    /// Starts Conclave alone with further settings, empty.
    pub(crate) fn with(settings: &[(&str, &str)]) -> Result<Self> {
        Ok(Self { conclave: Cluster::start_with(NODES, &[&INSTALLED, settings].concat())?, etcd: None })
    }

    /// Starts a cluster of another build of Conclave, empty.
    pub(crate) fn of_build(binary: &Path) -> Result<Self> {
        Ok(Self { conclave: Cluster::start_build(binary, NODES, &INSTALLED)?, etcd: None })
    }

    /// The processes of Conclave's nodes.
    pub(crate) fn conclave_pids(&self) -> Result<Vec<u32>> {
        Ok(self.conclave.nodes()?.iter().map(|node| node.pid).collect())
    }

    pub(crate) fn memory(&self) -> Result<Memory> {
        Ok(Memory {
            conclave: resource_usage::resident(&self.conclave_pids()?)?,
            etcd: self.etcd.as_ref().map(|etcd| resource_usage::resident(&etcd.pids())).transpose()?,
        })
    }
}
