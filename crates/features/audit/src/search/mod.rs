//! Searching the trail: the query types, and the scan that evaluates a query.

pub(crate) mod caller;
pub(crate) mod query;
pub(crate) mod resource;
pub(crate) mod scan;
