//! Key custody on an unsealed node: maintains the keyring file and the encryption barrier, and seals the node on
//! request.
//!
//! Before the keyring file is replaced, the revisions of both the old and the new keyring are recorded. After a crash
//! the node can therefore identify whichever file is present, and log replay never reinstalls an older keyring.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use audit::NodeTrail;
use files::Access;
use jiff::Timestamp as Moment;
use key_service::{
    Barrier, ChangeError, Keyring, Passphrase, ProviderName, RootKeyProvider, Shamir, UnsealError, VerifyError,
    passphrase_cost,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use service::{
    ChangedTerms, KeyCustody, KeyringChange, KeyringEditor, NewProvider, PreparedKeyring, ProviderFacts, ProviderId,
    ProviderReport, SealStatus, Terms, UnsealCredential,
};
use storage::log::watch_sync;
use storage::repairs::{self, Component};
use tasks::Spawner;
use tokio_util::sync::CancellationToken;
use types::report::with_causes;
use types::{ClusterId, NodeId, Timestamp, limits};
use zeroize::Zeroizing;

use super::providers::{self, AvailableProviders};
use super::term_usage::TermCount;
use super::transfer_log::TransferLog;
use crate::config::{Config, Keys};

/// The file that keeps the node sealed until an operator unseals it.
const MARKER: &str = "sealed";

const SCRUB_INTERVAL: Duration = Duration::from_secs(30);
/// The size limit of the revision file next to the keyring.
const MAX_REVISION_FILE_BYTES: u64 = 4 << 10;

/// Returns the path of the seal marker.
pub(crate) fn marker(data_dir: &Path) -> PathBuf {
    data_dir.join(MARKER)
}

/// Returns whether an operator has sealed the node with this data directory.
pub fn is_sealed_by_operator(data_dir: &Path) -> bool {
    marker(data_dir).exists()
}

/// Durably marks the node as sealed by an operator. A marked node does not unseal automatically.
pub(crate) fn mark(data_dir: &Path) -> io::Result<()> {
    files::replace(&marker(data_dir), Access::Private, b"sealed by an operator\n").map_err(io::Error::other)
}

/// A callback that records the ID and address of a member that receives the barrier key terms.
type TransferObserver = Box<dyn Fn(NodeId, SocketAddr) + Send + Sync>;

pub(crate) struct Custody {
    cluster: ClusterId,
    keys: Keys,
    keyfile_protection: Option<String>,
    data_dir: PathBuf,
    barrier: Arc<Barrier>,
    term_count: Arc<TermCount>,
    transfers: TransferLog,
    /// The last valid contents of the keyring file. Locked while the file is compared and replaced.
    file: Mutex<Option<Keyring>>,
    sealing: CancellationToken,
    /// The audit trail, once it is open. Its files are also encrypted under barrier key terms.
    trail: OnceLock<Arc<NodeTrail>>,
    /// Records transfers in the audit trail. Unset until the service has started.
    terms_witness: OnceLock<TransferObserver>,
}

impl Custody {
    pub(crate) fn new(
        config: &Config,
        keyfile_protection: Option<String>,
        barrier: Arc<Barrier>,
        term_count: Arc<TermCount>,
    ) -> Self {
        Self {
            cluster: config.cluster.id,
            keys: config.keys.clone(),
            keyfile_protection,
            data_dir: config.node.data_dir.clone(),
            barrier,
            term_count,
            transfers: TransferLog::new(&config.node.data_dir),
            file: Mutex::new(Keyring::load(&config.keys.keyring).ok()),
            sealing: CancellationToken::new(),
            trail: OnceLock::new(),
            terms_witness: OnceLock::new(),
        }
    }

    /// Registers the audit trail, so that it follows new barrier key terms and a downgrade.
    pub(crate) fn set_trail(&self, trail: Arc<NodeTrail>) {
        // A node has only one trail.
        let _first = self.trail.set(trail);
    }

    fn open_trail(&self) -> io::Result<&Arc<NodeTrail>> {
        self.trail.get().ok_or_else(|| io::Error::other("the audit trail is not open yet"))
    }

    /// Registers the callback for transfers of the barrier key terms to a peer.
    pub(crate) fn set_transfer_observer(&self, witness: impl Fn(NodeId, SocketAddr) + Send + Sync + 'static) {
        // A node has only one service.
        let _first = self.terms_witness.set(Box::new(witness));
    }

    /// Rewrites the keyring file from memory whenever it is missing or damaged.
    pub(crate) fn scrub_periodically(self: &Arc<Self>, spawner: &Spawner) {
        spawner.every("keyring scrub", SCRUB_INTERVAL, self, |custody| async move {
            let _supervised = tasks::blocking(move || custody.scrub()).await;
        });
    }

    fn scrub(&self) {
        let file = self.file.lock();
        let path = &self.keys.keyring;
        let (Some(valid), Err(damage)) = (&*file, Keyring::load(path)) else { return };
        match valid.store(path) {
            Ok(()) => {
                repairs::record(Component::Metadata, format_args!("rewrote the keyring: {}", with_causes(&damage)))
            }
            Err(error) => tracing::error!(error = with_causes(&error), "cannot rewrite the damaged keyring"),
        }
    }

    /// Resolves when the node has been asked to seal itself.
    pub(crate) async fn sealing(&self) {
        self.sealing.cancelled().await;
    }

    /// Returns the cluster's keyring from the replicated state. If the keyring has never changed, returns the one that
    /// `operator init` created.
    fn keyring(&self, current: Option<&state::Keyring>) -> Result<Keyring, String> {
        match current {
            Some(current) => Keyring::decode(&current.sealed).map_err(|error| with_causes(&error)),
            None => Keyring::load(&self.keys.keyring).map_err(|error| with_causes(&error)),
        }
    }

    fn change(
        &self,
        keyring: &mut Keyring,
        change: &KeyringChange,
        given: &[UnsealCredential],
        chain: &mut Vec<u8>,
    ) -> Result<Changed, String> {
        let mut available = AvailableProviders::with_credentials(&self.keys, keyring, given)?;
        let rejected = |error: ChangeError| match &error {
            ChangeError::NotAvailable(missing) => with_option_hint(with_causes(&error), missing, " and "),
            _ if error.lacks_key() => {
                format!("{}. Pass `--create-key` to generate it on the token", with_causes(&error))
            }
            _ => with_causes(&error),
        };
        let unsealed = keyring.unseal(&available.refs()).map_err(|error| {
            let reason = match &error {
                UnsealError::NoProvider { wrapped_by, .. } => with_option_hint(with_causes(&error), wrapped_by, " or "),
                _ => with_causes(&error),
            };
            available.failures.iter().fold(reason, |all, failure| format!("{all}; {failure}"))
        })?;
        let mut shares = Vec::new();
        match change {
            KeyringChange::RotateBarrier { .. } => {
                let newer = keyring.add_term(&unsealed.root, now()).map_err(rejected)?;
                *chain = unsealed.barrier.extend_chain(chain, &newer);
            }
            KeyringChange::RotateRoot => {
                keyring.rotate_root(&unsealed.root, &available.refs()).map_err(rejected)?;
            }
            KeyringChange::AddProvider(new) => {
                let new = self.new_provider(new, &mut shares)?;
                keyring.add_provider(&unsealed.root, &*new, now()).map_err(rejected)?;
                available.providers.push(new);
            }
            KeyringChange::RemoveProvider(ProviderId { kind, id }) => {
                let name = ProviderName { kind: *kind, id: id.clone() };
                keyring.remove_provider(&name).map_err(rejected)?;
            }
        }
        Ok(Changed { available, shares })
    }

    fn new_provider(
        &self,
        new: &NewProvider,
        shares: &mut Vec<Zeroizing<String>>,
    ) -> Result<Box<dyn RootKeyProvider>, String> {
        Ok(match new {
            NewProvider::Keyfile => {
                let keyfile = providers::keyfile(&self.keys).ok_or(
                    "the node has no `keyfile` in [keys]: set it in \
                    conclave.toml and restart the node",
                )?;
                Box::new(keyfile.map_err(|error| format!("{error:#}"))?)
            }
            NewProvider::KeyfileKey(key) => {
                let key = key_service::KeyfileKey::from_bytes(key.expose_secret());
                Box::new(key.ok_or("the key of a keyfile must be 32 bytes")?)
            }
            NewProvider::Passphrase { passphrase, memory_mib } => {
                let bytes = Zeroizing::new(passphrase.expose_secret().to_vec());
                let cost = passphrase_cost(*memory_mib)?;
                let created = Passphrase::new(Passphrase::generate_id(), bytes, cost);
                Box::new(created.map_err(|error| with_causes(&error))?)
            }
            NewProvider::Shares { shares: count, threshold } => {
                let (shamir, dealt) = Shamir::generate(*threshold, *count).map_err(|error| with_causes(&error))?;
                *shares = dealt.iter().map(key_service::Share::to_text).collect();
                Box::new(shamir)
            }
            NewProvider::Pkcs11 { create_key } => {
                let token = self.keys.pkcs11.as_ref().ok_or(
                    "the node has no [keys.pkcs11] in its configuration: add \
                    the section to conclave.toml and restart the node",
                )?;
                let token = token.provider().map_err(|error| with_causes(&error))?;
                if *create_key {
                    token.create_key().map_err(|error| with_causes(&error))?;
                }
                Box::new(token)
            }
        })
    }
}

/// Appends a hint to an error message, listing the options that supply the missing providers.
fn with_option_hint<'a>(reason: String, missing: impl IntoIterator<Item = &'a ProviderName>, joint: &str) -> String {
    let options = providers::options_for(missing);
    if options.is_empty() { reason } else { format!("{reason}. Pass {}", options.join(joint)) }
}

