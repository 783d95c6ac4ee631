//! The file that holds a sink's cursor: the sequence number of the last confirmed record, in decimal.
//!
//! A lost or stale cursor causes duplicates but never loses records, so errors here are logged and delivery continues.

use std::io::ErrorKind;
use std::path::PathBuf;

use anyhow::Context;
use files::Access;

pub(super) struct CursorFile {
    path: PathBuf,
    saved: u64,
    /// Whether the last write failed. Prevents a full disk from flooding the log.
    is_failing: bool,
}

impl CursorFile {
    /// Reads the file. If it is missing or unreadable, the cursor starts before the oldest record.
    pub(super) fn open(path: PathBuf) -> Self {
        let read = match std::fs::read_to_string(&path) {
            Ok(text) => text.trim().parse().context("it is not a sequence number"),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
            Err(error) => Err(error.into()),
        };
        let saved = read.unwrap_or_else(|error| {
            let path = path.display();
            let error = format!("{error:#}");
            tracing::warn!(%path, error, "cannot read an audit sink's cursor; all records will be sent again");
            0
        });
        Self { path, saved, is_failing: false }
    }

    pub(super) const fn saved(&self) -> u64 {
        self.saved
    }

    pub(super) fn save(&mut self, cursor: u64) {
        if cursor == self.saved {
            return;
        }
        match files::replace(&self.path, Access::Private, cursor.to_string().as_bytes()) {
            Ok(()) => (self.saved, self.is_failing) = (cursor, false),
            Err(_) if self.is_failing => {}
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(error, "cannot save an audit sink's cursor; a restart will send duplicates");
                self.is_failing = true;
            }
        }
    }
}
