//! The state as a set of small records, for checkpoints and snapshots.
//!
//! A record is the unit that is written when something changed; `storage` gives it bytes and seals it.

use std::iter;
use std::sync::Arc;

use types::Timestamp;

use crate::cloudwatch::{Alarm, AlarmEvent, Meter, MetricFilter, Notice, Points, Series, Stretch, Topic, Trial, Usage};
use crate::cluster::audit_anchors::TrailAnchors;
use crate::cluster::backup_schedule::{BackupProgress, BackupSchedule};
use crate::cluster::boots::NodeBoot;
use crate::cluster::certificate_authority::Authority;
use crate::cluster::certificates::{ClientAuthorities, NodeCertificates};
use crate::cluster::keyring::Keyring;
use crate::cluster::level::{Level, Upgrade};
use crate::cluster::quotas::Quotas;
use crate::iam::account::Account;
use crate::iam::sign_in::{EndedSession, LoginProfile};
use crate::iam::{AccessKey, Binding, Cluster, Group, LastUse, ManagedPolicy, MfaDevice, OidcProvider, Role, User};
use crate::invariants::BrokenInvariant;
use crate::kms::{Alias, DestroyedKey, EncryptionKey, Grant, RewrapJob};
use crate::proposal_results::ProposalResult;
use crate::restore::epoch::Founding;
use crate::rotation::job::RotationJob;
use crate::rotation::rotator::RegisteredRotator;
use crate::secrets::change_history::{GoneSecret, History};
use crate::secrets::provenance::PastRotations;
use crate::secrets::replication::Replica;
use crate::secrets::resource_policy::ResourcePolicy;
use crate::secrets::secret::{Secret, SecretUid, Version, VersionEntry};
use crate::secrets::versions::Versions;
use crate::state::State;
use crate::store::diff::Change;
use crate::store::table::{Each, Listed, Rows, Stored};

