//! Backups in an S3-compatible bucket.
//!
//! Requests use only basic S3 features, so that every store accepts them: checksums are in headers, and bodies use
//! neither chunked encoding nor trailers. An object becomes visible only with the last request of its upload.
//!
//! The `object_store` crate cannot replace this client. As of 0.14 it cannot list object versions or delete one, which
//! retention needs in versioned and locked buckets. It also cannot list abandoned uploads or follow a region redirect.

mod download;
mod endpoint;
#[cfg(test)]
mod fake;
mod files;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod listing;
mod multipart;
mod request;
mod response;
mod retry;
mod sigv4;
mod stored_key;
#[cfg(test)]
mod tests;
mod upload;
mod versioning;

use std::fmt;
use std::io::Read;
use std::sync::Arc;

use key_service::Barrier;
use net::{EgressFilter, Proxies};
use storage::backup::BackupChecksum;

use self::endpoint::Address;
use crate::destination::BackupChunks;
use crate::error::DestinationError;
use crate::file_name::BackupName;
use crate::listing::Entry;

pub use self::endpoint::AddressingStyle;
pub use self::sigv4::Credentials;

/// The URL scheme of a bucket destination.
pub(crate) const SCHEME: &str = "s3://";

/// Connection settings for an S3-compatible store.
#[derive(Clone, Debug, Default)]
pub struct S3ClientOptions {
    /// `https://host[:port]`, or `http://` for a store without TLS. Defaults to AWS.
    pub endpoint: Option<String>,
    /// The region to try first. The store may redirect to another.
    pub region: Option<String>,
    /// Trusted CA certificates in PEM format. Defaults to the system trust store.
    pub authorities: Option<String>,
    pub addressing_style: AddressingStyle,
    /// The proxies between this machine and the store.
    pub proxies: Proxies,
}

/// The objects under one prefix of a bucket.
#[derive(Clone)]
pub struct Bucket {
    address: Address,
    /// Empty, or ends with a slash.
    prefix: String,
    authorities: Option<String>,
    proxies: Proxies,
    credentials: Option<Credentials>,
    may_reach: EgressFilter,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bucket({SCHEME}{}/{} at {})", self.address.bucket, self.prefix, self.address.endpoint())
    }
}

impl Bucket {
    /// Parses an address of the form `s3://bucket/prefix`.
    ///
    /// # Errors
    /// Returns [`DestinationError::Address`] for an invalid address, and [`DestinationError::Settings`] for an
    /// invalid endpoint or region.
    pub fn new(
        address: &str,
        store: &S3ClientOptions,
        credentials: Option<Credentials>,
        may_reach: EgressFilter,
    ) -> Result<Self, DestinationError> {
        let wrong = || match address.contains('@') {
            // The address may contain a password, so the error must not quote it.
            true => {
                DestinationError::Settings("the destination must be s3://BUCKET/PREFIX, without credentials".to_owned())
            }
            false => DestinationError::Address(address.to_owned()),
        };
        let (name, prefix) =
            address.strip_prefix(SCHEME).map(|rest| rest.split_once('/').unwrap_or((rest, ""))).ok_or_else(wrong)?;
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        if name.is_empty() || !name.bytes().all(is_name) {
            return Err(wrong());
        }
        let prefix = prefix.trim_matches('/');
        Ok(Self {
            address: Address::new(name, store)?,
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
            authorities: store.authorities.clone(),
            proxies: store.proxies.clone(),
            credentials,
            may_reach,
        })
    }

    fn object(&self, name: &BackupName) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(crate) async fn put(
        &self,
        name: &BackupName,
        file: &str,
        chunks: BackupChunks,
        barrier: Option<Arc<Barrier>>,
    ) -> Result<BackupChecksum, DestinationError> {
        let of_cluster = format!("{}conclave-{}-", self.prefix, name.cluster);
        Box::pin(self.upload(&format!("{}{file}", self.prefix), &of_cluster, chunks, barrier)).await
    }

    /// Lists all objects directly under the prefix, regardless of their names.
    pub(crate) async fn list(&self) -> Result<Vec<Entry>, DestinationError> {
        let entries = Box::pin(self.objects(&self.prefix)).await?.into_iter().filter_map(|object| {
            let name = object.key.strip_prefix(&self.prefix).filter(|name| !name.is_empty() && !name.contains('/'))?;
            Some(Entry { name: name.to_owned(), bytes: object.bytes, at: object.at })
        });
        Ok(entries.collect())
    }

    pub(crate) async fn open_entry(&self, name: &str) -> Result<Box<dyn Read + Send>, DestinationError> {
        Box::pin(self.download(&format!("{}{name}", self.prefix))).await
    }

    pub(crate) async fn delete(&self, name: &BackupName) -> Result<(), DestinationError> {
        Box::pin(self.remove(&self.object(name))).await
    }
}
