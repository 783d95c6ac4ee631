//! Small objects that are not backups. Names are relative to the bucket's prefix.

use std::collections::BTreeMap;
use std::io::Read;

use bytes::Bytes;
use http::Method;

use super::Bucket;
use super::request::S3Request;
use crate::error::DestinationError;

impl Bucket {
    /// Returns the size of each object in `directory`, keyed by its relative name. `directory` must end with a slash.
    pub(crate) async fn list_files(&self, directory: &str) -> Result<BTreeMap<String, u64>, DestinationError> {
        let prefix = format!("{}{directory}", self.prefix);
        let objects = Box::pin(self.objects(&prefix)).await?.into_iter();
        Ok(objects.filter_map(|object| Some((object.key.strip_prefix(&prefix)?.to_owned(), object.bytes))).collect())
    }

    pub(crate) async fn open_file(&self, name: &str) -> Result<Box<dyn Read + Send>, DestinationError> {
        Box::pin(self.download(&format!("{}{name}", self.prefix))).await
    }

    pub(crate) async fn put_file(&self, name: &str, body: Bytes) -> Result<(), DestinationError> {
        let key = format!("{}{name}", self.prefix);
        Box::pin(self.document(S3Request { method: Method::PUT, object: Some(&key), query: &[], body })).await.map(drop)
    }

    pub(crate) async fn delete_file(&self, name: &str) -> Result<(), DestinationError> {
        Box::pin(self.remove(&format!("{}{name}", self.prefix))).await
    }
}
