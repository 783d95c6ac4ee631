//! Human-readable descriptions of root key providers, which help an operator find the one that decrypts a backup.

use jiff::Timestamp as Moment;
use key_service::{Keyring, ProviderKind, ProviderName};
use storage::backup::BackupHeader;
use types::Timestamp;

/// Number of fingerprint digits shown.
const DIGITS: usize = 4;

/// Formats a timestamp as a UTC date.
pub fn format_date(at: Timestamp) -> String {
    let moment = i64::try_from(at.as_millis()).ok().and_then(|ms| Moment::from_millisecond(ms).ok());
    moment.map_or_else(|| "an unknown day".to_owned(), |moment| moment.strftime("%Y-%m-%d").to_string())
}

/// Returns a provider's unique identifier: its kind and ID.
pub fn provider_id(name: &ProviderName) -> String {
    format!("{} {}", name.kind, name.id)
}

/// Returns a provider's kind and the first digits of its fingerprint.
pub fn short_provider_name(name: &ProviderName) -> String {
    let kind = name.kind.as_str();
    let id = name.id.strip_prefix(kind).and_then(|id| id.strip_prefix('-')).unwrap_or(&name.id);
    format!("{kind} {}", id.get(..DIGITS).unwrap_or(id))
}

/// Describes the providers that can unwrap a keyring: `keyfile 9f3a, or 3 of the 5 shares of 2026-11-02`.
pub fn describe_providers(keyring: &Keyring) -> String {
    let words = |name: &ProviderName| {
        let of_day = keyring.provider_added(name).map_or_else(String::new, |at| format!(" of {}", format_date(at)));
        match (name.kind, keyring.threshold_and_count(name)) {
            (ProviderKind::Shamir, Some((needed, total))) => format!("{needed} of the {total} shares{of_day}"),
            (ProviderKind::Shamir, None) => format!("the shares{of_day}"),
            (ProviderKind::Passphrase, _) => format!("the passphrase{of_day}"),
            (ProviderKind::Keyfile, _) => short_provider_name(name),
            (ProviderKind::Pkcs11, _) => format!("the token {}", name.id),
        }
    };
    keyring.providers().map(words).collect::<Vec<_>>().join(", or ")
}

/// Returns the error message for a provider that is not in a backup's keyring.
pub fn wrong_provider_message(provider: &ProviderName, backup: &BackupHeader) -> String {
    let provider = short_provider_name(provider);
    let day = format_date(backup.at);
    let right = describe_providers(&backup.keyring);
    format!("{provider} cannot decrypt this backup from {day}. It requires {right}")
}

#[cfg(test)]
mod tests {
    use key_service::Keyfile;
    use types::ClusterId;

    use super::*;

    #[test]
    fn keyfile_is_described_by_fingerprint_prefix() {
        let directory = tempfile::tempdir().unwrap();
        let [right, wrong] = ["right", "wrong"].map(|name| Keyfile::create(directory.path().join(name)).unwrap());
        let day = Timestamp::from_millis(1_798_070_400_000);
        let (keyring, _) = Keyring::create(ClusterId([1; 16]), &[&right], day).unwrap();
        let digits = |keyfile: &Keyfile| ProviderName::of(keyfile).id["keyfile-".len()..][..DIGITS].to_owned();
        assert_eq!(describe_providers(&keyring), format!("keyfile {}", digits(&right)));
        assert_eq!(short_provider_name(&ProviderName::of(&wrong)), format!("keyfile {}", digits(&wrong)));
        assert_eq!(format_date(day), "2026-12-24");
    }
}
