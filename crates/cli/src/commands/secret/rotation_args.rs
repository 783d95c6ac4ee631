//! `conclave secret rotate`.

use clap::Args;

/// The function and the schedule of a secret's rotations.
#[derive(Debug, Args)]
pub(crate) struct RotationArgs {
    /// The ARN of the function that rotates [default: the one that the secret has].
    #[arg(long, value_name = "ARN")]
    pub(crate) rotation_lambda_arn: Option<String>,
    /// Rotates when so many days have passed, 1 to 1000.
    #[arg(long, value_name = "DAYS", conflicts_with = "schedule_expression")]
    pub(crate) automatically_after_days: Option<i64>,
    /// Rotates by `rate(...)` or `cron(...)`.
    #[arg(long, value_name = "EXPRESSION")]
    pub(crate) schedule_expression: Option<String>,
    /// The length of the window in hours, as in `3h`.
    #[arg(long, value_name = "HOURS")]
    pub(crate) duration: Option<String>,
    /// Only configures, and leaves the rotation for its window.
    #[arg(long)]
    pub(crate) no_rotate_immediately: bool,
    /// Names the version that the rotation makes [default: a random UUID].
    #[arg(long, value_name = "TOKEN")]
    pub(crate) client_request_token: Option<String>,
}

/// The changes of a rotation. Without one, the rotation is shown.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct ProgressArgs {
    /// Has the rotation go on at once, whether it waits for its next try or has failed.
    #[arg(long)]
    pub(crate) retry: bool,
    /// Ends the rotation and all later ones. The version that it has made stays.
    #[arg(long)]
    pub(crate) cancel: bool,
    /// Puts the current value back in force and gives up what an unfinished rotation has made.
    #[arg(long)]
    pub(crate) rollback: bool,
    /// Has the function try the current value, and rotates nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
}
