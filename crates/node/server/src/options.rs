//! The options that a node takes from the command line.

use std::path::PathBuf;

use state::Levels;

/// Options of `conclave server`.
#[derive(Clone, Debug)]
pub struct Options {
    /// Path of the configuration file.
    pub config: PathBuf,
    /// Validates the configuration and the data directory instead of starting the node.
    pub check: bool,
    /// Sets the existing log and state aside, so that the node starts empty under a new ID.
    pub rejoin: bool,
    /// The cluster versions that the node supports.
    pub levels: Levels,
    /// The HTML document that the console serves at `/manual`.
    pub manual: &'static str,
}
