//! Keys in the clear, for tests that search memory and disks for them. It is not there without the feature `testing`,
//! which no crate of the product switches on.

use crate::barrier::Barrier;
use crate::data_key::DataKey;
use crate::key_material::KeyMaterial;
use crate::provider::RootKey;

impl Barrier {
    /// The two subkeys of each term, one after the other.
    pub fn danger_expose_terms(&self) -> Vec<[u8; 32]> {
        let halves = |subkeys: &[u8]| {
            let (halves, _) = subkeys.as_chunks::<32>();
            halves.to_vec()
        };
        self.held().iter().flat_map(|term| halves(term.subkeys().as_slice())).collect()
    }
}

impl RootKey {
    /// The key.
    pub fn danger_expose(&self) -> [u8; 32] {
        *self.expose_secret().expose_secret()
    }
}

impl KeyMaterial {
    /// The key.
    pub fn danger_expose(&self) -> [u8; 32] {
        *self.secret().expose_secret()
    }
}

impl DataKey {
    /// The key.
    pub fn danger_expose(&self) -> [u8; 32] {
        *self.secret().expose_secret()
    }
}
