//! The arguments of `conclave server`. The binary passes them to the `server` crate.

use std::path::PathBuf;

use clap::Args;
use state::{Level, Levels};

#[derive(Debug, Args)]
pub struct ServerArgs {
    /// The node's configuration, TOML. `CONCLAVE_<SECTION>_<KEY>` in the environment overrides a value.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Reads the configuration and the files of keys and certificates that it names, says whether they are good, and
    /// ends.
    #[arg(long)]
    pub check: bool,
    /// Starts empty, as a node with a new id: log and state of the node that has lived in the data directory are set
    /// aside in it. For one start only.
    #[arg(long, conflicts_with = "check")]
    pub rejoin: bool,
    /// Has the node behave like one of an older release, which knows the levels up to this one. For tests.
    #[arg(long, env = "CONCLAVE_MAX_LEVEL", value_name = "N", value_parser = clap::value_parser!(u32).range(1..),
          hide = true)]
    pub max_level: Option<u32>,
}

impl ServerArgs {
    /// The levels that the node knows.
    pub fn levels(&self) -> Levels {
        self.max_level.map_or(Levels::KNOWN, |newest| Levels::up_to(Level(newest)))
    }
}