struct Changed {
    available: AvailableProviders,
    shares: Vec<Zeroizing<String>>,
}

impl KeyCustody for Custody {
    fn is_sealed(&self) -> bool {
        self.sealing.is_cancelled()
    }

    fn status(&self) -> SealStatus {
        let (providers, barrier_term) = match Keyring::load(&self.keys.keyring) {
            Ok(keyring) => (all_facts(&keyring), keyring.newest_term()),
            Err(error) => {
                tracing::error!(error = &error as &dyn std::error::Error, "cannot read the keyring");
                (Vec::new(), self.barrier.active_term())
            }
        };
        SealStatus { providers, barrier_term, peer_unseal: self.keys.peer_unseal }
    }

    fn prepare(
        &self,
        current: Option<&state::Keyring>,
        change: &KeyringChange,
        given: &[UnsealCredential],
    ) -> Result<PreparedKeyring, String> {
        let mut keyring = self.keyring(current)?;
        let mut terms = current.map(|current| current.terms.to_vec()).unwrap_or_default();
        let known: Vec<ProviderName> = keyring.providers().cloned().collect();
        let Changed { available, shares } = self.change(&mut keyring, change, given, &mut terms)?;
        let sealed = keyring.encode();
        // Verify the encoded bytes rather than the in-memory keyring, because these bytes will replace a keyring that
        // is known to work.
        let read = Keyring::decode(&sealed).map_err(|error| with_causes(&error))?;
        let mut opens = false;
        let mut failed = Vec::new();
        for report in read.verify(&available.refs()) {
            match report.outcome {
                Ok(()) => opens = true,
                Err(VerifyError::NotAvailable) => {}
                // This wrapped key is unchanged, so an unavailable token or a passphrase meant for another provider
                // does not block the change.
                Err(error) if known.contains(&report.name) && !matches!(change, KeyringChange::RotateRoot) => {
                    failed.push(format!("{}: {}", report.name, with_causes(&error)));
                }
                Err(error) => {
                    return Err(format!("{}: cannot unwrap the newly wrapped root key: {error}", report.name));
                }
            }
        }
        if !opens {
            let reason = "could not verify that any remaining provider can unwrap the root key";
            return Err(match failed.is_empty() {
                true => with_option_hint(reason.to_owned(), read.providers(), " or "),
                false => format!("{reason}: {}", failed.join("; ")),
            });
        }
        let bytes = sealed.len() + terms.len();
        if bytes > limits::KEYRING_BYTES {
            return Err(format!(
                "the keyring would be {bytes} bytes, which exceeds the limit of {}",
                limits::KEYRING_BYTES
            ));
        }
        let providers = all_facts(&read);
        Ok(PreparedKeyring { sealed, terms, barrier_term: read.newest_term(), providers, shares })
    }

