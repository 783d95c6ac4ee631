//! Fixtures shared by several test modules. The general cluster harness is the `testkit` crate.

pub(crate) mod agent;
pub(crate) mod bulk;
pub(crate) mod client_ca;
pub(crate) mod frontends;
pub(crate) mod gate;
pub(crate) mod github_runner;
pub(crate) mod health;
pub(crate) mod joined_cluster;
pub(crate) mod kms;
pub(crate) mod languages;
pub(crate) mod load;
pub(crate) mod manual_cluster;
pub(crate) mod mfa;
pub(crate) mod openssl;
pub(crate) mod operator_login;
pub(crate) mod pod;
pub(crate) mod proxy;
pub(crate) mod python;
pub(crate) mod restored_node;
pub(crate) mod server;
pub(crate) mod terminal;
pub(crate) mod token_signer;
pub(crate) mod virtual_address;
