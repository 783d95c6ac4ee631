//! Registry of rotators, which perform rotations. Each has a Lambda function ARN, because RotateSecret expects one.
//!
//! The hosts that a built-in rotator may connect to are stored here and never in a secret: permission to write a secret
//! must not let a caller choose which hosts the cluster connects to.

use std::mem::discriminant;
use std::sync::Arc;

use types::{AccountId, ApiError, ErrorCode, GeneratedFormat, Namespace, SecretArn, Timestamp, TlsMode, limits};

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::rotation::job::Rotations;
use crate::rotation::retirement;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A rotator available to the secrets of one account and region.
#[derive(Clone, PartialEq, Eq)]
pub struct RegisteredRotator {
    pub uid: u64,
    pub namespace: Namespace,
    /// Unique within the account and region.
    pub name: Arc<str>,
    pub settings: RotatorSettings,
    pub created: Timestamp,
}

/// A rotator's settings.
#[derive(Clone, PartialEq, Eq)]
pub struct RotatorSettings {
    pub kind: RotatorKind,
    /// PEM-encoded CA certificates for verifying the server, or `None` for the system trust store.
    pub ca: Option<Arc<str>>,
    /// The timeout for each step.
    pub timeout_ms: u64,
    /// The maximum number of concurrent steps.
    pub at_once: u32,
}

#[derive(Clone, PartialEq, Eq)]
pub enum RotatorKind {
    /// A database rotator built into Conclave.
    BuiltIn {
        database: Database,
        reach: RotatorAllowlist,
        /// The minimum TLS mode for connections. If `None`, it is derived from the CA setting and the secrets.
        tls_mode: Option<TlsMode>,
    },
    /// A service that implements the Lambda invocation API.
    Lambda { url: Arc<str> },
    /// A service that implements `conclave.rotator.v1`.
    Grpc { url: Arc<str> },
    /// Generates random values.
    Generator {
        format: GeneratedFormat,
        /// In characters, or `None` for the default.
        length: Option<u32>,
        /// The key to replace in a JSON object, or `None` to replace the whole value.
        key: Option<Arc<str>>,
    },
    /// A program that claims the steps. `identity` is `user/NAME` or `role/NAME`, in the rotator's account.
    Worker { identity: Arc<str> },
}

/// The databases that have a built-in rotator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Database {
    /// PostgreSQL and wire-compatible databases.
    Postgres,
    /// MySQL and MariaDB.
    MySql,
    /// MongoDB and DocumentDB.
    MongoDb,
    /// Redis and Valkey.
    Redis,
}

/// The hosts, users and secrets that a built-in rotator may use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RotatorAllowlist {
    /// Host names that it may connect to.
    pub hosts: Vec<Arc<str>>,
    /// Address ranges that it may connect to, in CIDR notation.
    pub cidrs: Vec<Arc<str>>,
    /// Patterns for the database users that it may modify.
    pub users: Vec<Arc<str>>,
    /// ARNs of the secrets whose credentials it may use to modify other users.
    pub master_secrets: Vec<Arc<str>>,
}

/// Registers a rotator.
#[derive(Clone, PartialEq, Eq)]
pub struct CreateRotator {
    pub namespace: Namespace,
    pub name: Arc<str>,
    pub settings: RotatorSettings,
}

/// Changes a rotator's settings, but not its type.
#[derive(Clone, PartialEq, Eq)]
pub struct UpdateRotator {
    pub namespace: Namespace,
    pub name: Arc<str>,
    /// The settings that the caller saw, so that an update never undoes a concurrent one.
    pub from: RotatorSettings,
    pub to: RotatorSettings,
}

/// Deletes a rotator. Secrets that refer to it cannot rotate until another is registered under the same name.
#[derive(Clone, PartialEq, Eq)]
pub struct DeleteRotator {
    pub namespace: Namespace,
    pub name: Arc<str>,
}

debug_as_name!(RegisteredRotator, RotatorSettings, RotatorKind, CreateRotator, UpdateRotator, DeleteRotator);

impl CreateRotator {
    pub(crate) const fn level(&self) -> Level {
        self.settings.kind.level()
    }
}

impl UpdateRotator {
    pub(crate) fn level(&self) -> Level {
        Level(6).max(self.from.kind.level()).max(self.to.kind.level())
    }
}

impl RotatorKind {
    /// Returns whether the cluster itself reads and writes the secret for this rotator.
    pub const fn is_built_in(&self) -> bool {
        matches!(self, Self::BuiltIn { .. } | Self::Generator { .. })
    }

    /// Returns whether every rotation leaves the previous credential valid until it is retired.
    pub const fn always_retires(&self) -> bool {
        matches!(self, Self::BuiltIn { database: Database::Redis, .. } | Self::Generator { .. } | Self::Worker { .. })
    }

    const fn level(&self) -> Level {
        if self.always_retires() { retirement::SINCE } else { Level::FIRST }
    }

    fn has_type_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::BuiltIn { database, .. }, Self::BuiltIn { database: other, .. }) => database == other,
            _ => discriminant(self) == discriminant(other),
        }
    }
}

impl RegisteredRotator {
    /// Returns the ARN to pass as RotationLambdaARN.
    pub fn arn(&self) -> String {
        let Namespace { account, region } = &self.namespace;
        format!("arn:aws:lambda:{region}:{account}:function:{}", self.name)
    }

    /// Returns the ARNs of the secrets that the rotator may read in addition to the one being rotated.
    pub fn master_secrets(&self) -> &[Arc<str>] {
        match &self.settings.kind {
            RotatorKind::BuiltIn { reach, .. } => &reach.master_secrets,
            _ => &[],
        }
    }
}

