//! A node's root key providers: those in its configuration, and those built from an operator's passphrases or shares.

use std::fmt;
use std::path::Path;

use anyhow::Context;
use files::ownership;
use key_service::{
    Barrier, Candidates, Keyfile, Keyring, Passphrase, PassphraseCost, ProviderKind, ProviderName, RootKeyProvider,
    Shamir, Share, ShareSet, UnsealError,
};
use service::UnsealCredential;
use types::report::with_causes;
use zeroize::Zeroizing;

use crate::config::{Config, Keys};

const WAITS_FOR_PASSPHRASE: &str = "waiting for a passphrase: run `conclave operator unseal --with-passphrase`";
const WAITS_FOR_SHARES: &str = "waiting for shares: run `conclave operator unseal --with-shares`";
const WAITS_FOR_EITHER: &str =
    "waiting for a passphrase or shares: run `conclave operator unseal --with-passphrase` or `--with-shares`";
/// The message for a configured provider that is not in the keyring, such as the wrong keyfile.
const UNKNOWN_PROVIDER: &str = "in this node's configuration was rejected: the keyring has no such provider";

/// The providers that are available, and why the others are not.
#[derive(Default)]
pub struct AvailableProviders {
    pub providers: Vec<Box<dyn RootKeyProvider>>,
    /// The errors of configured providers that could not be loaded.
    pub(crate) failures: Vec<String>,
}

impl fmt::Debug for AvailableProviders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AvailableProviders").finish_non_exhaustive()
    }
}

impl AvailableProviders {
    /// Loads the configured providers that need no operator input.
    pub(crate) fn unattended(keys: &Keys) -> Self {
        let mut available = Self::default();
        if let Some(keyfile) = keyfile(keys) {
            available.push_result(keyfile.map_err(|error| format!("{error:#}")));
        }
        if let Some(token) = &keys.pkcs11 {
            available.push_result(token.provider().map_err(|error| with_causes(&error)));
        }
        available
    }

    fn push_result<P: RootKeyProvider + 'static>(&mut self, provider: Result<P, String>) {
        match provider {
            Ok(provider) => self.providers.push(Box::new(provider)),
            Err(failure) => self.failures.push(failure),
        }
    }

    /// Returns the unattended providers plus those built from an operator's credentials. Every passphrase is tried
    /// against every passphrase provider in the keyring.
    ///
    /// # Errors
    /// Fails if a credential is invalid. The error identifies it.
    pub(crate) fn with_credentials(keys: &Keys, keyring: &Keyring, given: &[UnsealCredential]) -> Result<Self, String> {
        let mut available = Self::unattended(keys);
        available.add(keyring, given)?;
        Ok(available)
    }

    /// Returns only the providers built from an operator's credentials.
    ///
    /// # Errors
    /// Fails if a credential is invalid. The error identifies it.
    pub fn from_credentials(keyring: &Keyring, given: &[UnsealCredential]) -> Result<Self, String> {
        let mut available = Self::default();
        available.add(keyring, given)?;
        Ok(available)
    }

    fn add(&mut self, keyring: &Keyring, given: &[UnsealCredential]) -> Result<(), String> {
        let mut passphrases = Vec::new();
        let mut shares = Vec::new();
        for given in given {
            match given {
                UnsealCredential::Passphrase(passphrase) => {
                    passphrases.push(Zeroizing::new(passphrase.expose_secret().to_vec()));
                }
                UnsealCredential::Share(text) => {
                    let share = Share::parse(text);
                    shares.push(share.map_err(|error| format!("share {}: it {error}", shares.len() + 1))?);
                }
            }
        }
        if !passphrases.is_empty() {
            self.add_passphrases(keyring, &passphrases.into())?;
        }
        self.add_shares(keyring, shares)
    }

    fn add_passphrases(&mut self, keyring: &Keyring, candidates: &Candidates) -> Result<(), String> {
        let mut names = keyring.providers().filter(|name| name.kind == ProviderKind::Passphrase).peekable();
        if names.peek().is_none() {
            return Err("the keyring has no provider for this passphrase: omit --with-passphrase".to_owned());
        }
        for name in names {
            // The default cost is unused: a wrapped key stores its own cost, and rewrapping preserves it.
            let created = Passphrase::any_of(name.id.clone(), candidates.clone(), PassphraseCost::default());
            self.providers.push(Box::new(created.map_err(|error| with_causes(&error))?));
        }
        Ok(())
    }

    fn add_shares(&mut self, keyring: &Keyring, mut shares: Vec<Share>) -> Result<(), String> {
        while let Some(first) = shares.first() {
            let set = first.set();
            let (of_set, others) = shares.into_iter().partition(|share: &Share| share.set() == set);
            shares = others;
            let created =
                Shamir::from_shares(of_set, expected_set(keyring, set)).map_err(|error| with_causes(&error))?;
            self.providers.push(Box::new(created));
        }
        Ok(())
    }

    pub fn refs(&self) -> Vec<&dyn RootKeyProvider> {
        self.providers.iter().map(|provider| &**provider).collect()
    }
}

/// Returns the set that shares are expected to belong to: `found` if the keyring has it, and otherwise the keyring's
/// first set. This way, shares from an unknown set are reported as a mismatch.
pub(crate) fn expected_set(keyring: &Keyring, found: ShareSet) -> Option<ShareSet> {
    let sets = keyring.providers().filter(|name| name.kind == ProviderKind::Shamir);
    let sets: Vec<ShareSet> = sets.filter_map(|name| ShareSet::from_provider_id(&name.id)).collect();
    if sets.contains(&found) { Some(found) } else { sets.first().copied() }
}

