//! Decrypts backups with the key material that the operator supplies.

use std::path::PathBuf;
use std::sync::Arc;

use backup_store::{History, Meter, OpenBackup, describe_providers};
use cli::output::progress::Progress;
use consensus::PriorMembership;
use key_service::pkcs11::Token;
use key_service::{Barrier, Keyring, Unsealed};
use server::AvailableProviders;
use service::UnsealCredential;
use state::{Ancestor, Lineage, State};
use storage::Head;
use storage::backup::BackupHeader;
use types::Plaintext;
use types::report::Usage;

use super::audit_trail::AuditRestore;
use super::forks;
use super::selection::{Position, SKIP_ADVICE, Source, Sources};
use crate::backup::keyring::{keyfile, unseal};
use crate::restore::args::{EnteredCredential, RestoreArgs};

const UNKNOWN_ANCESTRY: &str = "the cluster was restored more than once since the chosen backup, and this backup does not record whether it \
     descends from the chosen one";

/// The operator's key material: a keyfile, a PKCS#11 token, and any passphrases or shares entered.
pub(super) struct UnsealKeys {
    keyfile: Option<PathBuf>,
    token: Option<Token>,
    given: Vec<UnsealCredential>,
}

/// A decrypted backup.
pub(super) struct DecryptedBackup {
    pub(super) header: BackupHeader,
    pub(super) head: Head,
    pub(super) state: State,
}

impl DecryptedBackup {
    pub(super) fn history(&self) -> History {
        History::of(&self.state, self.header.cluster)
    }
}

/// The backups whose states a restore merges.
pub(super) struct RestoreInputs {
    /// Empty until the audit manifest has been read with these keys.
    pub(super) audit: Arc<AuditRestore>,
    /// The requested backup.
    pub(super) chosen: DecryptedBackup,
    /// The newest known backup, or `None` if that is the chosen one.
    pub(super) newest: Option<DecryptedBackup>,
    /// The unsealed keyring of the newest backup.
    pub(super) unsealed: Unsealed,
    /// The files that were skipped although they may be newer, with the reasons.
    pub(super) passed_over: Vec<String>,
    /// See [`state::LastRestore::known_backups`].
    pub(super) known_backups: Vec<Ancestor>,
}

impl RestoreInputs {
    /// Returns the newest known backup.
    pub(super) fn newest(&self) -> &DecryptedBackup {
        self.newest.as_ref().unwrap_or(&self.chosen)
    }

    /// Returns the nodes recorded in the memberships of both backups.
    pub(super) fn prior(&self) -> anyhow::Result<PriorMembership> {
        Ok(PriorMembership::from_head(&self.newest().head)?.merge(PriorMembership::from_head(&self.chosen.head)?))
    }
}

impl UnsealKeys {
    /// Collects the providers given on the command line, prompting for passphrases and shares.
    ///
    /// # Errors
    /// Returns [`Usage`] if there are none.
    pub(super) fn of(args: &RestoreArgs, keyring: &Keyring) -> anyhow::Result<Self> {
        let given = args.prompt_credentials(keyring)?.into_iter().map(|typed| match typed {
            EnteredCredential::Passphrase(passphrase) => {
                UnsealCredential::Passphrase(Plaintext::copy_from(&passphrase))
            }
            EnteredCredential::Share(share) => UnsealCredential::Share(share),
        });
        let keys = Self { keyfile: args.keyfile.clone(), token: args.token()?, given: given.collect() };
        if keys.keyfile.is_none() && keys.token.is_none() && keys.given.is_empty() {
            let text = format!(
                "the backup can be unsealed with {}. Pass --keyfile, --with-passphrase, --with-shares or \
                 --pkcs11-module",
                describe_providers(keyring)
            );
            return Err(Usage(text).into());
        }
        Ok(keys)
    }

    /// Returns the providers with which to unseal `keyring`.
    ///
    /// # Errors
    /// Fails if the keyfile is unreadable or there are too few shares.
    fn available_providers(&self, keyring: &Keyring) -> anyhow::Result<AvailableProviders> {
        let mut available = AvailableProviders::from_credentials(keyring, &self.given).map_err(anyhow::Error::msg)?;
        if let Some(path) = &self.keyfile {
            available.providers.push(Box::new(keyfile(path)?));
        }
        if let Some(token) = &self.token {
            available.providers.push(Box::new(token.provider()?));
        }
        Ok(available)
    }

