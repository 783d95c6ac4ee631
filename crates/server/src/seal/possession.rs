//! Checks that a caller who resets a key policy holds an unseal provider.
//!
//! A node with a keyfile or an HSM unwraps the root key by itself, so root can add a passphrase or shares without holding
//! any provider. In such a cluster, they count only if they are older than the key. A keyfile always counts, because it
//! can only be added from a node's own files.

use key_service::{KeyfileKey, Keyring, ProviderName, UnsealError};
use service::PresentedCredentials;
use types::Timestamp;
use types::report::with_causes;

use super::providers::AvailableProviders;
use crate::config::Keys;

const NO_PROVIDER: &str = "none of this cluster's unseal providers was presented: pass its `--keyfile`, `--with-passphrase` or `--with-shares`";

/// Returns the presented provider that unwraps the root key.
pub(super) fn verify(
    keys: &Keys,
    keyring: &Keyring,
    presented: &PresentedCredentials,
    key_created: Timestamp,
) -> Result<ProviderName, String> {
    let mut available = AvailableProviders::from_credentials(keyring, &presented.attended)?;
    if let Some(bytes) = &presented.keyfile_key {
        let key = KeyfileKey::from_bytes(bytes.expose_secret()).ok_or("the key of a keyfile must be 32 bytes")?;
        available.providers.insert(0, Box::new(key));
    }
    let name = match keyring.unseal(&available.refs()) {
        Ok(unsealed) => unsealed.opened_by,
        Err(UnsealError::NoProvider { .. }) => return Err(NO_PROVIDER.to_owned()),
        Err(error) => return Err(with_causes(&error)),
    };
    let is_newer = keyring.provider_added(&name).is_some_and(|added| added >= key_created);
    if name.kind.is_attended() && is_newer && has_unattended_provider(keys, keyring) {
        return Err(format!(
            "the {name} is newer than the key, and root alone can add a provider while a keyfile or an HSM is \
             configured: pass `--keyfile`, or use a provider that is older than the key"
        ));
    }
    Ok(name)
}

/// The configuration counts too, because root can remove a provider from the keyring after adding its own.
fn has_unattended_provider(keys: &Keys, keyring: &Keyring) -> bool {
    let is_configured = keys.keyfile.is_some() || keys.keyfile_credential.is_some() || keys.pkcs11.is_some();
    is_configured || keyring.providers().any(|name| !name.kind.is_attended())
}

#[cfg(test)]
mod tests {
    use key_service::{Keyfile, Shamir};
    use service::UnsealCredential;
    use types::{ClusterId, Plaintext};

    use super::*;

    const CLUSTER: ClusterId = ClusterId([1; 16]);
    const BEFORE: Timestamp = Timestamp::from_millis(1_000);
    const ADDED: Timestamp = Timestamp::from_millis(2_000);
    const AFTER: Timestamp = Timestamp::from_millis(3_000);

    fn config(keyfile: Option<&Keyfile>) -> Keys {
        serde_json::from_value(serde_json::json!({ "keyring": "keyring", "keyfile": keyfile.map(Keyfile::path) }))
            .unwrap()
    }

    #[test]
    fn keyfile_counts_only_if_the_caller_presents_it() {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let keyring = Keyring::create(CLUSTER, &[&keyfile], ADDED).unwrap().0;
        let present = |key: Option<&[u8]>| {
            let presented = PresentedCredentials { keyfile_key: key.map(Plaintext::copy_from), ..Default::default() };
            verify(&config(Some(&keyfile)), &keyring, &presented, BEFORE)
        };
        assert_eq!(present(None).unwrap_err(), NO_PROVIDER);
        assert_eq!(present(Some(&[7; 32])).unwrap_err(), NO_PROVIDER);
        assert!(present(Some(&[7; 31])).unwrap_err().contains("32 bytes"));
        assert!(present(Some(keyfile.key().unwrap().expose_secret())).unwrap().identifies(&keyfile));
    }

    #[test]
    fn shares_count_unless_root_could_have_added_them_since() {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (shamir, shares) = Shamir::generate(2, 2).unwrap();
        let both = Keyring::create(CLUSTER, &[&keyfile, &shamir], ADDED).unwrap().0;
        let only_shares = Keyring::create(CLUSTER, &[&shamir], ADDED).unwrap().0;
        for (configured, keyring, count, key_created, expected) in [
            (Some(&keyfile), &both, 2, AFTER, true),
            (Some(&keyfile), &both, 1, AFTER, false),
            (Some(&keyfile), &both, 2, BEFORE, false),
            (Some(&keyfile), &only_shares, 2, BEFORE, false),
            (None, &both, 2, BEFORE, false),
            (None, &only_shares, 2, BEFORE, true),
        ] {
            let attended = shares.iter().take(count).map(|share| UnsealCredential::Share(share.to_text())).collect();
            let presented = PresentedCredentials { keyfile_key: None, attended };
            let result = verify(&config(configured), keyring, &presented, key_created);
            assert_eq!(result.is_ok(), expected, "{configured:?} {keyring:?} {key_created:?}: {result:?}");
        }
    }
}