/// Writes [`RecordKind`], [`Record`], and what goes through the tables of all kinds.
macro_rules! records {
    (
        apart { $($(#[$apart_doc:meta])* $apart:ident($content:ty) = $apart_number:literal;)+ }
        tables { $($(#[$doc:meta])* $kind:ident($row:ty) = $number:literal in $($place:ident).+;)+ }
    ) => {
        /// The kind of a record. The numbers stand on disk and are never used again.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum RecordKind {
            $($(#[$apart_doc])* $apart = $apart_number,)+
            $($(#[$doc])* $kind = $number,)+
        }

        impl RecordKind {
            /// The kind of that number on disk.
            pub const fn of_number(number: u8) -> Option<Self> {
                match number {
                    $($apart_number => Some(Self::$apart),)+
                    $($number => Some(Self::$kind),)+
                    _ => None,
                }
            }
        }

        /// A record's content.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Record {
            $($(#[$apart_doc])* $apart($content),)+
            $($(#[$doc])* $kind(Arc<$row>),)+
        }

        $(impl Listed for $row {
            const KIND: RecordKind = RecordKind::$kind;

            fn record(this: &Arc<Self>) -> Record {
                Record::$kind(this.clone())
            }
        })+

        impl Record {
            /// The key of a record of a table.
            fn row_key(&self) -> Option<RecordKey> {
                match self {
                    $(Self::$kind(row) => Some(RecordKey::numbered(RecordKind::$kind, row.number())),)+
                    $(Self::$apart(_))|+ => None,
                }
            }
        }

        impl State {
            fn rows(&self, kind: RecordKind) -> Each<'static, (RecordKey, Record)> {
                match kind {
                    $(RecordKind::$kind => self.$($place).+.records(),)+
                    $(RecordKind::$apart)|+ => Box::new(iter::empty()),
                }
            }

            /// The changes of a table since an earlier state.
            pub(crate) fn row_changes<'a>(&'a self, earlier: &'a Self, kind: RecordKind) -> Each<'a, Change> {
                match kind {
                    $(RecordKind::$kind => self.$($place).+.changes_since(&earlier.$($place).+),)+
                    $(RecordKind::$apart)|+ => Box::new(iter::empty()),
                }
            }

            /// The records that need a higher level. They keep the level from falling.
            ///
            /// Those that stand apart have no member yet that came with a later level.
            pub fn records_above(&self, level: Level) -> Vec<RecordKey> {
                let mut above = Vec::new();
                $(above.extend(self.$($place).+.above(level));)+
                above
            }

            /// Puts a record into its table; false if its key is taken there.
            pub(crate) fn load(&mut self, record: Record) -> bool {
                match record {
                    $(Record::$kind(row) => self.$($place).+.load(row),)+
                    $(Record::$apart(_))|+ => false,
                }
            }

            /// Checks the records of all tables.
            pub(crate) fn check_rows(&self) -> Result<(), BrokenInvariant> {
                $(self.$($place).+.check(self)?;)+
                Ok(())
            }
        }
    };
}

// Kind, type, number on disk and place in the state. The state holds what stands apart in another form than the
// records, which are made here, in `change.rs` and in `builder.rs`.
records! {
    apart {
        /// Log time, the next number and the floor of the memory of proposals; exactly one.
        Counters(Counters) = 1;
        /// A secret without the contents of its versions.
        Secret(SecretRecord) = 6;
        /// A version of the secret whose number is the key's id.
        Version(Arc<Version>) = 7;
    }
    tables {
        /// Facts that `Bootstrap` wrote; one after it.
        Cluster(Cluster) = 2 in cluster;
        /// An access key.
        AccessKey(AccessKey) = 3 in identities.access_keys;
        /// A name in client certificates.
        Binding(Binding) = 4 in identities.bindings;
        /// An encryption key.
        EncryptionKey(EncryptionKey) = 5 in keys.by_id;
        /// A remembered result of a proposal.
        Proposal(ProposalResult) = 8 in proposals.by_index;
        /// A node's data directory.
        NodeBoot(NodeBoot) = 9 in boots;
        /// The policy of a secret, or its end.
        ResourcePolicy(ResourcePolicy) = 10 in policies;
        /// A replica of a secret.
        Replica(Replica) = 11 in replicas.by_uid;
        /// A name of a key.
        Alias(Alias) = 12 in keys.aliases.by_uid;
        /// A grant of a key.
        Grant(Grant) = 13 in keys.grants.by_uid;
        /// A key that is gone.
        DestroyedKey(DestroyedKey) = 14 in keys.destroyed.by_uid;
        /// The progress of a rewrap.
        Rewrap(RewrapJob) = 15 in keys.rewraps;
        /// The keyring that came through the log; one at most.
        Keyring(Keyring) = 16 in keyring;
        /// A user.
        User(User) = 17 in identities.users;
        /// A group.
        Group(Group) = 18 in identities.groups;
        /// A role.
        Role(Role) = 19 in identities.roles;
        /// A managed policy.
        ManagedPolicy(ManagedPolicy) = 20 in identities.policies;
        /// The last use of an access key.
        LastUse(LastUse) = 21 in identities.last_uses;
        /// The quotas that were set; one at most.
        Quotas(Quotas) = 22 in quotas;
        /// An MFA device.
        MfaDevice(MfaDevice) = 23 in identities.mfa_devices;
        /// An identity provider.
        OidcProvider(OidcProvider) = 24 in identities.oidc_providers;
        /// An account of a tenant.
        Account(Account) = 30 in accounts;
        /// A rotator.
        Rotator(RegisteredRotator) = 35 in rotations.rotators;
        /// A rotation of a secret, under way or ended.
        RotationJob(RotationJob) = 36 in rotations.jobs;
        /// Anchors of a node's audit trail.
        TrailAnchors(TrailAnchors) = 40 in trails;
        /// The history of changes that watches resume in; one at most.
        History(History) = 45 in changes.history;
        /// A secret that is gone, for watches.
        GoneSecret(GoneSecret) = 46 in changes.gone;
        /// The level of the cluster; one at most, and none at the first level.
        Upgrade(Upgrade) = 50 in upgrade;
        /// An authority of the cluster.
        Authority(Authority) = 70 in authorities;
        /// Certificates of a member.
        NodeCertificates(NodeCertificates) = 71 in certificates;
        /// Authorities of clients that were added or removed; one at most.
        ClientAuthorities(ClientAuthorities) = 72 in client_authorities;
        /// The last founding from a saved state; one at most.
        Founding(Founding) = 60 in founding;
        /// The schedule of backups; one at most.
        BackupSchedule(BackupSchedule) = 80 in backup_schedule;
        /// The progress of that; one at most.
        BackupProgress(BackupProgress) = 81 in backup_progress;
        /// An alarm.
        Alarm(Alarm) = 90 in monitoring.alarms;
        /// An entry in the history of alarms.
        AlarmEvent(AlarmEvent) = 91 in monitoring.events;
        /// A topic.
        Topic(Topic) = 92 in monitoring.topics;
        /// A message that waits for receivers.
        Notice(Notice) = 93 in monitoring.notices;
        /// A metric filter.
        MetricFilter(MetricFilter) = 94 in monitoring.filters;
        /// A metric with one unit.
        Series(Series) = 95 in monitoring.series;
        /// Points of a series.
        Points(Points) = 96 in monitoring.points;
        /// The last record of a node's audit trail that is counted.
        Meter(Meter) = 97 in monitoring.meters;
        /// Sums of usage.
        Usage(Usage) = 98 in monitoring.usage;
        /// The start of the time that a secret is charged for.
        Stretch(Stretch) = 99 in monitoring.stretches;
        /// The start of an account's trial.
        Trial(Trial) = 100 in monitoring.trials;
        /// The password of a user.
        LoginProfile(LoginProfile) = 110 in sign_ins.profiles;
        /// A session of the console that has ended early.
        EndedSession(EndedSession) = 111 in sign_ins.ended;
        /// Earlier rotations of a secret.
        PastRotations(PastRotations) = 112 in past_rotations;
    }
}

impl RecordKind {
    /// All kinds in the order of their numbers.
    pub(crate) fn all() -> impl Iterator<Item = Self> + Send {
        (0..=u8::MAX).filter_map(Self::of_number)
    }

    /// Returns whether a record of the kind has a number that was drawn for it. The others have the number of the thing
    /// that they belong to.
    pub(crate) const fn draws_numbers(self) -> bool {
        !matches!(
            self,
            Self::Counters
                | Self::Cluster
                | Self::Secret
                | Self::Version
                | Self::Proposal
                | Self::NodeBoot
                | Self::ResourcePolicy
                | Self::Replica
                | Self::Rewrap
                | Self::Keyring
                | Self::LastUse
                | Self::Quotas
                | Self::RotationJob
                | Self::TrailAnchors
                | Self::History
                | Self::GoneSecret
                | Self::Upgrade
                | Self::Authority
                | Self::NodeCertificates
                | Self::ClientAuthorities
                | Self::Founding
                | Self::BackupSchedule
                | Self::BackupProgress
                | Self::Meter
                | Self::Stretch
                | Self::Trial
                | Self::PastRotations
        )
    }
}

/// The name of a record: numbers only, so that it may stand in the clear on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordKey {
    /// The kind of the record.
    pub kind: RecordKind,
    /// The record's number: a secret's uid, also for its policy and its rotation, a key's for its rewrap, an access
    /// key's for its last use, a proposal's log index, a node's id, an authority's role, 0 for the single ones.
    pub id: u64,
    /// The part of a version; 0 for all others.
    pub part: u64,
}

/// Counters of the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counters {
    /// The highest stamp that was applied.
    pub time: Timestamp,
    /// The number of the next record.
    pub next_uid: u64,
    /// See [`crate::Proposals`].
    pub forgotten_through: u64,
}

/// A secret without the contents of its versions, which have records of their own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretRecord {
    /// The secret; its `versions` are empty here.
    pub secret: Arc<Secret>,
    /// Versions of the secret, in the order of creation.
    pub versions: Vec<VersionPart>,
}

/// Facts about a version in its secret's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionPart {
    /// The part of the version's record.
    pub part: u64,
    /// The UTC day of the last GetSecretValue of this version.
    pub last_accessed: Option<Timestamp>,
}

impl State {
    /// All records in the order of their keys. The iterator keeps the state that it began with.
    pub fn records(&self) -> impl Iterator<Item = (RecordKey, Record)> + Send + use<> {
        let state = self.clone();
        RecordKind::all().flat_map(move |kind| state.records_of(kind))
    }

    /// The records of a kind in the order of their keys.
    pub(crate) fn records_of(&self, kind: RecordKind) -> Each<'static, (RecordKey, Record)> {
        let secrets = || self.secrets.clone().into_iter();
        match kind {
            RecordKind::Counters => Box::new(iter::once(self.counters())),
            RecordKind::Secret => Box::new(secrets().map(|(_, secret)| Record::secret(&secret))),
            RecordKind::Version => Box::new(secrets().flat_map(|(uid, secret)| {
                let record = move |at: usize| secret.versions.get(at).map(|entry| Record::version(uid, &entry.version));
                (0..).map_while(record)
            })),
            _ => self.rows(kind),
        }
    }

    /// The record of the counters.
    pub(crate) const fn counters(&self) -> (RecordKey, Record) {
        let counters =
            Counters { time: self.time, next_uid: self.next_uid, forgotten_through: self.proposals.forgotten_through };
        (RecordKey::single(RecordKind::Counters), Record::Counters(counters))
    }
}

impl RecordKey {
    /// The key of a kind that has one record only.
    pub(crate) const fn single(kind: RecordKind) -> Self {
        Self::numbered(kind, 0)
    }

    pub(crate) const fn numbered(kind: RecordKind, id: u64) -> Self {
        Self { kind, id, part: 0 }
    }

    pub(crate) const fn of_version(uid: SecretUid, part: u64) -> Self {
        Self { kind: RecordKind::Version, id: uid.0, part }
    }
}

impl Record {
    /// Returns whether the record belongs under `key`. A version does not know its secret.
    pub fn is_of(&self, key: RecordKey) -> bool {
        let own = match self {
            Self::Counters(_) => Some(RecordKey::single(RecordKind::Counters)),
            Self::Secret(record) => Some(RecordKey::numbered(RecordKind::Secret, record.secret.uid.0)),
            Self::Version(version) => Some(RecordKey::of_version(SecretUid(key.id), version.part)),
            _ => self.row_key(),
        };
        own == Some(key)
    }

    pub(crate) fn secret(secret: &Secret) -> (RecordKey, Self) {
        let part = |entry: &VersionEntry| VersionPart { part: entry.version.part, last_accessed: entry.last_accessed };
        let record = SecretRecord {
            versions: secret.versions.iter().map(part).collect(),
            secret: Arc::new(Secret { versions: Versions::default(), ..secret.clone() }),
        };
        (RecordKey::numbered(RecordKind::Secret, secret.uid.0), Self::Secret(record))
    }

    pub(crate) fn version(uid: SecretUid, version: &Arc<Version>) -> (RecordKey, Self) {
        (RecordKey::of_version(uid, version.part), Self::Version(version.clone()))
    }
}
