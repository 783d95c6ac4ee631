//! What this node reports about itself to `conclave cluster health`.

mod credential_header;
pub(crate) mod key_setup;
pub(crate) mod keyfile_copies;
pub(crate) mod next_start;
pub(crate) mod report;
