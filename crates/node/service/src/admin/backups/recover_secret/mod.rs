//! RecoverSecret: restores a secret's earlier value as a new version, and reports what else differs.
//!
//! The value comes from the secret's own versions if possible, and otherwise from a scheduled backup. Only the backup
//! shows the earlier settings, so it is read in both cases.
//!
//! This node scans the backup until it finds the secret, which may take minutes. The value is then written with the
//! caller's permissions, as if the caller had supplied it.
//!
//! The request is authorized against the secret in the backup, and the value is stored only in a secret with the same
//! tags, KMS key and policy.

mod differences;
pub(crate) mod plan;
mod protection;
mod writes;

use std::io::Read;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ::backup_store::{BackupInfo, DestinationError, History, Listing, Meter, OpenBackup};
use api::backups::RecoverSecretInput;
use api::responses;
use key_service::Barrier;
use state::{BackupSettings, Document, Record, RecordKind, Secret, Version};
use storage::backup::{BackupError, BackupReader};
use types::{
    ApiError, ErrorCode, KeyId, Namespace, Region, SecretArn, SecretId, SecretName, StagingLabel, Timestamp, VersionId,
};

use self::differences::RecoveryDifference;
use self::plan::{Backup, RecoverRequest, Report, may_read_backups, plan};
use self::writes::{Recovery, Stored};
use super::{BackupState, destination};
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::Action;
use crate::pipeline::budget::RequestBudget;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::deadline;
use crate::pipeline::request_id::new_uuid;
use crate::service::Service;

/// Timeout for searching a backup.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoverSecretOutput {
    /// The secret that now holds the value.
    pub arn: SecretArn,
    pub name: SecretName,
    /// The new version.
    pub version_id: Option<VersionId>,
    /// The backup's name. Empty if the secret still had the value.
    pub backup: String,
    /// When the backup started, or else the requested time.
    pub backup_at: Timestamp,
    /// True if the original secret's resource policy was applied.
    pub policy_restored: bool,
    pub value_created: Timestamp,
    pub differences: Vec<RecoveryDifference>,
}

responses! {
    RecoverSecretOutput: |recovered| {
        "Arn": recovered.arn,
        "Name": recovered.name,
        "VersionId": recovered.version_id,
        "Backup": recovered.backup,
        "BackupAtMs": recovered.backup_at.as_millis(),
        "PolicyRestored": recovered.policy_restored,
        "Differences": recovered.differences,
        "ValueCreatedAtMs": recovered.value_created.as_millis(),
    }
}

/// An authorized backup search.
struct Search {
    request: RecoverRequest,
    namespace: Namespace,
    settings: Option<BackupSettings>,
}

/// The result of searching a backup for a secret.
pub(crate) struct BackupSearchResult {
    /// When the backup started.
    pub(crate) at: Timestamp,
    pub(crate) secret: Option<Arc<Secret>>,
    /// The version labelled AWSCURRENT.
    pub(crate) current: Option<Arc<Version>>,
    pub(crate) policy: Option<Document>,
    /// The regions of its replicas.
    pub(crate) regions: Vec<Region>,
}

impl Service {
    /// Restores the value that a secret had at a given time, into the same secret or a new one.
    pub(crate) async fn recover_secret(
        &self,
        caller: &Caller,
        input: RecoverSecretInput,
    ) -> Result<ServiceResponse<RecoverSecretOutput>, ApiError> {
        let mut record = self.pipeline.open_record(Action::ReadBackup, caller);
        let read = Box::pin(self.read_backup(caller, input, &mut record)).await;
        let (recovery, Report { backup, value_created, differences }, at) = record.end(read).await?;
        let (backup, backup_at) = backup.unwrap_or((String::new(), at));
        let Stored { arn, name, version_id, policy_restored, applied_index } =
            Box::pin(recovery.store(&self.pipeline, &caller.with_fresh_deadline())).await?;
        let output = RecoverSecretOutput {
            arn,
            name,
            version_id,
            backup,
            backup_at,
            policy_restored,
            value_created,
            differences,
        };
        Ok(ServiceResponse { output, applied_index, age: None })
    }

