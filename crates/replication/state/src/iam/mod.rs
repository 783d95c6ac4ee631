//! IAM identities: users, groups, roles, managed policies, access keys and client certificate bindings.
//!
//! Each identity has an ID that is never reused, and attachments and grants refer to IDs, so a new identity never
//! inherits anything from a deleted one with the same name. Each record stores the log index of its last change.
//! `apply` compares it with `decided_at`, and a request that was authorized against an outdated identity is authorized
//! again.

mod access_key;
pub(crate) mod account;
mod apply;
mod built_in_policies;
mod certificate_binding;
mod command;
pub(crate) mod credential;
pub(crate) mod deleted;
mod error;
mod group;
mod index;
mod invariants;
mod lookup;
mod managed_policy;
mod mfa;
mod oidc_provider;
pub(crate) mod parent;
mod permissions;
mod policy_cache;
mod policy_document;
mod preconditions;
mod principal_display;
mod purge;
pub(crate) mod read_only_access;
mod revoke_all;
mod role;
mod root;
pub(crate) mod sign_in;
pub(crate) mod sso;
mod store;
mod tags;
mod user;

pub use access_key::{AccessKey, KeyUse, KeysUsed, LastUse, Owner};
pub use built_in_policies::{BuiltInPolicy, BuiltInVersion};
pub use certificate_binding::{Binding, CertificateName, Holder, NewBinding};
pub use command::{ChangeIdentity, IdentityApplied, IdentityChange, NewGroup, NewPolicy, NewRole, NewUser};
pub use error::IdentityRefusal;
pub use group::Group;
pub use managed_policy::{ManagedPolicy, PolicyVersion};
pub use mfa::{EnabledFor, MfaChange, MfaDevice, NewMfaDevice};
pub(crate) use mfa::{STEP_MS, lockout_duration};
pub use oidc_provider::{OidcProvider, ProviderFacts, TokenReview};
pub use permissions::{InlinePolicy, LoadedPolicy, Permissions, PolicyRef};
pub use policy_document::Document;
pub use preconditions::PrincipalPolicies;
pub use revoke_all::RevokedCredential;
pub use role::Role;
pub use root::Cluster;
pub use user::User;

pub(crate) use index::IdentityIndex;
pub(crate) use policy_document::{is_cross_account, names_cross_account_principals, resource_policy_level};
pub(crate) use store::Identities;