    fn verify(&self, given: &[UnsealCredential]) -> Result<Vec<ProviderReport>, String> {
        let keyring = self.keyring(None)?;
        let available = AvailableProviders::with_credentials(&self.keys, &keyring, given)?;
        let report = |report: key_service::ProviderReport| {
            let failed = |error: VerifyError| match error {
                VerifyError::NotAvailable => {
                    let reason = with_option_hint(error.to_string(), [&report.name], " or ");
                    available.failures.iter().fold(reason, |all, failure| format!("{all}; {failure}"))
                }
                error => with_causes(&error),
            };
            ProviderReport { provider: facts(&keyring, &report.name), result: report.outcome.map_err(failed) }
        };
        Ok(keyring.verify(&available.refs()).into_iter().map(report).collect())
    }

    fn verify_possession(
        &self,
        current: Option<&state::Keyring>,
        presented: &service::PresentedCredentials,
    ) -> Result<ProviderName, String> {
        super::possession::verify(&self.keyring(current)?, presented)
    }
}

impl KeyringEditor for Custody {
    fn terms(&self, current: Option<&state::Keyring>) -> Result<Terms, String> {
        let keyring = self.keyring(current)?;
        let oldest = keyring.oldest_term();
        let newest = keyring.newest_term();
        Ok(Terms { oldest, newest, created: keyring.term_created(newest) })
    }