    async fn read_backup(
        &self,
        caller: &Caller,
        mut input: RecoverSecretInput,
        record: &mut OpenRecord<'_>,
    ) -> Result<(Recovery, Report, Timestamp), ApiError> {
        let search = self.admit(caller, &mut input, record).await?;
        let found =
            tokio::time::timeout(SEARCH_TIMEOUT, Box::pin(self.search(&search, record.principal.as_ref()))).await;
        let backup = found.unwrap_or_else(|_| Err(refused(TIMED_OUT.to_owned())));

        // The search may have outlasted the request's deadline, and permissions may have been revoked in the meantime.
        let caller = caller.with_fresh_deadline();
        let _turn = self.pipeline.enter(&caller)?;
        record.work = RequestBudget::until(deadline(&caller));
        let ctx = self.pipeline.linearizable_view(&caller, record).await?;
        let (recovery, report) = plan(&search.request, backup, &ctx, &mut record.decision)?;
        Ok((recovery, report, search.request.at))
    }

    /// Authenticates the caller and checks that it may read backups.
    async fn admit(
        &self,
        caller: &Caller,
        input: &mut RecoverSecretInput,
        record: &mut OpenRecord<'_>,
    ) -> Result<Search, ApiError> {
        let _turn = self.pipeline.enter(caller)?;
        record.check_recordable()?;
        let ctx = self.pipeline.linearizable_view(caller, record).await?;
        input.show(record);
        let request = parse(input, &ctx.namespace)?;
        may_read_backups(&request, &ctx, &mut record.decision)?;
        let settings = ctx.state().backup_schedule().map(|schedule| schedule.settings.clone());
        Ok(Search { request, namespace: ctx.namespace.clone(), settings })
    }

    /// Finds the secret in the last backup at or before the requested time.
    async fn search(&self, search: &Search, principal: Option<&types::Principal>) -> Result<Backup, ApiError> {
        let settings = search.settings.as_ref().ok_or_else(|| refused(NO_SCHEDULE.to_owned()))?;
        let failed = |error: DestinationError| refused(format!("Cannot read the backups: {}.", error.with_causes()));
        let turn = self
            .pipeline
            .extension::<BackupState>()
            .searches
            .try_acquire(principal.map(crate::secrets::watch::quota_key), 1);
        let turn = turn.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, BUSY))?;
        let destination = destination::open_destination(&self.pipeline, settings).await.map_err(refused)?;
        let listing = destination.list_of(self.replica().cluster()).await.map_err(failed)?;
        let found = choose(&listing, &super::history(&self.pipeline), search.request.at)?;
        let backup = found.file.display().to_string();
        let failed = |error: DestinationError| refused(format!("Cannot read {backup}: {}.", error.with_causes()));
        let file = destination.open(&found.file, &Meter::default()).await.map_err(failed)?;

        let barrier = self.pipeline.shared_barrier();
        let caller_waits = Arc::new(());
        let waits = Arc::downgrade(&caller_waits);
        let namespace = search.namespace.clone();
        let id = search.request.secret.id.clone();
        let found = tasks::blocking(move || {
            let _turn = turn;
            find_named(file, &barrier, &namespace, &id, &waits)
        });
        let found = found.await;
        drop(caller_waits);
        match found.map_err(|_| ErrorCode::InternalService)? {
            Ok(seen) => Ok((backup, seen)),
            Err(BackupError::Proof(_)) => {
                let reason = format!("The cluster has retired the barrier key term of {backup}.");
                Err(refused(format!("{reason} Use `conclave restore FILE --as-new-cluster` to read it.")))
            }
            Err(error) => Err(failed(error.into())),
        }
    }
}

const NO_SCHEDULE: &str = "No backup schedule is configured, so there is no destination to search.";
const TIMED_OUT: &str = "Reading from the backup destination timed out. Check that the node can reach it, and retry.";
const BUSY: &str = "This node is already searching a backup. Try again later.";

/// Returns the last backup of `history` that started at or before `at`. Falling back to an older one would silently
/// return a different value, so unreadable and truncated files are errors.
fn choose<'a>(listing: &'a Listing, history: &History, at: Timestamp) -> Result<&'a BackupInfo, ApiError> {
    if let Some(problems) = listing.problem_summary() {
        return Err(refused(format!(
            "Cannot choose a backup while files are unreadable. Fix or move them: {problems}."
        )));
    }
    match listing.backups.iter().rfind(|found| found.at <= at && history.can_select(found)) {
        Some(found) if found.is_whole => Ok(found),
        Some(found) => Err(refused(format!("{} is truncated. Choose another time.", found.file.display()))),
        None => Err(refused(
            "There is no backup from before that time. Run `conclave backup list` to see the available backups."
                .to_owned(),
        )),
    }
}

