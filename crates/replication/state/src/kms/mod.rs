//! KMS state: keys, their aliases and grants, and the rewrapping of their data keys.
//!
//! This module manages the key lifecycle. Key material arrives encrypted under a barrier key term and is stored as is.
//! A change to a key is treated as an access change: `apply` returns `Conflict` for commands that were authorized
//! before the change, including writes whose data key is wrapped with that key.

mod alias;
mod command;
mod error;
mod grant;
mod grant_index;
mod index;
mod invariants;
mod key;
mod kind;
mod lifecycle;
mod preconditions;
mod purge;
mod replica_wraps;
mod rewrap;
mod store;

pub use alias::{Alias, CreateAlias, DeleteAlias, UpdateAlias};
pub use command::{ChangeKey, CreateKey, KeyChange, RotateKey};
pub use error::KeyRefusal;
pub use grant::{Grant, GrantConstraints, GrantId, GrantOperation, GrantSettings, NewGrant};
pub use grant_index::GrantUse;
pub use key::{EncryptionKey, EndedGrant, KeyManager, KeyRotation, KeyState, MaterialRotation, RotationKind};
pub use kind::{KeyKind, SymmetricKey};
pub use purge::{DestroyedKey, PurgeKeys};
pub use replica_wraps::{RegionWrap, RegionWraps, ReplicaWrap, UsedWrap, VersionWrap, VersionWraps, WrapForReplica};
pub use rewrap::{KeyVersion, Rewrap, RewrapDataKeys, RewrapJob};

pub(crate) use index::KeyIndex;
pub(crate) use preconditions::{KeyDependencies, UsesKeys};
pub(crate) use rewrap::rewrap_labelled;
pub(crate) use store::Keys;
