//! Clones a state for a separate cluster, which must hold no credential of the original cluster, and must not touch
//! any external system that the original uses.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::cluster::keyring::{Reseal, Resealed};
use crate::iam::sign_in::SignIns;
use crate::restore::material::{SecretMaterial, SigningKeys};
use crate::rotation::config::Rotation;
use crate::rotation::job::Rotations;
use crate::secrets::secret::Secret;
use crate::state::State;
use crate::store::table::Table;

impl State {
    /// Converts the state for use by another cluster. `keys` are the stored keys, re-encrypted under that cluster's
    /// encryption barrier.
    ///
    /// All [`SecretMaterial`] that a clone does not share is removed, and rotation, replication and backups are
    /// disabled. The caller must then create new CAs and start a new epoch.
    #[must_use]
    pub fn into_cloned_cluster(mut self, keys: Vec<Resealed>, signing_keys: SigningKeys) -> Self {
        self.reseal(0, Reseal { keys });
        for material in SecretMaterial::ALL.iter().filter(|material| !material.is_shared_with_clone(signing_keys)) {
            self.remove_material(*material);
        }
        self.disable_all_rotations();
        self.remove_all_replicas();
        self.forget_shared_hosts();
        self.forget_trusted_proxies();
        self.trails = Table::default();
        self.last_restore = None;
        self.backup_schedule = None;
        self.backup_progress = None;
        self
    }

    /// Returns the kinds of material in this state that a clone keeps, and that can harm the original cluster.
    pub fn shared_with_clone(&self, signing_keys: SigningKeys) -> Vec<SecretMaterial> {
        let is_present = |material: &SecretMaterial| match material {
            SecretMaterial::SecretValue => self.secret_count() > 0,
            _ => self.sealed_keys().any(|(key, _)| self.material_of(&key) == Some(*material)),
        };
        let shared = SecretMaterial::ALL.iter().copied().filter(|material| material.is_shared_with_clone(signing_keys));
        shared.filter(|material| material.classification().remedy.is_some()).filter(is_present).collect()
    }

    /// Removes one kind of material, together with the settings that are useless without it.
    fn remove_material(&mut self, material: SecretMaterial) {
        match material {
            SecretMaterial::UnsealProvider | SecretMaterial::RootKey | SecretMaterial::BarrierKey => {
                self.keyring = None
            }
            SecretMaterial::NodeCaKey | SecretMaterial::ServerCaKey => self.authorities = Table::default(),
            SecretMaterial::AccessKey => self.delete_all_access_keys(),
            SecretMaterial::MfaSeed => self.delete_all_mfa_devices(),
            SecretMaterial::PasswordHash => self.sign_ins = SignIns::default(),
            SecretMaterial::ReviewCredential => self.disable_all_token_reviews(),
            SecretMaterial::SsoClientSecret => drop(self.disable_all_sso()),
            SecretMaterial::SecretSetting => self.clear_outbound_settings(),
            SecretMaterial::WebhookUrl => self.clear_notifications(),
            SecretMaterial::EncryptionKey | SecretMaterial::SigningKey | SecretMaterial::HmacKey => {
                self.remove_keys(|key| SecretMaterial::of_key(&key.kind) == material);
            }
            SecretMaterial::SecretValue | SecretMaterial::FingerprintKey => {
                unreachable!("every clone keeps {material:?}")
            }
        }
    }

    fn disable_all_rotations(&mut self) {
        let rotates = |secret: &&Arc<Secret>| secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled);
        let rotated: Vec<_> = self.secrets.values().filter(rotates).cloned().collect();
        for secret in rotated {
            let ended = |rotation: &Arc<Rotation>| Arc::new(Rotation { enabled: false, ..rotation.as_ref().clone() });
            let rotation = secret.rotation.as_ref().map(ended);
            self.replace(Secret { rotation, ..secret.as_ref().clone() });
        }
        self.rotations = Rotations::default();
    }

    fn remove_all_replicas(&mut self) {
        let primaries: BTreeSet<_> = self.replicas.by_uid.values().map(|replica| replica.primary).collect();
        for primary in primaries {
            self.drop_replicas_of(primary);
            let Some(mut secret) = self.secrets.get(&primary).map(|secret| secret.as_ref().clone()) else { continue };
            if secret.retain_wraps(|_| false) {
                self.replace(secret);
            }
        }
    }
}