    fn rotate(&self, current: Option<&state::Keyring>) -> Result<ChangedTerms, String> {
        let change = KeyringChange::RotateBarrier { revoke_sessions: false };
        let PreparedKeyring { sealed, terms, .. } = self.prepare(current, &change, &[])?;
        if sealed.len() + terms.len() > limits::KEYRING_ROUTINE_BYTES {
            return Err("the keyring is full: enable the cluster setting keys.retire_barrier_terms".to_owned());
        }
        Ok(ChangedTerms { sealed, terms })
    }

    fn retire(&self, current: Option<&state::Keyring>, oldest: u32) -> Result<ChangedTerms, String> {
        let mut keyring = self.keyring(current)?;
        keyring.retire_terms_before(oldest);
        let chain = current.map_or(&[][..], |current| &current.terms);
        let terms = Barrier::trim_chain(chain, oldest).map_err(|error| with_causes(&error))?;
        Ok(ChangedTerms { sealed: keyring.encode(), terms })
    }
}

impl consensus::Custody for Custody {
    fn persist_keyring(&self, keyring: &state::Keyring) -> io::Result<()> {
        let mut file = self.file.lock();
        let held = file.insert(watch_sync(|| keep(self.cluster, &self.keys.keyring, keyring))?);
        if let Err(error) = self.barrier.admit_chain(&keyring.terms) {
            // The terms that precede the chain have been retired on all other nodes. A provider that unwraps the root
            // key can still unseal the new keyring's terms directly.
            let available = AvailableProviders::unattended(&self.keys);
            let unsealed = held.unseal(&available.refs()).map_err(|_| io::Error::other(error))?;
            self.barrier.adopt(&unsealed.barrier);
        }
        self.barrier.retire_before(held.oldest_term());
        Ok(())
    }

    fn read_keyring_file(&self) -> io::Result<Keyring> {
        Keyring::load(&self.keys.keyring).map_err(io::Error::other)
    }

    fn record_checkpoint_term(&self) -> io::Result<()> {
        self.term_count.before_checkpoint().map_err(io::Error::other)
    }

    fn reencrypt_other_files(&self) -> io::Result<Option<u32>> {
        self.open_trail()?.rewrap_keys().map(Some)
    }

    fn downgrade_other_files(&self) -> io::Result<()> {
        self.open_trail()?.downgrade_files()
    }

    fn seal(&self) -> io::Result<()> {
        mark(&self.data_dir)?;
        tracing::warn!("sealing the node at an operator's request");
        self.sealing.cancel();
        Ok(())
    }

    fn keyfile_protection(&self) -> Option<String> {
        self.keyfile_protection.clone()
    }

    fn allows_peer_unseal(&self) -> bool {
        self.keys.peer_unseal && !self.sealing.is_cancelled()
    }