/// Returns the command-line options that supply credentials for these providers. Empty if none of them needs an
/// operator.
pub(crate) fn options_for<'a>(providers: impl IntoIterator<Item = &'a ProviderName>) -> Vec<&'static str> {
    let kinds: Vec<ProviderKind> = providers.into_iter().map(|name| name.kind).collect();
    let options = [(ProviderKind::Passphrase, "`--with-passphrase`"), (ProviderKind::Shamir, "`--with-shares`")];
    options.into_iter().filter(|(kind, _)| kinds.contains(kind)).map(|(_, option)| option).collect()
}

/// Explains why no available provider can unseal a keyring, including the command to run if an operator is needed.
pub(crate) fn explain_unseal_failure(keyring: &Keyring, error: &UnsealError, failures: &[String]) -> String {
    let reason = match (error, awaited_input(keyring)) {
        (UnsealError::NoProvider { configured, .. }, Some(waits_for)) => {
            let rejected = configured.iter().map(|name| format!("; the {name} {UNKNOWN_PROVIDER}"));
            std::iter::once(waits_for.to_owned()).chain(rejected).collect()
        }
        (UnsealError::Providers(_), Some(waits_for)) => format!("{waits_for}; {}", with_causes(error)),
        // Each failure already names its provider and cause.
        (UnsealError::NoProvider { configured, .. }, None) if configured.is_empty() && !failures.is_empty() => {
            return failures.join("; ");
        }
        _ => with_causes(error),
    };
    failures.iter().fold(reason, |all, failure| format!("{all}; {failure}"))
}

/// Says what an operator can enter to unseal the keyring, if anything.
pub(crate) fn awaited_input(keyring: &Keyring) -> Option<&'static str> {
    let has = |kind| keyring.providers().any(|name| name.kind == kind);
    match (has(ProviderKind::Passphrase), has(ProviderKind::Shamir)) {
        (true, true) => Some(WAITS_FOR_EITHER),
        (true, false) => Some(WAITS_FOR_PASSPHRASE),
        (false, true) => Some(WAITS_FOR_SHARES),
        (false, false) => None,
    }
}

/// Unseals the barrier key terms of the node with the given configuration file, without operator input. Also returns
/// the node's audit retention in days.
pub fn barrier(config: &Path) -> anyhow::Result<(Barrier, u32)> {
    let Config { keys, audit, storage, .. } = Config::load(config)?;
    Ok((unseal_unattended(&keys.keyring, &keys)?, audit.options(&storage).days))
}

/// Unseals a keyring with the configured providers that need no operator input.
pub(crate) fn unseal_unattended(keyring: &Path, keys: &Keys) -> anyhow::Result<Barrier> {
    let available = AvailableProviders::unattended(keys);
    let unsealed = Keyring::load(keyring)?.unseal(&available.refs());
    let failed = || [&[format!("cannot unseal {}", keyring.display())], &available.failures[..]].concat().join(": ");
    Ok(unsealed.with_context(failed)?.barrier)
}

/// Loads the configured keyfile, if any. Rejects one that other users can read.
pub(crate) fn keyfile(keys: &Keys) -> Option<anyhow::Result<Keyfile>> {
    if let Some(path) = &keys.keyfile {
        return Some(open_keyfile(path));
    }
    let name = keys.keyfile_credential.as_ref()?;
    let directory = keys.credentials_dir.as_deref();
    let directory = directory.with_context(|| {
        format!(
            "systemd did not pass the credential {name} to this process. The unit needs \
             `LoadCredentialEncrypted={name}`, and other commands need --keyfile"
        )
    });
    Some(directory.and_then(|directory| Ok(Keyfile::open_credential(directory, name)?)))
}

fn open_keyfile(path: &Path) -> anyhow::Result<Keyfile> {
    files::ensure_private(path)?;
    Keyfile::open(path).map_err(|error| match ownership::foreign_owner_advice(path) {
        Some(advice) => anyhow::Error::new(error).context(advice),
        None => error.into(),
    })
}

/// Rejects a keyfile or PIN file that other users can read. Another working provider must not mask this
/// misconfiguration.
pub(crate) fn must_be_private(keys: &Keys) -> anyhow::Result<()> {
    let pin_file = keys.pkcs11.as_ref().map(|token| &token.pin_file);
    let files = [keys.keyfile.as_ref(), pin_file].into_iter().flatten();
    files.filter(|file| file.exists()).try_for_each(|file| files::ensure_private(file))
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;

    #[test]
    fn unknown_keyfile_is_reported_with_unseal_advice() {
        let dir = tempfile::tempdir().unwrap();
        let (shamir, _) = Shamir::generate(2, 3).unwrap();
        let keyring = Keyring::create(ClusterId([1; 16]), &[&shamir], types::Timestamp::default()).unwrap().0;
        let keyfile = Keyfile::create(dir.path().join("root.keyfile")).unwrap();
        let closed = |providers: &[&dyn RootKeyProvider]| {
            explain_unseal_failure(&keyring, &keyring.unseal(providers).err().unwrap(), &[])
        };
        assert_eq!(closed(&[]), WAITS_FOR_SHARES);
        let reason = closed(&[&keyfile]);
        assert!(reason.starts_with(WAITS_FOR_SHARES) && reason.ends_with(UNKNOWN_PROVIDER), "{reason}");
        assert!(reason.contains(&format!("the keyfile provider {} in", keyfile.id())), "{reason}");
    }
}
