//! `conclave backup schedule`: scheduled backups.

use std::io::{self, Write};
use std::time::Duration;

use clap::Subcommand;
use cli::commands::connect;
use cli::connection::Connection;
use cli::input;
use cli::output::format::{format_timestamp, span};
use cli::output::{Output, note};
use cli::values::parse_duration;
use client::Client;
use client::backups::{
    BackupSchedule, BackupStatus, DescribeBackupsRequest, DescribeBackupsResponse, MadeBackup,
    RemoveBackupScheduleRequest, SetBackupScheduleRequest,
};
use serde_json::{Value, json};
use types::Timestamp;
use types::format::{counted, size};

use super::store::S3Args;

const NO_SCHEDULE: &str = "no backups are scheduled: run `conclave backup schedule set`";
const KEY_CUSTODY_NOTE: &str = "keep a copy of the unseal keys and any storage credentials outside this cluster: you will need them to read \
     the backups if the cluster is lost";

#[derive(Debug, Subcommand)]
pub enum ScheduleCommand {
    /// Set the backup destination and schedule.
    ///
    /// The first backup starts immediately.
    Set {
        /// Directory shared by all nodes, such as a network mount, or `s3://bucket/prefix`.
        #[arg(long, value_name = "DIR|s3://...")]
        to: String,
        /// Cron schedule for full backups, in UTC. For example, `cron(30 2 * * ? *)` and `30 2 * * *` both mean 02:30
        /// daily.
        #[arg(long, value_name = "EXPRESSION", required_unless_present = "every")]
        full: Option<String>,
        /// Maximum interval between backups, such as 5m or 12h. With --full, the backups taken between full backups are
        /// incremental.
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        every: Option<Duration>,
        /// Retention period. For backups older than one day, only the last full backup of each day is retained.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "30d")]
        keep: Duration,
        /// Secret that holds the S3 credentials, as JSON with `access_key_id` and `secret_access_key`.
        #[arg(long, value_name = "ID")]
        credentials_secret: Option<String>,
        #[command(flatten)]
        s3: S3Args,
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
        ScheduleCommand::Set { to, full, every, keep, credentials_secret, s3, connection } => {
            let S3Args { endpoint_url, s3_region, s3_ca, s3_addressing_style } = s3;
            let schedule = BackupSchedule {
                place: to,
                endpoint_url,
                region: s3_region,
                virtual_hosted: s3_addressing_style.as_deref() == Some("virtual"),
                certificate_authorities: s3_ca.as_deref().map(input::read_certificates).transpose()?,
                credentials_secret,
                full,
                every_seconds: every.map(|every| every.as_secs()),
                keep_seconds: keep.as_secs(),
            };
            let client = connect(&connection)?;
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
