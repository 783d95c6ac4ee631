//! Identities: users, groups, roles, managed policies, access keys and the client certificates that are bound to them.
//!
//! Each is known by an id that is never given again, and everything that is attached or granted names ids. So nothing
//! that was deleted leaves anything to a namesake. Each record remembers the log index of its last change, which
//! `apply` holds against `decided_at`: what was decided on an identity as it was is decided again.

mod access_key;
pub(crate) mod account;
mod apply;
mod built_in_policies;
mod certificate_binding;
mod command;
pub(crate) mod credential;
mod group;
mod index;
mod invariants;
mod lookup;
mod managed_policy;
mod mfa;
mod oidc_provider;
mod permissions;
mod policy_cache;
mod policy_document;
mod preconditions;
mod principal_display;
mod purge;
mod refusal;
mod revoke_all;
mod role;
mod root;
pub(crate) mod sign_in;
mod store;
mod tags;
mod user;

pub use access_key::{AccessKey, KeyUse, KeysUsed, LastUse, Owner};
pub use built_in_policies::BuiltInPolicy;
pub use certificate_binding::{Binding, CertificateName, Holder, NewBinding};
pub use command::{ChangeIdentity, IdentityApplied, IdentityChange, NewGroup, NewPolicy, NewRole, NewUser};
pub use group::Group;
pub use managed_policy::{ManagedPolicy, PolicyVersion};
pub(crate) use mfa::rest_after;
pub use mfa::{EnabledFor, MfaChange, MfaDevice, NewMfaDevice};
pub use oidc_provider::{OidcProvider, ProviderFacts, TokenReview};
pub use permissions::{HeldPolicy, InlinePolicy, Permissions, PolicyRef};
pub use policy_document::Document;
pub use preconditions::PrincipalPolicies;
pub use refusal::IdentityRefusal;
pub use revoke_all::RevokedCredential;
pub use role::Role;
pub use root::Cluster;
pub use user::User;

pub(crate) use index::IdentityIndex;
pub(crate) use policy_document::{is_of_another, names_others};
pub(crate) use store::Identities;
