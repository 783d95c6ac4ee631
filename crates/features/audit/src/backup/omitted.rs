//! Segments that a restore left in the backup destination.
//!
//! No node has their records, so the restored cluster's series *inherits* them: its manifests list them and carry their
//! keys until they expire. A later restore reads them before the series' own segments. Release 0.4.0 ignores them.

use std::collections::BTreeMap;

use prost::Message;

use super::format::{FileError, Listed, Segment, Series};
use super::names::ManifestName;
use crate::gaps::declaration::RESTORE_ACTION;
use crate::record::{Kind, Record, Value};

const MANIFEST_FIELD: &str = "auditManifest";
const COUNT_FIELD: &str = "omittedAuditFiles";

/// The segments that a restore did not import, as noted in its audit record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Omission {
    pub manifest: ManifestName,
    /// The number of leading entries of the manifest's [`Series::all_segments`].
    pub segments: usize,
}

impl Omission {
    /// Returns the fields for the restore's audit record.
    pub fn details(&self) -> [(String, Value); 2] {
        [
            (MANIFEST_FIELD.to_owned(), Value::Text(self.manifest.to_string())),
            (COUNT_FIELD.to_owned(), Value::Integer((self.segments as u64).cast_signed())),
        ]
    }

    pub(crate) fn of_record(record: &Record) -> Option<Self> {
        if record.kind != Kind::Service || record.action != RESTORE_ACTION {
            return None;
        }
        let field = |wanted| record.details.iter().find(|(name, _)| name == wanted).map(|(_, value)| value);
        let (Value::Text(name), Value::Integer(count)) = (field(MANIFEST_FIELD)?, field(COUNT_FIELD)?) else {
            return None;
        };
        Some(Self { manifest: ManifestName::parse(name)?, segments: usize::try_from(*count).ok()? })
    }
}

/// The inherited segments of one earlier series.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Inherited {
    #[prost(fixed64, tag = "1")]
    pub(super) series: u64,
    /// The keys of that series, wrapped with those of the inheriting series.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) keys: Vec<u8>,
    #[prost(message, repeated, tag = "3")]
    pub(super) segments: Vec<Listed>,
}

impl Series {
    /// Returns the manifest of the [`Omission`] that this series has inherited.
    pub fn inherited_from(&self) -> Option<ManifestName> {
        ManifestName::parse(&self.content.inherited_from)
    }

    /// Inherits the omitted segments of `restored`, the series in the omission's manifest.
    pub fn inherit(&mut self, restored: &Self, omission: Omission) -> Result<(), FileError> {
        self.content.inherited = self.rewrap(restored, omission.segments)?;
        self.content.inherited_from = omission.manifest.to_string();
        Ok(())
    }

    /// Takes over what an earlier series has inherited.
    pub fn succeed(&mut self, earlier: &Self) -> Result<(), FileError> {
        self.content.inherited = self.rewrap(earlier, earlier.inherited_segments().count())?;
        self.content.inherited_from.clone_from(&earlier.content.inherited_from);
        Ok(())
    }

    /// Drops and returns the inherited segments that are missing or truncated in `files`. They cannot be copied again,
    /// and would fail every later restore.
    pub fn drop_lost_inherited(&mut self, files: &BTreeMap<String, u64>) -> Vec<Segment> {
        self.drop_inherited(|segment| files.get(&segment.name) != Some(&segment.bytes))
    }

    pub(super) fn inherited_segments(&self) -> impl Iterator<Item = Segment> {
        let parts = self.content.inherited.iter();
        parts.flat_map(move |part| part.segments.iter().map(move |listed| self.segment(part.series, listed)))
    }

    pub(super) fn drop_inherited(&mut self, is_dropped: impl Fn(&Segment) -> bool) -> Vec<Segment> {
        let dropped = self.inherited_segments().filter(&is_dropped).collect();
        let mut parts = std::mem::take(&mut self.content.inherited);
        for Inherited { series, segments, .. } in &mut parts {
            segments.retain(|listed| !is_dropped(&self.segment(*series, listed)));
        }
        parts.retain(|part| !part.segments.is_empty());
        self.content.inherited = parts;
        dropped
    }

    /// Returns the first `count` of all segments of `other`, with their keys wrapped for this series.
    fn rewrap(&self, other: &Self, mut count: usize) -> Result<Vec<Inherited>, FileError> {
        let inherited = other.content.inherited.iter().map(|part| (part.series, &part.segments));
        let mut parts = Vec::new();
        for (series, all) in inherited.chain([(other.id, &other.content.segments)]) {
            let segments: Vec<Listed> = all.iter().take(count).copied().collect();
            count -= segments.len();
            if !segments.is_empty() {
                let keys = other.with_keys_of(series, |keys| self.keys.seal_local(&series.to_le_bytes(), keys))?;
                parts.push(Inherited { series, keys, segments });
            }
        }
        Ok(parts)
    }
}
