//! Connects this node to the backup schedule's destination.

use std::sync::Arc;
use std::time::Instant;

use ::backup_store::{BackupDestination, Bucket, Credentials, DestinationError, S3ClientOptions};
use consensus::{Member, Replica};
use key_service::Barrier;
use state::{BackupSettings, State};
use storage::space::Reserve;
use types::{SecretArn, StagingLabel, limits};

use super::{BackupState, store};
use crate::pipeline::Pipeline;
use crate::pipeline::caller::Caller;
use crate::pipeline::egress::{Destinations, EgressPolicy};
use crate::pipeline::encryption::{SecretValue, Vault, WrappedDataKey};
use crate::secrets::usage::{Consumer, read_for};

/// Opens the destination of a schedule.
///
/// # Errors
/// Returns the reason why the destination cannot be used. The message never includes credentials.
pub(super) async fn open_destination(
    pipeline: &Pipeline<Replica>,
    settings: &BackupSettings,
) -> Result<BackupDestination, String> {
    if !BackupDestination::is_bucket(&settings.to) {
        return Ok(BackupDestination::Directory(settings.to.as_ref().into()));
    }
    let credentials = match &settings.credentials {
        Some(secret) => Some(credentials(pipeline, secret).await?),
        None => None,
    };
    let reach = pipeline.extension::<BackupState>().reach.get().cloned().ok_or("the node is starting")?;
    open_bucket(settings, credentials, &reach).await
}

/// Returns the disk space that this node's writes to a destination must leave free.
pub(super) fn reserve(pipeline: &Pipeline<Replica>) -> Result<&Reserve, String> {
    Ok(pipeline.extension::<BackupState>().reserve.get().ok_or("the node is starting")?)
}

/// Opens the destination of a schedule from a stopped node's state, for a caller who has unsealed that node. No audit trail
/// is open, so the use of a bucket's credentials is not recorded. They only sign requests.
///
/// # Errors
/// Returns the reason why the destination cannot be used. The message never includes credentials.
pub async fn open_destination_offline(
    settings: &BackupSettings,
    state: &State,
    barrier: Arc<Barrier>,
    members: Vec<Member>,
) -> Result<BackupDestination, String> {
    if !BackupDestination::is_bucket(&settings.to) {
        return Ok(BackupDestination::Directory(settings.to.as_ref().into()));
    }
    let read = |arn| {
        offline_credentials(state, barrier, arn).ok_or("the secret with the credentials has no usable access key")
    };
    let credentials = settings.credentials.as_ref().map(read).transpose()?;
    let reach = EgressPolicy::outside_cluster(Destinations::default(), Vec::new(), Box::new(move || members.clone()));
    open_bucket(settings, credentials, &reach).await
}

async fn open_bucket(
    settings: &BackupSettings,
    credentials: Option<Credentials>,
    reach: &EgressPolicy,
) -> Result<BackupDestination, String> {
    let may_reach = reach.filter(true).await;
    // Proxy settings depend on each node's network, so they are not part of the replicated schedule.
    let store = S3ClientOptions { proxies: net::Proxies::from_env(), ..store(settings) };
    let bucket = Bucket::new(&settings.to, &store, credentials, may_reach);
    bucket.map(|bucket| BackupDestination::Bucket(Arc::new(bucket))).map_err(|error| error.with_causes())
}

/// Returns why a listing of the destination may miss backups that survive as old object versions.
pub(super) async fn unlisted_versions(
    destination: &BackupDestination,
) -> Result<Option<&'static str>, DestinationError> {
    match destination {
        BackupDestination::Bucket(bucket) => bucket.unlisted_versions().await,
        BackupDestination::Directory(_) => Ok(None),
    }
}

/// Reads the credentials as the system principal. The schedule's author was authorized to read them.
async fn credentials(pipeline: &Pipeline<Replica>, arn: &SecretArn) -> Result<Credentials, String> {
    let published = pipeline.replicated.read_barrier(Instant::now() + limits::REQUEST_DEADLINE).await;
    let published = published.map_err(|error| error.to_string())?;
    let gone = || {
        "the secret with the credentials no longer exists: run `conclave backup schedule set` again with another \
         --credentials-secret"
            .to_owned()
    };
    let secret = published.state.secret_by_arn(arn).ok_or_else(gone)?;
    let caller = Caller::cluster(secret.namespace.region.clone());
    let ctx = pipeline.system_view(&caller, published.clone(), secret.namespace.clone());
    let value = match secret.version_with_label(&StagingLabel::Current) {
        Some(current) => read_for(Consumer::BackupSchedule, secret, current, &ctx)
            .await
            .map_err(|error| format!("cannot read the secret with the credentials: {}", error.message))?,
        None => None,
    };
    let Some(SecretValue::String(value) | SecretValue::Binary(value)) = value else {
        return Err("the secret with the credentials has no value: store the S3 access key in it, as JSON with \
                    access_key_id and secret_access_key"
            .to_owned());
    };
    Credentials::from_json(value.expose_secret()).ok_or_else(|| {
        "the secret with the credentials does not contain an access key: expected JSON with access_key_id and \
         secret_access_key"
            .to_owned()
    })
}

fn offline_credentials(state: &State, barrier: Arc<Barrier>, arn: &SecretArn) -> Option<Credentials> {
    let secret = state.secret_by_arn(arn).filter(|secret| !secret.is_scheduled_for_deletion())?;
    let version = &secret.version(secret.version_with_label(&StagingLabel::Current)?)?.version;
    let sealed = version.value.as_ref()?;
    let wrap = state.used_wrap(secret, version)?;
    let arn = state.sealed_under(secret, version);
    let wrapped = WrappedDataKey { arn, version: &version.id, by: wrap.by, wrapped_key: wrap.wrapped_key };
    let value = Vault::new(barrier).open(state, &wrapped, sealed.kind, sealed.ciphertexts.value()).ok()?;
    let (SecretValue::String(value) | SecretValue::Binary(value)) = value;
    Credentials::from_json(value.expose_secret())
}
