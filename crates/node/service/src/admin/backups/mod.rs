//! Cluster backups: the `conclave:*` backup operations and the backup schedule.
//!
//! * CreateBackup streams an encrypted backup of the entire state to an authorized caller.
//! * On a schedule, the leader creates a backup in a directory or S3 bucket, verifies it, deletes expired backups and
//!   records the result in the state. It also copies the audit trail incrementally. Bucket credentials come from a
//!   secret.
//! * RecoverSecret restores one secret from a backup as a new version.

mod audit_export;
mod destination;
mod incremental;
mod probe;
pub(crate) mod recover_secret;
mod schedule;
mod scheduler;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ::backup_store::{
    AddressingStyle, BackupDestination, BackupInfo, Bucket, History, Problem, Relation, S3ClientOptions,
};
use api::backups::{
    BackupScheduleInput, DescribeBackupsInput, ListBackupsInput, RemoveBackupScheduleInput, RewrapBackupInput,
    SetBackupScheduleInput,
};
use api::{Entries, Value, responses};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::try_join;
use futures_util::stream::BoxStream;
use state::{
    Applied, BackupProgress, BackupSchedule, BackupSettings, Command, CompletedBackup, Effect, RetainedBackups,
    SetBackupSchedule, State,
};
use storage::backup::BackupReader;
use storage::space::Reserve;
use tasks::{FairPool, PoolLimits};
use types::{ApiError, ErrorCode, Namespace, Principal, Timestamp, limits};

pub use self::destination::open_destination_offline;
pub use self::recover_secret::RecoverSecretOutput;
pub(crate) use self::schedule::needs_older_terms;
use self::schedule::{Times, is_overdue};
use crate::pipeline::audit::{OpenRecord, administration};
use crate::pipeline::authorize::{Action, Authorized, authorize};
use crate::pipeline::caller::Caller;
use crate::pipeline::egress::{Destinations, EgressPolicy};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write, deadline};
use crate::rotation::rotators::may_read;
use crate::service::Service;
use crate::service::administration::ClusterWide;
use crate::service::administration::{Administration, not_in_cluster};

/// Allowed backup intervals.
const EVERY_SECONDS: std::ops::RangeInclusive<u64> = 60..=30 * 24 * 60 * 60;
/// Allowed retention periods.
const KEEP_SECONDS: std::ops::RangeInclusive<u64> = 60 * 60..=10 * 365 * 24 * 60 * 60;
/// Maximum length of a destination path, address or URL.
const MAX_DESTINATION_CHARS: usize = 1_024;
/// Maximum size of an object store's CA bundle.
const AUTHORITIES_BYTES: usize = 64 << 10;
const NOT_READABLE: &str = "Invalid backup header";

/// A backup that is being streamed to a client.
pub struct BackupDownload {
    /// Number of secrets in the backup.
    pub secrets: u64,
    /// The backup is complete if the stream ends without an error.
    pub chunks: BoxStream<'static, Result<Bytes, ApiError>>,
}

impl std::fmt::Debug for BackupDownload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BackupDownload({} secrets)", self.secrets)
    }
}

/// Limits on concurrent backup searches: one per principal, since searches are not rate-limited.
const BACKUP_SEARCHES: PoolLimits = PoolLimits { capacity: 2, share_percent: 50, waiters: 0 };

/// Returns the history that this cluster continues.
fn history(pipeline: &crate::pipeline::Pipeline<consensus::Replica>) -> History {
    History::of(&pipeline.replicated.local_state().state, pipeline.replicated.cluster())
}

/// The runtime state of backups.
pub(crate) struct BackupState {
    /// Egress rules for backup destinations. Set when the backup scheduler starts.
    reach: OnceLock<Arc<EgressPolicy>>,
    /// What backups to a directory leave free. Set when the backup scheduler starts.
    reserve: OnceLock<Reserve>,
    /// Keyed by principal, because only one account may read backups.
    pub(crate) searches: FairPool<Option<String>>,
    probe: probe::LastProbe,
}

