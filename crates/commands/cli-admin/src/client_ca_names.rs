//! Names client CAs by file or by fingerprint.

use std::path::Path;

use anyhow::Context;
use cli::input::read_certificates;
use net::pki;
use types::report::Usage;

/// The shortest accepted prefix of a fingerprint, which is also the one that messages show.
pub(crate) const FINGERPRINT_DIGITS: usize = 16;

/// Returns the first client CA in a file, or the one of `known` that has a fingerprint. The later CAs in an operator
/// directory's file are the predecessors of the first.
pub(crate) fn resolve_first(name: &Path, known: &[impl AsRef<str>]) -> anyhow::Result<String> {
    let Some(prefix) = as_fingerprint(name) else {
        let first = pki::certificates(&read_certificates(name)?)?.into_iter().find(|ca| pki::may_sign_clients(ca));
        return first.with_context(|| format!("{} contains no client CA", name.display()));
    };
    let found: Vec<_> = known.iter().map(AsRef::as_ref).filter(|ca| identify(ca).0.starts_with(&prefix)).collect();
    match found[..] {
        [only] => Ok(only.to_owned()),
        [] => anyhow::bail!("no trusted client CA has the fingerprint {prefix}: see `conclave cluster client-ca list`"),
        _ => Err(Usage(format!("several client CAs match {prefix}: pass the whole fingerprint")).into()),
    }
}

/// Describes a CA for a terminal. Whoever created the CA has chosen its subject, so that is escaped.
pub(crate) fn describe(ca: &str) -> String {
    let (fingerprint, subject) = identify(ca);
    format!("{fingerprint:.FINGERPRINT_DIGITS$} {subject:?}")
}

/// Also accepts OpenSSL's notation. An existing file takes precedence.
pub(crate) fn as_fingerprint(name: &Path) -> Option<String> {
    let digits = name.to_str()?.replace(':', "").to_ascii_lowercase();
    let is_fingerprint = digits.len() >= FINGERPRINT_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_fingerprint && !name.exists()).then_some(digits)
}

/// Returns a certificate's fingerprint and subject.
pub(crate) fn identify(ca: &str) -> (String, String) {
    pki::fingerprints_and_subjects(ca).into_iter().next().unwrap_or_default()
}
