//! The HTTP client for servers outside the cluster, such as identity providers, webhooks and object stores.
//!
//! It assembles hyper-util's pool, proxy matcher and tunnel. reqwest cannot enforce the egress rules: it accepts no
//! connector, never passes an IP literal to its resolver, and asks a proxy for the URL's host instead of the address
//! that was checked.

pub(crate) mod client;
pub(crate) mod connector;
pub(crate) mod documents;
pub(crate) mod error;
mod origin;
pub(crate) mod proxy;
mod thumbprints;
pub(crate) mod trust;
