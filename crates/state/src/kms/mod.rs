//! Encryption keys that customers name, their aliases and grants, and what becomes of the wraps that they made.
//!
//! Here is the life of a key and nothing of its material, which comes sealed under a barrier term and is only kept.
//! Every change of a key counts as a change of access: `apply` answers Conflict to what was decided on the key as it
//! was, also to a write of a value that the key has wrapped the data key of.

mod alias;
mod command;
mod grant;
mod grant_index;
mod index;
mod invariants;
mod key;
mod lifecycle;
mod preconditions;
mod purge;
mod refusal;
mod replica_wraps;
mod rewrap;
mod store;

pub use alias::{Alias, CreateAlias, DeleteAlias, UpdateAlias};
pub use command::{ChangeKey, CreateKey, KeyChange, RotateKey};
pub use grant::{Grant, GrantConstraints, GrantId, GrantOperation, GrantTerms, NewGrant};
pub use grant_index::GrantUse;
pub use key::{EncryptionKey, EndedGrant, KeyManager, KeyRotation, KeyState, MaterialRotation, RotationKind};
pub use purge::{DestroyedKey, PurgeKeys};
pub use refusal::KeyRefusal;
pub use replica_wraps::{RegionWrap, RegionWraps, ReplicaWrap, UsedWrap, VersionWrap, VersionWraps, WrapForReplica};
pub use rewrap::{KeyVersion, Rewrap, RewrapDataKeys, RewrapJob};

pub(crate) use index::KeyIndex;
pub(crate) use preconditions::{Uses, UsesKeys};
pub(crate) use rewrap::rewrap_labelled;
pub(crate) use store::Keys;
