//! RecoverSecret: the value that a secret had in a scheduled backup becomes a new version.
//!
//! This node reads the backup until the secret has come, which may take minutes. The value is written as if its caller
//! had brought it, with the rights of the caller.

use std::io::Read;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ::backups::{BackupName, OpenBackup, PlaceError};
use api::answers;
use key_service::Barrier;
use state::{BackupTerms, Record, Secret, Version};
use storage::backup::{BackupError, BackupReader};
use types::{
    ApiError, ErrorCode, KeyId, Namespace, SecretArn, SecretId, SecretName, StagingLabel, Timestamp, VersionId,
};

use super::place;
use crate::api::backups::RecoverSecretInput;
use crate::api::{CreateSecretInput, PutSecretValueInput, SecretValue, TagInput};
use crate::authorize::{Action, authorize};
use crate::caller::{Answer, Caller};
use crate::cluster::OfCluster;
use crate::door::deadline;
use crate::keys::new_uuid;
use crate::record::{OpenRecord, Shown};
use crate::registry::may_read;
use crate::secrets::{CreateSecret, PutSecretValue, saved_value};
use crate::service::Service;
use crate::shape::{self, SecretTarget};
use crate::work::Work;

/// Longest time of a search.
const SEARCH_TIME: Duration = Duration::from_secs(10 * 60);

/// RecoverSecret's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoverSecretOutput {
    /// ARN of the secret that has the value now.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// The new version.
    pub version_id: Option<VersionId>,
    /// Name of the backup.
    pub backup: String,
    /// Time when the backup was begun.
    pub backup_at: Timestamp,
}

answers! {
    RecoverSecretOutput: |recovered| {
        "Arn": recovered.arn,
        "Name": recovered.name,
        "VersionId": recovered.version_id,
        "Backup": recovered.backup,
        "BackupAtMs": recovered.backup_at.as_millis(),
    }
}

/// The search that a caller may ask for.
struct Search {
    target: SecretTarget,
    namespace: Namespace,
    at: Timestamp,
    terms: BackupTerms,
}

/// A secret in a backup.
struct Found {
    backup: BackupName,
    at: Timestamp,
    secret: Arc<Secret>,
    /// The version with the label AWSCURRENT.
    current: Arc<Version>,
}

/// The write that gives the cluster the value again.
enum Restoring {
    Version(PutSecretValueInput),
    Secret(CreateSecretInput),
}

impl Service {
    /// Gives a secret the value that it had at a time, or makes a secret with it.
    pub(crate) async fn recover_secret(
        &self,
        caller: &Caller,
        input: RecoverSecretInput,
    ) -> Result<Answer<RecoverSecretOutput>, ApiError> {
        let mut record = self.door.open_record(Action::ReadBackup, caller);
        let read = Box::pin(self.read_backup(caller, input, &mut record)).await;
        let (restoring, backup, backup_at) = record.end(read).await?;
        let caller = caller.arriving_now();
        let (arn, name, version_id, applied_index) = match restoring {
            Restoring::Version(input) => {
                let Answer { output, applied_index, .. } = self.door.write::<PutSecretValue>(&caller, input).await?;
                (output.arn, output.name, Some(output.version_id), applied_index)
            }
            Restoring::Secret(input) => {
                let Answer { output, applied_index, .. } = self.door.write::<CreateSecret>(&caller, input).await?;
                (output.arn, output.name, output.version_id, applied_index)
            }
        };
        let output = RecoverSecretOutput { arn, name, version_id, backup: backup.to_string(), backup_at };
        Ok(Answer { output, applied_index, age: None })
    }

    async fn read_backup(
        &self,
        caller: &Caller,
        mut input: RecoverSecretInput,
        record: &mut OpenRecord<'_>,
    ) -> Result<(Restoring, BackupName, Timestamp), ApiError> {
        let search = self.admit(caller, &mut input, record).await?;
        let found = tokio::time::timeout(SEARCH_TIME, Box::pin(self.search(&search))).await;
        let found = found.map_err(|_| refused("The place of the backups is too slow.".to_owned()))??;

        // The search may have taken the time of the request, and rights may have ended meanwhile.
        let caller = caller.arriving_now();
        let _turn = self.door.enter(&caller)?;
        record.work = Work::until(deadline(&caller));
        let view = self.door.view_past_barrier(&caller, record).await?;
        authorize(&view, Action::ReadBackup, &OfCluster, &mut record.decision)?;
        if input.new_name.is_some() {
            // The caller may read the copy, whatever protects the secret.
            may_read(&search.target, &view)?;
        }
        let value = saved_value(&found.secret, &found.current, &view)?;
        let now = view.secret(&search.target).ok().filter(|_| input.new_name.is_none());
        let restoring = restoring(&found.secret, value, now.map(|now| &now.arn), input);
        Ok((restoring, found.backup, found.at))
    }

    /// Lets a caller in that may read backups.
    async fn admit(
        &self,
        caller: &Caller,
        input: &mut RecoverSecretInput,
        record: &mut OpenRecord<'_>,
    ) -> Result<Search, ApiError> {
        let _turn = self.door.enter(caller)?;
        record.must_be_recordable()?;
        let view = self.door.view_past_barrier(caller, record).await?;
        input.show(record);
        let target = shape::secret_target(input.secret_id.take(), &view.namespace)?;
        authorize(&view, Action::ReadBackup, &OfCluster, &mut record.decision)?;
        let at = input.at_ms.and_then(|at| u64::try_from(at).ok()).map(Timestamp::from_millis);
        let at = at.ok_or_else(|| ApiError::validation("at_ms: it is the time whose value is wanted"))?;
        let schedule = view.state().backup_schedule().ok_or_else(|| refused(NO_SCHEDULE.to_owned()))?;
        Ok(Search { target, namespace: view.namespace.clone(), at, terms: schedule.terms.clone() })
    }

