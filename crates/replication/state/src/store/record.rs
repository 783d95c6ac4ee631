//! Record representation of the state, used for checkpoints and snapshots.
//!
//! A state record is the unit that is written when the state changes. `storage` encodes and encrypts it.

use std::fmt;
use std::iter;
use std::sync::Arc;

use types::Timestamp;

use crate::cloudwatch::{
    Alarm, AlarmEvent, BillingInterval, Meter, MetricFilter, Notice, Points, Series, Topic, Trial, Usage,
};
use crate::cluster::audit_anchors::TrailAnchors;
use crate::cluster::backup_schedule::{BackupProgress, BackupSchedule};
use crate::cluster::boots::NodeBoot;
use crate::cluster::certificate_authority::Authority;
use crate::cluster::certificates::{ClientAuthorities, NodeCertificates};
use crate::cluster::joins::Join;
use crate::cluster::keyring::Keyring;
use crate::cluster::level::{Level, Upgrade};
use crate::cluster::quotas::Quotas;
use crate::cluster::settings::Settings;
use crate::iam::account::Account;
use crate::iam::deleted::DeletedIdentity;
use crate::iam::sign_in::{EndedSession, LoginProfile};
use crate::iam::sso::{DeviceApproval, RevokedSubject};
use crate::iam::{AccessKey, Binding, Cluster, Group, LastUse, ManagedPolicy, MfaDevice, OidcProvider, Role, User};
use crate::invariants::BrokenInvariant;
use crate::kms::{Alias, DestroyedKey, EncryptionKey, Grant, RewrapJob};
use crate::proposal_results::ProposalResult;
use crate::restore::epoch::LastRestore;
use crate::rotation::job::RotationJob;
use crate::rotation::retirement::Retirement;
use crate::rotation::rotator::RegisteredRotator;
use crate::secrets::change_history::{GoneSecret, History};
use crate::secrets::provenance::PastRotations;
use crate::secrets::replication::Replica;
use crate::secrets::resource_policy::ResourcePolicy;
use crate::secrets::secret::{Secret, SecretUid, Version, VersionEntry};
use crate::secrets::versions::Versions;
use crate::state::State;
use crate::store::diff::Change;
use crate::store::table::{BoxedIter, HasRecordKind, Rows, Stored};

/// Where the `id` of a record's key comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordId {
    /// The record has a number of its own.
    Allocated,
    /// It uses the number of the object that it belongs to, or is a singleton.
    Derived,
}

/// The backup from which a point-in-time restore takes a record. `RestoreMerge` adjusts some kinds further.
pub(crate) enum RestoredFrom {
    Chosen,
    Newest,
    /// The record has meaning only within its epoch.
    Neither,
}

