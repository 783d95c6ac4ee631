//! The places of backups that commands name: directories, and buckets with the settings of AWS's tools.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use backup_store::{Bucket, Credentials, Place, Store};
use clap::Args;
use types::report::Usage;

use crate::connection::Environment;
use crate::connection::aws::OfStore;

/// Options of commands that may read or write a bucket.
#[derive(Clone, Debug, Default, Args)]
pub struct StoreArgs {
    /// Profile of AWS's tools that has address, region and access key of the store [default: what `aws s3` would take].
    #[arg(long, value_name = "NAME")]
    pub(crate) s3_profile: Option<String>,
}

/// Splits the address of a file or object into its directory or prefix, and its name.
///
/// # Errors
/// [`Usage`] if the address names a whole bucket or ends with a slash, and as for [`place`].
pub fn locate(address: &str, options: &StoreArgs) -> anyhow::Result<(Place, PathBuf)> {
    if !Place::is_bucket(address) {
        return Ok(Place::of_file(Path::new(address)));
    }
    let parts = address.rsplit_once('/').filter(|(prefix, name)| Place::is_bucket(prefix) && !name.is_empty());
    let (prefix, name) = parts.ok_or_else(|| Usage(format!("{address} does not name an object")))?;
    Ok((place(prefix, options)?, name.into()))
}

/// The place that a command names.
///
/// # Errors
/// [`Usage`] for an address that is none, and for settings that cannot be read.
pub fn place(address: &str, options: &StoreArgs) -> anyhow::Result<Place> {
    if !Place::is_bucket(address) {
        return Ok(Place::Directory(Path::new(address).to_owned()));
    }
    let OfStore { access_key, endpoint, region, ca, addressing_style } =
        OfStore::read(options.s3_profile.as_deref(), Environment::of_process()).map_err(Usage)?;
    let authorities = ca.as_deref().map(crate::input::read_certificates).transpose()?;
    let credentials = access_key.and_then(|key| {
        Some(Credentials { access_key_id: key.id, secret_access_key: key.secret?, session_token: key.session_token })
    });
    if credentials.is_none() {
        crate::output::warn(
            "no access key for the store was found, so requests are unsigned: pass --s3-profile, or set \
             AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        );
    }
    let store = Store { endpoint, region, authorities, addressing_style, proxies: net::Proxies::from_env() };
    // The caller has named the store.
    let bucket = Bucket::new(address, &store, credentials, Arc::new(|_: &str, _| true));
    Ok(Place::Bucket(Arc::new(bucket.map_err(|error| Usage(error.to_string()))?)))
}
