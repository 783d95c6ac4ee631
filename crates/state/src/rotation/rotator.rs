//! Rotators, which carry out rotations. Each has the ARN of a Lambda function, since RotateSecret takes one.
//!
//! The hosts that a built-in rotator may reach stand here, and never in a secret: a caller that may write a secret must
//! not choose the hosts that the cluster connects to.

use std::sync::Arc;

use types::{AccountId, ApiError, ErrorCode, Namespace, Timestamp, TlsMode, limits};

use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A rotator that secrets of its account and region can be rotated by.
#[derive(Clone, PartialEq, Eq)]
pub struct RegisteredRotator {
    /// The record's number.
    pub uid: u64,
    /// Account and region.
    pub namespace: Namespace,
    /// Name of the rotator, unique in the account and region.
    pub name: Arc<str>,
    /// Terms of the rotator.
    pub terms: RotatorTerms,
    /// Time when the rotator was registered.
    pub created: Timestamp,
}

/// Terms of a rotator, as given when it is registered.
#[derive(Clone, PartialEq, Eq)]
pub struct RotatorTerms {
    /// Kind of the rotator.
    pub kind: RotatorKind,
    /// Authorities for the other side's certificate, in PEM; absent for those of the system.
    pub ca: Option<Arc<str>>,
    /// Longest time of a step.
    pub timeout_ms: u64,
    /// Steps that the rotator carries out at once, at most.
    pub at_once: u32,
}

/// Kinds of rotators.
#[derive(Clone, PartialEq, Eq)]
pub enum RotatorKind {
    /// A rotator that is part of this software.
    BuiltIn {
        /// Kind of the databases that it serves.
        database: Database,
        /// Hosts, users and secrets that the rotator may use.
        reach: Reach,
        /// The least protection of its connections; absent for what follows from authorities and secrets.
        tls_mode: Option<TlsMode>,
    },
    /// A service that takes the calls of Lambda.
    Lambda {
        /// URL of the service.
        url: Arc<str>,
    },
    /// A service that speaks `conclave.rotator.v1`.
    Grpc {
        /// URL of the service.
        url: Arc<str>,
    },
}

/// The databases that have a rotator of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Database {
    /// PostgreSQL, and databases that speak its protocol.
    Postgres,
    /// MySQL and MariaDB.
    MySql,
    /// MongoDB and DocumentDB.
    MongoDb,
}

/// Hosts, users and secrets that a built-in rotator may use, as they were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Hosts that it may connect to, by name.
    pub hosts: Vec<Arc<str>>,
    /// The same by address, in CIDR notation.
    pub cidrs: Vec<Arc<str>>,
    /// Patterns of the users that it may change.
    pub users: Vec<Arc<str>>,
    /// ARNs of the secrets that it may log in with to change others.
    pub master_secrets: Vec<Arc<str>>,
}

/// A new rotator.
#[derive(Clone, PartialEq, Eq)]
pub struct CreateRotator {
    /// Account and region.
    pub namespace: Namespace,
    /// Name of the rotator.
    pub name: Arc<str>,
    /// Terms of the rotator.
    pub terms: RotatorTerms,
}

/// The end of a rotator. Secrets that name it cannot be rotated until there is another one of that name.
#[derive(Clone, PartialEq, Eq)]
pub struct DeleteRotator {
    /// Account and region.
    pub namespace: Namespace,
    /// Name of the rotator.
    pub name: Arc<str>,
}

debug_as_name!(RegisteredRotator, RotatorTerms, RotatorKind, CreateRotator, DeleteRotator);

impl RegisteredRotator {
    /// The ARN that RotationLambdaARN takes.
    pub fn arn(&self) -> String {
        let Namespace { account, region } = &self.namespace;
        format!("arn:aws:lambda:{region}:{account}:function:{}", self.name)
    }
}

impl State {
    /// The rotator of that ARN, if it is of that account and region. A version or an alias of a function is another
    /// ARN.
    pub fn rotator(&self, namespace: &Namespace, arn: &str) -> Option<&Arc<RegisteredRotator>> {
        let Namespace { account, region } = namespace;
        let name = arn.strip_prefix("arn:aws:lambda:")?.strip_prefix(region.as_str())?.strip_prefix(':')?;
        let name = name.strip_prefix(account.to_string().as_str())?.strip_prefix(":function:")?;
        self.rotations.rotators.get(&(namespace.clone(), Arc::from(name)))
    }

    /// The rotators of an account and region, by name.
    pub fn rotators<'a>(&'a self, namespace: &'a Namespace) -> impl Iterator<Item = &'a Arc<RegisteredRotator>> {
        let from = (namespace.clone(), Arc::from(""));
        let all = self.rotations.rotators.range(from..).take_while(move |((of, _), _)| of == namespace);
        all.map(|(_, rotator)| rotator)
    }

    pub(crate) fn create_rotator(&mut self, command: CreateRotator) -> Outcome {
        let CreateRotator { namespace, name, terms } = command;
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let key = (namespace.clone(), name.clone());
        if let Some(known) = self.rotations.rotators.get(&key) {
            // The same request again has been carried out.
            return if known.terms == terms { Ok(Applied::RotatorChanged) } else { Err(exists(&name).into()) };
        }
        if self.rotations.rotators.len() >= limits::ROTATORS {
            return Err(too_many().into());
        }
        let rotator = RegisteredRotator { uid: self.draw_uid(), namespace, name, terms, created: self.time };
        self.rotations.rotators.put(rotator);
        Ok(Applied::RotatorChanged)
    }

    /// Removes all rotators of an account, of which there are at most [`limits::ROTATORS`].
    pub(crate) fn purge_rotators_of(&mut self, account: AccountId) {
        let own: Vec<_> = self.rotations.rotators.keys().filter(|(of, _)| of.account == account).cloned().collect();
        own.iter().for_each(|key| _ = self.rotations.rotators.remove(key));
    }

    pub(crate) fn delete_rotator(&mut self, command: DeleteRotator) -> Outcome {
        let DeleteRotator { namespace, name } = command;
        match self.rotations.rotators.remove(&(namespace, name.clone())) {
            Some(_) => Ok(Applied::RotatorChanged),
            None => Err(no_rotator(&name).into()),
        }
    }
}

fn exists(name: &str) -> ApiError {
    ApiError::new(ErrorCode::ResourceExists, format!("There is a rotator {name} already, and it is another one."))
}

fn no_rotator(name: &str) -> ApiError {
    ApiError::new(ErrorCode::ResourceNotFound, format!("There is no rotator {name}."))
}

fn too_many() -> ApiError {
    ApiError::new(ErrorCode::LimitExceeded, format!("There can be at most {} rotators.", limits::ROTATORS))
}

impl Stored for RegisteredRotator {
    type Key = (Namespace, Arc<str>);

    fn key(&self) -> (Namespace, Arc<str>) {
        (self.namespace.clone(), self.name.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.created <= state.time, "is of the future")
    }
}
