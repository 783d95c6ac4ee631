//! Resolves backup locations given on the command line: local directories and S3 buckets. S3 access uses the same
//! settings as the AWS tools.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use backup_store::{BackupDestination, Bucket, Credentials, S3ClientOptions};
use clap::Args;
use types::report::Usage;

use crate::connection::Environment;
use crate::connection::aws::S3Settings;

/// Options for commands that can access an S3 bucket.
#[derive(Clone, Debug, Default, Args)]
pub struct StoreArgs {
    /// AWS profile with the object store's endpoint, region and access key [default: the profile that `aws s3` would
    /// use]
    #[arg(long, value_name = "NAME")]
    pub(crate) s3_profile: Option<String>,
}

/// Splits a file path or object URL into its directory or prefix, and its name.
///
/// # Errors
/// Returns [`Usage`] if the URL refers to a whole bucket or ends with a slash, or if [`resolve_location`] fails.
pub fn locate(address: &str, options: &StoreArgs) -> anyhow::Result<(BackupDestination, PathBuf)> {
    if !BackupDestination::is_bucket(address) {
        return Ok(BackupDestination::split_path(Path::new(address)));
    }
    let parts =
        address.rsplit_once('/').filter(|(prefix, name)| BackupDestination::is_bucket(prefix) && !name.is_empty());
    let (prefix, name) = parts.ok_or_else(|| {
        Usage(format!(
            "{address} does not specify an object: name one backup \
        file, as in s3://BUCKET/PREFIX/FILE. `conclave backup list` shows the names"
        ))
    })?;
    Ok((resolve_location(prefix, options)?, name.into()))
}

/// Resolves an address to a directory or a bucket.
///
/// # Errors
/// Returns [`Usage`] if the address is invalid or the AWS settings cannot be read.
pub fn resolve_location(address: &str, options: &StoreArgs) -> anyhow::Result<BackupDestination> {
    if !BackupDestination::is_bucket(address) {
        return Ok(BackupDestination::Directory(Path::new(address).to_owned()));
    }
    let S3Settings { access_key, endpoint, region, ca, addressing_style } =
        S3Settings::read(options.s3_profile.as_deref(), Environment::from_process()).map_err(Usage)?;
    let authorities = ca.as_deref().map(crate::input::read_certificates).transpose()?;
    let credentials = access_key.and_then(|key| {
        Some(Credentials { access_key_id: key.id, secret_access_key: key.secret?, session_token: key.session_token })
    });
    if credentials.is_none() {
        crate::output::warn(
            "no access key found for the object store, so requests are unsigned: pass --s3-profile, or set \
             AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        );
    }
    let store = S3ClientOptions { endpoint, region, authorities, addressing_style, proxies: net::Proxies::from_env() };
    // The user chose this endpoint, so no egress restrictions apply.
    let bucket = Bucket::new(address, &store, credentials, Arc::new(|_: &str, _| true));
    Ok(BackupDestination::Bucket(Arc::new(bucket.map_err(|error| Usage(error.to_string()))?)))
}