fn parse(input: &mut RecoverSecretInput, namespace: &Namespace) -> Result<RecoverRequest, ApiError> {
    let secret = crate::pipeline::resource_id::secret_target(input.secret_id.take(), namespace)?;
    let new_name = input.new_name.as_deref().map(SecretName::parse).transpose();
    let new_name = new_name.map_err(|error| ApiError::validation(format!("new_name: {error}")))?;
    let token = input.client_request_token.take().filter(|token| !token.is_empty());
    let at = input.at_ms.and_then(|at| u64::try_from(at).ok()).map(Timestamp::from_millis);
    let at = at.ok_or_else(|| ApiError::validation("at_ms: specify the time to recover the value from"))?;
    Ok(RecoverRequest { secret, new_name, at, token: token.unwrap_or_else(|| KeyId(new_uuid()).to_string()) })
}

fn refused(reason: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, reason)
}

/// Searches a backup for a secret.
fn find_named(
    backup: OpenBackup,
    barrier: &Arc<Barrier>,
    namespace: &Namespace,
    id: &SecretId,
    waits: &Weak<()>,
) -> Result<BackupSearchResult, BackupError> {
    find(backup, barrier, |secret| secret.namespace == *namespace && is_named(secret, id), waits)
}

fn is_named(secret: &Secret, id: &SecretId) -> bool {
    match id {
        SecretId::Name(name) => secret.name == *name,
        SecretId::Arn(arn) => secret.arn == *arn,
        SecretId::Unresolvable => false,
    }
}

/// Scans a backup for a secret. Stops once it has read the secret's replicas, or when the caller stops waiting.
pub(crate) fn find(
    backup: BackupReader<impl Read>,
    barrier: &Arc<Barrier>,
    is_wanted: impl Fn(&Secret) -> bool,
    waits: &Weak<()>,
) -> Result<BackupSearchResult, BackupError> {
    let mut seen =
        BackupSearchResult { at: backup.header().at, secret: None, current: None, policy: None, regions: Vec::new() };
    // State records are ordered by kind: all secrets, then all versions, and later all policies and replicas.
    backup.visit(barrier, |key, record| {
        let last_kind = if seen.secret.is_some() { RecordKind::Replica } else { RecordKind::Secret };
        if waits.strong_count() == 0 || key.kind > last_kind {
            return ControlFlow::Break(());
        }
        let owner = seen.secret.as_ref().filter(|secret| secret.uid.0 == key.id);
        match record {
            Record::Secret(record) if seen.secret.is_none() && is_wanted(&record.secret) => {
                seen.secret = Some(record.secret);
            }
            Record::Version(version)
                if owner
                    .is_some_and(|secret| secret.version_with_label(&StagingLabel::Current) == Some(&version.id)) =>
            {
                seen.current = Some(version);
            }
            Record::ResourcePolicy(policy) if owner.is_some() => seen.policy.clone_from(&policy.document),
            Record::Replica(replica) if seen.secret.as_ref().is_some_and(|secret| secret.uid == replica.primary) => {
                seen.regions.push(replica.region.clone());
            }
            _ => {}
        }
        ControlFlow::Continue(())
    })?;
    Ok(seen)
}

#[cfg(test)]
mod tests {
    use ::backup_store::{BackupName, Problem};
    use storage::backup::ClusterEpoch;
    use types::ClusterId;

    use super::*;

    #[test]
    fn recovery_never_uses_older_backup_or_fork() {
        let found = |index: u64, is_whole| BackupInfo {
            file: format!("file-{index}").into(),
            name: BackupName { cluster: "00000000".to_owned(), epoch: 1, index, since: None },
            cluster: ClusterId([0; 16]),
            cluster_epoch: ClusterEpoch { epoch: 1, lineage: [0; 16] },
            bytes: 1,
            at: Timestamp::from_millis(index),
            is_whole,
        };
        let fork = BackupInfo { cluster_epoch: ClusterEpoch { epoch: 2, lineage: [2; 16] }, ..found(1, true) };
        let backups = vec![found(3, true), found(5, false), found(9, true), fork];
        let history = History::of(&state::State::default(), ClusterId([0; 16]));
        let mut listing = Listing { backups, problems: Vec::new() };
        let chosen =
            |listing: &Listing, at| choose(listing, &history, Timestamp::from_millis(at)).map(|found| found.name.index);
        assert_eq!([2, 3, 4, 9].map(|at| chosen(&listing, at).ok()), [None, Some(3), Some(3), Some(9)]);
        assert!(chosen(&listing, 8).unwrap_err().message.contains("file-5 is truncated"));
        listing.problems.push(Problem { file: "newest".into(), error: "Permission denied".to_owned() });
        assert!(chosen(&listing, 9).unwrap_err().message.contains("newest: Permission denied"));
    }
}
