//! The keyring as the members of the cluster hand it on: sealed bytes, which each node writes to a file of its own. The
//! state keeps them for nodes that were away.
//!
//! No running node has the root key, under which a keyring is sealed. So the command that brings a new barrier term
//! carries it a second time, sealed under the term before it: a link of a chain that begins at the operator's keyring
//! (`key-service/src/barrier.rs`). A node that holds any term gets to the newest one. A snapshot brings the chain
//! before its chunks. A node writes the file before its barrier has the term, and does both before the entry counts as
//! applied: nothing is sealed that the next start could not open.
//!
//! Some records hold keys that are sealed under a barrier term by themselves. They outlive every log and checkpoint, so
//! they are sealed again under a newer term before an older one is retired.

use std::sync::Arc;

use types::{AccessKeyId, KeyId, Timestamp, limits};

use crate::cluster::certificate_authority::AuthorityRole;
use crate::cluster::level::Level;
use crate::command::Command;
use crate::iam::account::AccountChange;
use crate::iam::{AccessKey, IdentityChange, MfaDevice};
use crate::kms::{EncryptionKey, KeyChange, KeyRefusal};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The keyring that all nodes are to have.
#[derive(Clone, PartialEq, Eq)]
pub struct Keyring {
    /// 1 for the first one that came through the log, and one more for each that follows.
    pub revision: u64,
    /// The terms under the root key, and the wraps of the root key.
    pub sealed: Arc<[u8]>,
    /// The same terms under the newest term of the keyring before, for nodes that have no root key; may be empty.
    pub terms: Arc<[u8]>,
    /// Time when the keyring came, in log time.
    pub at: Timestamp,
    /// The log index of the command.
    pub index: u64,
    /// The log index at which terms were last taken out; 0 while none was.
    pub retired_at: u64,
}

/// A keyring in the place of the one that the nodes have.
#[derive(Clone, PartialEq, Eq)]
pub struct SetKeyring {
    /// One more than that of the keyring in the state, 1 where there is none; otherwise it means Conflict.
    pub revision: u64,
    /// See [`Keyring::sealed`].
    pub sealed: Arc<[u8]>,
    /// See [`Keyring::terms`].
    pub terms: Arc<[u8]>,
    /// True if the keyring lacks terms of the one before. From then on, Conflict answers commands that were decided
    /// earlier and bring sealed keys.
    pub retires: bool,
}

/// A key in the state that is sealed under a barrier term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SealedKey {
    /// The key of the value fingerprints.
    Idempotency,
    /// The secret half of an access key.
    AccessKey(AccessKeyId),
    /// Material of an encryption key.
    Material {
        /// The key.
        key: KeyId,
        /// The number of the material, from 1.
        number: u32,
    },
    /// Seed of the codes of the MFA device with that serial number.
    MfaSeed(Arc<str>),
    /// Credential for the API server that reviews the tokens of the identity provider with that ARN.
    ReviewCredential(Arc<str>),
    /// Key of an authority of the cluster.
    Authority(AuthorityRole),
}

/// The same key, sealed again.
#[derive(Clone, PartialEq, Eq)]
pub struct Resealed {
    /// The key.
    pub key: SealedKey,
    /// The bytes that the key must have; otherwise it stays as it is.
    pub from: Arc<[u8]>,
    /// The bytes that take their place.
    pub to: Arc<[u8]>,
}

/// Keys that are sealed again under a newer term. The keys themselves stay the same, so nothing counts as changed.
#[derive(Clone, PartialEq, Eq)]
pub struct Reseal {
    /// Each key once.
    pub keys: Vec<Resealed>,
}

debug_as_name!(Keyring, SetKeyring, Resealed, Reseal);

impl Reseal {
    /// See [`Command::level`]: the keys of authorities came with level 2.
    pub(crate) fn level(&self) -> Level {
        let is_new = |resealed: &Resealed| matches!(resealed.key, SealedKey::Authority(_));
        if self.keys.iter().any(is_new) { Level(2) } else { Level::FIRST }
    }
}

impl State {
    /// The keyring that came last; `None` while that of the operator's start is in use.
    pub const fn keyring(&self) -> Option<&Arc<Keyring>> {
        self.keyring.as_ref()
    }

    /// All keys that are sealed under a barrier term, with their bytes.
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
        let authorities = self.authorities.iter().map(|(role, it)| (SealedKey::Authority(*role), &it.key));
        idempotency.chain(access_keys).chain(materials).chain(seeds).chain(reviews).chain(authorities)
    }

    pub(crate) fn set_keyring(&mut self, index: u64, command: SetKeyring) -> Outcome {
        let SetKeyring { revision, sealed, terms, retires } = command;
        let (before, retired_at) =
            self.keyring.as_ref().map_or((0, 0), |keyring| (keyring.revision, keyring.retired_at));
        if before.checked_add(1) != Some(revision) || self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        if sealed.len() + terms.len() > limits::KEYRING_BYTES {
            return Err(KeyRefusal::KeyringTooLong.into());
        }
        let retired_at = if retires { index } else { retired_at };
        self.keyring = Some(Arc::new(Keyring { revision, sealed, terms, at: self.time, index, retired_at }));
        Ok(Applied::KeyringSet { revision })
    }

    /// Returns whether a command may hold keys that are sealed under a term which was retired after the decision.
    pub(crate) fn is_under_retired_term(&self, command: &Command, decided_at: u64) -> bool {
        let retired_at = self.keyring.as_ref().map_or(0, |keyring| keyring.retired_at);
        decided_at < retired_at && holds_sealed_keys(command)
    }

    /// Puts resealed keys in the places of the old ones, and passes over keys that have changed meanwhile.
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
            }
        }
        Applied::Resealed
    }

    fn reseal_material(&mut self, index: u64, id: &KeyId, number: u32, from: &Arc<[u8]>, to: Arc<[u8]>) {
        let Some(key) = self.keys.by_id.get(id) else {
            // This entry of the log has the material of a key that was destroyed before it.
            self.keys.destroyed.is_in_log_through(id, index);
            return;
        };
        if key.material_numbered(number) != Some(from) {
            return;
        }
        let mut material = key.material.clone();
        if let Some(place) = usize::try_from(number).ok().and_then(|number| material.get_mut(number.checked_sub(1)?)) {
            *place = to;
        }
        let resealed = EncryptionKey { material, ..key.as_ref().clone() };
        self.keys.by_id.put(resealed);
    }
}

/// Returns whether a command brings keys that its proposer has sealed under a term.
fn holds_sealed_keys(command: &Command) -> bool {
    match command {
        Command::CreateKey(_) | Command::Reseal(_) | Command::SetAuthorities(_) => true,
        Command::ChangeKey(command) => matches!(command.change, KeyChange::Rotate(_)),
        Command::ChangeIdentity(command) => {
            matches!(
                command.change,
                IdentityChange::CreateAccessKey { .. }
                    | IdentityChange::CreateMfaDevice(_)
                    | IdentityChange::ReviewTokens { .. }
            )
        }
        Command::ChangeAccount(command) => matches!(command.change, AccountChange::Create(_)),
        _ => false,
    }
}

impl Stored for Keyring {
    type Key = ();

    fn key(&self) {}

    fn check(&self, state: &State) -> Check {
        ensure(self.revision > 0 && self.at <= state.time, "has no revision, or is of the future")
    }
}
