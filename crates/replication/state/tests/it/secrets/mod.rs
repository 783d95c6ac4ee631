//! Secrets, versions, labels and replicas.

mod change_history;
mod create;
mod date_order;
mod delete;
mod idempotency;
mod label_history;
mod last_accessed;
mod purge;
mod put;
mod regions_random;
mod replication;
mod resource_policy;
mod tags;
mod update;
mod update_stage;
