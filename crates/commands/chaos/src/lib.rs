//! Fault-tolerance testing: a workload, fault injection, and checks of the cluster's guarantees.
//!
//! `conclave chaos`, `conclave dev --faults` and the cluster tests share this crate. It treats a cluster as a black box:
//! faults are signals, TCP proxies and a preloaded library, and every observation comes from the public APIs. Servers
//! contain no hooks for it, and nothing here needs root.

pub mod cluster;
mod fault_kind;
pub mod guarantees;
pub mod history;
pub mod linearizable;
pub mod links;
pub mod machine;
pub mod nemesis;
pub mod progress;
pub mod report;
pub mod session;
mod workload;