    /// Finds the secret in the last backup before the time.
    async fn search(&self, search: &Search) -> Result<Found, ApiError> {
        let failed = |error: PlaceError| refused(format!("The backup cannot be read: {}.", error.with_causes()));
        let turn = self.door.backup_searches.clone().try_acquire_owned();
        let turn = turn.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, BUSY))?;
        let place = place::of(&self.door, &search.terms).await.map_err(refused)?;
        let listed = place.list_of(self.replica().cluster()).await.map_err(failed)?.into_iter();
        let names: Vec<_> = listed.filter(|found| found.is_whole).map(|found| found.name).collect();
        let backup = place.last_until(&names, search.at).await.map_err(failed)?.cloned();
        let backup = backup.ok_or_else(|| refused("There is no backup from before that time.".to_owned()))?;
        let file = place.open(&backup).await.map_err(failed)?;

        let (barrier, caller_waits) = (self.door.shared_barrier(), Arc::new(()));
        let (waits, namespace, id) =
            (Arc::downgrade(&caller_waits), search.namespace.clone(), search.target.id.clone());
        let found = tasks::blocking(move || {
            let _turn = turn;
            find_named(file, &barrier, &namespace, &id, &waits)
        });
        let found = found.await;
        drop(caller_waits);
        match found.map_err(|_| ErrorCode::InternalService)? {
            Ok((at, Some(secret), Some(current))) => Ok(Found { backup, at, secret, current }),
            Ok((_, Some(_), None)) => Err(refused(format!("The secret had no value in {backup}."))),
            Ok((_, None, _)) => {
                let why = format!("Secrets Manager can't find the specified secret in {backup}.");
                Err(ApiError::new(ErrorCode::ResourceNotFound, why))
            }
            Err(BackupError::Proof(_)) => {
                let why = format!("The cluster has retired the barrier term of {backup}.");
                Err(refused(format!("{why} `conclave restore FILE --as-new-cluster` opens it.")))
            }
            Err(error) => Err(failed(error.into())),
        }
    }
}

const NO_SCHEDULE: &str = "There is no schedule of backups, so the cluster knows no place to look at.";
const BUSY: &str = "This node searches another backup.";

fn refused(why: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, why)
}

/// Looks through a backup for a secret. The function has no type parameter, so that this crate optimizes the search.
fn find_named(
    backup: OpenBackup,
    barrier: &Arc<Barrier>,
    namespace: &Namespace,
    id: &SecretId,
    waits: &Weak<()>,
) -> Result<Seen, BackupError> {
    find(backup, barrier, |secret| secret.namespace == *namespace && is_named(secret, id), waits)
}

fn is_named(secret: &Secret, id: &SecretId) -> bool {
    match id {
        SecretId::Name(name) => secret.name == *name,
        SecretId::Arn(arn) => secret.arn == *arn,
        SecretId::Nowhere => false,
    }
}

/// Time of a backup, with the secret that is wanted and its current version, as far as they are there.
pub(crate) type Seen = (Timestamp, Option<Arc<Secret>>, Option<Arc<Version>>);

/// Looks for a secret until it has come, or its caller waits no more.
pub(crate) fn find(
    backup: BackupReader<impl Read>,
    barrier: &Arc<Barrier>,
    is_wanted: impl Fn(&Secret) -> bool,
    waits: &Weak<()>,
) -> Result<Seen, BackupError> {
    let at = backup.header().at;
    let (mut found, mut current) = (None::<Arc<Secret>>, None);
    backup.visit(barrier, |key, record| {
        if waits.strong_count() == 0 {
            return ControlFlow::Break(());
        }
        match record {
            Record::Secret(record) if found.is_none() && is_wanted(&record.secret) => found = Some(record.secret),
            Record::Version(version) => {
                // All secrets come before all versions, and both in the order of the secrets.
                let Some(secret) = found.as_ref().filter(|secret| key.id <= secret.uid.0) else {
                    return ControlFlow::Break(());
                };
                if key.id == secret.uid.0 && secret.holder(&StagingLabel::Current) == Some(&version.id) {
                    current = Some(version);
                    return ControlFlow::Break(());
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    })?;
    Ok((at, found, current))
}

/// The write of a value to the secret of that ARN, or to one that is made like the secret in the backup.
fn restoring(saved: &Secret, value: SecretValue, to: Option<&SecretArn>, input: RecoverSecretInput) -> Restoring {
    let (secret_string, secret_binary) = match value {
        SecretValue::String(text) => (Some(text), None),
        SecretValue::Binary(bytes) => (None, Some(bytes)),
    };
    let token = input.client_request_token.filter(|token| !token.is_empty());
    let client_request_token = Some(token.unwrap_or_else(|| KeyId(new_uuid()).to_string()));
    if let Some(arn) = to {
        return Restoring::Version(PutSecretValueInput {
            secret_id: Some(arn.as_str().to_owned()),
            client_request_token,
            secret_string,
            secret_binary,
            ..PutSecretValueInput::default()
        });
    }
    let tag = |tag: &types::Tag| TagInput { key: Some(tag.key.to_string()), value: Some(tag.value.to_string()) };
    Restoring::Secret(CreateSecretInput {
        name: Some(input.new_name.unwrap_or_else(|| saved.name.as_str().to_owned())),
        client_request_token,
        description: saved.description.as_deref().map(str::to_owned),
        kms_key_id: saved.kms_key_id.as_ref().map(|key| key.shown().to_owned()),
        secret_string,
        secret_binary,
        tags: saved.tags.as_ref().map(|tags| tags.iter().map(tag).collect()),
        ..CreateSecretInput::default()
    })
}
