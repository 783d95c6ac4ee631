//! The options that choose the consistency of a read.

use std::time::Duration;

use clap::{Args, ValueEnum};
use client::Consistency;
use types::report::Usage;

/// Read consistency options.
#[derive(Clone, Copy, Debug, Args)]
pub struct FreshnessArgs {
    /// Read consistency; weaker modes must be enabled in the node configuration.
    #[arg(long, value_enum, value_name = "CONSISTENCY", default_value_t)]
    consistency: ConsistencyArg,
    /// With `--consistency stale`, the maximum age of the data in seconds, such as 5s [default: the nodes' configured
    /// limit].
    #[arg(long, value_name = "AGE", value_parser = seconds)]
    max_age: Option<Duration>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ConsistencyArg {
    /// See every previously acknowledged write.
    #[default]
    Linearizable,
    /// Trust the leader's lease without a quorum check; clock errors or process pauses may cause stale reads.
    Lease,
    /// Allow out-of-date results.
    Stale,
}

impl FreshnessArgs {
    /// Returns the consistency to request.
    ///
    /// # Errors
    /// Returns [`Usage`] if `--max-age` is given without `--consistency stale`.
    pub(crate) fn consistency(self) -> Result<Consistency, Usage> {
        match (self.consistency, self.max_age) {
            (ConsistencyArg::Stale, max_age) => Ok(Consistency::Stale { max_age }),
            (_, Some(_)) => Err(Usage("--max-age requires --consistency stale".to_owned())),
            (ConsistencyArg::Linearizable, None) => Ok(Consistency::Linearizable),
            (ConsistencyArg::Lease, None) => Ok(Consistency::Lease),
        }
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.strip_suffix('s').unwrap_or(text).parse::<u32>();
    seconds
        .map(|seconds| Duration::from_secs(seconds.into()))
        .map_err(|_| "expected whole seconds, such as 5s".to_owned())
}
