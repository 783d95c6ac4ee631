//! Names that `conclave operator init` and the first node of a cluster must agree on.

/// The file with the first authorities of a cluster, in the operator's directory and then in that of the first node.
pub const AUTHORITIES_FILE: &str = "bootstrap-authorities";

/// The name that the file with the first authorities is sealed under.
pub const AUTHORITIES_NAME: &[u8] = b"authorities";
