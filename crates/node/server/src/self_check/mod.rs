//! What this node reports about itself to `conclave cluster health`.

pub(crate) mod key_setup;
pub(crate) mod next_start;
pub(crate) mod report;
