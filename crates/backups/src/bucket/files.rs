//! Small objects that are not backups. Names are relative to the bucket's prefix.

use std::collections::BTreeMap;
use std::io::{Cursor, Read};

use bytes::Bytes;
use http::Method;
use tokio::time::timeout;

use super::{Bucket, Call, MAX_LISTED_BACKUPS, MAX_LISTING_PAGES, REQUEST_TIMEOUT, parse};
use crate::error::PlaceError;

/// Size limit of an object that is read.
const MAX_FILE_BYTES: usize = 64 << 20;

impl Bucket {
    /// Returns the sizes of the objects in `directory`, which ends with a slash, by their names within it.
    pub(crate) async fn list_files(&self, directory: &str) -> Result<BTreeMap<String, u64>, PlaceError> {
        let (prefix, mut files, mut next) = (format!("{}{directory}", self.prefix), BTreeMap::new(), None::<String>);
        for _ in 0..MAX_LISTING_PAGES {
            let mut query = vec![("list-type", "2"), ("prefix", &*prefix)];
            query.extend(next.as_deref().map(|next| ("continuation-token", next)));
            let call = Call { method: Method::GET, object: None, query: &query, body: Bytes::new() };
            let page = parse(self.read(call).await?).await?;
            for object in page.iter().filter(|element| element.name == "Contents") {
                let name = object.member("Key").and_then(|key| key.strip_prefix(&prefix));
                let bytes = object.member("Size").and_then(|bytes| bytes.parse().ok());
                let (name, bytes) = name.zip(bytes).ok_or(PlaceError::Answer)?;
                files.insert(name.to_owned(), bytes);
            }
            if files.len() > MAX_LISTED_BACKUPS {
                return Err(PlaceError::ListingTooLong { limit: MAX_LISTED_BACKUPS, unit: "objects" });
            }
            if page.iter().all(|element| element.name != "IsTruncated" || element.text != "true") {
                return Ok(files);
            }
            let token = page.into_iter().find(|element| element.name == "NextContinuationToken");
            next = Some(token.ok_or(PlaceError::Answer)?.text);
        }
        Err(PlaceError::ListingTooLong { limit: MAX_LISTING_PAGES, unit: "pages" })
    }

    pub(crate) async fn open_file(&self, name: &str) -> Result<Box<dyn Read + Send>, PlaceError> {
        let key = format!("{}{name}", self.prefix);
        let response =
            self.ask(Call { method: Method::GET, object: Some(&key), query: &[], body: Bytes::new() }).await?;
        let bytes =
            timeout(REQUEST_TIMEOUT, response.whole(MAX_FILE_BYTES)).await.map_err(|_| PlaceError::Silent)??;
        Ok(Box::new(Cursor::new(bytes)))
    }

    pub(crate) async fn put_file(&self, name: &str, bytes: Bytes) -> Result<(), PlaceError> {
        self.whole(Method::PUT, &format!("{}{name}", self.prefix), &[], bytes).await.map(drop)
    }

    pub(crate) async fn delete_file(&self, name: &str) -> Result<(), PlaceError> {
        self.whole(Method::DELETE, &format!("{}{name}", self.prefix), &[], Bytes::new()).await.map(drop)
    }
}