impl Rotations {
    pub(crate) fn index_master_secrets(&mut self) {
        self.by_master.clear();
        let rotators = self.rotators.clone();
        for rotator in rotators.values() {
            self.index_rotator(rotator);
        }
    }

    fn index_rotator(&mut self, rotator: &RegisteredRotator) {
        let key = rotator.key();
        for arn in rotator.master_secrets() {
            let keys = self.by_master.entry(arn.clone()).or_default();
            if let Err(position) = keys.binary_search(&key) {
                keys.insert(position, key.clone());
            }
        }
    }

    fn remove_rotator(&mut self, key: &(Namespace, Arc<str>)) -> Option<Arc<RegisteredRotator>> {
        let rotator = self.rotators.remove(key)?;
        for arn in rotator.master_secrets() {
            let Some(keys) = self.by_master.get_mut(arn) else { continue };
            keys.retain(|known| known != key);
            if keys.is_empty() {
                self.by_master.remove(arn);
            }
        }
        Some(rotator)
    }
}

impl State {
    /// Returns the rotator with this ARN, if it is in `namespace`. An ARN qualified with a function version or alias
    /// does not match.
    pub fn rotator(&self, namespace: &Namespace, arn: &str) -> Option<&Arc<RegisteredRotator>> {
        let Namespace { account, region } = namespace;
        let name = arn.strip_prefix("arn:aws:lambda:")?.strip_prefix(region.as_str())?.strip_prefix(':')?;
        let name = name.strip_prefix(account.to_string().as_str())?.strip_prefix(":function:")?;
        self.rotations.rotators.get(&(namespace.clone(), Arc::from(name)))
    }

    /// Returns the rotators in `namespace`, sorted by name.
    pub fn rotators<'a>(&'a self, namespace: &'a Namespace) -> impl Iterator<Item = &'a Arc<RegisteredRotator>> {
        let from = (namespace.clone(), Arc::from(""));
        let all = self.rotations.rotators.range(from..).take_while(move |((of, _), _)| of == namespace);
        all.map(|(_, rotator)| rotator)
    }

    /// Returns the rotators, in any account and region, that were granted this master secret.
    pub fn rotators_with_master(&self, arn: &SecretArn) -> impl Iterator<Item = &RegisteredRotator> {
        let keys = self.rotations.by_master.get(arn.as_str()).into_iter().flatten();
        keys.filter_map(|key| self.rotations.rotators.get(key)).map(Arc::as_ref)
    }

    pub(crate) fn create_rotator(&mut self, command: CreateRotator) -> Outcome {
        let CreateRotator { namespace, name, settings } = command;
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let key = (namespace.clone(), name.clone());
        if let Some(known) = self.rotations.rotators.get(&key) {
            // A retry of the same request succeeds.
            return if known.settings == settings {
                Ok(Applied::RotatorChanged)
            } else {
                Err(self.errors().rotator_exists(&name).into())
            };
        }
        if self.rotations.rotators.len() >= limits::ROTATORS {
            return Err(self.errors().too_many_rotators().into());
        }
        let rotator = RegisteredRotator { uid: self.allocate_uid(), namespace, name, settings, created: self.time };
        self.rotations.index_rotator(&rotator);
        self.rotations.rotators.put(rotator);
        Ok(Applied::RotatorChanged)
    }

    pub(crate) fn update_rotator(&mut self, command: UpdateRotator) -> Outcome {
        let UpdateRotator { namespace, name, from, to } = command;
        let key = (namespace.clone(), name.clone());
        let known = self.rotations.rotators.get(&key).ok_or_else(|| self.errors().rotator_not_found(&name))?;
        if known.settings == to {
            return Ok(Applied::RotatorChanged);
        }
        if known.settings != from {
            let message = format!("The rotator {name} has changed in the meantime. Check its settings, and try again.");
            return Err(ApiError::new(ErrorCode::InvalidRequest, message).into());
        }
        // A password reset after a restore relies on the rotator having had its type since it was created.
        if !from.kind.has_type_of(&to.kind) {
            let message = format!("The type of the rotator {name} cannot be changed. Create another rotator.");
            return Err(ApiError::new(ErrorCode::InvalidRequest, message).into());
        }
        let created = known.created;
        self.rotations.remove_rotator(&key);
        // Nodes cache rotators by UID.
        let rotator = RegisteredRotator { uid: self.allocate_uid(), namespace, name, settings: to, created };
        self.rotations.index_rotator(&rotator);
        self.rotations.rotators.put(rotator);
        Ok(Applied::RotatorChanged)
    }

    /// Removes all of an account's rotators. There are at most [`limits::ROTATORS`].
    pub(crate) fn purge_rotators_of(&mut self, account: AccountId) {
        let own: Vec<_> = self.rotations.rotators.keys().filter(|(of, _)| of.account == account).cloned().collect();
        for key in own.iter() {
            self.rotations.remove_rotator(key);
        }
    }

    pub(crate) fn delete_rotator(&mut self, command: DeleteRotator) -> Outcome {
        let DeleteRotator { namespace, name } = command;
        match self.rotations.remove_rotator(&(namespace, name.clone())) {
            Some(_) => Ok(Applied::RotatorChanged),
            None => Err(self.errors().rotator_not_found(&name).into()),
        }
    }
}

impl Stored for RegisteredRotator {
    type Key = (Namespace, Arc<str>);

    fn key(&self) -> (Namespace, Arc<str>) {
        (self.namespace.clone(), self.name.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        self.settings.kind.level()
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.created <= state.time, "has a timestamp in the future")
    }
}