impl Default for BackupState {
    fn default() -> Self {
        Self {
            reach: OnceLock::new(),
            reserve: OnceLock::new(),
            searches: FairPool::new(BACKUP_SEARCHES),
            probe: probe::LastProbe::default(),
        }
    }
}

impl Service {
    /// Starts a backup that includes every write acknowledged before this call.
    ///
    /// # Errors
    /// Authentication and authorization errors; ServiceUnavailable without a quorum or while other backups are running.
    pub async fn create_backup(&self, caller: Caller) -> Result<BackupDownload, ApiError> {
        let mut record = self.pipeline.open_record(Action::CreateBackup, &caller).for_administration();
        let started = self.begin_backup(&caller, &mut record).await;
        record.end(started).await
    }

    async fn begin_backup(&self, caller: &Caller, record: &mut OpenRecord<'_>) -> Result<BackupDownload, ApiError> {
        let replica = self.replica();
        if replica.members().is_empty() {
            return Err(not_in_cluster(replica.id()));
        }
        let _turn = self.pipeline.enter(caller)?;
        let ctx = self.pipeline.linearizable_view(caller, record).await?;
        authorize(&ctx, Action::CreateBackup, &ClusterWide, &mut record.decision)?;
        let failed = |error: consensus::BackupError| ApiError::new(ErrorCode::ServiceUnavailable, error.to_string());
        let backup = Box::pin(replica.backup(consensus::Series::default(), deadline(caller))).await.map_err(failed)?;
        administration(Action::CreateBackup, &ctx, "encrypted backup of all data");
        let secrets = backup.secrets();
        Ok(BackupDownload { secrets, chunks: backup.into_chunks().map(move |chunk| chunk.map_err(failed)).boxed() })
    }

    /// Spawns the task that runs scheduled backups whenever this node is the leader, until the service is dropped.
    /// `ports` lists the node's ports that are not part of its membership entry.
    pub fn spawn_backup_scheduler(&self, ports: Vec<u16>, reserve: Reserve) {
        let backups = self.pipeline.extension::<BackupState>();
        backups.reach.get_or_init(|| Arc::new(self.reach(Destinations::default(), ports)));
        backups.reserve.get_or_init(|| reserve);
        let isolated = self.pipeline.supervisor.isolated();
        isolated.spawn_loop("backup scheduler", &self.pipeline, scheduler::run);
        isolated.spawn_loop("backup destination probe", &self.pipeline, probe::run);
    }