    fn record_transfer(&self, to: NodeId, address: SocketAddr) -> io::Result<bool> {
        let is_given = self.transfers.record(to, address, Moment::now())?;
        if let Some(witness) = self.terms_witness.get().filter(|_| is_given) {
            witness(to, address);
        }
        Ok(is_given)
    }
}

/// Persists the keyring that a peer sent along with the key terms in `barrier`. Call this before using the terms, so
/// that data encrypted under them is still readable after a restart.
///
/// # Errors
/// Fails if the keyring cannot be written, or if it lacks the active term because the peer was about to replace its
/// keyring.
pub(crate) fn persist_peer_keyring(
    cluster: ClusterId,
    path: &Path,
    keyring: Option<&state::Keyring>,
    barrier: &Barrier,
) -> Result<(), String> {
    let own = Keyring::load(path).map_err(|error| with_causes(&error));
    let held = match keyring.filter(|keyring| keyring.revision > 0 || own.is_err()) {
        Some(keyring) => keep(cluster, path, keyring).map_err(|error| with_causes(&error))?,
        None => own.clone()?,
    };
    if let Err(damage) = own {
        repairs::record(Component::Metadata, format_args!("fetched the keyring from a peer: {damage}"));
    }
    let held = held.newest_term();
    let given = barrier.active_term();
    if held == given {
        Ok(())
    } else {
        Err(format!("the keyring's newest barrier key term is {held}, but the peer encrypts under term {given}"))
    }
}

/// Durably replaces the node's keyring file if the cluster's keyring is newer. Returns the keyring that is now on disk.
///
/// Log replay at startup passes in older keyrings, which must not replace the keyring needed to decrypt the rest of the
/// data.
pub(crate) fn keep(cluster: ClusterId, path: &Path, keyring: &state::Keyring) -> io::Result<Keyring> {
    let new = Keyring::decode(&keyring.sealed).map_err(io::Error::other)?;
    if new.cluster() != cluster {
        return Err(io::Error::other("the keyring belongs to another cluster"));
    }
    let old = Keyring::load(path).ok();
    if old.as_ref() == Some(&new) {
        Revision::finalize(path, &new, keyring.revision);
        return Ok(new);
    }
    let is_older = |old: &Keyring| {
        old.newest_term() > new.newest_term() || Revision::of(path, old).is_some_and(|held| held > keyring.revision)
    };
    if let Some(old) = old.clone().filter(is_older) {
        return Ok(old);
    }
    // Record the revision first, so that it is known as soon as the file exists.
    Revision::record(path, old.as_ref(), &new, keyring.revision)?;
    new.store(path).map_err(io::Error::other)?;
    Revision::finalize(path, &new, keyring.revision);
    tracing::info!(revision = keyring.revision, barrier_term = new.newest_term(), "keyring replaced");
    Ok(new)
}

/// Writes the first keyring of a joining node. Recording the revision keeps the node from reverting to an older keyring
/// while it replays the log. Revision 0 is a keyring that has never been replaced.
pub fn store_first_keyring(path: &Path, keyring: &Keyring, revision: u64) -> io::Result<()> {
    if revision == 0 {
        return keyring.store(path).map_err(io::Error::other);
    }
    Revision::record(path, None, keyring, revision)?;
    keyring.store(path).map_err(io::Error::other)?;
    Revision::finalize(path, keyring, revision);
    Ok(())
}

/// Returns the reason, if any, for the node to fetch its keyring from its peers. Applies only if peer unseal is enabled
/// and the file is either unreadable or not the one that the node last wrote (for example, a stale copy).
pub(crate) fn peers_should_replace(keys: &Keys) -> Option<String> {
    if !keys.peer_unseal {
        return None;
    }
    match Keyring::load(&keys.keyring) {
        Ok(keyring) if is_stale_copy(&keys.keyring, &keyring) => {
            Some(format!("keyring {} is not the one that this node last wrote", keys.keyring.display()))
        }
        Ok(_) => None,
        Err(error) => Some(with_causes(&error)),
    }
}

/// Returns whether a keyring differs from the one that the node last wrote, for example because a stale copy was
/// restored.
pub(crate) fn is_stale_copy(path: &Path, keyring: &Keyring) -> bool {
    let noted = Revision::all(path);
    !noted.is_empty() && noted.iter().all(|noted| noted.digest != digest(keyring))
}

