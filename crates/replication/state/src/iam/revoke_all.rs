//! Revocation of all stored credentials in a restored or cloned state.
//!
//! A backup has no record of revocations that happened after it was taken. These functions run offline, before the
//! first node of the restored cluster starts; they are not commands.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::AccountId;

use super::{AccessKey, Binding, CertificateName, Holder, MfaDevice, OidcProvider};
use crate::iam::credential::CredentialKind;
use crate::state::State;

/// A credential that [`State::revoke_credentials`] has revoked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevokedCredential {
    pub kind: CredentialKind,
    /// The access key ID, certificate name, device ARN or client ID. Absent for a password.
    pub name: Option<Arc<str>>,
    /// The ARN of the principal or identity provider that owned the credential. Absent if the account is closed.
    pub owner: Option<String>,
}

impl State {
    /// Selects one root certificate binding per account, so that the account can still issue new credentials. Picks the
    /// binding whose URI is in `preferred`, or else the oldest.
    pub fn recovery_bindings(&self, preferred: &[String]) -> Vec<Arc<Binding>> {
        let rank = |binding: &Binding| (!preferred.iter().any(|uri| **uri == **binding.name.text()), binding.uid);
        let mut best: BTreeMap<AccountId, &Arc<Binding>> = BTreeMap::new();
        for binding in self.identities.bindings.values() {
            let is_usable = matches!(binding.name, CertificateName::Uri(_)) && binding.pinned_ca.is_none();
            if let (Holder::Root(account), true) = (&binding.holder, is_usable)
                && best.get(account).is_none_or(|known| rank(binding) < rank(known))
            {
                best.insert(*account, binding);
            }
        }
        best.into_values().cloned().collect()
    }

    /// Revokes every stored credential except the certificate bindings in `kept`.
    pub fn revoke_credentials(&mut self, kept: &[Arc<Binding>]) -> Vec<RevokedCredential> {
        let revoke = |kind: &CredentialKind| match kind {
            CredentialKind::AccessKey => self.deactivate_access_keys(),
            CredentialKind::Password => self.delete_passwords(),
            CredentialKind::Certificate => self.unbind_certificates(kept),
            CredentialKind::MfaDevice => self.deactivate_mfa_devices(),
            CredentialKind::WebIdentityToken => self.remove_client_ids(),
            CredentialKind::SsoIdentity => self.remove_sso_clients(),
            // These tokens are cryptographically bound to the lineage, which every restore replaces.
            CredentialKind::UserSession
            | CredentialKind::RoleSession
            | CredentialKind::WebIdentitySession
            | CredentialKind::PasswordSession
            | CredentialKind::SsoSession
            | CredentialKind::ConsoleLink
            | CredentialKind::ConsoleSession
            | CredentialKind::SteppedUpSession
            | CredentialKind::SwitchedRole => Vec::new(),
            // Every restore drops all join records.
            CredentialKind::JoinToken => Vec::new(),
        };
        CredentialKind::ALL.iter().flat_map(revoke).collect()
    }

    pub(crate) fn delete_all_access_keys(&mut self) {
        for id in self.identities.access_keys.clone().keys() {
            self.remove_access_key(id);
        }
    }

    pub(crate) fn delete_all_mfa_devices(&mut self) {
        for serial in self.identities.mfa_devices.clone().keys() {
            self.identities.remove_mfa_device(serial);
        }
    }

    pub(crate) fn disable_all_token_reviews(&mut self) {
        for provider in self.identities.oidc_providers.clone().values() {
            self.identities.put_oidc_provider(OidcProvider { review: None, ..provider.as_ref().clone() });
        }
    }

    fn deactivate_access_keys(&mut self) -> Vec<RevokedCredential> {
        let changed_at = self.last_index();
        let active: Vec<_> = self.identities.access_keys.values().filter(|key| key.active).cloned().collect();
        let deactivate = |key: Arc<AccessKey>| {
            self.identities.access_keys.put(AccessKey { active: false, changed_at, ..key.as_ref().clone() });
            let owner = self.principal_of_key(&key).map(|principal| principal.arn());
            RevokedCredential { kind: CredentialKind::AccessKey, name: Some(key.id.as_str().into()), owner }
        };
        active.into_iter().map(deactivate).collect()
    }

    fn delete_passwords(&mut self) -> Vec<RevokedCredential> {
        let profiles = std::mem::take(&mut self.sign_ins.profiles);
        let owners = profiles.keys().map(|user| self.user(user).map(|user| user.arn()));
        owners.map(|owner| RevokedCredential { kind: CredentialKind::Password, name: None, owner }).collect()
    }

    fn unbind_certificates(&mut self, kept: &[Arc<Binding>]) -> Vec<RevokedCredential> {
        let mut bindings = self.identities.bindings.clone();
        for binding in kept {
            bindings.remove(&binding.name);
        }
        let unbind = |binding: &Arc<Binding>| {
            let owner = self.principal_of_binding(binding).map(|principal| principal.arn());
            self.remove_binding(binding);
            RevokedCredential { kind: CredentialKind::Certificate, name: Some(binding.name.text().clone()), owner }
        };
        bindings.values().map(unbind).collect()
    }

    fn deactivate_mfa_devices(&mut self) -> Vec<RevokedCredential> {
        let devices = self.identities.mfa_devices.clone();
        let changed_at = self.last_index();
        let deactivate = |device: &Arc<MfaDevice>| {
            let owner = self.user(&device.enabled?.user).map(|user| user.arn());
            self.identities.put_mfa_device(MfaDevice { enabled: None, changed_at, ..device.as_ref().clone() });
            Some(RevokedCredential { kind: CredentialKind::MfaDevice, name: Some(device.serial.clone()), owner })
        };
        devices.values().filter_map(deactivate).collect()
    }

    fn remove_sso_clients(&mut self) -> Vec<RevokedCredential> {
        let revoked = |provider: Arc<OidcProvider>| RevokedCredential {
            kind: CredentialKind::SsoIdentity,
            name: provider.sso.as_ref().map(|sso| sso.client.client_id.clone()),
            owner: Some(provider.facts.arn.to_string()),
        };
        self.disable_all_sso().into_iter().map(revoked).collect()
    }

    /// Removes all client IDs. Each provider then accepts no tokens, but keeps the rest of its configuration.
    fn remove_client_ids(&mut self) -> Vec<RevokedCredential> {
        let providers = self.identities.oidc_providers.clone();
        let changed_at = self.last_index();
        let mut revoked = Vec::new();
        for provider in providers.values() {
            let mut next = OidcProvider { changed_at, ..provider.as_ref().clone() };
            revoked.extend(next.facts.client_ids.drain(..).map(|id| RevokedCredential {
                kind: CredentialKind::WebIdentityToken,
                name: Some(id),
                owner: Some(provider.facts.arn.to_string()),
            }));
            self.identities.put_oidc_provider(next);
        }
        revoked
    }
}
