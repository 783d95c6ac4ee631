//! The HTTP client for servers outside the cluster, such as identity providers, webhooks and object stores.

pub(crate) mod client;
pub(crate) mod connector;
pub(crate) mod documents;
pub(crate) mod error;
mod origin;
pub(crate) mod proxy;
mod thumbprints;
pub(crate) mod trust;