    /// Returns the status of scheduled backups from this node's local state.
    pub fn backup_status(&self) -> Option<BackupStatus> {
        status(&self.replica().local_state().state, self.pipeline.clock.settled())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupStatus {
    /// The last backup that was stored and verified.
    pub last: Option<CompletedBackup>,
    /// Why the last attempt failed, if it did.
    pub failure: Option<Arc<str>>,
    /// True if two consecutive scheduled backups were missed.
    pub overdue: bool,
    /// Number of retained backups.
    pub kept: u64,
}

/// Returns the status of scheduled backups, or `None` if there is no schedule.
pub(crate) fn status(state: &State, now: Timestamp) -> Option<BackupStatus> {
    let schedule = state.backup_schedule()?;
    let progress = state.backup_progress();
    Some(BackupStatus {
        last: progress.and_then(|progress| progress.last.clone()),
        failure: progress.and_then(|progress| Some(progress.failure.as_ref()?.reason.clone())),
        overdue: !state.is_drill() && is_overdue(schedule, progress.map(Arc::as_ref), now),
        kept: kept_backups(progress.map(Arc::as_ref)),
    })
}

/// Returns the number of retained backups.
pub(crate) fn kept_backups(progress: Option<&BackupProgress>) -> u64 {
    progress.map_or(0, |progress| progress.kept.iter().map(|retained| retained.count).sum())
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribeBackupsOutput {
    pub schedule: Option<Arc<BackupSchedule>>,
    pub status: Option<BackupStatus>,
    /// The retained backups, grouped by the unseal providers that decrypt them.
    pub kept: Vec<RetainedBackups>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListBackupsOutput {
    /// This cluster's backups, oldest first.
    pub backups: Vec<BackupInfo>,
    pub history: History,
    /// Unreadable files, which may be backups of this cluster.
    pub problems: Vec<Problem>,
    /// If set, explains why old object versions in the bucket may hold further backups.
    pub unlisted_versions: Option<&'static str>,
    /// Why other storage at the same path may hold further backups.
    pub unlisted_storage: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrapBackupOutput {
    /// The cluster's current keyring, wrapped by its current unseal providers.
    pub keyring: Vec<u8>,
}

/// Wire representations of the schedule and its backups.
struct ScheduleFields<'a>(&'a BackupSettings);
struct LastBackupFields<'a>(&'a CompletedBackup);
struct BackupListEntry<'a>(Result<&'a BackupInfo, &'a Problem>, &'a History);
pub(crate) struct RetainedBackupFields<'a>(pub(crate) &'a RetainedBackups);

responses! {
    DescribeBackupsOutput: |output| {
        "Schedule": output.schedule.as_ref().map(|schedule| ScheduleFields(&schedule.settings)),
        "Status": output.status,
        "Kept": Entries(&output.kept, |retained, to| to(Value::Object(&RetainedBackupFields(retained)))),
    }
    ScheduleFields<'_>: |settings| {
        "Place": settings.0.to,
        "EndpointUrl": settings.0.endpoint,
        "Region": settings.0.region,
        "CertificateAuthorities": settings.0.authorities,
        "CredentialsSecret": settings.0.credentials,
        "Full": settings.0.full,
        "EverySeconds": settings.0.every_seconds,
        "KeepSeconds": settings.0.keep_seconds,
        "VirtualHosted": settings.0.virtual_hosted,
    }
    BackupStatus: |status| {
        "Last": status.last.as_ref().map(LastBackupFields),
        "Failure": status.failure,
        "Overdue": status.overdue,
    }
    LastBackupFields<'_>: |created| {
        "Name": created.0.name,
        "Index": created.0.index,
        "AtMs": created.0.at.as_millis(),
        "Secrets": created.0.secrets,
        "Bytes": created.0.bytes,
    }
    RetainedBackupFields<'_>: |retained| {
        "Count": retained.0.count,
        "OpensWith": retained.0.opens_with,
    }
    ListBackupsOutput: |listed| {
        "Backups": listed.backups.iter().map(Ok).chain(listed.problems.iter().map(Err))
            .map(|entry| BackupListEntry(entry, &listed.history)).collect::<Vec<_>>(),
        "UnlistedVersions": listed.unlisted_versions,
        "UnlistedStorage": listed.unlisted_storage.as_deref(),
    }
    BackupListEntry<'_>: |listed| {
        "Name": listed.0.map_or_else(|problem| &problem.file, |found| &found.file).display().to_string(),
        "Bytes": listed.0.map_or(0, |found| found.bytes),
        "AtMs": listed.0.map_or(0, |found| found.at.as_millis()),
        "Whole": listed.0.is_ok_and(|found| found.is_whole),
        "LogIndex": listed.0.ok().map(|found| found.name.index),
        "History": listed.0.ok().map(BackupInfo::history_id),
        "Diverged": listed.0.is_ok_and(|found| listed.1.relation(found) != Relation::Own),
        "Fork": listed.0.is_ok_and(|found| listed.1.relation(found) == Relation::Fork),
        "Error": listed.0.err().map(|problem| problem.error.as_str()),
    }
    RewrapBackupOutput: |given| {
        "Keyring": given.keyring,
    }
}

use_case! {
    /// Returns the backup schedule and its status.
    DescribeBackups(DescribeBackupsInput => ClusterWide) -> DescribeBackupsOutput = |_, _| Ok(ClusterWide);
}

