//! The trail on disk: hash-chained runs of records, compressed archives and their index, encryption keys, the log's
//! summary, and salvage of a damaged log.

pub(crate) mod archive;
pub(crate) mod archive_index;
pub(crate) mod catalog;
pub(crate) mod files;
pub(crate) mod head_file;
pub(crate) mod index_terms;
pub(crate) mod keys;
pub(crate) mod past;
pub(crate) mod replay;
pub(crate) mod run;
pub(crate) mod salvage;
pub(crate) mod summary;
