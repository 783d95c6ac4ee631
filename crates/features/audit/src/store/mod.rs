//! The trail on disk: hash-chained runs of records, the log's entries and their compression, archives and their index,
//! encryption keys, intents, retained records, the eviction list, the log's summary, and salvage of a damaged log.

pub(crate) mod archive;
pub(crate) mod archive_index;
pub(crate) mod catalog;
pub(crate) mod compressed_run;
pub(crate) mod compression;
pub(crate) mod declarations;
pub(crate) mod dictionaries;
pub(crate) mod entry;
pub(crate) mod eviction_log;
pub(crate) mod files;
pub(crate) mod head_file;
pub(crate) mod index_terms;
pub(crate) mod intents;
pub(crate) mod keys;
pub(crate) mod past;
pub(crate) mod replay;
pub(crate) mod retained;
pub(crate) mod run;
pub(crate) mod salvage;
pub(crate) mod summary;
pub(crate) mod usage;
