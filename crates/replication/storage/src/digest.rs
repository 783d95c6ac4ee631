//! The state digest, which is equal on two nodes if and only if their states are equal.

use key_service::BulkSha256;
use state::{RecordKey, State};

use crate::codec::encode_record;

/// Returns the SHA-256 of all records of `state` in key order.
///
/// Each record is hashed as `kind u8 | id u64 | part u64 | length u64 | record`, with big-endian integers.
pub fn digest(state: &State) -> [u8; 32] {
    let mut digest = StateDigest::default();
    for (key, record) in state.records() {
        digest.add(key, &encode_record(&record));
    }
    digest.finish()
}

/// Computes a state digest incrementally.
#[derive(Default)]
pub(crate) struct StateDigest(BulkSha256);

impl StateDigest {
    pub(crate) fn add(&mut self, key: RecordKey, record: &[u8]) {
        let mut header = [key.kind as u8; 25];
        header[1..9].copy_from_slice(&key.id.to_be_bytes());
        header[9..17].copy_from_slice(&key.part.to_be_bytes());
        header[17..].copy_from_slice(&(record.len() as u64).to_be_bytes());
        self.0.update(&header);
        self.0.update(record);
    }

    pub(crate) fn finish(self) -> [u8; 32] {
        self.0.finalize()
    }
}
