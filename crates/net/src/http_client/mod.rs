//! HTTP clients for servers outside the cluster, such as identity providers, webhooks and object stores.

pub(crate) mod buffered;
pub(crate) mod keep_alive;
pub(crate) mod proxy;
pub(crate) mod streaming;
pub(crate) mod thumbprints;