/// A keyring's revision, stored in a file next to the keyring. The file has one JSON line for the current keyring and
/// one for its pending replacement. Each line includes the keyring's digest, so a revision cannot be attributed to the
/// wrong keyring.
#[derive(Serialize, Deserialize)]
struct Revision {
    revision: u64,
    digest: String,
}

impl Revision {
    fn path(keyring: &Path) -> PathBuf {
        keyring.with_extension("revision")
    }

    fn all(path: &Path) -> Vec<Self> {
        let path = Self::path(path);
        let is_small = std::fs::metadata(&path).is_ok_and(|metadata| metadata.len() <= MAX_REVISION_FILE_BYTES);
        let text = if is_small { std::fs::read_to_string(&path).unwrap_or_default() } else { String::new() };
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Returns the recorded revision of `keyring`, if any.
    fn of(path: &Path, keyring: &Keyring) -> Option<u64> {
        let digest = digest(keyring);
        Self::all(path).into_iter().find(|noted| noted.digest == digest).map(|noted| noted.revision)
    }

    /// Records the revision of a keyring that is about to replace `old`.
    fn record(path: &Path, old: Option<&Keyring>, new: &Keyring, revision: u64) -> io::Result<()> {
        let old = old.and_then(|old| Some(Self { revision: Self::of(path, old)?, digest: digest(old) }));
        let mut text = String::new();
        for noted in old.into_iter().chain([Self { revision, digest: digest(new) }]) {
            text.push_str(&serde_json::to_string(&noted)?);
            text.push('\n');
        }
        files::replace(&Self::path(path), Access::Private, text.as_bytes()).map_err(io::Error::other)
    }

    /// Records only the current keyring's revision, so that the previous keyring counts as a stale copy. If the write
    /// fails, for example on a full disk, such a copy goes undetected.
    fn finalize(path: &Path, keyring: &Keyring, revision: u64) {
        if matches!(&Self::all(path)[..], [only] if only.digest == digest(keyring)) {
            return;
        }
        if let Err(error) = Self::record(path, None, keyring, revision) {
            tracing::warn!(%error, "cannot record the keyring revision");
        }
    }
}

/// Returns the checksum at the end of a keyring's encoding.
fn digest(keyring: &Keyring) -> String {
    let encoded = keyring.encode();
    hex::encode(encoded.last_chunk::<32>().map_or(&[][..], <[u8; 32]>::as_slice))
}

fn all_facts(keyring: &Keyring) -> Vec<ProviderFacts> {
    keyring.providers().map(|name| facts(keyring, name)).collect()
}

pub(crate) fn facts(keyring: &Keyring, name: &ProviderName) -> ProviderFacts {
    ProviderFacts {
        id: ProviderId { kind: name.kind, id: name.id.clone() },
        shares: keyring.threshold_and_count(name),
        added: keyring.provider_added(name),
    }
}

fn now() -> Timestamp {
    consensus::Clock::settled(&crate::clock::NodeClock)
}

#[cfg(test)]
mod tests {
    use key_service::Keyfile;

    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    fn revision(revision: u64, keyring: &Keyring) -> state::Keyring {
        let sealed = keyring.encode().into();
        let terms = Vec::<u8>::new().into();
        state::Keyring {
            revision,
            sealed,
            terms,
            at: Timestamp::from_millis(0),
            index: 0,
            retired_at: 0,
            token_revocation: None,
        }
    }

    #[test]
    fn replayed_keyring_does_not_replace_newer() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keyring");
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (first, unsealed) = Keyring::create(CLUSTER, &[&keyfile], now()).unwrap();
        first.store(&path).unwrap();
        let mut term = first.clone();
        term.add_term(&unsealed.root, now()).unwrap();
        let mut root = term.clone();
        root.rotate_root(&unsealed.root, &[&keyfile]).unwrap();

        let term = revision(1, &term);
        let root = revision(2, &root);
        let kept = |keyring: &state::Keyring| {
            keep(CLUSTER, &path, keyring).unwrap();
            std::fs::read(&path).unwrap()
        };
        assert_eq!(kept(&term), *term.sealed);
        assert_eq!(kept(&root), *root.sealed);
        assert_eq!(kept(&term), *root.sealed, "keyring with the old root key");
        assert_eq!(kept(&revision(0, &first)), *root.sealed, "keyring with fewer terms");
        // A restored stale copy is replaced, but never by a keyring with fewer terms.
        std::fs::write(&path, &term.sealed).unwrap();
        assert_eq!(kept(&revision(0, &first)), *term.sealed);
        assert_eq!(kept(&root), *root.sealed);
        assert!(keep(ClusterId([8; 16]), &path, &root).is_err());
    }

