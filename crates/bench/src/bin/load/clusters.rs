//! The Conclave and etcd clusters under test.

use std::path::Path;

use anyhow::Result;
use testkit::Cluster;

use crate::args::Plan;
use crate::etcd::EtcdCluster;
use crate::resource_usage;

pub(crate) const NODES: usize = 3;

#[derive(Debug)]
pub(crate) struct Clusters {
    pub(crate) conclave: Cluster,
    pub(crate) etcd: Option<EtcdCluster>,
}

/// The total resident memory of each cluster's three processes, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Memory {
    pub(crate) conclave: u64,
    pub(crate) etcd: Option<u64>,
}

/// The production log segment size. `conclave dev` uses short segments by default.
const PRODUCTION_SETTINGS: [(&str, &str); 1] = [("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "67108864")];
const TWO_MACHINES: [(&str, &str); 1] = [("CONCLAVE_AUDIT_DURABLE", "two-machines")];
/// The secrets-per-region quota for benchmarks.
const SECRETS_PER_REGION: u64 = 10_000_000;

impl Clusters {
    /// Starts both clusters, empty.
    pub(crate) async fn start(plan: &Plan) -> Result<Self> {
        Self::start_with(plan.etcd.as_deref(), if plan.two_machines { &TWO_MACHINES } else { &[] }).await
    }

    /// Starts Conclave with additional `settings`, and etcd if its binary is given.
    pub(crate) async fn start_with(etcd: Option<&Path>, settings: &[(&str, &str)]) -> Result<Self> {
        let conclave = Self::start_conclave(settings)?.conclave;
        // The largest data sets exceed the default quota.
        conclave.client()?.set_quota("secrets-per-region", SECRETS_PER_REGION).await?;
        let etcd = match etcd {
            Some(program) => Some(EtcdCluster::start(program).await?),
            None => None,
        };
        Ok(Self { conclave, etcd })
    }

    /// Starts only Conclave, with additional `settings`.
    pub(crate) fn start_conclave(settings: &[(&str, &str)]) -> Result<Self> {
        Ok(Self { conclave: Cluster::start_with(NODES, &[&PRODUCTION_SETTINGS, settings].concat())?, etcd: None })
    }

    /// Starts a cluster from another Conclave binary.
    pub(crate) fn start_build(binary: &Path) -> Result<Self> {
        Ok(Self { conclave: Cluster::start_build(binary, NODES, &PRODUCTION_SETTINGS)?, etcd: None })
    }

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
