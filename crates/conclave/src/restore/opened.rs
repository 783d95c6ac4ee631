//! Backups that are opened with what the operator has.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use backups::{OpenBackup, opens_with};
use cli::failure::Usage;
use cli::opening::{keyfile, unseal};
use cli::operator::Token;
use cli::{RestoreArgs, Typed};
use consensus::Remains;
use key_service::{Barrier, Keyring, Unsealed};
use service::Given;
use state::{Lineage, State};
use storage::Head;
use storage::backup::BackupHeader;
use types::Plaintext;

use super::audit::AuditRestore;
use super::sources::{Source, Sources};
use crate::server::AtHand;

/// A keyfile, a token, and what was typed in.
pub(super) struct Keys {
    keyfile: Option<PathBuf>,
    token: Option<Token>,
    given: Vec<Given>,
}

/// A backup whose state is here.
pub(super) struct Opened {
    pub(super) header: BackupHeader,
    pub(super) head: Head,
    pub(super) state: State,
}

/// The states that a restore makes one of.
pub(super) struct States {
    /// Empty until the audit files have been read with these keys.
    pub(super) audit: Arc<AuditRestore>,
    /// The one that was asked for.
    pub(super) chosen: Opened,
    /// The newest one that is known; `None` if that is the chosen one.
    pub(super) newest: Option<Opened>,
    /// The keys of the newest one.
    pub(super) unsealed: Unsealed,
    /// Provider that has opened them.
    pub(super) keys: Keys,
    /// The reasons why later backups do not count.
    pub(super) passed_over: Vec<String>,
}

impl States {
    /// The newest state that is known.
    pub(super) fn newest(&self) -> &Opened {
        self.newest.as_ref().unwrap_or(&self.chosen)
    }

    /// The nodes that the states tell of.
    ///
    /// # Errors
    /// A membership that cannot be read.
    pub(super) fn remains(&self) -> anyhow::Result<Remains> {
        Ok(Remains::of(&self.newest().head)?.and(Remains::of(&self.chosen.head)?))
    }
}

impl Keys {
    /// Takes the providers of the command line, and asks for those that are typed in.
    ///
    /// # Errors
    /// [`Usage`] if there is none.
    pub(super) fn of(args: &RestoreArgs, keyring: &Keyring) -> anyhow::Result<Self> {
        let given = args.typed(keyring)?.into_iter().map(|typed| match typed {
            Typed::Passphrase(passphrase) => Given::Passphrase(Plaintext::copy_from(&passphrase)),
            Typed::Share(share) => Given::Share(share),
        });
        let keys = Self { keyfile: args.keyfile.clone(), token: args.token()?, given: given.collect() };
        if keys.keyfile.is_none() && keys.token.is_none() && keys.given.is_empty() {
            let text = format!(
                "the backup opens with {}. Give --keyfile, --with-passphrase, --with-shares or --pkcs11-module",
                opens_with(keyring)
            );
            return Err(Usage(text).into());
        }
        Ok(keys)
    }

    /// The providers that a keyring can be opened with.
    ///
    /// # Errors
    /// A keyfile that cannot be read, or shares that are not enough.
    pub(super) fn at_hand(&self, keyring: &Keyring) -> anyhow::Result<AtHand> {
        let mut at_hand = AtHand::given(keyring, &self.given).map_err(anyhow::Error::msg)?;
        if let Some(path) = &self.keyfile {
            at_hand.providers.push(Box::new(keyfile(path)?));
        }
        if let Some(token) = &self.token {
            at_hand.providers.push(Box::new(token.provider()?));
        }
        Ok(at_hand)
    }

    /// Opens the keyring of a backup.
    ///
    /// # Errors
    /// The reason, with the providers that would open it.
    fn unseal(&self, header: &BackupHeader) -> anyhow::Result<Unsealed> {
        unseal(header, &self.at_hand(&header.keyring)?.refs())
    }
}

/// The life of the cluster that a backup is of.
fn lineage_of(header: &BackupHeader) -> Option<Lineage> {
    let lineage = header.founding.lineage;
    (lineage != header.cluster.0).then_some(Lineage(lineage))
}

/// Opens the backup that was chosen, and the newest one that tells what has ended since.
///
/// # Errors
/// A chosen backup that does not open, or is damaged. A newer one is passed over then.
pub(super) async fn open(sources: &Sources, args: &RestoreArgs) -> anyhow::Result<States> {
    let chosen = sources.chosen.open().await?;
    let keys = Keys::of(args, &chosen.header().keyring)?;
    let mut passed_over = Vec::new();
    let newer = if args.revive { &[][..] } else { &sources.newer[..] };
    for source in newer {
        match newer_state(source, &keys, chosen.header()).await {
            Ok((newest, unsealed)) => {
                let chosen = read_older(chosen, &keys, &unsealed).await.with_context(|| sources.chosen.to_string())?;
                return Ok(States { audit: Arc::default(), chosen, newest: Some(newest), unsealed, keys, passed_over });
            }
            Err(error) => passed_over.push(format!("{source}: {error:#}")),
        }
    }
    let unsealed = keys.unseal(chosen.header())?;
    let chosen = read(chosen, shared(&unsealed)?).await.with_context(|| sources.chosen.to_string())?;
    Ok(States { audit: Arc::default(), chosen, newest: None, unsealed, keys, passed_over })
}

async fn newer_state(source: &Source, keys: &Keys, chosen: &BackupHeader) -> anyhow::Result<(Opened, Unsealed)> {
    let reader = source.open().await?;
    let unsealed = keys.unseal(reader.header())?;
    let opened = read(reader, shared(&unsealed)?).await?;
    let descends = opened.state.descends_from(lineage_of(chosen), chosen.index);
    anyhow::ensure!(descends, "the cluster was restored in between, from a state before the chosen one");
    Ok((opened, unsealed))
}

/// Reads a backup with the terms of a newer one, or with its own keyring if some of its terms are retired by now.
async fn read_older(reader: OpenBackup, keys: &Keys, newer: &Unsealed) -> anyhow::Result<Opened> {
    if reader.must_be_sealed_by(&newer.barrier).is_ok() {
        return read(reader, shared(newer)?).await;
    }
    let unsealed = keys.unseal(reader.header())?;
    read(reader, shared(&unsealed)?).await
}

/// The terms of a keyring, for threads that share them.
fn shared(unsealed: &Unsealed) -> anyhow::Result<Arc<Barrier>> {
    let barrier = &unsealed.barrier;
    Ok(Arc::new(barrier.up_to(barrier.active_term())?))
}

async fn read(reader: OpenBackup, barrier: Arc<Barrier>) -> anyhow::Result<Opened> {
    let header = reader.header().clone();
    let received = tokio::task::spawn_blocking(move || reader.receive(&barrier)).await??;
    Ok(Opened { header, head: received.head, state: received.state })
}
