//! Distribution of the encrypted keyring between members. Each node writes it to a local file, and the state retains it
//! for nodes that were offline.
//!
//! The keyring is encrypted under the root key, which no running node has. A command that introduces a new barrier key
//! term therefore also carries that term encrypted under the previous one. This forms a chain that starts at the
//! operator's keyring, so a node that holds any term can decrypt the newest one. A snapshot transfer sends the chain
//! before the data chunks. A node first writes the file and then adds the term to its encryption barrier. Both steps
//! complete before the entry counts as applied, so the node never encrypts anything that it could not decrypt after a
//! restart.
//!
//! Some records contain keys that are individually encrypted under a barrier key term. These keys outlive every log
//! segment and checkpoint, so they are re-encrypted under a newer term before the old one is retired.

use std::sync::Arc;

use types::{AccessKeyId, KeyId, Timestamp, limits};

use crate::cluster::certificate_authority::AuthorityRole;
use crate::cluster::level::Level;
use crate::cluster::settings::Settings;
use crate::cluster::token_revocation::TokenRevocation;
use crate::command::Command;
use crate::iam::account::AccountChange;
use crate::iam::{AccessKey, IdentityChange, MfaDevice, sso};
use crate::kms::{EncryptionKey, KeyChange, KeyRefusal};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The keyring that every node should have.
#[derive(Clone, PartialEq, Eq)]
pub struct Keyring {
    /// 1 for the first keyring distributed through the log, incremented by each later one.
    pub revision: u64,
    /// The barrier key terms encrypted under the root key, and the wrapped copies of the root key.
    pub sealed: Arc<[u8]>,
    /// The same terms encrypted under the previous keyring's newest term, for nodes without the root key. May be empty.
    pub terms: Arc<[u8]>,
    /// The log time at which the keyring was set.
    pub at: Timestamp,
    /// The log index at which the keyring was set.
    pub index: u64,
    /// The log index at which barrier key terms were last retired, or 0 if none has been.
    pub retired_at: u64,
    pub token_revocation: Option<TokenRevocation>,
}

/// Replaces the keyring on all nodes.
#[derive(Clone, PartialEq, Eq)]
pub struct SetKeyring {
    /// Must be the current revision plus one, or 1 if there is no keyring yet. Otherwise the command fails with
    /// `Conflict`.
    pub revision: u64,
    /// See [`Keyring::sealed`].
    pub sealed: Arc<[u8]>,
    /// See [`Keyring::terms`].
    pub terms: Arc<[u8]>,
    /// True if this keyring drops terms that the previous one had. Any command that was prepared earlier and carries
    /// encrypted keys then fails with `Conflict`.
    pub retires: bool,
    /// Revokes all sessions, and every token under a barrier key term before this one.
    pub revokes_tokens_before: Option<u32>,
}

/// Identifies a key in the state that is encrypted under a barrier key term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SealedKey {
    /// The HMAC key for value fingerprints.
    Idempotency,
    /// A secret access key.
    AccessKey(AccessKeyId),
    /// One version of an encryption key's material.
    Material {
        key: KeyId,
        /// The key material version, starting at 1.
        number: u32,
    },
    /// The TOTP seed of the MFA device with this serial number.
    MfaSeed(Arc<str>),
    /// The token review credential of the identity provider with this ARN.
    ReviewCredential(Arc<str>),
    /// The private key of a cluster CA.
    Authority(AuthorityRole),
    /// The cluster setting with this key.
    Setting(Arc<str>),
    /// The single sign-on client secret of the identity provider with this ARN.
    SsoClientSecret(Arc<str>),
}

/// A key that has been re-encrypted.
#[derive(Clone, PartialEq, Eq)]
pub struct Resealed {
    pub key: SealedKey,
    /// The expected current ciphertext. The key is left unchanged if this does not match.
    pub from: Arc<[u8]>,
    /// The new ciphertext.
    pub to: Arc<[u8]>,
}

/// Re-encrypts keys under a newer barrier key term. The plaintext keys are the same, so no record counts as changed.
#[derive(Clone, PartialEq, Eq)]
pub struct Reseal {
    /// At most one entry per key.
    pub keys: Vec<Resealed>,
}

debug_as_name!(Keyring, SetKeyring, Resealed, Reseal);

impl SetKeyring {
    /// See [`Command::level`].
    pub(crate) const fn level(&self) -> Level {
        if self.revokes_tokens_before.is_some() { TokenRevocation::SINCE } else { Level::FIRST }
    }
}

impl Reseal {
    /// See [`Command::level`].
    pub(crate) fn level(&self) -> Level {
        let level = |resealed: &Resealed| match resealed.key {
            SealedKey::Authority(_) => Level(2),
            SealedKey::Setting(_) => Settings::SINCE,
            SealedKey::SsoClientSecret(_) => sso::SINCE,
            _ => Level::FIRST,
        };
        self.keys.iter().map(level).max().unwrap_or(Level::FIRST)
    }
}

impl State {
    /// Returns the latest replicated keyring, or `None` while the operator's initial keyring is in use.
    pub const fn keyring(&self) -> Option<&Arc<Keyring>> {
        self.keyring.as_ref()
    }

