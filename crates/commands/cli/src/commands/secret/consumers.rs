//! `conclave secret consumers`: reports which version of a secret each instance holds.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use client::consumers::{Consumer, ConsumerGap, ListSecretConsumersResponse as Report};
use client::{Client, ErrorCode};
use proto::from_wire_time;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use types::Timestamp;
use types::format::counted;

use crate::error::{Different, Incomplete, from_new_operation};
use crate::output::format::format_timestamp;
use crate::output::progress::report_progress;
use crate::output::{Output, Table, stdio};
use crate::period::{self, AgeOrTime};
use crate::values::parse_duration;

pub(super) const CURRENT: &str = "current";
pub(super) const OLD: &str = "old";
pub(super) const UNKNOWN: &str = "unknown";
const TASK: &str = "list a secret's consumers";
/// Each report searches the audit trail, so a long wait asks less often.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
const MAX_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub struct ConsumersArgs {
    /// Secret name or ARN.
    pub(super) secret_id: String,
    /// Ignore reads before this age or time, such as 12h or 2027-01-02 [default: the creation of the previous version,
    /// at most 90 days ago].
    #[arg(long, value_name = "AGE|TIME")]
    since: Option<AgeOrTime>,
    /// Wait until a complete report has only current consumers. At the timeout, exit 3 if any is old, and otherwise 6.
    #[arg(long)]
    wait_current: bool,
    /// Maximum time to wait; 0s checks once.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration, requires = "wait_current")]
    timeout: Duration,
}

pub(super) async fn run(client: &Client, args: &ConsumersArgs, output: Output) -> anyhow::Result<()> {
    period::announce_until_now(args.since)?;
    let since = args.since.map(start_of);
    let report = if args.wait_current {
        wait(client, args, since, output).await?
    } else {
        let report = client.list_secret_consumers(args.secret_id.as_str(), since).await;
        report.map_err(|error| from_new_operation(error, TASK))?
    };
    let printed = print(&report, output);
    let verdict = if args.wait_current { ensure_current(&report) } else { ensure_no_gaps(&report.gaps) };
    if verdict.as_ref().is_err_and(anyhow::Error::is::<Different>) {
        report_progress(output, &format!("stopped waiting: {}", summary(&report)));
    }
    verdict.and(printed)
}

pub(super) fn start_of(since: AgeOrTime) -> SystemTime {
    UNIX_EPOCH + since.start(period::now()).since(Timestamp::ZERO)
}

/// Makes the command exit 6 if consumers may be missing.
pub(super) fn ensure_no_gaps(gaps: &[ConsumerGap]) -> anyhow::Result<()> {
    let descriptions: Vec<String> = gaps.iter().map(|gap| stdio::escape(&gap.description)).collect();
    anyhow::ensure!(gaps.is_empty(), Incomplete(format!("consumers may be missing: {}", descriptions.join("; "))));
    Ok(())
}

/// Returns the first report in which everything is current, or the last one before the timeout.
async fn wait(
    client: &Client,
    args: &ConsumersArgs,
    since: Option<SystemTime>,
    output: Output,
) -> anyhow::Result<Report> {
    let started = Instant::now();
    let mut latest = None;
    let mut shown = String::new();
    loop {
        let mut failure = None;
        let status = match client.list_secret_consumers(args.secret_id.as_str(), since).await {
            Ok(report) if ensure_current(&report).is_ok() => return Ok(report),
            Ok(report) => summary(latest.insert(report)),
            Err(error) if is_transient(&error) => {
                failure = Some(from_new_operation(error, TASK).root_cause().to_string());
                "the cluster cannot report the consumers".to_owned()
            }
            Err(error) => return Err(error.into()),
        };
        let remaining = args.timeout.saturating_sub(started.elapsed());
        if remaining.is_zero() {
            return last_report(latest, failure);
        }
        if status != shown {
            report_progress(output, &format!("waiting: {status}"));
            shown = status;
        }
        sleep((started.elapsed() / 10).clamp(MIN_INTERVAL, MAX_INTERVAL).min(remaining)).await;
    }
}

/// Returns whether a failover or a rolling upgrade can cause the error.
fn is_transient(error: &client::Error) -> bool {
    match error {
        client::Error::Refused(refusal) => {
            matches!(refusal.code, Some(ErrorCode::UnknownOperation | ErrorCode::Throttling))
        }
        client::Error::Unavailable(attempt) => !attempt.rejects_credential(),
        _ => true,
    }
}

