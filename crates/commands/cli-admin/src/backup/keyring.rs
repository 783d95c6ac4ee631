//! Unseals keyrings locally, with key material that the user supplies.

use std::path::{Path, PathBuf};

use backup_store::{describe_providers, wrong_provider_message};
use clap::Args;
use key_service::{
    Barrier, Candidates, Keyfile, Keyring, Passphrase, PassphraseCost, ProviderKind, RootKeyProvider, Shamir, Share,
    UnsealError, Unsealed,
};
use storage::backup::BackupHeader;
use types::report::with_causes;

use crate::seal::args::TokenArgs;
use crate::unseal_input::{self, AttendedArgs, ShareReader};

/// The root key providers to unseal a backup with.
#[derive(Clone, Debug, Args)]
pub struct BackupUnsealArgs {
    /// Keyfile that unsealed the cluster when the backup was taken
    #[arg(long, value_name = "FILE")]
    pub(crate) keyfile: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) attended: AttendedArgs,
}

impl BackupUnsealArgs {
    /// Returns whether at least one provider was specified.
    pub(crate) const fn has_provider(&self) -> bool {
        self.keyfile.is_some() || self.attended.with_passphrase > 0 || self.attended.with_shares
    }

    /// Unseals the barrier key terms of a backup.
    ///
    /// # Errors
    /// The error lists the providers that can unseal the backup.
    pub(crate) fn open(&self, backup: &BackupHeader) -> anyhow::Result<Barrier> {
        let providers = self.providers(&backup.keyring)?;
        let refs: Vec<&dyn RootKeyProvider> = providers.iter().map(|provider| &**provider).collect();
        Ok(unseal(backup, &refs)?.barrier)
    }

    pub(crate) fn providers(&self, keyring: &Keyring) -> anyhow::Result<Vec<Box<dyn RootKeyProvider>>> {
        let mut providers: Vec<Box<dyn RootKeyProvider>> = Vec::new();
        if let Some(path) = &self.keyfile {
            providers.push(Box::new(keyfile(path)?));
        }
        if self.attended.with_passphrase > 0 {
            let typed = (0..self.attended.with_passphrase).map(|_| unseal_input::passphrase());
            let candidates = Candidates::from(typed.collect::<anyhow::Result<Vec<_>>>()?);
            for name in keyring.providers().filter(|name| name.kind == ProviderKind::Passphrase) {
                let created = Passphrase::any_of(name.id.clone(), candidates.clone(), PassphraseCost::default())?;
                providers.push(Box::new(created));
            }
        }
        if self.attended.with_shares {
            providers.push(Box::new(shares(keyring)?));
        }
        Ok(providers)
    }
}

/// The root key providers to unseal a stopped node's keyring with.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodeUnsealArgs {
    /// Keyfile that unseals the node's keyring.
    #[arg(long, value_name = "FILE")]
    keyfile: Option<PathBuf>,
    #[command(flatten)]
    attended: AttendedArgs,
    #[command(flatten)]
    token: TokenArgs,
}

impl NodeUnsealArgs {
    /// Returns the providers that the options specify, prompting for passphrases and shares.
    pub(crate) fn providers(&self, keyring: &Keyring) -> anyhow::Result<Vec<Box<dyn RootKeyProvider>>> {
        let mut providers = self.without_token().providers(keyring)?;
        if let Some(token) = self.token.token()? {
            providers.push(Box::new(token.provider()?));
        }
        Ok(providers)
    }

    /// Returns whether at least one provider was specified.
    pub(crate) fn has_provider(&self) -> anyhow::Result<bool> {
        Ok(self.without_token().has_provider() || self.token.token()?.is_some())
    }

    /// Returns the option that made the command prompt for key material, if any.
    pub(crate) fn attended_option(&self) -> Option<&'static str> {
        if self.attended.with_shares {
            return Some("--with-shares");
        }
        (self.attended.with_passphrase > 0).then_some("--with-passphrase")
    }

    pub(crate) fn keyfile(&self) -> Option<&Path> {
        self.keyfile.as_deref()
    }

    pub(crate) fn pkcs11(&self) -> anyhow::Result<Option<key_service::pkcs11::Token>> {
        self.token.token()
    }

    fn without_token(&self) -> BackupUnsealArgs {
        BackupUnsealArgs { keyfile: self.keyfile.clone(), attended: self.attended }
    }
}

/// Unseals a node's keyring with the first provider that works.
///
/// # Errors
/// The error lists the providers that can unseal the keyring.
pub(crate) fn unseal_node(keyring: &Keyring, providers: &[Box<dyn RootKeyProvider>]) -> anyhow::Result<Barrier> {
    let refs: Vec<&dyn RootKeyProvider> = providers.iter().map(|provider| &**provider).collect();
    let unsealed = keyring.unseal(&refs).map_err(|error| {
        anyhow::anyhow!(
            "{}. The keyring can be unsealed with {}. Pass --keyfile, --with-passphrase, --with-shares or --pkcs11-module",
            with_causes(&error),
            describe_providers(keyring)
        )
    });
    Ok(unsealed?.barrier)
}

/// Unseals a backup's keyring with the first provider that works.
///
/// # Errors
/// The error lists the providers that can unseal the backup.
pub(crate) fn unseal(backup: &BackupHeader, providers: &[&dyn RootKeyProvider]) -> anyhow::Result<Unsealed> {
    backup.keyring.unseal(providers).map_err(|error| match &error {
        UnsealError::NoProvider { configured, .. } if !configured.is_empty() => {
            anyhow::Error::msg(wrong_provider_message(&configured[0], backup))
        }
        _ => {
            anyhow::anyhow!(
                "{}. The backup can be unsealed with {}",
                with_causes(&error),
                describe_providers(&backup.keyring)
            )
        }
    })
}

/// Reads a keyfile, rejecting one that other users can access.
pub(crate) fn keyfile(path: &Path) -> anyhow::Result<Keyfile> {
    files::ensure_private(path)?;
    Ok(Keyfile::open_to_unseal(path)?)
}

fn shares(keyring: &Keyring) -> anyhow::Result<Shamir> {
    let sets = keyring.providers().filter(|name| name.kind == ProviderKind::Shamir);
    let mut wanted = ShareReader::of(sets.map(|name| name.id.as_str()));
    let mut shares = Vec::new();
    while !wanted.has_complete_sets(1)
        && let Some(share) = wanted.read_share()?
    {
        let number = shares.len() + 1;
        shares.push(Share::parse(&share).map_err(|error| anyhow::anyhow!("share {number}: it {error}"))?);
    }
    anyhow::ensure!(
        !shares.is_empty(),
        "no shares were provided. The keyring can be unsealed with {}",
        describe_providers(keyring)
    );
    Ok(Shamir::from_shares(shares, None)?)
}
