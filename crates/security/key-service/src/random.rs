//! The crate's only source of randomness.

use types::Plaintext;

use crate::memory::LockedKey;

/// Returns `N` random bytes from the operating system, for nonces, salts, IDs and suffixes. Keys are generated in place
/// instead.
///
/// # Panics
/// If the OS random number generator fails. Nothing can be encrypted safely after that, so the node stops.
pub fn bytes<const N: usize>() -> [u8; N] {
    let mut random = [0; N];
    fill(&mut random);
    random
}

/// Returns `length` random bytes as a plaintext to return to a caller.
///
/// # Panics
/// Under the same conditions as [`bytes`].
pub fn plaintext(length: usize) -> Plaintext {
    let mut random = vec![0; length];
    fill(&mut random);
    Plaintext::new(random)
}

/// Generates a key directly in locked memory.
///
/// # Panics
/// Under the same conditions as [`bytes`].
pub(crate) fn key() -> LockedKey {
    let born = LockedKey::try_init_with(|key| {
        fill(key);
        Ok::<(), std::convert::Infallible>(())
    });
    match born {
        Ok(key) => key,
        Err(never) => match never {},
    }
}

/// Fills `out` with random bytes in place.
///
/// # Panics
/// Under the same conditions as [`bytes`].
pub(crate) fn fill(out: &mut [u8]) {
    getrandom::fill(out).expect("the OS random number generator failed");
}