    /// Unseals a backup's keyring. The error lists the providers that can unseal it.
    fn unseal(&self, header: &BackupHeader) -> anyhow::Result<Unsealed> {
        unseal(header, &self.available_providers(&header.keyring)?.refs())
    }
}

/// Returns the lineage of the backup's epoch, or `None` if the cluster had never been restored.
fn lineage_of(header: &BackupHeader) -> Option<Lineage> {
    let lineage = header.cluster_epoch.lineage;
    (lineage != header.cluster.0).then_some(Lineage(lineage))
}

/// Decrypts the chosen backup and its newest descendant.
///
/// # Errors
/// Fails if no backup is usable. Without `--skip-unreadable`, also fails instead of falling back from an unusable
/// backup to an older one.
pub(super) async fn open(sources: &Sources, args: &RestoreArgs, progress: &Progress) -> anyhow::Result<RestoreInputs> {
    let mut failures = Failures { may_skip: args.skip_unreadable, all: Vec::new() };
    let mut entered = None;
    let known_backups = sources.known_backups();
    let sources = &Box::pin(select_history(sources, args, &mut entered, progress)).await?;
    for source in &sources.candidates {
        if let Some(found) = &source.listed {
            failures.allow_fallback_to(found.position())?;
        }
        let backup = match sources.open(source, progress.meter()).await {
            Ok(backup) => backup,
            Err(error) => {
                failures.add(source, &error);
                continue;
            }
        };
        let keys = entered.take().map_or_else(|| UnsealKeys::of(args, &backup.header().keyring), Ok)?;
        progress.phase("reading backups");
        let mut unrelated = Vec::new();
        let newest = match args.revive {
            true => None,
            false => {
                let chosen = backup.header().clone();
                newest_descendant(sources, &chosen, &keys, progress.meter(), &mut failures, &mut unrelated).await?
            }
        };
        match read_chosen(backup, &keys, newest).await {
            Ok((chosen, newest, unsealed)) => {
                if sources.is_named_file() {
                    let newest = newest.as_ref().unwrap_or(&chosen);
                    unrelated.extend(forks::check_named_file(
                        sources,
                        &chosen.header,
                        (&newest.header, &newest.history()),
                    )?);
                }
                let failed = failures.all.into_iter().map(|failure| failure.text);
                let passed_over = sources.skipped.iter().cloned().chain(failed).chain(unrelated).collect();
                return Ok(RestoreInputs {
                    audit: Arc::default(),
                    chosen,
                    newest,
                    unsealed,

                    passed_over,
                    known_backups,
                });
            }
            Err(error) => failures.add(source, &error),
        }
        entered = Some(keys);
    }
    let is_candidate = |failure: &&Failure| sources.candidates.iter().any(|source| source.file == failure.file);
    let first = failures.all.iter().find(is_candidate).map(|failure| failure.text.clone());
    Err(anyhow::Error::msg(first.unwrap_or_else(|| "no backup found".to_owned())))
}

/// Narrows `sources` to one history. Ancestry is encrypted, so this may ask for keys, which it leaves in `entered`.
async fn select_history(
    sources: &Sources,
    args: &RestoreArgs,
    entered: &mut Option<UnsealKeys>,
    progress: &Progress,
) -> anyhow::Result<Sources> {
    let mut first_error = None;
    for witness in forks::witnesses(sources, args)? {
        let read = match sources.open(&witness.into(), progress.meter()).await {
            Ok(backup) => {
                let keys = entered.take().map_or_else(|| UnsealKeys::of(args, &backup.header().keyring), Ok)?;
                progress.phase("comparing histories");
                read_with_own_keyring(backup, entered.insert(keys)).await
            }
            Err(error) => Err(error),
        };
        match read {
            // A backup that someone took of a drill never continues a real history.
            Ok((backup, _)) if backup.state.is_drill() && args.history.is_none() => {
                return Err(forks::drill_is_newest(sources, witness));
            }
            Ok((backup, _)) => return forks::follow(sources, &backup.history(), witness, args),
            Err(error) => _ = first_error.get_or_insert_with(|| error.context(witness.file.display().to_string())),
        }
    }
    let advice = "cannot tell which history to restore. Fix the problem, or name a backup file";
    first_error.map_or_else(|| Ok(sources.clone()), |error| Err(error.context(advice)))
}

/// The backups that could not be used.
struct Failures {
    may_skip: bool,
    all: Vec<Failure>,
}

struct Failure {
    file: PathBuf,
    position: Option<Position>,
    text: String,
}

