//! Conclave's own clients, and unmodified third-party tools.

mod agent;
mod alarm;
mod ansible;
mod cli_contract;
mod cli_usability;
mod console;
mod dotenv;
mod edit;
mod failover;
mod import;
mod interop;
mod kms_tools;
pub(crate) mod kubernetes;
mod login;
mod policy_templates;
mod run;
mod terraform;
mod watch;
