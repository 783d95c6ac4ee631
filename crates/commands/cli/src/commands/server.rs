//! The arguments of `conclave server`. The binary passes them to the `server` crate.

use std::path::PathBuf;

use clap::Args;
use state::{Level, Levels};

#[derive(Debug, Args)]
pub struct ServerArgs {
    /// Node configuration file (TOML). `CONCLAVE_<SECTION>_<KEY>` environment variables override its values.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Validate the configuration and the key and certificate files it refers to, then exit.
    #[arg(long)]
    pub check: bool,
    /// Start as an empty node with a new ID. The previous node's log and state are moved to `aside-TIME` in the data
    /// directory. Pass this flag only once.
    #[arg(long, conflicts_with = "check")]
    pub rejoin: bool,
    /// Emulate an older release that supports cluster versions up to this level (for tests).
    #[arg(long, env = "CONCLAVE_MAX_LEVEL", value_name = "N", value_parser = clap::value_parser!(u32).range(1..),
          hide = true)]
    pub max_level: Option<u32>,
}

impl ServerArgs {
    /// Returns the cluster versions that the node supports.
    pub fn levels(&self) -> Levels {
        self.max_level.map_or(Levels::SUPPORTED, |newest| Levels::up_to(Level(newest)))
    }
}
