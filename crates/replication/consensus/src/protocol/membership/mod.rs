//! Cluster membership: adding and removing nodes, leadership transfer, and eviction of nodes that were removed or have
//! lost data.

pub(crate) mod addresses;
pub(crate) mod change;
pub(crate) mod events;
pub(crate) mod eviction;
pub(crate) mod join;
pub(crate) mod leader_transfer;
pub(crate) mod trail_failure;
mod trail_handover;
mod voters;
