//! Schema conversions for the boot history of data directories.

use state::{Boot, Boots};

use super::DecodeError;
use super::convert::{Field, InSchema};

/// Stored as the counter and the nonce.
impl InSchema<(u64, u64)> for Boot {
    fn to_schema(&self) -> (u64, u64) {
        (self.counter, self.nonce)
    }

    fn from_schema((counter, nonce): (u64, u64), _: Field) -> Result<Self, DecodeError> {
        Ok(Self { counter, nonce })
    }
}

/// Stored as the first boot's counter and the nonces of all boots.
impl InSchema<(u64, Vec<u64>)> for Boots {
    fn to_schema(&self) -> (u64, Vec<u64>) {
        (self.first().counter, self.nonces().to_vec())
    }

    fn from_schema((first, nonces): (u64, Vec<u64>), field: Field) -> Result<Self, DecodeError> {
        Self::new(first, nonces).ok_or(DecodeError::Invalid(field))
    }
}
