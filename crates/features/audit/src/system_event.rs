//! The events that the cluster records by itself, rather than for a request.

macro_rules! system_events {
    ($($(#[$doc:meta])+ $event:ident,)+) => {
        /// An event that the cluster records by itself. The names are stable.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum SystemEvent {
            $($(#[$doc])+ $event,)+
        }

        impl SystemEvent {
            pub const ALL: &[Self] = &[$(Self::$event,)+];

            /// Returns the record's `eventName`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$event => stringify!($event),)+
                }
            }

            /// Returns the name as an action of the service `conclave`.
            pub const fn action(self) -> &'static str {
                match self {
                    $(Self::$event => concat!("conclave:", stringify!($event)),)+
                }
            }
        }
    };
}

// The manual's table of system events is generated from these comments.
system_events! {
    /// The `lastRecord` of `formerNode` was copied from the removed node itself, or from its disk.
    AuditChainEnd,
    /// Records are [evicted](reference/audit.md#eviction).
    AuditEviction,
    /// Records are corrupt or [lost](reference/audit-format.md#gaps), or `count` requests were rejected because they
    /// could not be recorded.
    AuditGap,
    /// The trail is full, so records are [evicted](reference/audit.md#eviction).
    AuditTrailFull,
    /// A secret is restored. The event lists all of its versions.
    CancelSecretVersionDelete,
    /// A CA was added to this node's own client CA file or deleted from it, even while the node was stopped. The event
    /// has `clientCaFingerprint`, `clientCaSubject` and `added`.
    ChangeClientCaFile,
    /// A `member` is `added` as a learner, `promoted`, `moved` to another address, `demoted` or `removed`, as given in
    /// `change`. Every member records the event when it learns of the change.
    ChangeMembership,
    /// A previous credential is [retired](reference/rotation.md#retirement). The event has `versionId`, `reason`, the
    /// number of `consumers` in each state, and whether that count is `complete`.
    CredentialRetired,
    /// A KMS key is permanently deleted.
    DeleteKey,
    /// A secret is permanently deleted. The event lists all of its versions.
    EndSecretVersionDelete,
    /// This node unseals a peer.
    PeerUnseal,
    /// The [operator directory is rebuilt](operations/recovery.md#rebuild-a-lost-operator-directory) from this node.
    RebuildOperatorDirectory,
    /// The cluster is [recovered from a surviving node](operations/recovery.md#recover-from-quorum-loss).
    RecoverCluster,
    /// A [lower limit](reference/audit.md#lower-a-limit) takes effect. The event has `key`, `from` and `to`.
    ReduceAuditRetention,
    /// The cluster's time is [repaired](reference/failures.md#clock-errors). The event has `movedBackMs`.
    RepairTime,
    /// A [lost revocation](operations/standby-site.md#lost-revocations) is in effect again. The event has `revocation`,
    /// `originalRequestId` and `changed`.
    RepeatRevocation,
    /// The cluster is restored from a backup.
    RestoreCluster,
    /// A KMS key is rotated automatically.
    RotateKey,
    /// A node is sealed.
    Seal,
    /// A secret's recovery window starts. The event lists all of the secret's versions.
    StartSecretVersionDelete,
    /// This node starts after [`cluster unfence`](operations/recovery.md#undo-a-fence). The event has `fencedByEpoch`
    /// and `unfencedAt`.
    UnfenceNode,
    /// A node is unsealed, including at every start. After a manual unseal, `unsealedBy` lists the certificate URIs of
    /// the clients whose requests were accepted, and the source address is that of the last one. An expired
    /// certificate's URI starts with `expired-`.
    Unseal,
    /// An `instance` of a `principal` has stopped following a secret on this node. The [report of
    /// consumers](reference/rotation.md#consumers) needs this after a node restart.
    WatchClosed,
}
