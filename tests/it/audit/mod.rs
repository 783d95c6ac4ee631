//! The audit trail: what it records, how it is searched and exported, and what survives a failure.

mod attribution;
mod completeness;
mod filters;
mod gaps;
mod logrotate;
mod lookup;
mod restore;
mod retention;
mod sinks;
mod summary;
