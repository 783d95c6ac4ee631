//! Cluster administration: the `conclave:*` operations and their background tasks.

pub(crate) mod accounts;
pub(crate) mod backups;
pub(crate) mod barrier_terms;
pub(crate) mod certificates;
pub mod client_cas;
pub(crate) mod cluster;
pub(crate) mod health;
pub(crate) mod join;
pub(crate) mod key_policy_reset;
pub(crate) mod keyring_delivery;
pub(crate) mod lost_revocations;
pub(crate) mod node_load;
pub(crate) mod quotas;
pub(crate) mod restore;
pub(crate) mod seal;
pub(crate) mod settings;
pub(crate) mod standbys;
pub(crate) mod time_repair;
pub(crate) mod upgrade;
pub(crate) mod voters;