    /// Returns every key that is encrypted under a barrier key term, with its ciphertext.
    pub fn sealed_keys(&self) -> impl Iterator<Item = (SealedKey, &Arc<[u8]>)> {
        let idempotency = self.cluster.iter().map(|cluster| (SealedKey::Idempotency, &cluster.idempotency_key));
        let access_keys =
            self.identities.access_keys.iter().map(|(id, key)| (SealedKey::AccessKey(id.clone()), &key.secret));
        let materials = self.keys.by_id.values().flat_map(|key| {
            let numbered = (1..).zip(&key.material);
            numbered.map(|(number, material)| (SealedKey::Material { key: key.id, number }, material))
        });
        let seeds = self.identities.mfa_devices.values();
        let seeds = seeds.map(|device| (SealedKey::MfaSeed(device.serial.clone()), &device.seed));
        let reviews = self.identities.oidc_providers.values().filter_map(|provider| {
            let review = provider.review.as_ref()?;
            Some((SealedKey::ReviewCredential(provider.facts.arn.clone()), &review.credential))
        });
        let clients = self.identities.oidc_providers.values().filter_map(|provider| {
            let secret = provider.sso.as_ref()?.client.client_secret.as_ref()?;
            Some((SealedKey::SsoClientSecret(provider.facts.arn.clone()), secret))
        });
        let authorities = self.authorities.iter().map(|(role, it)| (SealedKey::Authority(*role), &it.key));
        let settings = self.settings.iter().flat_map(|settings| &settings.secrets);
        let settings = settings.map(|secret| (SealedKey::Setting(secret.key.clone()), &secret.sealed));
        let keys = idempotency.chain(access_keys).chain(materials).chain(seeds);
        keys.chain(reviews).chain(clients).chain(authorities).chain(settings)
    }

    pub(crate) fn set_keyring(&mut self, index: u64, command: SetKeyring) -> Outcome {
        let SetKeyring { revision, sealed, terms, retires, revokes_tokens_before } = command;
        let (before, retired_at) =
            self.keyring.as_ref().map_or((0, 0), |keyring| (keyring.revision, keyring.retired_at));
        if before.checked_add(1) != Some(revision) || self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        if sealed.len() + terms.len() > limits::KEYRING_BYTES {
            return Err(KeyRefusal::KeyringTooLong.into());
        }
        let retired_at = if retires { index } else { retired_at };
        let at = self.time;
        let revocation = revokes_tokens_before.map(|term| TokenRevocation { term, index, at });
        let token_revocation = revocation.or_else(|| self.token_revocation());
        self.keyring = Some(Arc::new(Keyring { revision, sealed, terms, at, index, retired_at, token_revocation }));
        Ok(Applied::KeyringSet { revision })
    }

    /// Returns `true` if `command` may carry keys encrypted under a barrier key term that was retired after
    /// `decided_at`.
    pub(crate) fn is_under_retired_term(&self, command: &Command, decided_at: u64) -> bool {
        let retired_at = self.keyring.as_ref().map_or(0, |keyring| keyring.retired_at);
        decided_at < retired_at && holds_sealed_keys(command)
    }

    /// Stores re-encrypted keys, skipping those that have changed in the meantime.
    pub(crate) fn reseal(&mut self, index: u64, command: Reseal) -> Applied {
        for Resealed { key, from, to } in command.keys {
            match key {
                SealedKey::Idempotency => {
                    if let Some(cluster) = self.cluster.as_mut().filter(|cluster| cluster.idempotency_key == from) {
                        Arc::make_mut(cluster).idempotency_key = to;
                    }
                }
                SealedKey::AccessKey(id) => {
                    if let Some(key) = self.identities.access_keys.get(&id).filter(|key| key.secret == from) {
                        let resealed = AccessKey { secret: to, ..key.as_ref().clone() };
                        self.identities.access_keys.put(resealed);
                    }
                }
                SealedKey::Material { key, number } => self.reseal_material(index, &key, number, &from, to),
                SealedKey::MfaSeed(serial) => {
                    if let Some(device) = self.mfa_device(&serial).filter(|device| device.seed == from) {
                        let resealed = MfaDevice { seed: to, ..device.as_ref().clone() };
                        self.identities.mfa_devices.put(resealed);
                    }
                }
                SealedKey::ReviewCredential(arn) => self.reseal_review(&arn, &from, to),
                SealedKey::Authority(role) => self.reseal_authority(role, &from, to),
                SealedKey::Setting(key) => self.reseal_setting(&key, &from, to),
                SealedKey::SsoClientSecret(arn) => self.reseal_sso_secret(&arn, &from, to),
            }
        }
        Applied::Resealed
    }

    fn reseal_material(&mut self, index: u64, id: &KeyId, number: u32, from: &Arc<[u8]>, to: Arc<[u8]>) {
        let Some(key) = self.keys.by_id.get(id) else {
            // The key has already been destroyed, but this log entry still contains its material.
            self.keys.destroyed.extend_last_log_index(id, index);
            return;
        };
        if key.material_version(number) != Some(from) {
            return;
        }
        let mut material = key.material.clone();
        if let Some(position) = usize::try_from(number).ok().and_then(|number| material.get_mut(number.checked_sub(1)?))
        {
            *position = to;
        }
        let resealed = EncryptionKey { material, ..key.as_ref().clone() };
        self.keys.by_id.put(resealed);
    }
}

/// Returns `true` if `command` carries keys that its proposer encrypted under a barrier key term.
fn holds_sealed_keys(command: &Command) -> bool {
    match command {
        Command::CreateKey(_) | Command::Reseal(_) | Command::SetAuthorities(_) | Command::SetSettings(_) => true,
        Command::ChangeKey(command) => matches!(command.change, KeyChange::Rotate(_)),
        Command::ChangeIdentity(command) => {
            matches!(
                command.change,
                IdentityChange::CreateAccessKey { .. }
                    | IdentityChange::CreateMfaDevice(_)
                    | IdentityChange::ReviewTokens { .. }
                    | IdentityChange::ConfigureSso { .. }
            )
        }
        Command::ChangeAccount(command) => matches!(command.change, AccountChange::Create(_)),
        _ => false,
    }
}

impl Stored for Keyring {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.revision > 0 && self.at <= state.time, "has revision 0 or a timestamp in the future")
    }
}