/// Generates [`RecordKind`], [`Record`] and the methods that dispatch over all tables.
macro_rules! records {
    (
        apart { $($(#[$apart_doc:meta])* $apart:ident($content:ty) = $apart_number:literal, $apart_id:ident, $apart_source:ident;)+ }
        tables { $($(#[$doc:meta])* $kind:ident($row:ty) = $number:literal in $($place:ident).+, $id:ident, $source:ident;)+ }
    ) => {
        /// The kind of a state record. The numbers are stored on disk and must never be reused.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum RecordKind {
            $($(#[$apart_doc])* $apart = $apart_number,)+
            $($(#[$doc])* $kind = $number,)+
        }

        impl RecordKind {
            /// Returns the kind with this on-disk number.
            pub const fn of_number(number: u8) -> Option<Self> {
                match number {
                    $($apart_number => Some(Self::$apart),)+
                    $($number => Some(Self::$kind),)+
                    _ => None,
                }
            }

            pub(crate) const fn id(self) -> RecordId {
                match self {
                    $(Self::$apart => RecordId::$apart_id,)+
                    $(Self::$kind => RecordId::$id,)+
                }
            }

            pub(crate) const fn restored_from(self) -> RestoredFrom {
                match self {
                    $(Self::$apart => RestoredFrom::$apart_source,)+
                    $(Self::$kind => RestoredFrom::$source,)+
                }
            }
        }

        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Record {
            $($(#[$apart_doc])* $apart($content),)+
            $($(#[$doc])* $kind(Arc<$row>),)+
        }

        $(impl HasRecordKind for $row {
            const KIND: RecordKind = RecordKind::$kind;

            fn record(this: &Arc<Self>) -> Record {
                Record::$kind(this.clone())
            }
        })+

        impl Record {
            /// Returns the record's key, or `None` if the record is not stored in a table.
            fn row_key(&self) -> Option<RecordKey> {
                match self {
                    $(Self::$kind(row) => Some(RecordKey::numbered(RecordKind::$kind, row.number())),)+
                    $(Self::$apart(_))|+ => None,
                }
            }
        }

        impl State {
            fn rows(&self, kind: RecordKind) -> BoxedIter<'static, (RecordKey, Record)> {
                match kind {
                    $(RecordKind::$kind => self.$($place).+.records(),)+
                    $(RecordKind::$apart)|+ => Box::new(iter::empty()),
                }
            }

            /// Returns the changes to one table since `earlier`.
            pub(crate) fn row_changes<'a>(&'a self, earlier: &'a Self, kind: RecordKind) -> BoxedIter<'a, Change> {
                match kind {
                    $(RecordKind::$kind => self.$($place).+.changes_since(&earlier.$($place).+),)+
                    $(RecordKind::$apart)|+ => Box::new(iter::empty()),
                }
            }

            /// Returns the keys of the records that require a level above `level`. They block a downgrade.
            pub fn records_above(&self, level: Level) -> Vec<RecordKey> {
                let secrets = self.secrets.values().filter(|secret| secret.level() > level);
                let mut above: Vec<_> = secrets.map(|secret| RecordKey::numbered(RecordKind::Secret, secret.uid.0)).collect();
                $(above.extend(self.$($place).+.above(level));)+
                above
            }

            /// Inserts a record into its table. Returns `false` if the key is already in use.
            pub(crate) fn load(&mut self, record: Record) -> bool {
                match record {
                    $(Record::$kind(row) => self.$($place).+.load(row),)+
                    $(Record::$apart(_))|+ => false,
                }
            }

            /// Checks the invariants of every table.
            pub(crate) fn check_rows(&self) -> Result<(), BrokenInvariant> {
                $(self.$($place).+.check(self)?;)+
                Ok(())
            }
        }
    };
}

// Each line gives the kind, the type, the on-disk number, for tables the field of `State`, a `RecordId` and a
// `RestoredFrom`. The `apart` kinds have a different in-memory representation, so the code that lists, diffs and loads
// records converts them by hand.
records! {
    apart {
        /// Log time, the next record number and the eviction threshold for proposal results. Exactly one exists.
        Counters(Counters) = 1, Derived, Newest;
        /// A secret without the contents of its versions.
        Secret(SecretRecord) = 6, Derived, Chosen;
        /// A secret version. The key's `id` is the secret's UID.
        Version(Arc<Version>) = 7, Derived, Chosen;
    }
    tables {
        /// The data written by `Bootstrap`. Exactly one exists after bootstrap.
        Cluster(Cluster) = 2 in cluster, Derived, Newest;
        AccessKey(AccessKey) = 3 in identities.access_keys, Allocated, Newest;
        /// A binding of a client certificate name to a principal.
        Binding(Binding) = 4 in identities.bindings, Allocated, Newest;
        EncryptionKey(EncryptionKey) = 5 in keys.by_id, Allocated, Newest;
        /// The retained result of a proposal.
        Proposal(ProposalResult) = 8 in proposals.by_index, Derived, Neither;
        /// The identity and boot history of a node's data directory.
        NodeBoot(NodeBoot) = 9 in boots, Derived, Neither;
        /// A secret's resource policy, or its tombstone.
        ResourcePolicy(ResourcePolicy) = 10 in policies, Derived, Newest;
        Replica(Replica) = 11 in replicas.by_uid, Derived, Chosen;
        Alias(Alias) = 12 in keys.aliases.by_uid, Allocated, Newest;
        Grant(Grant) = 13 in keys.grants.by_uid, Allocated, Newest;
        /// The tombstone of a destroyed key.
        DestroyedKey(DestroyedKey) = 14 in keys.destroyed.by_uid, Allocated, Newest;
        /// The progress of a rewrap job.
        Rewrap(RewrapJob) = 15 in keys.rewraps, Derived, Newest;
        /// The keyring replicated through the log. At most one exists.
        Keyring(Keyring) = 16 in keyring, Derived, Newest;
        User(User) = 17 in identities.users, Allocated, Newest;
        Group(Group) = 18 in identities.groups, Allocated, Newest;
        Role(Role) = 19 in identities.roles, Allocated, Newest;
        ManagedPolicy(ManagedPolicy) = 20 in identities.policies, Allocated, Newest;
        LastUse(LastUse) = 21 in identities.last_uses, Derived, Newest;
        /// Quota overrides. At most one exists.
        Quotas(Quotas) = 22 in quotas, Derived, Newest;
        MfaDevice(MfaDevice) = 23 in identities.mfa_devices, Allocated, Newest;
        OidcProvider(OidcProvider) = 24 in identities.oidc_providers, Allocated, Newest;
        /// A tenant account.
        Account(Account) = 30 in accounts, Allocated, Newest;
        Rotator(RegisteredRotator) = 35 in rotations.rotators, Allocated, Newest;
        /// A secret's current or most recent rotation.
        RotationJob(RotationJob) = 36 in rotations.jobs, Derived, Chosen;
        /// The credential that a secret's last rotation left valid.
        Retirement(Retirement) = 37 in rotations.retirements, Derived, Chosen;
        TrailAnchors(TrailAnchors) = 40 in trails, Derived, Newest;
        /// The change history that watches resume from. At most one exists.
        History(History) = 45 in changes.history, Derived, Neither;
        /// The tombstone of a deleted secret, retained for watches.
        GoneSecret(GoneSecret) = 46 in changes.gone, Derived, Neither;
        /// The cluster level. At most one exists, and none at level 1.
        Upgrade(Upgrade) = 50 in upgrade, Derived, Newest;
        /// One of the cluster's certificate authorities.
        Authority(Authority) = 70 in authorities, Derived, Newest;
        NodeCertificates(NodeCertificates) = 71 in certificates, Derived, Newest;
        /// Client CAs that were added or removed. At most one exists.
        ClientAuthorities(ClientAuthorities) = 72 in client_authorities, Derived, Newest;
        /// A join token and the progress of its node.
        Join(Join) = 75 in joins, Derived, Neither;
        /// The most recent bootstrap from a backup. At most one exists.
        LastRestore(LastRestore) = 60 in last_restore, Derived, Newest;
        /// The backup schedule. At most one exists.
        BackupSchedule(BackupSchedule) = 80 in backup_schedule, Derived, Newest;
        /// The progress of scheduled backups. At most one exists.
        BackupProgress(BackupProgress) = 81 in backup_progress, Derived, Newest;
        /// The cluster settings. At most one exists.
        Settings(Settings) = 130 in settings, Derived, Newest;
        Alarm(Alarm) = 90 in monitoring.alarms, Allocated, Newest;
        /// An alarm history entry.
        AlarmEvent(AlarmEvent) = 91 in monitoring.events, Allocated, Newest;
        Topic(Topic) = 92 in monitoring.topics, Allocated, Newest;
        /// A notification awaiting delivery to subscribers.
        Notice(Notice) = 93 in monitoring.notices, Allocated, Newest;
        MetricFilter(MetricFilter) = 94 in monitoring.filters, Allocated, Newest;
        /// The time series of one metric and unit.
        Series(Series) = 95 in monitoring.series, Allocated, Newest;
        /// Data points of a series.
        Points(Points) = 96 in monitoring.points, Allocated, Newest;
        /// The position up to which a node's audit trail has been metered.
        Meter(Meter) = 97 in monitoring.meters, Derived, Newest;
        /// Usage totals.
        Usage(Usage) = 98 in monitoring.usage, Allocated, Newest;
        /// The start of a secret's open billing interval.
        BillingInterval(BillingInterval) = 99 in monitoring.billing_intervals, Derived, Newest;
        /// The start of an account's trial.
        Trial(Trial) = 100 in monitoring.trials, Derived, Newest;
        /// A user's console password.
        LoginProfile(LoginProfile) = 110 in sign_ins.profiles, Allocated, Newest;
        /// A console session that was revoked before it expired.
        EndedSession(EndedSession) = 111 in sign_ins.ended, Allocated, Newest;
        /// A secret's rotation history.
        PastRotations(PastRotations) = 112 in past_rotations, Derived, Chosen;
        /// An identity provider's subject whose sessions were revoked.
        RevokedSubject(RevokedSubject) = 140 in sign_ins.subjects, Allocated, Newest;
        /// An approved command-line sign-in.
        DeviceApproval(DeviceApproval) = 141 in sign_ins.devices, Allocated, Neither;
        /// A deleted user, role, identity provider or certificate binding.
        DeletedIdentity(DeletedIdentity) = 142 in sign_ins.deleted, Allocated, Newest;
    }
}

impl RecordKind {
    /// Returns all kinds in numeric order.
    pub(crate) fn all() -> impl Iterator<Item = Self> + Send {
        (0..=u8::MAX).filter_map(Self::of_number)
    }
}

/// Identifies a state record. It contains only numbers, so it can be stored on disk in plaintext.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordKey {
    pub kind: RecordKind,
    /// The record number. This is the secret's UID for a secret, its policy and its rotation; the key's number for a
    /// rewrap job; the access key's number for its last use; the log index for a proposal; the node ID for per-node
    /// records; the role for a CA; and 0 for singletons.
    pub id: u64,
    /// The part number for a secret version, and 0 otherwise.
    pub part: u64,
}

/// Writes the kind in lower case, followed by the record's number unless it is a singleton: `rotation job 7`.
impl fmt::Display for RecordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, letter) in format!("{:?}", self.kind).char_indices() {
            if letter.is_ascii_uppercase() && position > 0 {
                f.write_str(" ")?;
            }
            write!(f, "{}", letter.to_ascii_lowercase())?;
        }
        if self.id == 0 { Ok(()) } else { write!(f, " {}", self.id) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counters {
    /// The highest timestamp applied so far.
    pub time: Timestamp,
    /// The next record number to allocate.
    pub next_uid: u64,
    /// See [`crate::Proposals`].
    pub forgotten_through: u64,
}

/// A secret without the contents of its versions, which are separate records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretRecord {
    /// The secret, with `versions` left empty.
    pub secret: Arc<Secret>,
    /// The secret's versions, in creation order.
    pub versions: Vec<VersionPart>,
}

/// Per-version metadata stored in the secret's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionPart {
    /// The part number of the version's record.
    pub part: u64,
    /// The UTC day of the last GetSecretValue call for this version.
    pub last_accessed: Option<Timestamp>,
}

impl State {
    /// Returns all records in key order. The iterator owns a snapshot of the state.
    pub fn records(&self) -> impl Iterator<Item = (RecordKey, Record)> + Send + use<> {
        let state = self.clone();
        RecordKind::all().flat_map(move |kind| state.records_of(kind))
    }

    /// Returns the records of one kind in key order.
    pub(crate) fn records_of(&self, kind: RecordKind) -> BoxedIter<'static, (RecordKey, Record)> {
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

    pub(crate) const fn counters(&self) -> (RecordKey, Record) {
        let counters =
            Counters { time: self.time, next_uid: self.next_uid, forgotten_through: self.proposals.forgotten_through };
        (RecordKey::singleton(RecordKind::Counters), Record::Counters(counters))
    }
}

impl RecordKey {
    /// Returns the key of a singleton record.
    pub(crate) const fn singleton(kind: RecordKind) -> Self {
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
    /// Returns whether the record belongs under `key`. A version does not identify its secret, so only its part number
    /// is checked.
    pub fn matches_key(&self, key: RecordKey) -> bool {
        let own = match self {
            Self::Counters(_) => Some(RecordKey::singleton(RecordKind::Counters)),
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
