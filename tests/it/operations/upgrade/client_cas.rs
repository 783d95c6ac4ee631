//! An upgrade and a rollback do not change which clients each node accepts.

use testkit::Cluster;

use crate::support::client_ca::ClientCa;
use crate::support::health::succeed;

/// Each CA, with the nodes that trust it.
pub(super) struct ClientCas([(ClientCa, &'static [u64]); 4]);

impl ClientCas {
    pub(super) fn install(cluster: &Cluster) -> Self {
        let [site, added, removed, local] =
            ["site", "added", "removed", "local"].map(|name| ClientCa::create(cluster, name));
        for id in 1..=3 {
            site.append_on(cluster, id);
            removed.append_on(cluster, id);
        }
        local.append_on(cluster, 2);
        succeed(cluster.conclave(["cluster", "client-ca", "add", &added.file]));
        succeed(cluster.conclave(["cluster", "client-ca", "remove", &removed.file]));
        Self([(site, &[1, 2, 3]), (added, &[1, 2, 3]), (removed, &[]), (local, &[2])])
    }

    pub(super) fn assert_unchanged(&self, cluster: &Cluster) {
        for (ca, expected) in &self.0 {
            let accepting: Vec<u64> = (1..=3).filter(|id| ca.gives_root_on(cluster, *id)).collect();
            assert_eq!(accepting, *expected, "{}", ca.file);
        }
    }
}
