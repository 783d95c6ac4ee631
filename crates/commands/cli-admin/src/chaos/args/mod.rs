//! The arguments of `conclave chaos`.

mod check;
mod run;
mod verify;

use clap::Subcommand;

pub(crate) use self::check::CheckArgs;
pub(crate) use self::run::RunArgs;
pub(crate) use self::verify::VerifyArgs;

#[derive(Debug, Subcommand)]
pub enum ChaosCommand {
    /// Inject faults into a throwaway cluster and check its guarantees.
    ///
    /// Starts real server processes on 127.0.0.1, runs clients on every node, and removes the cluster afterward. Exits 0
    /// if all guarantees held, 1 if one was violated or COMMAND failed, and 6 if the run is inconclusive.
    Run(RunArgs),
    /// Check the guarantees of an existing cluster while you inject the faults.
    ///
    /// Creates secrets and an IAM user under a unique prefix, and deletes them at the end, also after Ctrl-C. Heal your
    /// faults before the duration ends. Exits 0 if all guarantees held, 1 if one was violated, and 6 if the test is
    /// inconclusive, for example because the caller lacks the permissions for a check.
    Verify(VerifyArgs),
    /// Check a recorded history for linearizability.
    ///
    /// The history is in JSON Lines format, with the fields that Jepsen uses. Exits 0 if it is linearizable, 1 if it is
    /// not, 2 if it is malformed, and 6 if the check is inconclusive.
    Check(CheckArgs),
}
