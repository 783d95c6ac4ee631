//! Redaction and zeroization of messages that carry plaintext secrets. They print only their type name and zeroize the
//! secret on drop.
//!
//! This does not cover encoder or network buffers.

use zeroize::Zeroize;

use crate::cluster::v1 as pb;

include!(concat!(env!("OUT_DIR"), "/secrets.rs"));

impl Drop for pb::Credential {
    fn drop(&mut self) {
        match &mut self.credential {
            Some(pb::credential::Credential::Passphrase(passphrase)) => passphrase.zeroize(),
            Some(pb::credential::Credential::Share(share)) => share.zeroize(),
            None => {}
        }
    }
}

impl Drop for pb::AddProvider {
    fn drop(&mut self) {
        use pb::add_provider::Provider::{KeyfileKey, Passphrase};

        if let Some(Passphrase(secret) | KeyfileKey(secret)) = &mut self.provider {
            secret.zeroize();
        }
    }
}
