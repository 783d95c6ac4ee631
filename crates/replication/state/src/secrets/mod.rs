//! Secrets Manager state: secrets with their versions, staging labels, tags, resource policies and regional replicas.

pub(crate) mod arn_index;
pub(crate) mod change_history;
pub(crate) mod ciphertexts;
pub(crate) mod condition_keys;
pub(crate) mod date_order;
pub(crate) mod grantee_index;
pub(crate) mod label_history;
pub(crate) mod labels;
pub(crate) mod last_accessed;
pub(crate) mod provenance;
pub(crate) mod replication;
pub(crate) mod resource_policy;
pub(crate) mod secret;
pub(crate) mod tags;
pub(crate) mod timeline;
pub(crate) mod update_stage;
pub(crate) mod version_quota;
pub(crate) mod versions;
