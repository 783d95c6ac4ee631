//! Identities: users, groups, roles, managed policies, access keys and the client certificates that are bound to them.
//!
//! Each is known by an id that is never given again, and everything that is attached or granted names ids. So nothing
//! that was deleted leaves anything to a namesake. Each record remembers the log index of its last change, which
//! `apply` holds against `decided_at`: what was decided on an identity as it was is decided again.

mod access_key;
mod basis;
mod binding;
mod built_in;
mod cluster;
mod command;
mod document;
mod group;
mod index;
mod invariants;
mod mfa;
mod oidc_provider;
mod parsed;
mod perform;
mod permissions;
mod policy;
mod purge;
mod reads;
mod refusal;
mod revoke_all;
mod role;
mod shown;
mod store;
mod tags;
mod user;

pub use access_key::{AccessKey, KeyUse, KeysUsed, LastUse, Owner};
pub use basis::PrincipalPolicies;
pub use binding::{Binding, CertificateName, Holder, NewBinding};
pub use built_in::BuiltInPolicy;
pub use cluster::Cluster;
pub use command::{ChangeIdentity, IdentityApplied, IdentityChange, NewGroup, NewPolicy, NewRole, NewUser};
pub use document::Document;
pub use group::Group;
pub(crate) use mfa::rest_after;
pub use mfa::{EnabledFor, MfaChange, MfaDevice, NewMfaDevice};
pub use oidc_provider::{OidcProvider, ProviderFacts, TokenReview};
pub use permissions::{HeldPolicy, InlinePolicy, Permissions, PolicyRef};
pub use policy::{ManagedPolicy, PolicyVersion};
pub use refusal::IdentityRefusal;
pub use revoke_all::RevokedCredential;
pub use role::Role;
pub use user::User;

pub(crate) use document::{is_of_another, names_others};
pub(crate) use index::IdentityIndex;
pub(crate) use store::Identities;
