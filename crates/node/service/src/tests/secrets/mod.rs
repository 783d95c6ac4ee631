//! Tests of the Secrets Manager operations.

mod accessible_search;
mod batch_describe;
mod batch_get;
mod folder_cost;
pub(crate) mod key_permissions;
mod last_accessed;
mod lifecycle;
mod list;
mod list_budget;
mod model_based;
pub(crate) mod queries;
mod quotas;
mod random_requests;
mod replication;
mod resource_policies;
mod search;
mod update;
pub(crate) mod usage;
mod versions;
mod watch;
