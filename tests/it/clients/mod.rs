//! Conclave's own clients, and unmodified third-party tools.

mod access;
mod access_trust;
mod agent;
mod alarm;
mod ansible;
mod certificate_authorities;
mod cli_contract;
mod cli_usability;
mod console;
mod credential_renewal;
mod dotenv;
mod edit;
mod expiry;
mod failover;
mod go_library;
mod grants;
mod import;
mod interop;
mod kms_tools;
pub(crate) mod kubernetes;
mod libraries;
mod login;
mod policy_templates;
mod run;
mod supervisor;
mod terraform;
mod watch;
