//! Certificate files. [`types::pem`] parses them; the errors here add the file name.

use std::path::Path;

use types::pem;
use types::report::{Usage, with_causes};
use zeroize::Zeroizing;

use crate::text::read_bytes;

/// Reads a CA bundle or a certificate chain, and returns it in canonical PEM. Warns if part of the file is ignored.
pub fn read_certificates(path: &Path, warn: impl FnOnce(&str)) -> anyhow::Result<String> {
    let bytes = Zeroizing::new(read_bytes(path)?);
    let unusable = |cause: String| Usage(format!("cannot read certificates from {}: {cause}", path.display()));
    let certificates = pem::certificates(&bytes).map_err(|error| unusable(error.to_string()))?.concat();
    net::tls::check_certificates(&certificates).map_err(|error| unusable(with_causes(&error)))?;
    if let Some(cause) = pem::skipped_certificates(&bytes) {
        warn(&format!("part of {} is ignored: {cause}", path.display()));
    }
    Ok(certificates)
}