    /// Simulates a crash between writing the revision file and the keyring, which is the only intermediate state.
    #[test]
    fn crash_during_replace_prevents_rollback() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keyring");
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (first, unsealed) = Keyring::create(CLUSTER, &[&keyfile], now()).unwrap();
        let mut keyrings = vec![first];
        let mut root = unsealed.root;
        for _ in 0..3 {
            let mut next = keyrings[keyrings.len() - 1].clone();
            root = next.rotate_root(&root, &[&keyfile]).unwrap();
            keyrings.push(next);
        }
        let numbered: Vec<_> = (1..).zip(&keyrings).map(|(number, keyring)| revision(number, keyring)).collect();
        for keyring in &numbered[..3] {
            keep(CLUSTER, &path, keyring).unwrap();
        }
        Revision::record(&path, Some(&keyrings[2]), &keyrings[3], 4).unwrap();
        let file = || std::fs::read(&path).unwrap();
        for older in &numbered[..2] {
            keep(CLUSTER, &path, older).unwrap();
            assert_eq!(file(), *numbered[2].sealed, "revision {}", older.revision);
        }
        keep(CLUSTER, &path, &numbered[3]).unwrap();
        keep(CLUSTER, &path, &numbered[2]).unwrap();
        assert_eq!(file(), *numbered[3].sealed);
        assert!(!is_stale_copy(&path, &keyrings[3]));
        assert!(keyrings[..3].iter().all(|older| is_stale_copy(&path, older)));
    }

    #[test]
    fn retired_terms_are_not_reinstated() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keyring");
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (first, unsealed) = Keyring::create(CLUSTER, &[&keyfile], now()).unwrap();
        let mut both = first.clone();
        both.add_term(&unsealed.root, now()).unwrap();
        let mut left = both.clone();
        left.retire_terms_before(2);
        let both = revision(1, &both);
        let left = revision(2, &left);
        keep(CLUSTER, &path, &both).unwrap();
        assert_eq!(keep(CLUSTER, &path, &left).unwrap().oldest_term(), 2);
        assert_eq!(keep(CLUSTER, &path, &both).unwrap().oldest_term(), 2);
        assert_eq!(std::fs::read(&path).unwrap(), *left.sealed);
    }

    #[test]
    fn term_missing_from_keyring_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keyring");
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (first, unsealed) = Keyring::create(CLUSTER, &[&keyfile], now()).unwrap();
        let mut second = first.clone();
        let newer = second.add_term(&unsealed.root, now()).unwrap();
        assert!(persist_peer_keyring(CLUSTER, &path, None, &unsealed.barrier).is_err(), "there is no file");
        let rejected = persist_peer_keyring(CLUSTER, &path, Some(&revision(1, &first)), &newer).unwrap_err();
        assert!(rejected.contains("newest barrier key term is 1"), "{rejected}");
        persist_peer_keyring(CLUSTER, &path, None, &unsealed.barrier).unwrap();
        persist_peer_keyring(CLUSTER, &path, Some(&revision(2, &second)), &newer).unwrap();
    }

    #[test]
    fn keyring_holds_the_documented_number_of_terms() {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let (mut keyring, unsealed) = Keyring::create(CLUSTER, &[&keyfile], now()).unwrap();
        let mut chain = Vec::new();
        let mut barrier = unsealed.barrier;
        let mut fill = |limit| {
            while keyring.encode().len() + chain.len() <= limit {
                let newer = keyring.add_term(&unsealed.root, now()).unwrap();
                chain = barrier.extend_chain(&chain, &newer);
                barrier = newer;
            }
            keyring.newest_term()
        };
        let routine = fill(limits::KEYRING_ROUTINE_BYTES);
        assert!(routine > 400 && fill(limits::KEYRING_REVOCATION_BYTES) - routine > 25);
    }
}
