//! Certificates and private keys in files. [`types::pem`] parses them; the errors here add the file's name.

use std::path::Path;

use anyhow::Context;
use net::pki::PrivateKeyPem;
use types::pem;
use types::report::{Usage, with_causes};
use zeroize::Zeroizing;

use super::text::read_bytes;
use crate::output::warn;

/// Reads a CA bundle or a certificate chain, and returns it in canonical PEM. Warns if a part of the file is ignored.
///
/// # Errors
/// Names the file and the cause.
pub fn read_certificates(path: &Path) -> anyhow::Result<String> {
    let bytes = Zeroizing::new(read_bytes(path)?);
    let unusable = |cause: String| Usage(format!("cannot read certificates from {}: {cause}", path.display()));
    let certificates = pem::certificates(&bytes).map_err(|error| unusable(error.to_string()))?.concat();
    net::tls::check_certificates(&certificates).map_err(|error| unusable(with_causes(&error)))?;
    if let Some(cause) = pem::skipped_certificates(&bytes) {
        warn(&format!("a part of {} is ignored: {cause}", path.display()));
    }
    Ok(certificates)
}

/// Reads an unencrypted private key, and returns it in canonical PEM.
///
/// # Errors
/// Names the file and the cause, and never quotes the key.
pub(crate) fn read_private_key(path: &Path) -> anyhow::Result<PrivateKeyPem> {
    let mut key = pem::private_key(&Zeroizing::new(read_bytes(path)?))
        .map_err(|cause| Usage(format!("cannot read a private key from {}: {cause}", path.display())))?;
    Ok(PrivateKeyPem::new(std::mem::take(&mut *key)))
}

/// Reads a certificate chain and its private key.
///
/// # Errors
/// As [`read_certificates`] and [`read_private_key`], or if the key does not belong to the first certificate.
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

    use super::super::text::tests::saved_forms;
    use super::*;

    #[test]
    fn key_pair_is_read_in_any_encoding_and_errors_name_the_files() {
        let dir = tempfile::tempdir().unwrap();
        let (certificate, key) = (dir.path().join("a.pem"), dir.path().join("a.key"));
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