impl Read for DescribeBackups {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        Ok(DescribeBackupsOutput {
            schedule: ctx.state().backup_schedule().cloned(),
            status: status(ctx.state(), ctx.now),
            kept: ctx.state().backup_progress().map(|progress| progress.kept.clone()).unwrap_or_default(),
        })
    }
}

use_case! {
    /// Lists the backups in the schedule's destination.
    ListBackups(ListBackupsInput => ClusterWide) -> ListBackupsOutput = |_, _| Ok(ClusterWide), action = DescribeBackups;
}

impl Administration for ListBackups {
    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<ListBackupsOutput, ApiError> {
        let failed = |reason: String| ApiError::new(ErrorCode::InvalidRequest, reason);
        let schedule = service.replica().local_state().state.backup_schedule().cloned();
        let schedule = schedule.ok_or_else(|| {
            failed("No backup schedule is configured. Set one with `conclave backup schedule set`.".to_owned())
        })?;
        let destination = destination::open_destination(&service.pipeline, &schedule.settings).await.map_err(failed)?;
        let listed =
            try_join(destination.list_of(service.replica().cluster()), destination::unlisted_versions(&destination));
        let listed = tokio::time::timeout(limits::REQUEST_DEADLINE, Box::pin(listed));
        let unshared = Box::pin(probe::unlisted_storage(service.replica(), &destination));
        let (listed, unlisted_storage) = tokio::join!(listed, unshared);
        let slow = format!(
            "Listing the backups in {} timed out. Check that the node can reach the destination.",
            schedule.settings.to
        );
        let listed = listed.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, slow))?;
        let (listing, unlisted_versions) = listed.map_err(|error| failed(error.with_causes()))?;
        Ok(ListBackupsOutput {
            backups: listing.backups,
            history: history(&service.pipeline),
            problems: listing.problems,
            unlisted_versions,
            unlisted_storage,
        })
    }
}

#[derive(Debug)]
pub(crate) struct RewrapBackupRequest {
    front: Vec<u8>,
}

use_case! {
    /// Returns the current keyring for one of this cluster's backups, so that the current unseal providers can decrypt
    /// it.
    RewrapBackup(RewrapBackupInput => RewrapBackupRequest) -> RewrapBackupOutput
        = |input, _| Ok(RewrapBackupRequest { front: input.front.unwrap_or_default() });
}

impl Administration for RewrapBackup {
    fn subject(_: &RewrapBackupRequest) -> Option<String> {
        Some("the keyring, for a backup".to_owned())
    }

    async fn perform(
        request: Authorized<'_, RewrapBackupRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<RewrapBackupOutput, ApiError> {
        service.replica().local_state().state.check_effect(Effect::BackupRewrap)?;
        let refused = |reason: String| ApiError::new(ErrorCode::InvalidRequest, reason);
        let backup = BackupReader::begin(&request.front[..]);
        let backup = backup.map_err(|error| refused(format!("{NOT_READABLE}: {error}.")))?;
        // Another keyring of the same cluster could have different barrier keys under the same term numbers.
        let sealed = backup.ensure_sealed_by(service.pipeline.barrier());
        sealed.map_err(|_| {
            refused(
                "The backup was not encrypted by this cluster, or its barrier key term has been retired.".to_owned(),
            )
        })?;
        let replica = service.replica().clone();
        let header = backup.header().clone();
        let keyring = tasks::blocking(move || replica.keyring()).await;
        let keyring = keyring.ok().and_then(Result::ok).ok_or(ErrorCode::InternalService)?;
        header.ensure_compatible_keyring(&keyring).map_err(|error| refused(format!("{error}.")))?;
        Ok(RewrapBackupOutput { keyring: keyring.encode() })
    }
}

#[derive(Debug)]
pub(crate) struct SetBackupScheduleRequest {
    /// The schedule's settings, excluding the credentials.
    settings: BackupSettings,
    credentials: Option<SecretTarget>,
}

no_resource!(RewrapBackupRequest, SetBackupScheduleRequest);

