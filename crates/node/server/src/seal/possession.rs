//! Checks that a caller who resets a key policy holds an unseal provider.

use key_service::{KeyfileKey, Keyring, ProviderName, UnsealError};
use service::PresentedCredentials;
use types::report::with_causes;

use super::providers::AvailableProviders;

const NO_PROVIDER: &str = "none of this cluster's unseal providers was presented: pass its `--keyfile`, `--with-passphrase` or `--with-shares`";

/// Returns the presented provider that unwraps the root key.
pub(super) fn verify(keyring: &Keyring, presented: &PresentedCredentials) -> Result<ProviderName, String> {
    let mut available = AvailableProviders::from_credentials(keyring, &presented.attended)?;
    if let Some(bytes) = &presented.keyfile_key {
        let key = KeyfileKey::from_bytes(bytes.expose_secret()).ok_or("the key of a keyfile must be 32 bytes")?;
        available.providers.insert(0, Box::new(key));
    }
    match keyring.unseal(&available.refs()) {
        Ok(unsealed) => Ok(unsealed.opened_by),
        Err(UnsealError::NoProvider { .. }) => Err(NO_PROVIDER.to_owned()),
        Err(error) => Err(with_causes(&error)),
    }
}

#[cfg(test)]
mod tests {
    use key_service::{Keyfile, Shamir};
    use service::UnsealCredential;
    use types::{ClusterId, Plaintext, Timestamp};

    use super::*;

    const CLUSTER: ClusterId = ClusterId([1; 16]);
    const ADDED: Timestamp = Timestamp::from_millis(2_000);

    #[test]
    fn keyfile_counts_only_if_the_caller_presents_it() {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let keyring = Keyring::create(CLUSTER, &[&keyfile], ADDED).unwrap().0;
        let present = |key: Option<&[u8]>| {
            let presented = PresentedCredentials { keyfile_key: key.map(Plaintext::copy_from), ..Default::default() };
            verify(&keyring, &presented)
        };
        assert_eq!(present(None).unwrap_err(), NO_PROVIDER);
        assert_eq!(present(Some(&[7; 32])).unwrap_err(), NO_PROVIDER);
        assert!(present(Some(&[7; 31])).unwrap_err().contains("32 bytes"));
        assert!(present(Some(keyfile.key().unwrap().expose_secret())).unwrap().identifies(&keyfile));
    }

    #[test]
    fn shares_count_only_at_their_threshold() {
        let (shamir, shares) = Shamir::generate(2, 2).unwrap();
        let keyring = Keyring::create(CLUSTER, &[&shamir], ADDED).unwrap().0;
        for count in [1, 2] {
            let attended = shares.iter().take(count).map(|share| UnsealCredential::Share(share.to_text())).collect();
            assert_eq!(verify(&keyring, &PresentedCredentials { keyfile_key: None, attended }).is_ok(), count == 2);
        }
    }
}
