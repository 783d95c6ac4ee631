//! The requests that copying needs.

use std::fmt;

use diff::{Outline, Part};
use futures_util::future::BoxFuture;
use policy::Action;
use zeroize::Zeroizing;

use crate::Refusal;

/// The error of a [`Store`].
pub trait Error: From<Refusal> + fmt::Display + Send + 'static {}

impl<E: From<Refusal> + fmt::Display + Send + 'static> Error for E {}

pub type Reply<'a, T, E> = BoxFuture<'a, Result<T, E>>;

/// The secrets of one region, as one caller sees them.
pub trait Store<E>: Sync {
    /// Returns `None` if the secret does not exist.
    fn describe<'a>(&'a self, secret_id: &'a str) -> Reply<'a, Option<Description>, E>;

    fn resource_policy<'a>(&'a self, arn: &'a str) -> Reply<'a, Option<String>, E>;

    /// Returns the error with which `action` would be denied, without attempting it.
    fn denial<'a>(&'a self, action: Action, name: &'a str) -> Reply<'a, Option<E>, E>;

    /// Lists the keys of the current value, which does not count as a read. Returns `None` if there is no value.
    fn keys<'a>(&'a self, arn: &'a str) -> Reply<'a, Option<Keys>, E>;

    fn read<'a>(&'a self, arn: &'a str, version: &'a str) -> Reply<'a, Value, E>;

    /// Creates a secret with the KMS key, description and tags of `like`.
    fn create<'a>(&'a self, name: &'a str, like: &'a Description, value: Option<&'a Value>) -> Reply<'a, Written, E>;

    /// Attaches a resource policy, unless it is public.
    fn put_resource_policy<'a>(&'a self, arn: &'a str, policy: String) -> Reply<'a, (), E>;

    /// Stores a value if `current` is still the current version, or is empty and the secret has none. Without `force`,
    /// rotation must be off.
    fn put<'a>(&'a self, arn: &'a str, value: &'a Value, current: &'a str, force: bool) -> Reply<'a, Written, E>;

    /// Deletes a secret permanently, unless it has a value.
    fn delete_if_empty<'a>(&'a self, arn: &'a str) -> Reply<'a, (), E>;

    /// Reports that a secret was checked or written.
    fn advance(&self) {}
}

#[derive(Clone, Debug, Default)]
pub struct Description {
    pub arn: String,
    pub name: String,
    pub description: Option<String>,
    /// `None` for the default KMS key.
    pub key: Option<String>,
    pub tags: Vec<(String, String)>,
    /// The ID of the current version, if the secret has a value.
    pub version: Option<String>,
    pub has_deny_statement: bool,
    pub has_replicas: bool,
    pub is_replica: bool,
    pub is_deleted: bool,
    pub rotates: bool,
}

#[derive(Debug)]
pub struct Keys {
    pub version: String,
    /// `None` if the value may have keys that cannot be listed.
    pub outline: Option<Outline>,
}

pub enum Value {
    Text(Part),
    Binary(Zeroizing<Vec<u8>>),
}

impl Value {
    /// Returns an empty string for a binary value.
    pub fn text(&self) -> &str {
        if let Self::Text(text) = self { text } else { "" }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Value")
    }
}

#[derive(Debug)]
pub struct Written {
    pub arn: String,
    /// `None` for a new secret without a value.
    pub version: Option<String>,
}
