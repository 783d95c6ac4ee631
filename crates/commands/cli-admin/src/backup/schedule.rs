//! `conclave backup schedule`: scheduled backups.

use std::io::{self, Write};

use clap::Subcommand;
use cli::commands::connect;
use cli::connection::Connection;
use cli::output::format::{format_timestamp, span};
use cli::output::{Output, note};
use cli::prompt;
use client::Client;
use client::backups::{
    BackupSchedule, BackupStatus, DescribeBackupsRequest, DescribeBackupsResponse, MadeBackup,
    RemoveBackupScheduleRequest, SetBackupScheduleRequest,
};
use serde_json::{Value, json};
use types::Timestamp;
use types::format::{counted, size};

use super::schedule_changes::ScheduleChanges;

const NO_SCHEDULE: &str = "no backups are scheduled: run `conclave backup schedule set`";
const KEY_CUSTODY_NOTE: &str = "keep a copy of the unseal keys and any storage credentials outside this cluster: you will need them to read \
     the backups if the cluster is lost";

#[derive(Debug, Subcommand)]
pub enum ScheduleCommand {
    /// Set the backup destination and schedule.
    ///
    /// The first backup starts immediately. If a schedule exists, omitted options keep their values, and an empty value
    /// removes a setting.
    Set {
        #[command(flatten)]
        changes: Box<ScheduleChanges>,
        /// Do not ask for confirmation if a shorter --keep deletes backups.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show the schedule, the last backup and the keys needed to decrypt retained backups.
    Show {
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove the schedule, keeping existing backups.
    Remove {
        #[command(flatten)]
        connection: Connection,
    },
}

pub(super) async fn run(command: ScheduleCommand, output: Output) -> anyhow::Result<()> {
    match command {
        ScheduleCommand::Set { changes, yes, connection } => {
            let client = connect(&connection)?;
            let stored = client.backups().describe_backups(DescribeBackupsRequest {}).await?.schedule;
            let schedule = changes.apply_to(stored.clone())?;
            let is_shortened = stored
                .is_some_and(|stored| stored.place == schedule.place && stored.keep_seconds > schedule.keep_seconds);
            if is_shortened && !yes {
                let question =
                    format!("Backups older than {} will be deleted permanently.", span(schedule.keep_seconds));
                prompt::confirm(&question, "delete")?;
            }
            client.backups().set_backup_schedule(SetBackupScheduleRequest { schedule: Some(schedule) }).await?;
            show(&client, output).await?;
            note(KEY_CUSTODY_NOTE);
            Ok(())
        }
        ScheduleCommand::Show { connection } => show(&connect(&connection)?, output).await,
        ScheduleCommand::Remove { connection } => {
            connect(&connection)?.backups().remove_backup_schedule(RemoveBackupScheduleRequest {}).await?;
            output.print(&json!({ "schedule": null }), |out| {
                writeln!(out, "schedule removed; existing backups were kept")
            })
        }
    }
}

async fn show(client: &Client, output: Output) -> anyhow::Result<()> {
    let described = client.backups().describe_backups(DescribeBackupsRequest {}).await?;
    output.print(&json_of(&described), |out| match &described.schedule {
        Some(schedule) => write(out, schedule, &described),
        None => writeln!(out, "{NO_SCHEDULE}"),
    })
}

fn write(out: &mut dyn Write, schedule: &BackupSchedule, described: &DescribeBackupsResponse) -> io::Result<()> {
    let every = schedule.every_seconds.map(|seconds| format!("every {}", span(seconds)));
    let times: Vec<String> = schedule.full.iter().cloned().chain(every).collect();
    writeln!(out, "to      {}", schedule.place)?;
    writeln!(out, "runs    {}", times.join(", and "))?;
    writeln!(out, "keep    {}", span(schedule.keep_seconds))?;
    let BackupStatus { last, failure, overdue } = described.status.clone().unwrap_or_default();
    match last {
        Some(MadeBackup { name, at_ms, secrets, bytes, .. }) => {
            let at = format_timestamp(Timestamp::from_millis(at_ms));
            let size = size(bytes);
            writeln!(out, "last    {at}  {name}: {}, {size}, read back and verified", counted(secrets, "secret"))?;
        }
        None => writeln!(out, "last    none yet")?,
    }
    if !failure.is_empty() {
        writeln!(out, "failed  {failure}")?;
    }
    if overdue {
        writeln!(out, "        overdue: two scheduled backups were missed")?;
    }
    described
        .kept
        .iter()
        .try_for_each(|retained| writeln!(out, "{:>6}  decrypt with: {}", retained.count, retained.opens_with))
}

fn json_of(described: &DescribeBackupsResponse) -> Value {
    let status = described.status.clone().unwrap_or_default();
    let last = status.last.map(|last| {
        json!({
            "name": last.name,
            "log_index": last.index,
            "at": format_timestamp(Timestamp::from_millis(last.at_ms)),
            "secrets": last.secrets,
            "bytes": last.bytes,
        })
    });
    let schedule = described.schedule.as_ref().map(|schedule| {
        json!({
            "to": schedule.place,
            "endpoint_url": schedule.endpoint_url,
            "region": schedule.region,
            "addressing_style": if schedule.virtual_hosted { "virtual" } else { "path" },
            "credentials_secret": schedule.credentials_secret,
            "full": schedule.full,
            "every_seconds": schedule.every_seconds,
            "keep_seconds": schedule.keep_seconds,
        })
    });
    let retained: Vec<Value> = described
        .kept
        .iter()
        .map(|retained| json!({ "backups": retained.count, "opens_with": retained.opens_with }))
        .collect();
    json!({
        "schedule": schedule,
        "last": last,
        "failure": (!status.failure.is_empty()).then_some(status.failure),
        "overdue": status.overdue,
        "kept": retained,
    })
}
