//! Cluster-wide state: the level, quotas, keyring, certificates, node boots, backup schedule and audit trail anchors.

pub(crate) mod audit_anchors;
pub(crate) mod backup_schedule;
pub(crate) mod boots;
pub(crate) mod certificate_authority;
pub(crate) mod certificates;
pub(crate) mod joins;
pub(crate) mod key_scope;
pub(crate) mod keyring;
pub(crate) mod level;
mod old_reverts;
pub(crate) mod quotas;
pub(crate) mod regions;
pub(crate) mod setting_keys;
pub(crate) mod settings;
pub(crate) mod shared_hosts;
pub(crate) mod storage_quota;
pub(crate) mod time_repair;
pub(crate) mod token_revocation;
