//! Caches the backup headers of the most recently listed bucket.
//!
//! A schedule lists its destination at every backup. Without the cache, that would take one request per retained
//! backup. A node has a single schedule, so one cache per process is enough, and it never holds more than one listing.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::{BackupInfo, Entry};
use crate::s3::Bucket;

/// The bucket's endpoint, name and prefix, and its headers.
static LAST: Mutex<Option<(String, Headers)>> = Mutex::new(None);

/// Headers by object name, size and modification time.
#[derive(Clone, Default)]
pub(super) struct Headers(Arc<Mutex<HashMap<Entry, BackupInfo>>>);

/// Returns the cache of `bucket`, after evicting the objects that are no longer listed.
pub(super) fn of(bucket: &Bucket, listed: &[Entry]) -> Headers {
    let address = format!("{bucket:?}");
    let mut last = LAST.lock();
    last.take_if(|(cached, _)| *cached != address);
    let (_, headers) = last.get_or_insert_with(|| (address, Headers::default()));
    let listed: HashSet<&Entry> = listed.iter().collect();
    headers.0.lock().retain(|entry, _| listed.contains(entry));
    headers.clone()
}

impl Headers {
    pub(super) fn get(&self, entry: &Entry) -> Option<BackupInfo> {
        self.0.lock().get(entry).cloned()
    }

    pub(super) fn insert(&self, entry: Entry, found: BackupInfo) {
        self.0.lock().insert(entry, found);
    }
}
