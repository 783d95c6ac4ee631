//! The uses of a secret: the cluster's own reads, the last read in any region, and what depends on the secret.
//!
//! Every read leaves an audit record that [`audit::Record::is_read_of`] accepts, and updates the last-read date.
//! Requests do both in the pipeline, and the cluster's own consumers through [`read_for`].
//!
//! The only exception is a recovery plan, which lists the backup bucket while the node is stopped.

use std::time::Instant;

use state::{RegisteredRotator, Secret, State};
use types::{ApiError, Timestamp, VersionId, limits};

use super::encryption;
use super::messages::SecretUsage;
use crate::pipeline::RequestContext;
use crate::pipeline::audit::{durable_by, not_recordable};
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Object, must_be_allowed};
use crate::pipeline::encryption::SecretValue;

/// Maximum number of dependents that a response names. Each costs an authorization decision.
const NAMED_DEPENDENTS: usize = 10;
const BACKUP_SCHEDULE_ARN: &str = "arn:aws:conclave:::backup-schedule";

/// A part of the cluster that reads secrets under the cluster's own identity.
#[derive(Clone, Copy)]
pub(crate) enum Consumer<'a> {
    /// The rotator with this ARN.
    Rotator(&'a str),
    BackupSchedule,
}

/// Reads a version for a part of the cluster. Returns `None` if the version does not exist or has no value.
///
/// # Errors
/// InvalidRequest if the secret is scheduled for deletion, DecryptionFailure, or ServiceUnavailable if a rotator's read
/// cannot be recorded.
pub(crate) async fn read_for(
    consumer: Consumer<'_>,
    secret: &Secret,
    version: &VersionId,
    ctx: &RequestContext<'_>,
) -> Result<Option<SecretValue>, ApiError> {
    let Some(entry) = secret.version(version).filter(|entry| entry.version.value.is_some()) else { return Ok(None) };
    let result = match secret.is_scheduled_for_deletion() {
        true => Err(ApiError::SECRET_PENDING_DELETION),
        false => encryption::open(secret, &entry.version, ctx),
    };
    let (arn, needs_record) = match consumer {
        Consumer::Rotator(arn) => (arn, true),
        // The value only signs requests, and a failing audit trail must not also stop backups.
        Consumer::BackupSchedule => (BACKUP_SCHEDULE_ARN, false),
    };
    let ticket = ctx.recording.internal_read(&secret.arn, arn, result.as_ref().map(|_| version));
    let value = result?;
    if needs_record {
        durable_by(ticket, Instant::now() + limits::REQUEST_DEADLINE)
            .await
            .map_err(|reason| not_recordable(&reason))?;
    }
    ctx.touch(secret, entry);
    Ok(value)
}

/// Returns the day of the last read of the secret, its primary or any of its replicas.
pub(crate) fn last_read(secret: &Secret, state: &State) -> Option<Timestamp> {
    state.regional_copies(secret).filter_map(|copy| copy.last_accessed).max()
}

pub(crate) fn has_dependents(secret: &Secret, state: &State) -> bool {
    dependents(secret, state).next().is_some()
}

/// Returns a secret's usage as listings show it, without the names of its dependents.
pub(super) fn summary(secret: &Secret, state: &State) -> SecretUsage {
    SecretUsage {
        last_read_date: last_read(secret, state),
        has_dependents: has_dependents(secret, state),
        ..SecretUsage::default()
    }
}

/// Describes what stops working without the secret. Dependents that the caller may not list share one entry, which
/// reveals neither their kind nor their number.
pub(super) fn describe_dependents(secret: &Secret, ctx: &RequestContext<'_>) -> Vec<String> {
    let mut all = dependents(secret, ctx.state());
    let mut described = Vec::new();
    let mut has_hidden = false;
    for dependent in all.by_ref().take(NAMED_DEPENDENTS) {
        match dependent.describe(ctx) {
            Some(text) if described.contains(&text) => {}
            Some(text) => described.push(text),
            None => has_hidden = true,
        }
    }
    if has_hidden {
        described.push("a rotator or backup schedule that you may not list".to_owned());
    } else if all.next().is_some() {
        described.push("further rotators or backup schedules".to_owned());
    }
    described
}

enum Dependent<'a> {
    /// A rotator that was granted the secret as a master secret.
    Rotator(&'a RegisteredRotator),
    /// The backup schedule, which takes its object store credentials from the secret.
    BackupSchedule,
}

/// Returns what depends on the secret or, if it is a primary, on one of its replicas.
fn dependents<'a>(secret: &'a Secret, state: &'a State) -> impl Iterator<Item = Dependent<'a>> {
    let replicas = state.materialized_replicas(secret).map(|replica| &replica.arn);
    std::iter::once(&secret.arn).chain(replicas).flat_map(move |arn| {
        let schedule = state.backup_schedule().filter(|schedule| schedule.settings.credentials.as_ref() == Some(arn));
        let rotators = state.rotators_with_master(arn).map(Dependent::Rotator);
        schedule.map(|_| Dependent::BackupSchedule).into_iter().chain(rotators)
    })
}

impl Dependent<'_> {
    /// Returns `None` unless the caller could also find the dependent with the operation that lists it.
    fn describe(&self, ctx: &RequestContext<'_>) -> Option<String> {
        let account = ctx.principal.account().filter(|own| *own == ctx.namespace.account)?;
        let is_operator = ctx.state().is_first_account(account);
        let may = |ctx: &RequestContext<'_>, action| {
            optional(ctx, || must_be_allowed(ctx, action, &Object::Any, None)).is_ok()
        };
        match self {
            Self::Rotator(rotator) => {
                let home = &rotator.namespace;
                let is_visible =
                    (is_operator || home.account == account) && may(&ctx.in_region(&home.region), Action::ListRotators);
                is_visible.then(|| match *home == ctx.namespace {
                    true => format!("the rotator {}", rotator.name),
                    false => format!("the rotator {}", rotator.arn()),
                })
            }
            Self::BackupSchedule => {
                (is_operator && may(ctx, Action::DescribeBackups)).then(|| "the backup schedule".to_owned())
            }
        }
    }
}
