//! Access to plaintext keys, for tests that scan memory and disks for them. Requires the `testing` feature, which no
//! production crate enables.

use crate::barrier::Barrier;
use crate::data_key::DataKey;
use crate::key_material::KeyMaterial;
use crate::provider::RootKey;

impl Barrier {
    /// Returns both subkeys of every barrier key term.
    pub fn danger_expose_terms(&self) -> Vec<[u8; 32]> {
        let halves = |subkeys: &[u8]| {
            let (halves, _) = subkeys.as_chunks::<32>();
            halves.to_vec()
        };
        self.term_snapshot().iter().flat_map(|term| halves(term.subkeys().as_slice())).collect()
    }
}

impl RootKey {
    pub fn danger_expose(&self) -> [u8; 32] {
        *self.expose_secret().expose_secret()
    }
}

impl KeyMaterial {
    pub fn danger_expose(&self) -> [u8; 32] {
        *self.secret().expose_secret()
    }
}

impl DataKey {
    pub fn danger_expose(&self) -> [u8; 32] {
        *self.secret().expose_secret()
    }
}
