//! Clones a state for a separate cluster, which must not touch any external system that the original cluster uses.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::cluster::keyring::{Reseal, Resealed};
use crate::iam::sign_in::SignIns;
use crate::rotation::config::Rotation;
use crate::rotation::job::Rotations;
use crate::secrets::secret::Secret;
use crate::state::State;
use crate::store::table::Table;

impl State {
    /// Converts the state for use by another cluster. `keys` are the stored keys, re-encrypted under that cluster's
    /// encryption barrier.
    ///
    /// Access keys and passwords are revoked, and single sign-on, rotation, replication, notifications and audit sinks
    /// are disabled. The caller must then create new CAs and start a new epoch.
    #[must_use]
    pub fn into_cloned_cluster(mut self, keys: Vec<Resealed>) -> Self {
        self.reseal(0, Reseal { keys });
        self.deactivate_access_keys();
        self.disable_all_sso();
        self.disable_all_rotations();
        self.remove_all_replicas();
        self.clear_notifications();
        self.clear_outbound_settings();
        self.sign_ins = SignIns::default();
        self.trails = Table::default();
        self.authorities = Table::default();
        (self.keyring, self.last_restore) = (None, None);
        (self.backup_schedule, self.backup_progress) = (None, None);
        self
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
