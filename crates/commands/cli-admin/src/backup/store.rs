//! Resolves backup locations given on the command line: local directories and S3 buckets. The options are those of the
//! schedule, and default to the settings of the AWS tools.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use backup_store::{AddressingStyle, BackupDestination, Bucket, Credentials, S3ClientOptions};
use clap::Args;
use cli::commands::connect;
use cli::connection::aws::S3Settings;
use cli::connection::{Connection, Environment};
use types::report::Usage;

/// Options that locate an object store, for both commands and the schedule.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct S3Args {
    /// Endpoint URL of an S3-compatible store.
    #[arg(long, value_name = "URL")]
    pub(super) endpoint_url: Option<String>,
    /// S3 region.
    #[arg(long, value_name = "R")]
    pub(super) s3_region: Option<String>,
    /// CA certificates for verifying the S3 endpoint (PEM).
    #[arg(long, value_name = "FILE", value_parser = cli::input::path_or_empty())]
    pub(super) s3_ca: Option<PathBuf>,
    /// Put the bucket name in the URL path or in the host name.
    #[arg(long, value_name = "STYLE", value_parser = ["path", "virtual"])]
    pub(super) s3_addressing_style: Option<String>,
}

/// Options for commands that can access an S3 bucket.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct StoreArgs {
    /// AWS profile with the object store's endpoint, region and access key [default: the profile that `aws s3` would
    /// use]
    #[arg(long, value_name = "NAME")]
    pub(crate) s3_profile: Option<String>,
    #[command(flatten)]
    s3: Box<S3Args>,
    /// The access key from `--credentials-secret`.
    #[arg(skip)]
    credentials: Option<Box<Credentials>>,
}

/// [`StoreArgs`] for commands that can read the access key from a running cluster.
#[derive(Debug, Args)]
pub struct ClusterStoreArgs {
    /// Secret that holds the S3 credentials, as JSON with `access_key_id` and `secret_access_key`.
    #[arg(long, value_name = "ID")]
    credentials_secret: Option<String>,
    #[command(flatten)]
    store: StoreArgs,
}

impl ClusterStoreArgs {
    /// Reads the credentials secret, if one was specified.
    pub(super) async fn resolve(self, connection: &Connection) -> anyhow::Result<StoreArgs> {
        let Some(id) = self.credentials_secret else { return Ok(self.store) };
        let secret = connect(connection)?.get_secret_value(id.as_str()).await?;
        let credentials = Credentials::from_json(secret.value.expose_bytes()).with_context(|| {
            format!("{id} does not contain an access key: expected JSON with access_key_id and secret_access_key")
        })?;
        Ok(StoreArgs { credentials: Some(Box::new(credentials)), ..self.store })
    }
}

/// Splits a file path or object URL into its directory or prefix, and its name.
///
/// # Errors
/// Returns [`Usage`] if the URL refers to a whole bucket or ends with a slash, or if [`resolve_location`] fails.
pub(crate) fn locate(address: &str, options: &StoreArgs) -> anyhow::Result<(BackupDestination, PathBuf)> {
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
pub(crate) fn resolve_location(address: &str, options: &StoreArgs) -> anyhow::Result<BackupDestination> {
    if !BackupDestination::is_bucket(address) {
        return Ok(BackupDestination::Directory(Path::new(address).to_owned()));
    }
    let S3Args { endpoint_url, s3_region, s3_ca, s3_addressing_style } = (*options.s3).clone();
    let read = if options.credentials.is_some() { S3Settings::read_without_key } else { S3Settings::read };
    let defaults = read(options.s3_profile.as_deref(), Environment::from_process()).map_err(Usage)?;
    let credentials = options.credentials.as_deref().cloned().or_else(|| {
        let key = defaults.access_key?;
        Some(Credentials { access_key_id: key.id, secret_access_key: key.secret?, session_token: key.session_token })
    });
    if credentials.is_none() {
        cli::output::warn(
            "no access key found for the object store, so requests are unsigned: pass --s3-profile, or set \
             AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        );
    }
    let store = S3ClientOptions {
        endpoint: endpoint_url.or(defaults.endpoint),
        region: s3_region.or(defaults.region),
        authorities: s3_ca.or(defaults.ca).as_deref().map(cli::input::read_certificates).transpose()?,
        addressing_style: match s3_addressing_style.map(|style| style == "virtual").or(defaults.is_virtual_hosted) {
            Some(true) => AddressingStyle::Virtual,
            Some(false) => AddressingStyle::Path,
            None => AddressingStyle::Auto,
        },
        proxies: net::Proxies::from_env(),
    };
    // The user chose this endpoint, so no egress restrictions apply.
    let bucket = Bucket::new(address, &store, credentials, Arc::new(|_: &str, _| true));
    Ok(BackupDestination::Bucket(Arc::new(bucket.map_err(|error| Usage(error.to_string()))?)))
}
