//! Manual schema conversions for identities, policies and accounts.

use std::sync::Arc;

use state::{AccessKey, AccountState, Binding, CertificateName, Document, EnabledFor, Holder, ManagedPolicy, Owner};
use types::{AccountId, Principal, Timestamp, UniqueId};

use super::DecodeError;
use super::convert::{Field, InSchema, required};
use crate::schema as pb;

/// Decodes a principal that must be an account's root user, and returns the account.
fn root(principal: Option<pb::Principal>, field: Field) -> Result<AccountId, DecodeError> {
    match InSchema::from_schema(principal, field)? {
        Principal::Root(account) => Ok(account),
        _ => Err(DecodeError::Invalid(field)),
    }
}

impl InSchema<pb::AccessKey> for AccessKey {
    fn to_schema(&self) -> pb::AccessKey {
        let (principal, user) = match self.owner {
            Owner::Root(account) => (Principal::Root(account).to_schema(), None),
            Owner::User(user) => (None, Some(user.to_schema())),
        };
        pb::AccessKey {
            uid: self.uid,
            id: self.id.to_schema(),
            secret: self.secret.to_schema(),
            principal,
            changed_at: self.changed_at,
            user,
            inactive: !self.active,
            created_ms: self.created.to_schema(),
        }
    }

    fn from_schema(form: pb::AccessKey, _: Field) -> Result<Self, DecodeError> {
        let owner = match (form.principal, form.user) {
            (None, Some(user)) => Owner::User(InSchema::from_schema(user, "AccessKey.user")?),
            (principal, None) => Owner::Root(root(principal, "AccessKey.principal")?),
            (Some(_), Some(_)) => return Err(DecodeError::Invalid("AccessKey.user")),
        };
        Ok(Self {
            uid: form.uid,
            id: InSchema::from_schema(form.id, "AccessKey.id")?,
            secret: InSchema::from_schema(form.secret, "AccessKey.secret")?,
            owner,
            active: !form.inactive,
            created: Timestamp::from_millis(form.created_ms),
            changed_at: form.changed_at,
        })
    }
}

impl InSchema<pb::Binding> for Binding {
    fn to_schema(&self) -> pb::Binding {
        let mut uri = None;
        let mut dns = None;
        let mut subject = None;
        let slot = match &self.name {
            CertificateName::Uri(_) => &mut uri,
            CertificateName::Dns(_) => &mut dns,
            CertificateName::Subject(_) => &mut subject,
        };
        *slot = Some(self.name.text().to_schema());
        let mut principal = None;
        let mut user = None;
        let mut role = None;
        match &self.holder {
            Holder::Root(account) => principal = Principal::Root(*account).to_schema(),
            Holder::User(id) => user = Some(id.to_schema()),
            Holder::Role { role: id, session } => {
                role = Some(pb::RoleInUse { role: id.to_schema(), session: session.to_schema() });
            }
        }
        pb::Binding {
            uid: self.uid,
            uri,
            principal,
            changed_at: self.changed_at,
            dns,
            subject,
            user,
            role,
            pinned_ca: self.pinned_ca.to_schema(),
            created_ms: self.created.to_schema(),
        }
    }

    fn from_schema(form: pb::Binding, _: Field) -> Result<Self, DecodeError> {
        let name = match (form.uri, form.dns, form.subject) {
            (Some(uri), None, None) => CertificateName::Uri(uri.into()),
            (None, Some(dns), None) => CertificateName::Dns(dns.into()),
            (None, None, Some(subject)) => CertificateName::Subject(subject.into()),
            _ => return Err(DecodeError::Invalid("Binding.uri")),
        };
        let holder = match (form.principal, form.user, form.role) {
            (None, Some(user), None) => Holder::User(InSchema::from_schema(user, "Binding.user")?),
            (None, None, Some(pb::RoleInUse { role, session })) => Holder::Role {
                role: InSchema::from_schema(role, "RoleInUse.role")?,
                session: InSchema::from_schema(session, "RoleInUse.session")?,
            },
            (principal, None, None) => Holder::Root(root(principal, "Binding.principal")?),
            _ => return Err(DecodeError::Invalid("Binding.user")),
        };
        Ok(Self {
            uid: form.uid,
            name,
            holder,
            pinned_ca: InSchema::from_schema(form.pinned_ca, "Binding.pinned_ca")?,
            created: Timestamp::from_millis(form.created_ms),
            changed_at: form.changed_at,
        })
    }
}

impl InSchema<pb::ManagedPolicy> for ManagedPolicy {
    fn to_schema(&self) -> pb::ManagedPolicy {
        pb::ManagedPolicy {
            uid: self.uid,
            account: self.account.to_schema(),
            id: self.id.to_schema(),
            path: self.path.to_schema(),
            name: self.name.to_schema(),
            description: self.description.to_schema(),
            created_ms: self.created.to_schema(),
            updated_ms: self.updated.to_schema(),
            versions: self.versions.to_schema(),
            default_version: self.default_version,
            next_version: self.next_version,
            tags: self.tags.to_schema(),
            changed_at: self.changed_at,
        }
    }

