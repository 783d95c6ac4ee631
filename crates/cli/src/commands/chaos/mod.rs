//! The arguments of `conclave chaos`. The commands themselves are implemented in the binary crate.

mod check;

use clap::Subcommand;

pub use self::check::CheckArgs;

#[derive(Debug, Subcommand)]
pub enum ChaosCommand {
    /// Check a recorded history for linearizability.
    ///
    /// The history is in JSON Lines format, with the fields that Jepsen uses. Exits 0 if it is linearizable, 1 if it is
    /// not, 2 if it is malformed, and 6 if the check is inconclusive.
    Check(CheckArgs),
}
