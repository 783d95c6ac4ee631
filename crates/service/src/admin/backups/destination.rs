//! Connects this node to the backup schedule's destination.

use std::sync::Arc;
use std::time::Instant;

use ::backup_store::{BackupDestination, Bucket, Credentials, DestinationError, S3ClientOptions};
use consensus::Replica;
use serde::Deserialize;
use state::BackupSettings;
use types::{SecretArn, StagingLabel, limits};
use zeroize::Zeroizing;

use super::{BackupState, store};
use crate::pipeline::Pipeline;
use crate::pipeline::caller::Caller;
use crate::pipeline::encryption::SecretValue;
use crate::secrets::usage::{Consumer, read_for};

/// Object store credentials, as stored in a secret. Accepts the field names of AWS's various tools.
#[derive(Deserialize)]
struct AccessKey {
    #[serde(alias = "AccessKeyId", alias = "accessKeyId", alias = "aws_access_key_id")]
    access_key_id: String,
    #[serde(alias = "SecretAccessKey", alias = "secretAccessKey", alias = "aws_secret_access_key")]
    secret_access_key: String,
    #[serde(default, alias = "SessionToken", alias = "sessionToken", alias = "aws_session_token")]
    session_token: Option<String>,
}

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
    access_key(value.expose_secret()).ok_or_else(|| {
        "the secret with the credentials does not contain an access key: expected JSON with access_key_id and \
         secret_access_key"
            .to_owned()
    })
}

fn access_key(json: &[u8]) -> Option<Credentials> {
    let AccessKey { access_key_id, secret_access_key, session_token } = serde_json::from_slice(json).ok()?;
    Some(Credentials {
        access_key_id,
        secret_access_key: Zeroizing::new(secret_access_key),
        session_token: session_token.map(Zeroizing::new),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_aws_credential_field_names() {
        for json in [
            r#"{"access_key_id": "AKIA", "secret_access_key": "s"}"#,
            r#"{"AccessKeyId": "AKIA", "SecretAccessKey": "s", "Status": "Active"}"#,
            r#"{"aws_access_key_id": "AKIA", "aws_secret_access_key": "s"}"#,
        ] {
            let key = access_key(json.as_bytes()).unwrap();
            assert_eq!((&*key.access_key_id, &**key.secret_access_key), ("AKIA", "s"));
            assert!(key.session_token.is_none());
        }
        assert!(access_key(b"AKIA").is_none() && access_key(b"{}").is_none());
    }
}