    fn from_schema(form: pb::ManagedPolicy, _: Field) -> Result<Self, DecodeError> {
        let mut policy = Self::without_versions(
            form.uid,
            InSchema::from_schema(form.account, "ManagedPolicy.account")?,
            InSchema::from_schema(form.id, "ManagedPolicy.id")?,
            InSchema::from_schema(form.path, "ManagedPolicy.path")?,
            InSchema::from_schema(form.name, "ManagedPolicy.name")?,
        );
        policy.description = InSchema::from_schema(form.description, "ManagedPolicy.description")?;
        policy.created = Timestamp::from_millis(form.created_ms);
        policy.updated = Timestamp::from_millis(form.updated_ms);
        policy.versions = InSchema::from_schema(form.versions, "ManagedPolicy.versions")?;
        policy.default_version = form.default_version;
        policy.next_version = form.next_version;
        policy.tags = InSchema::from_schema(form.tags, "ManagedPolicy.tags")?;
        policy.changed_at = form.changed_at;
        Ok(policy)
    }
}

/// An identity policy.
impl InSchema<String> for Document {
    fn to_schema(&self) -> String {
        self.text().to_schema()
    }

    fn from_schema(form: String, field: Field) -> Result<Self, DecodeError> {
        if form.is_empty() { Err(DecodeError::Missing(field)) } else { Ok(Self::of_identity(form.into())) }
    }
}

/// A role's trust policy.
impl InSchema<Option<pb::Document>> for Document {
    fn to_schema(&self) -> Option<pb::Document> {
        Some(pb::Document { text: self.text().to_schema(), principals: named_principals(Some(self)) })
    }

    fn from_schema(form: Option<pb::Document>, field: Field) -> Result<Self, DecodeError> {
        let pb::Document { text, principals } = required(field, form)?;
        Ok(Self::of_role(text.into(), InSchema::from_schema(principals, "Document.principals")?))
    }
}

/// Returns the principals listed in the policy, or an empty list if there is no policy.
pub(super) fn named_principals(document: Option<&Document>) -> Vec<pb::NamedPrincipal> {
    document.into_iter().flat_map(Document::principals).map(InSchema::to_schema).collect()
}

/// The resource policy of a secret or key, stored as the policy text and the principals listed in it.
impl InSchema<(Option<String>, Vec<pb::NamedPrincipal>)> for Option<Document> {
    fn to_schema(&self) -> (Option<String>, Vec<pb::NamedPrincipal>) {
        (self.as_ref().map(|document| document.text().to_schema()), named_principals(self.as_ref()))
    }

    fn from_schema(
        (text, principals): (Option<String>, Vec<pb::NamedPrincipal>),
        field: Field,
    ) -> Result<Self, DecodeError> {
        let principals: Vec<_> = InSchema::from_schema(principals, field)?;
        match text {
            None if !principals.is_empty() => Err(DecodeError::Missing(field)),
            text => Ok(text.map(|text| Document::of_resource(text.into(), principals))),
        }
    }
}

impl InSchema<pb::NamedPrincipal> for (Arc<str>, UniqueId) {
    fn to_schema(&self) -> pb::NamedPrincipal {
        pb::NamedPrincipal { arn: self.0.to_schema(), id: self.1.to_schema() }
    }

    fn from_schema(form: pb::NamedPrincipal, _: Field) -> Result<Self, DecodeError> {
        Ok((form.arn.into(), InSchema::from_schema(form.id, "NamedPrincipal.id")?))
    }
}

/// Stored as the user that an MFA device is enabled for and the time it was enabled.
impl InSchema<(Option<String>, u64)> for Option<EnabledFor> {
    fn to_schema(&self) -> (Option<String>, u64) {
        (self.map(|enabled| enabled.user.to_schema()), self.map_or(0, |enabled| enabled.at.as_millis()))
    }

    fn from_schema((user, at_ms): (Option<String>, u64), field: Field) -> Result<Self, DecodeError> {
        let user: Option<UniqueId> = InSchema::from_schema(user, field)?;
        Ok(user.map(|user| EnabledFor { user, at: Timestamp::from_millis(at_ms) }))
    }
}

/// Stored as the account's state and, for a closed account, the end of its recovery window.
impl InSchema<(i32, u64)> for AccountState {
    fn to_schema(&self) -> (i32, u64) {
        let (state, ends) = match self {
            Self::Open => (pb::AccountState::Open, Timestamp::ZERO),
            Self::Closed { ends } => (pb::AccountState::Closed, *ends),
            Self::Purging => (pb::AccountState::Purging, Timestamp::ZERO),
            Self::Purged => (pb::AccountState::Purged, Timestamp::ZERO),
        };
        (state.into(), ends.as_millis())
    }

    fn from_schema((state, ends_ms): (i32, u64), field: Field) -> Result<Self, DecodeError> {
        match pb::AccountState::try_from(state) {
            Ok(pb::AccountState::Open) => Ok(Self::Open),
            Ok(pb::AccountState::Closed) => Ok(Self::Closed { ends: Timestamp::from_millis(ends_ms) }),
            Ok(pb::AccountState::Purging) => Ok(Self::Purging),
            Ok(pb::AccountState::Purged) => Ok(Self::Purged),
            Ok(pb::AccountState::Unspecified) | Err(_) => Err(DecodeError::Invalid(field)),
        }
    }
}
