//! `conclave secret rollback` and `undo`: return secrets to an earlier version, to a point in time, or to their state
//! before a command.

mod apply;
mod item;
mod moment;
mod plan;
mod report;
pub(crate) mod undo;

use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use client::Client;
use inject::Version;
use types::format::counted;
use types::report::Usage;

use self::moment::Moment;
use self::plan::{Goal, Plan};
use self::report::Report;
use self::undo::Transition;
use super::history;
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::grant::{self, Need};
use crate::error::{Incomplete, with_hint};
use crate::output::{Output, note};
use crate::period::{AgeOrTime, Written};
use crate::prompt;

/// Maximum number of secrets that are planned or changed concurrently.
const MAX_IN_FLIGHT: usize = 64;
/// How much earlier the user may have seen the plan for an age.
const AGE_DRIFT: Duration = Duration::from_mins(15);

#[derive(Debug, Args)]
pub struct RollbackArgs {
    /// Secret name or ARN or, with --at, a folder that ends with `/`.
    #[arg(value_name = "NAME|FOLDER/")]
    pub(super) secret_id: String,
    /// Version number, ID or staging label, as shown by `secret history` [default: one version back].
    #[arg(long, value_name = "VERSION")]
    to: Option<Version>,
    /// Move the AWSCURRENT label even if rotation is enabled or has replaced the version. This does not change the password in the database.
    #[arg(long)]
    label_only: bool,
    /// Return to the values that were current at this time, such as 14:00, 2027-01-04T14:00:00Z or 2h (ago). A time
    /// without a zone is local. Choose one just before the bad change.
    #[arg(long, value_name = "TIME", conflicts_with_all = ["to", "label_only"])]
    pub(super) at: Option<AgeOrTime>,
    /// With --at, show the plan and change nothing.
    #[arg(long, requires = "at", conflicts_with_all = ["to", "label_only"])]
    dry_run: bool,
    /// With --at, do not ask for confirmation. Required in scripts. An age is refused if it falls shortly after a change.
    #[arg(long, short, requires = "at", conflicts_with_all = ["to", "label_only"])]
    yes: bool,
}

#[derive(Debug, Args)]
pub struct UndoArgs {
    /// The changes to revert, as printed after "To undo:".
    #[arg(value_name = "CHANGE", required = true)]
    changes: Vec<Transition>,
    /// Show the plan and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation. Required in scripts.
    #[arg(long, short)]
    yes: bool,
}

pub(super) async fn run(args: RollbackArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    if let Some(at) = args.at {
        return Box::pin(return_to(at, &args, &client, output)).await;
    }
    let result = history::roll_back(&client, &args.secret_id, args.to.as_ref(), args.label_only, output).await;
    if args.secret_id.ends_with('/') {
        return result.map_err(|error| with_hint(error, "to roll back a folder, pass --at TIME".to_owned()));
    }
    result
}

pub(super) async fn undo(args: UndoArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    let plan = Box::pin(Plan::undoing(&client, args.changes)).await?;
    Box::pin(carry_out(plan, &client, args.dry_run, args.yes, output)).await
}

async fn return_to(written: AgeOrTime, args: &RollbackArgs, client: &Client, output: Output) -> anyhow::Result<()> {
    let at = Moment::new(written.cluster_instant(client).await?);
    // An age has moved on since the user saw its plan, perhaps past the change that was to be undone.
    let may_have_drifted = args.yes && !args.dry_run && matches!(*written, Written::Age(_));
    let margin = if may_have_drifted { AGE_DRIFT } else { Duration::ZERO };
    let plan = Box::pin(Plan::returning_to(client, &args.secret_id, at, margin)).await?;
    if may_have_drifted && (!plan.has_changes() || plan.items.iter().any(|item| item.changed_within_margin)) {
        Report { plan: &plan, is_preview: true }.print(output)?;
        let problem = "this age may have moved past the change that you want to undo";
        let advice = "pass a time, as in the command that a plan prints";
        return Err(Usage(format!("nothing was changed: {problem}; {advice}")).into());
    }
    Box::pin(carry_out(plan, client, args.dry_run, args.yes, output)).await
}

async fn carry_out(mut plan: Plan, client: &Client, dry_run: bool, yes: bool, output: Output) -> anyhow::Result<()> {
    if dry_run || !plan.has_changes() {
        let printed = Report { plan: &plan, is_preview: dry_run }.print(output);
        return verdict(&plan).and(printed);
    }
    let preview = Report { plan: &plan, is_preview: true };
    if !yes {
        if !prompt::is_interactive() {
            preview.print(output)?;
            return Err(Usage(format!("nothing was changed: to apply this plan, run `{}`", plan.command())).into());
        }
        prompt::confirm(preview.text()?.trim_end(), "yes")?;
    }

    // The process can be killed at any point from here on, so both commands are printed first.
    let repeat = plan.command();
    if output != Output::Json {
        note(&format!("if this is interrupted, finish it with `{repeat}`"));
        for command in undo::commands(plan.items.iter().filter_map(item::Item::transition)) {
            note(&format!("or undo it with `{command}`"));
        }
    }
    let applied = Box::pin(apply::apply(client, &mut plan.items)).await;
    // A closed stdout must not hide a failure.
    let report = Report { plan: &plan, is_preview: false };
    let printed = if yes || output == Output::Json { report.print(output) } else { report.print_outcome(output) };
    if let Err(error) = applied {
        let error = anyhow::Error::new(error).context("the rollback stopped");
        return Err(with_hint(error, format!("to finish it, run `{repeat}`")));
    }
    verdict(&plan).and(printed)
}

/// Fails unless the plan accounts for every secret.
fn verdict(plan: &Plan) -> anyhow::Result<()> {
    let reasons: Vec<&String> =
        plan.items.iter().filter_map(|item| item.obstacle.as_ref()).map(|it| &it.reason).collect();
    let secrets = counted(reasons.len(), "secret");
    let message = match &plan.goal {
        _ if reasons.is_empty() && plan.denial.is_none() => return Ok(()),
        Goal::Time { target, .. } if reasons.is_empty() => {
            format!("you have access to only a part of {target}, so it may hold other secrets")
        }
        Goal::Time { at, .. } => format!("{secrets} cannot be returned to {at}"),
        Goal::Undo(_) => format!("the change cannot be undone for {secrets}"),
    };
    let error = anyhow!(Incomplete(message));
    Err(match reasons.into_iter().chain(&plan.denial).find_map(|reason| grant::for_message(reason, Need::Write)) {
        Some(hint) => with_hint(error, hint),
        None => error,
    })
}
