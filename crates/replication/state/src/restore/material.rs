//! Every kind of secret material that a decrypted copy of the cluster holds.
//!
//! A new [`SealedKey`], key kind or CA does not compile until it is classified here, and a new row does not compile until
//! `tests/it/security/stolen_copy/` tries it on a running cluster. That test also compares the table with
//! "Exposure" in `deploy/docs/operations/incidents.md`.

use crate::cluster::certificate_authority::AuthorityRole;
use crate::cluster::keyring::SealedKey;
use crate::kms::KeyKind;
use crate::state::State;

listed_enum! {
    /// A kind of secret material.
    SecretMaterial {
        UnsealProvider,
        RootKey,
        BarrierKey,
        NodeCaKey,
        ServerCaKey,
        AccessKey,
        MfaSeed,
        PasswordHash,
        ReviewCredential,
        SsoClientSecret,
        SecretSetting,
        WebhookUrl,
        EncryptionKey,
        SigningKey,
        HmacKey,
        SecretValue,
        FingerprintKey,
    }
}

listed_enum! {
    /// A step of the procedure after a compromise. The steps are listed in order.
    Remedy {
        ReplaceProviders,
        RotateKeyring,
        RotateCas,
        ReplaceCredentials,
        ReplaceOutboundCredentials,
        ReplaceKmsKeys,
        ChangeSecrets,
    }
}

/// What a clone does with a kind of material.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InClone {
    /// The clone generates its own.
    Replaced,
    Dropped,
    Shared,
    /// Shared, unless the clone is made with [`SigningKeys::Drop`].
    Optional,
}

/// Whether a clone keeps the signing and HMAC keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SigningKeys {
    Keep,
    Drop,
}

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Classification {
    pub name: &'static str,
    /// What a holder can do to the original cluster.
    pub exposure: &'static str,
    pub in_clone: InClone,
    /// The step that ends the exposure, or `None` if the material is harmless.
    pub remedy: Option<Remedy>,
}

impl SecretMaterial {
    pub const fn classification(self) -> Classification {
        use InClone::{Dropped, Optional, Replaced, Shared};
        use Remedy::{
            ChangeSecrets, ReplaceCredentials, ReplaceKmsKeys, ReplaceOutboundCredentials, ReplaceProviders, RotateCas,
            RotateKeyring,
        };

        let (name, exposure, in_clone, remedy) = match self {
            Self::UnsealProvider => {
                ("Unseal providers", "Decrypt later backups and disks", Replaced, Some(ReplaceProviders))
            }
            Self::RootKey => ("Root key", "Decrypt later backups and disks", Replaced, Some(RotateKeyring)),
            Self::BarrierKey => ("Barrier keys", "Issue sessions for any principal", Replaced, Some(RotateKeyring)),
            Self::NodeCaKey => {
                ("Node CA key", "Act as a member, together with any barrier key", Replaced, Some(RotateCas))
            }
            Self::ServerCaKey => ("Server CA key", "Impersonate the cluster to its clients", Replaced, Some(RotateCas)),
            Self::AccessKey => ("Access keys", "Act as their users, including root", Dropped, Some(ReplaceCredentials)),
            Self::MfaSeed => ("MFA seeds", "Generate valid MFA codes", Dropped, Some(ReplaceCredentials)),
            Self::PasswordHash => ("Password hashes", "Guess passwords offline", Dropped, Some(ReplaceCredentials)),
            Self::ReviewCredential => (
                "Token review credentials",
                "Call Kubernetes as the cluster",
                Dropped,
                Some(ReplaceOutboundCredentials),
            ),
            Self::SsoClientSecret => (
                "Single sign-on client secrets",
                "Call the identity provider as the cluster",
                Dropped,
                Some(ReplaceOutboundCredentials),
            ),
            Self::SecretSetting => (
                "Secret settings",
                "Forge forwarded audit records and notifications",
                Dropped,
                Some(ReplaceOutboundCredentials),
            ),
            Self::WebhookUrl => ("Webhook URLs", "Post to the webhooks", Dropped, Some(ReplaceOutboundCredentials)),
            Self::EncryptionKey => {
                ("Encryption keys", "Decrypt and forge ciphertexts, including later ones", Shared, Some(ReplaceKmsKeys))
            }
            Self::SigningKey => ("Signing keys", "Forge signatures", Optional, Some(ReplaceKmsKeys)),
            Self::HmacKey => ("HMAC keys", "Forge MACs", Optional, Some(ReplaceKmsKeys)),
            Self::SecretValue => ("Secret values", "Use them wherever they are valid", Shared, Some(ChangeSecrets)),
            Self::FingerprintKey => ("Fingerprint key", "Nothing: it only detects repeated requests", Shared, None),
        };
        Classification { name, exposure, in_clone, remedy }
    }

    pub fn is_shared_with_clone(self, signing_keys: SigningKeys) -> bool {
        match self.classification().in_clone {
            InClone::Replaced | InClone::Dropped => false,
            InClone::Shared => true,
            InClone::Optional => signing_keys == SigningKeys::Keep,
        }
    }

    pub(crate) const fn of_key(kind: &KeyKind) -> Self {
        match kind {
            KeyKind::Symmetric => Self::EncryptionKey,
            KeyKind::Signing { .. } => Self::SigningKey,
            KeyKind::Hmac(_) => Self::HmacKey,
        }
    }
}

impl State {
    /// Classifies a key from [`Self::sealed_keys`]. Returns `None` for a KMS key that does not exist.
    pub fn material_of(&self, key: &SealedKey) -> Option<SecretMaterial> {
        Some(match key {
            SealedKey::Idempotency => SecretMaterial::FingerprintKey,
            SealedKey::AccessKey(_) => SecretMaterial::AccessKey,
            SealedKey::Material { key, .. } => SecretMaterial::of_key(&self.encryption_key(key)?.kind),
            SealedKey::MfaSeed(_) => SecretMaterial::MfaSeed,
            SealedKey::ReviewCredential(_) => SecretMaterial::ReviewCredential,
            SealedKey::Authority(AuthorityRole::Node) => SecretMaterial::NodeCaKey,
            SealedKey::Authority(AuthorityRole::Server) => SecretMaterial::ServerCaKey,
            SealedKey::Setting(_) => SecretMaterial::SecretSetting,
            SealedKey::SsoClientSecret(_) => SecretMaterial::SsoClientSecret,
        })
    }
}
