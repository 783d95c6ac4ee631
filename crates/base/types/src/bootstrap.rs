//! Names that `conclave operator init` and the first node of a cluster must agree on.

/// The file that contains a cluster's initial CAs. It is moved from the operator directory to the first node's
/// directory.
pub const AUTHORITIES_FILE: &str = "bootstrap-authorities";

/// The name used when encrypting the initial CA file.
pub const AUTHORITIES_NAME: &[u8] = b"authorities";
