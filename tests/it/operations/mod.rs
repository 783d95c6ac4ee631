//! Operator workflows: installation, startup, monitoring, certificates, backup, restore and upgrade.

pub(crate) mod backup;
mod certificates;
pub(crate) mod cluster_health;
mod drill;
mod health;
pub(crate) mod health_fixes;
mod interrupted;
pub(crate) mod join;
mod load_balancer;
mod monitoring_reference;
mod operator_errors;
mod outbound;
mod package;
mod progress;
mod prometheus;
mod quorum_loss;
mod released_data;
mod repairs;
pub(crate) mod restore;
mod secret_recovery;
mod server_ca;
mod settings;
mod standby_site;
mod startup_checks;
mod takeover;
mod upgrade;
