//! Cluster-wide state.

mod backup_schedule;
mod bootstrap;
mod certificates;
mod levels;
mod quotas;
mod settings;
