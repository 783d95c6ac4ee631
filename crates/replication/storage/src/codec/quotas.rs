//! Schema conversion for quotas.

use std::collections::BTreeMap;

use state::{Quotas, SetQuota};

use super::DecodeError;
use super::convert::{Field, InSchema};
use crate::schema as pb;

impl InSchema<pb::Quotas> for Quotas {
    fn to_schema(&self) -> pb::Quotas {
        pb::Quotas {
            set: self.set.iter().map(|(quota, value)| SetQuota { quota: *quota, value: *value }.to_schema()).collect(),
            default_stored_bytes: self.default_stored_bytes,
        }
    }

    fn from_schema(form: pb::Quotas, field: Field) -> Result<Self, DecodeError> {
        let set: Vec<SetQuota> = InSchema::from_schema(form.set, field)?;
        // Accept only the canonical form: sorted and without duplicates.
        if !set.is_sorted_by(|one, next| one.quota < next.quota) {
            return Err(DecodeError::Invalid("Quotas.set"));
        }
        let set: BTreeMap<_, _> = set.into_iter().map(|one| (one.quota, one.value)).collect();
        Ok(Self { set, default_stored_bytes: form.default_stored_bytes })
    }
}
