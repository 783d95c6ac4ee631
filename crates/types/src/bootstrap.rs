//! Names that `conclave operator init` and the first node of a cluster must agree on.

/// The file with a cluster's initial CAs. It moves from the operator directory to the first node's directory.
pub const AUTHORITIES_FILE: &str = "bootstrap-authorities";

/// The name under which the file with the initial CAs is encrypted.
pub const AUTHORITIES_NAME: &[u8] = b"authorities";
