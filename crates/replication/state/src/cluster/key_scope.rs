//! Classifies every key of a node's configuration file. A test in `server` fails if a key is missing here.

use crate::cluster::setting_keys::SettingKey;

/// What a configuration key belongs to. A replacement on the same machine keeps all but the [`Self::Node`] keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyScope {
    /// Cluster-wide, and can be stored in the cluster: a [`SettingKey`].
    Cluster,
    /// Cluster-wide, but read only from each node's file. The nodes compare their values.
    Uniform,
    /// Local to a machine.
    Machine,
    /// Local to one node ID. `conclave join` sets it from the token and its options.
    Node,
}

impl KeyScope {
    /// The [`Self::Uniform`] keys.
    pub const UNIFORM: &'static [&'static str] = &[
        "audit.durable",
        "console.idle_minutes",
        "console.session_hours",
        "keys.barrier_term_days",
        "keys.barrier_term_grace_hours",
        "keys.barrier_term_records",
        "raft.election_max_ms",
        "raft.election_min_ms",
        "raft.heartbeat_ms",
        "rotation.allow_loopback",
        "tls.certificate_lifetime_s",
    ];

    const MACHINE: &'static [&'static str] = &[
        "client.certificate",
        "client.key",
        "console.certificate",
        "console.hosts",
        "console.hsts",
        "console.key",
        "console.listen",
        "console.plain_http",
        "keys.peer_unseal",
        "keys.pkcs11.environment",
        "keys.pkcs11.timeout_s",
        "log.filter",
        "log.format",
        "metrics.listen",
        "node.worker_threads",
        "peer.dial",
        "storage.checkpoint_age_s",
        "storage.checkpoint_log_bytes",
        "storage.kept_log_bytes",
        "storage.kept_log_entries",
        "storage.log_segment_bytes",
        "usage.count_requests",
    ];

    const NODE: &'static [&'static str] = &[
        "client.advertise",
        "client.client_ca",
        "client.hosts",
        "client.listen",
        "cluster.bootstrap_file",
        "cluster.id",
        "keys.keyfile",
        "keys.keyfile_credential",
        "keys.keyring",
        "keys.pkcs11.key",
        "keys.pkcs11.module",
        "keys.pkcs11.pin_file",
        "keys.pkcs11.token",
        "node.data_dir",
        "node.id",
        "peer.advertise",
        "peer.certificate",
        "peer.key",
        "peer.listen",
        "peer.node_ca",
    ];

    /// Returns the scope of a key such as `audit.days`, or `None` if there is no such key.
    pub fn of(name: &str) -> Option<Self> {
        let lists = [(Self::Uniform, Self::UNIFORM), (Self::Machine, Self::MACHINE), (Self::Node, Self::NODE)];
        let listed = lists.into_iter().find(|(_, names)| names.contains(&name)).map(|(scope, _)| scope);
        listed.or_else(|| SettingKey::named(name).map(|_| Self::Cluster))
    }
}
