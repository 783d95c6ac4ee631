//! The options of `conclave backup schedule set`, and how they change the stored schedule.

use std::time::Duration;

use backup_store::BackupDestination;
use clap::Args;
use cli::input::read_certificates;
use cli::values::parse_duration;
use client::backups::BackupSchedule;
use types::report::Usage;

use super::store::S3Args;

const DEFAULT_KEEP: Duration = Duration::from_hours(30 * 24);

#[derive(Debug, Args)]
pub struct ScheduleChanges {
    /// Directory shared by all nodes, such as a network mount, or `s3://bucket/prefix`.
    #[arg(long, value_name = "DIR|s3://...")]
    to: Option<String>,
    /// Cron schedule for full backups, in UTC. For example, `cron(30 2 * * ? *)` and `30 2 * * *` both mean 02:30
    /// daily.
    #[arg(long, value_name = "EXPRESSION")]
    full: Option<String>,
    /// Maximum interval between backups, such as 5m or 12h. With --full, the backups taken between full backups are
    /// incremental.
    #[arg(long, value_name = "TIME", value_parser = parse_interval)]
    every: Option<Interval>,
    /// Retention period. For backups older than one day, only the last full backup of each day is retained [default:
    /// 30d].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    keep: Option<Duration>,
    /// Secret that holds the S3 credentials, as JSON with `access_key_id` and `secret_access_key`.
    #[arg(long, value_name = "ID")]
    credentials_secret: Option<String>,
    #[command(flatten)]
    s3: S3Args,
}

/// The value of `--every`, in seconds. `None` removes the interval.
#[derive(Clone, Copy, Debug)]
struct Interval(Option<u64>);

fn parse_interval(text: &str) -> anyhow::Result<Interval> {
    Ok(Interval(if text.is_empty() { None } else { Some(parse_duration(text)?.as_secs()) }))
}

impl ScheduleChanges {
    pub(super) fn apply_to(self, stored: Option<BackupSchedule>) -> anyhow::Result<BackupSchedule> {
        let mut stored =
            stored.unwrap_or_else(|| BackupSchedule { keep_seconds: DEFAULT_KEEP.as_secs(), ..Default::default() });
        let place = self.to.unwrap_or_else(|| stored.place.clone());
        if place.is_empty() {
            return Err(Usage("the schedule needs a destination: pass --to".to_owned()).into());
        }
        // The settings of an object store do not apply to a directory.
        if !BackupDestination::is_bucket(&place) {
            let BackupSchedule { full, every_seconds, keep_seconds, .. } = stored;
            stored = BackupSchedule { full, every_seconds, keep_seconds, ..Default::default() };
        }
        let S3Args { endpoint_url, s3_region, s3_ca, s3_addressing_style } = self.s3;
        let schedule = BackupSchedule {
            place,
            endpoint_url: changed(endpoint_url, stored.endpoint_url),
            region: changed(s3_region, stored.region),
            virtual_hosted: s3_addressing_style.map_or(stored.virtual_hosted, |style| style == "virtual"),
            certificate_authorities: match s3_ca {
                Some(path) if path.as_os_str().is_empty() => None,
                Some(path) => Some(read_certificates(&path)?),
                None => stored.certificate_authorities,
            },
            credentials_secret: changed(self.credentials_secret, stored.credentials_secret),
            full: changed(self.full, stored.full),
            every_seconds: self.every.map_or(stored.every_seconds, |every| every.0),
            keep_seconds: self.keep.map_or(stored.keep_seconds, |keep| keep.as_secs()),
        };
        if schedule.full.is_none() && schedule.every_seconds.is_none() {
            return Err(Usage("the schedule needs --full, --every or both".to_owned()).into());
        }
        Ok(schedule)
    }
}

fn changed(given: Option<String>, stored: Option<String>) -> Option<String> {
    given.or(stored).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;

    fn apply(options: &str, stored: Option<BackupSchedule>) -> anyhow::Result<BackupSchedule> {
        let command = ScheduleChanges::augment_args(Command::new("set")).no_binary_name(true);
        ScheduleChanges::from_arg_matches(&command.try_get_matches_from(options.split(' '))?)?.apply_to(stored)
    }

    #[test]
    fn omitted_settings_are_kept_and_empty_ones_removed() {
        let store = "--to s3://b --endpoint-url https://store --credentials-secret s3 --s3-addressing-style virtual";
        let first = apply(&format!("{store} --full daily --every 5m --keep 365d"), None).unwrap();
        let change = |options| apply(options, Some(first.clone())).unwrap();

        assert_eq!(change("--every 1h"), BackupSchedule { every_seconds: Some(3_600), ..first.clone() });
        assert_eq!(change("--every= --s3-ca="), BackupSchedule { every_seconds: None, ..first.clone() });
        assert_eq!(change("--endpoint-url="), BackupSchedule { endpoint_url: None, ..first.clone() });
        assert_eq!(change("--to /mnt"), apply("--to /mnt --full daily --every 5m --keep 365d", None).unwrap());
    }

    #[test]
    fn new_schedule_needs_a_destination_and_a_time() {
        for options in ["--every 5m", "--to /mnt"] {
            assert!(apply(options, None).unwrap_err().is::<Usage>(), "{options}");
        }
    }
}
