//! The encrypted parts of a secret value, packed into one allocation.

use std::sync::Arc;

/// A wrapped data key, and the value that the data key encrypts.
///
/// Every version has both, so sharing one allocation saves a header, a pointer and the allocator's rounding. The block
/// holds the length of the wrapped key, the wrapped key, and the value.
#[derive(Clone, PartialEq, Eq)]
pub struct Ciphertexts(Arc<[u8]>);

const LENGTH_BYTES: usize = size_of::<u32>();

impl Ciphertexts {
    pub fn new(wrapped_key: &[u8], value: &[u8]) -> Self {
        // No message can hold a key that is too long for this.
        let length = u32::try_from(wrapped_key.len()).unwrap_or(u32::MAX).to_le_bytes();
        Self([&length, wrapped_key, value].concat().into())
    }

    /// Returns the wrapped data key. Its encryption context is {SecretARN, SecretVersionId}.
    pub fn wrapped_key(&self) -> &[u8] {
        self.split().0
    }

    /// Returns the encrypted value.
    pub fn value(&self) -> &[u8] {
        self.split().1
    }

    #[must_use]
    pub fn with_wrapped_key(&self, wrapped_key: &[u8]) -> Self {
        Self::new(wrapped_key, self.value())
    }

    fn split(&self) -> (&[u8], &[u8]) {
        let parts = self.0.split_first_chunk::<LENGTH_BYTES>();
        parts.and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize)).unwrap_or_default()
    }
}

/// The whole block, of which both parts are slices. An encoder can thus share it instead of copying them.
impl AsRef<[u8]> for Ciphertexts {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

debug_as_name!(Ciphertexts);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_come_back_unchanged() {
        for (key, value) in [(&b"key"[..], &b"value"[..]), (b"", b"value"), (b"key", b""), (b"", b"")] {
            let packed = Ciphertexts::new(key, value);
            assert_eq!((packed.wrapped_key(), packed.value()), (key, value));
            assert_eq!(packed.with_wrapped_key(b"longer key"), Ciphertexts::new(b"longer key", value));
        }
    }
}