use_case! {
    /// Creates or replaces the backup schedule.
    PutBackupSchedule(SetBackupScheduleInput => SetBackupScheduleRequest) -> () = parse_put_backup_schedule,
        action = SetBackupSchedule;
}

fn parse_put_backup_schedule(
    input: SetBackupScheduleInput,
    namespace: &Namespace,
) -> Result<SetBackupScheduleRequest, ApiError> {
    let mut input = input.schedule.unwrap_or_default();
    let credentials =
        input.credentials_secret.take().map(|id| crate::pipeline::resource_id::secret_target(Some(id), namespace));
    Ok(SetBackupScheduleRequest { settings: parse_schedule(input)?, credentials: credentials.transpose()? })
}

impl Write for PutBackupSchedule {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let mut settings = request.settings.clone();
        if settings.extended_cron && Times::of(&settings).is_ok_and(|times| times.next_full(ctx.now).is_none()) {
            return Err(ApiError::validation("full: the expression matches no time in the future"));
        }
        if let Some(secret) = &request.credentials {
            // The cluster will use the secret on the caller's behalf, so the caller must be allowed to read it.
            may_read(secret, ctx)?;
            settings.credentials = Some(ctx.live_secret(secret)?.arn.clone());
        }
        Ok(Plan::Propose(Command::SetBackupSchedule(SetBackupSchedule { settings: Some(settings) })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, &request.settings.to);
        (applied == Applied::BootNoted).then_some(())
    }
}

use_case! {
    /// Disables scheduled backups.
    RemoveBackupSchedule(RemoveBackupScheduleInput => ClusterWide) -> () = |_, _| Ok(ClusterWide);
}

impl Write for RemoveBackupSchedule {
    fn plan(_: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        Ok(match ctx.state().backup_schedule() {
            Some(_) => Plan::Propose(Command::SetBackupSchedule(SetBackupSchedule { settings: None })),
            None => Plan::Respond(()),
        })
    }

    fn output(applied: Applied, _: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, "backup schedule removed");
        (applied == Applied::BootNoted).then_some(())
    }
}

/// Validates a schedule's settings, excluding its credentials.
fn parse_schedule(input: BackupScheduleInput) -> Result<BackupSettings, ApiError> {
    let given = |text: Option<String>| text.filter(|text| !text.is_empty()).map(Arc::<str>::from);
    let number = |number: Option<i64>| number.and_then(|number| u64::try_from(number).ok()).unwrap_or_default();
    let mut settings = BackupSettings {
        to: input.place.unwrap_or_default().into(),
        endpoint: given(input.endpoint_url),
        region: given(input.region),
        virtual_hosted: input.virtual_hosted.unwrap_or_default(),
        authorities: given(input.certificate_authorities),
        credentials: None,
        full: given(input.full),
        every_seconds: input.every_seconds.map(|every| number(Some(every))),
        keep_seconds: number(input.keep_seconds),
        extended_cron: false,
    };
    let refused = |reason: &str| Err(ApiError::validation(reason));
    let texts = [Some(&settings.to), settings.endpoint.as_ref(), settings.region.as_ref(), settings.full.as_ref()];
    if texts.into_iter().flatten().any(|text| text.chars().count() > MAX_DESTINATION_CHARS) {
        return refused(
            "schedule: the destination, endpoint URL, region or cron expression is longer than 1,024 characters",
        );
    }
    let times = Times::of(&settings).map_err(|invalid| ApiError::validation(format!("full: {invalid}")))?;
    settings.extended_cron = times.has_extended_cron();
    if times.is_never() {
        return refused("schedule: specify full, every_seconds or both");
    }
    if settings.every_seconds.is_some_and(|every| !EVERY_SECONDS.contains(&every)) {
        return refused("every_seconds: the backup interval must be between 1 minute and 30 days");
    }
    if !KEEP_SECONDS.contains(&settings.keep_seconds) {
        return refused("keep_seconds: the retention period must be between 1 hour and 10 years");
    }
    check_destination(&settings)?;
    Ok(settings)
}

