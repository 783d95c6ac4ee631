//! Wrappers for secret bytes that must not be printed, cloned by accident or left in memory.

use std::fmt;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// A plaintext secret value. It is zeroized on drop, and `Debug` prints only its length.
pub struct Plaintext(Zeroizing<Box<[u8]>>);

impl Plaintext {
    /// Takes ownership of `bytes`. A vector with spare capacity is copied and then zeroized, because shrinking it could
    /// leave the secret in freed memory.
    pub fn new(bytes: Vec<u8>) -> Self {
        if bytes.capacity() > bytes.len() {
            return Self::copy_from(&Zeroizing::new(bytes));
        }
        Self(Zeroizing::new(bytes.into_boxed_slice()))
    }

    /// Copies `bytes` into an exactly sized allocation, so that no network buffer is kept alive.
    pub fn copy_from(bytes: &[u8]) -> Self {
        Self(Zeroizing::new(Box::from(bytes)))
    }

    /// Returns the bytes, for encryption or for a response to an authorized caller.
    pub fn expose_secret(&self) -> &[u8] {
        &self.0
    }

    /// Returns the length in bytes, which is not considered secret.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for Plaintext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Plaintext({} bytes)", self.0.len())
    }
}

/// A 32-byte encryption or MAC key. It is boxed from creation and zeroized on drop, and `Debug` prints only the type
/// name.
pub struct SecretBytes(Box<Zeroizing<[u8; 32]>>);

impl SecretBytes {
    /// Copies the key into its own heap allocation.
    pub fn copy_from(bytes: &[u8; 32]) -> Self {
        let mut boxed = Box::new(Zeroizing::new([0u8; 32]));
        boxed.copy_from_slice(bytes);
        Self(boxed)
    }

    /// Creates a key by calling `fill` on its heap allocation, so that no copy is left on the stack.
    pub fn try_init_with<E>(fill: impl FnOnce(&mut [u8; 32]) -> Result<(), E>) -> Result<Self, E> {
        let mut boxed = Box::new(Zeroizing::new([0u8; 32]));
        fill(&mut boxed)?;
        Ok(Self(boxed))
    }

    pub fn expose_secret(&self) -> &[u8; 32] {
        &self.0
    }

    /// Compares two keys in constant time.
    pub fn ct_eq(&self, other: &Self) -> bool {
        self.0.as_slice().ct_eq(other.0.as_slice()).into()
    }
}

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretBytes")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vector_is_moved_or_copied_but_never_shrunk() {
        let exact = b"hunter2".to_vec();
        let address = exact.as_ptr();
        assert_eq!(Plaintext::new(exact).expose_secret().as_ptr(), address);

        // Shrinking in place would keep the address and free the truncated bytes without zeroizing them.
        let mut truncated = vec![7; 4096];
        truncated.truncate(2048);
        let address = truncated.as_ptr();
        let value = Plaintext::new(truncated);
        assert_ne!(value.expose_secret().as_ptr(), address);
        assert_eq!(value.expose_secret(), [7; 2048]);
    }

    #[test]
    fn debug_prints_no_bytes() {
        let value = Plaintext::new(b"hunter2".to_vec());
        assert_eq!(format!("{value:?}"), "Plaintext(7 bytes)");
        assert_eq!(format!("{:?}", SecretBytes::copy_from(&[7; 32])), "SecretBytes");
    }
}
