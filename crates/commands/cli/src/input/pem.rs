//! Reads certificates and private keys from PEM files. Errors include the file name.

use std::path::Path;

use anyhow::Context;
use files::read_bytes;
use net::pki::PrivateKeyPem;
use types::pem;
use types::report::{Usage, with_causes};
use zeroize::Zeroizing;

use crate::output::warn;

/// Reads certificates with [`files::read_certificates`], and prints any warning.
pub fn read_certificates(path: &Path) -> anyhow::Result<String> {
    files::read_certificates(path, warn)
}

/// Reads an unencrypted private key, and returns it in canonical PEM. Errors never quote the key.
pub(crate) fn read_private_key(path: &Path) -> anyhow::Result<PrivateKeyPem> {
    let mut key = pem::private_key(&Zeroizing::new(read_bytes(path)?))
        .map_err(|cause| Usage(format!("cannot read a private key from {}: {cause}", path.display())))?;
    Ok(PrivateKeyPem::new(std::mem::take(&mut *key)))
}

/// Reads a certificate chain and its private key.
///
/// # Errors
/// Fails if either file is unusable, or if the key does not match the first certificate.
pub(crate) fn read_key_pair(certificate: &Path, key: &Path) -> anyhow::Result<(String, PrivateKeyPem)> {
    let pair = (read_certificates(certificate)?, read_private_key(key)?);
    let checked = net::tls::check_key_pair(&pair.0, &pair.1).map_err(|error| Usage(with_causes(&error)));
    checked.with_context(|| format!("cannot use {} with {}", certificate.display(), key.display()))?;
    Ok(pair)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::SystemTime;

    use net::pki::CertificateAuthority;

    use super::*;
    use crate::input::testing::saved_forms;

    #[test]
    fn key_pair_loads_in_any_encoding() {
        let dir = tempfile::tempdir().unwrap();
        let certificate = dir.path().join("a.pem");
        let key = dir.path().join("a.key");
        let ca = CertificateAuthority::create("clients", SystemTime::now()).unwrap();
        let issued = ca.issue_client("spiffe://corp/a", "a", SystemTime::now()).unwrap();
        let chain = [&issued.certificate, ca.to_pem().0].concat();
        let glued = [issued.certificate.trim_end(), ca.to_pem().0].concat();
        for (chain_form, key_form) in saved_forms(&glued).into_iter().zip(saved_forms(issued.key.expose_secret())) {
            fs::write(&certificate, chain_form).unwrap();
            fs::write(&key, key_form).unwrap();
            assert_eq!(read_key_pair(&certificate, &key).unwrap().0, chain);
        }

        let error = |certificate: &Path, key: &Path| format!("{:#}", read_key_pair(certificate, key).unwrap_err());
        assert!(error(&key, &certificate).contains("a.key: line 1 starts a private key"));
        fs::write(&certificate, [ca.to_pem().0, &issued.certificate].concat()).unwrap();
        let reversed = error(&certificate, &key);
        assert!(reversed.contains("a.pem with ") && reversed.contains("wrong order"), "{reversed}");
    }
}