fn check_destination(settings: &BackupSettings) -> Result<(), ApiError> {
    if !BackupDestination::is_bucket(&settings.to) {
        if settings.virtual_hosted {
            return Err(ApiError::validation("virtual_hosted: applies only to s3://bucket/prefix"));
        }
        let is_whole = settings.to.starts_with('/') && settings.endpoint.is_none() && settings.authorities.is_none();
        let reason = "place: must be an absolute directory path on the nodes, or s3://bucket/prefix";
        return if is_whole { Ok(()) } else { Err(ApiError::validation(reason)) };
    }
    if let Some(authorities) = &settings.authorities {
        let is_usable = authorities.len() <= AUTHORITIES_BYTES && net::tls::client_config(authorities, None).is_ok();
        if !is_usable {
            return Err(ApiError::validation("certificate_authorities: must be PEM-encoded certificates"));
        }
    }
    let destination = Bucket::new(&settings.to, &store(settings), None, Arc::new(|_, _| false));
    destination.map(drop).map_err(|error| ApiError::validation(format!("place: {error}")))
}

/// Returns the connection settings for a schedule's object store.
fn store(settings: &BackupSettings) -> S3ClientOptions {
    let text = |text: &Option<Arc<str>>| text.as_ref().map(|text| text.as_ref().to_owned());
    S3ClientOptions {
        endpoint: text(&settings.endpoint),
        region: text(&settings.region),
        authorities: text(&settings.authorities),
        addressing_style: if settings.virtual_hosted { AddressingStyle::Virtual } else { AddressingStyle::Path },
        ..S3ClientOptions::default()
    }
}

/// Returns a schedule's retention period.
const fn retention_period(settings: &BackupSettings) -> Duration {
    Duration::from_secs(settings.keep_seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(destination: &str) -> BackupScheduleInput {
        BackupScheduleInput {
            place: Some(destination.to_owned()),
            every_seconds: Some(300),
            keep_seconds: Some(86_400),
            ..BackupScheduleInput::default()
        }
    }

    #[test]
    fn schedule_requires_destination_and_times() {
        let text = |text: &str| Some(text.to_owned());
        let taken =
            parse_schedule(BackupScheduleInput { full: text("cron(0 2 * * ? *)"), ..input("s3://backup/prod") })
                .unwrap();
        assert_eq!((&*taken.to, taken.every_seconds, taken.full.is_some()), ("s3://backup/prod", Some(300), true));
        assert!(!taken.extended_cron);
        for expression in ["cron(30 2 * * ? *)", "cron(0 2,14 * * ? *)", "cron(0 */6 * * ? *)", "0 2 * * *"] {
            assert!(
                parse_schedule(BackupScheduleInput { full: text(expression), ..input("/backup") })
                    .unwrap()
                    .extended_cron
            );
        }
        parse_schedule(input("/backup")).unwrap();
        for (refused, why) in [
            (input("backup"), "place"),
            (input(""), "place"),
            (input("s3://"), "place"),
            (BackupScheduleInput { endpoint_url: text("ftp://store"), ..input("s3://backup") }, "place"),
            (BackupScheduleInput { endpoint_url: text("https://store"), ..input("/backup") }, "place"),
            (BackupScheduleInput { certificate_authorities: text("none"), ..input("s3://b") }, "certificate"),
            (BackupScheduleInput { every_seconds: None, ..input("/backup") }, "specify full, every_seconds or both"),
            (BackupScheduleInput { every_seconds: Some(1), ..input("/backup") }, "every_seconds"),
            (BackupScheduleInput { keep_seconds: Some(-1), ..input("/backup") }, "keep_seconds"),
            (BackupScheduleInput { full: text("cron(* * * * * *)"), ..input("/backup") }, "full"),
        ] {
            let error = parse_schedule(refused).unwrap_err();
            assert_eq!(error.code, ErrorCode::Validation);
            assert!(error.message.contains(why), "{error}");
        }
    }
}