impl Failures {
    fn add(&mut self, source: &Source, error: &anyhow::Error) {
        let file = source.file.clone();
        let position = source.listed.as_ref().map(backup_store::BackupInfo::position);
        self.all.push(Failure { text: format!("{}: {error:#}", file.display()), file, position });
    }

    /// Refuses to fall back from a failed backup to an older one. An intact copy of the same state is allowed, since
    /// nothing is lost.
    fn allow_fallback_to(&self, position: Position) -> anyhow::Result<()> {
        match self.all.iter().find(|failure| failure.position > Some(position)) {
            Some(failure) if !self.may_skip => anyhow::bail!("{}. {SKIP_ADVICE}", failure.text),
            _ => Ok(()),
        }
    }
}

/// Reads the newest backup that descends from `chosen`. Adds a line to `unrelated` for each epoch that is not a
/// descendant.
async fn newest_descendant(
    sources: &Sources,
    chosen: &BackupHeader,
    keys: &UnsealKeys,
    meter: &Meter,
    failures: &mut Failures,
    unrelated: &mut Vec<String>,
) -> anyhow::Result<Option<(DecryptedBackup, Unsealed)>> {
    // All backups of an epoch have the same ancestors, so checking one backup is enough to rule out the epoch.
    let mut ruled_out = Vec::new();
    for found in sources.newer_than(chosen) {
        if ruled_out.contains(&found.cluster_epoch) || failures.all.iter().any(|failure| failure.file == found.file) {
            continue;
        }
        failures.allow_fallback_to(found.position())?;
        let source = Source::from(found);
        let read = async { read_with_own_keyring(sources.open(&source, meter).await?, keys).await };
        let (opened, unsealed) = match read.await {
            Ok(read) => read,
            Err(error) => {
                failures.add(&source, &error);
                continue;
            }
        };
        match opened.state.descends_from(lineage_of(chosen), chosen.index) {
            Some(true) => return Ok(Some((opened, unsealed))),
            Some(false) => unrelated.push(format!(
                "{} and the rest of history {}: they descend from a restore or recovery of data older than the chosen backup",
                found.file.display(),
                found.history_id()
            )),
            None => failures.add(&source, &anyhow::Error::msg(UNKNOWN_ANCESTRY)),
        }
        ruled_out.push(found.cluster_epoch);
    }
    failures.allow_fallback_to((chosen.cluster_epoch.epoch, chosen.index))?;
    Ok(None)
}

/// Reads the chosen backup. Also returns the newest backup, if different, and the unsealed keyring of whichever is
/// newer.
async fn read_chosen(
    backup: OpenBackup,
    keys: &UnsealKeys,
    newest: Option<(DecryptedBackup, Unsealed)>,
) -> anyhow::Result<(DecryptedBackup, Option<DecryptedBackup>, Unsealed)> {
    Ok(match newest {
        Some((newest, unsealed)) => (read_older(backup, keys, &unsealed).await?, Some(newest), unsealed),
        None => {
            let (chosen, unsealed) = read_with_own_keyring(backup, keys).await?;
            (chosen, None, unsealed)
        }
    })
}

async fn read_with_own_keyring(reader: OpenBackup, keys: &UnsealKeys) -> anyhow::Result<(DecryptedBackup, Unsealed)> {
    let unsealed = keys.unseal(reader.header())?;
    Ok((read(reader, shared_barrier(&unsealed)?).await?, unsealed))
}

/// Reads a backup using the barrier key terms of a newer backup. Falls back to the backup's own keyring if some of its
/// terms have since been retired.
async fn read_older(reader: OpenBackup, keys: &UnsealKeys, newer: &Unsealed) -> anyhow::Result<DecryptedBackup> {
    if reader.ensure_sealed_by(&newer.barrier).is_ok() {
        return read(reader, shared_barrier(newer)?).await;
    }
    Ok(read_with_own_keyring(reader, keys).await?.0)
}

/// Returns a copy of the encryption barrier that can be shared between threads.
pub(super) fn shared_barrier(unsealed: &Unsealed) -> anyhow::Result<Arc<Barrier>> {
    let barrier = &unsealed.barrier;
    Ok(Arc::new(barrier.up_to(barrier.active_term())?))
}

async fn read(reader: OpenBackup, barrier: Arc<Barrier>) -> anyhow::Result<DecryptedBackup> {
    let header = reader.header().clone();
    let received = tokio::task::spawn_blocking(move || reader.load_state(&barrier)).await??;
    Ok(DecryptedBackup { header, head: received.head, state: received.state })
}