/// `failure` is the error of the last request, which makes an earlier report incomplete.
fn last_report(latest: Option<Report>, failure: Option<String>) -> anyhow::Result<Report> {
    let Some(mut report) = latest else {
        return Err(Incomplete(format!("stopped waiting without a report: {}", failure.unwrap_or_default())).into());
    };
    if let Some(failure) = failure {
        let description = format!("the report is outdated, because the last request failed: {failure}");
        report.gaps.push(ConsumerGap { cause: "unreachable".to_owned(), description });
    }
    Ok(report)
}

fn ensure_current(report: &Report) -> anyhow::Result<()> {
    anyhow::ensure!(count(report, OLD) == 0, Different);
    ensure_no_gaps(&report.gaps)?;
    let unknown = report.consumers.len() - count(report, CURRENT);
    let message = format!(
        "{} may still hold an old version. If they have exited since they read it, narrow the period with --since",
        counted(unknown, "consumer")
    );
    anyhow::ensure!(unknown == 0, Incomplete(message));
    Ok(())
}

fn count(report: &Report, state: &str) -> usize {
    report.consumers.iter().filter(|consumer| consumer.state == state).count()
}

fn summary(report: &Report) -> String {
    let counts = [CURRENT, OLD, UNKNOWN].map(|state| format!("{} {state}", count(report, state))).join(", ");
    // A gap's description can contain the time, and would make every poll print a line.
    let causes: BTreeSet<&str> = report.gaps.iter().map(|gap| gap.cause.as_str()).collect();
    if causes.is_empty() { counts } else { format!("{counts}; incomplete ({})", Vec::from_iter(causes).join(", ")) }
}

fn print(report: &Report, output: Output) -> anyhow::Result<()> {
    let gaps = report.gaps.iter().map(|gap| json!({ "cause": gap.cause, "description": gap.description }));
    let json = json!({
        "arn": report.arn,
        "current_version_id": report.current_version_id,
        "complete": report.gaps.is_empty(),
        "gaps": gaps.collect::<Value>(),
        "consumers": report.consumers.iter().map(consumer_json).collect::<Value>(),
    });
    let headings = ["STATE", "WHO", "HOST", "PID", "ADDRESS", "SOURCE", "LAST SEEN", "VERSION"];
    output.print_table(
        &json,
        || Table::new(headings).with(report.consumers.iter().map(cells)),
        |out| report.consumers.iter().try_for_each(|consumer| stdio::write_fields(out, &cells(consumer))),
    )
}

fn consumer_json(consumer: &Consumer) -> Value {
    json!({
        "principal": consumer.principal,
        "name": consumer.name,
        "instance": consumer.instance,
        "host": consumer.host,
        "pid": consumer.pid,
        "address": consumer.address,
        "source": consumer.source,
        "version_id": consumer.version_id,
        "state": consumer.state,
        "last_seen": last_seen(consumer),
    })
}

fn cells(consumer: &Consumer) -> [String; 8] {
    let cell = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    [
        consumer.state.clone(),
        consumer.name.clone(),
        cell(consumer.host.clone()),
        cell(consumer.pid.map(|pid| pid.to_string())),
        cell(consumer.address.clone()),
        consumer.source.clone(),
        cell(last_seen(consumer)),
        cell(consumer.version_id.clone()),
    ]
}

fn last_seen(consumer: &Consumer) -> Option<String> {
    consumer.last_seen.as_ref().and_then(from_wire_time).map(format_timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(states: &[&str], has_gap: bool) -> Report {
        let consumer = |state: &&str| Consumer { state: (*state).to_owned(), ..Consumer::default() };
        let gaps = has_gap.then(ConsumerGap::default).into_iter().collect();
        Report { consumers: states.iter().map(consumer).collect(), gaps, ..Report::default() }
    }

    #[test]
    fn only_a_complete_report_of_current_consumers_passes() {
        assert!(ensure_current(&report(&[CURRENT], false)).is_ok());
        assert!(ensure_current(&report(&[CURRENT], true)).unwrap_err().is::<Incomplete>());
        assert!(ensure_current(&report(&[CURRENT, UNKNOWN], false)).unwrap_err().is::<Incomplete>());
        assert!(ensure_current(&report(&[UNKNOWN, OLD], true)).unwrap_err().is::<Different>());
    }

    #[test]
    fn failed_request_makes_an_earlier_report_incomplete() {
        let failure = || Some("no quorum".to_owned());
        assert_eq!(last_report(Some(report(&[], false)), failure()).unwrap().gaps.len(), 1);
        assert!(last_report(None, failure()).unwrap_err().is::<Incomplete>());
    }
}
