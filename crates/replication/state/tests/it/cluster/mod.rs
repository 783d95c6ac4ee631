//! Cluster-wide state.

mod audit_anchors;
mod backup_schedule;
mod bootstrap;
mod certificates;
mod joins;
mod levels;
mod quotas;
mod settings;
mod stored_bytes;
mod time_repair;
