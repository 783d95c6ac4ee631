//! The inputs of the checks.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use types::{AccountId, KeyId, NodeId, Timestamp};

use crate::key_setup::KeySetup;

/// The cluster as one node sees it.
#[derive(Clone, Debug, Default)]
pub struct ClusterFacts {
    /// The time on the node that collected the facts.
    pub now: Timestamp,
    /// True if that node follows a leader and has caught up, so that the facts from its state are not outdated.
    pub is_current: bool,
    /// All voters and learners, sorted by ID.
    pub members: Vec<Member>,
    /// The standbys, each with its lag if that is known.
    pub standbys: BTreeMap<NodeId, Option<Duration>>,
    /// The joins and replacements in progress.
    pub joins: Vec<JoinFacts>,
    /// The cluster version, or `None` if it is unknown.
    pub level: Option<u32>,
    /// The member whose release keeps the cluster version too low for the newer nodes to serve.
    pub outdated_member: Option<NodeId>,
    /// True from a restore or recovery until `cluster resume`.
    pub awaits_resume: bool,
    /// True if scheduled backups and audit sinks are not allowed to run.
    pub defers_backups: bool,
    pub is_drill: bool,
    pub conflict: Option<HistoryConflict>,
    /// `None` if there is no backup schedule.
    pub backups: Option<BackupFacts>,
    pub alarms: AlarmFacts,
    pub rotations: RotationFacts,
    /// The first account's secrets that expire soon, counted by region.
    pub expiring_secrets: BTreeMap<String, u64>,
    /// The first account's credentials for Kubernetes token review: the API server and the expiry time.
    pub review_credentials: Vec<(String, Timestamp)>,
    pub settings: SettingsFacts,
    pub client_cas: ClientCaFacts,
    pub lost_revocations: LostRevocations,
    /// The size of the replicated keyring.
    pub keyring_bytes: usize,
    /// `None` unless the policy `ReadOnlyAccess` allows reading secret values.
    pub legacy_read_only: Option<ReadOnlyFacts>,
    /// The users whose inline policy covers the MFA devices of another user.
    pub wide_mfa_policies: Vec<String>,
    /// The ARNs of the roles whose trust policy admits other customers of a shared issuer.
    pub open_roles: Vec<String>,
    /// The highest timestamp in the log, or zero if it is unknown.
    pub log_time: Timestamp,
    pub storage: Option<StorageFacts>,
    /// The node IDs of the join tokens that can still be redeemed.
    pub unused_tokens: Vec<NodeId>,
    /// The KMS keys that live secrets need, but cannot use.
    pub unusable_keys: Vec<UnusableKey>,
    /// Whether someone other than root can authenticate and operate the cluster, if that is known.
    pub has_operator: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusableKey {
    pub fault: KeyFault,
    pub id: KeyId,
    /// The key's account, unless it is the first.
    pub tenant: Option<AccountId>,
    pub region: String,
    /// The number of secrets and replicas that need the key.
    pub secrets: u64,
}

/// Why a key cannot be used, from most to least urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyFault {
    /// Holds the deletion date.
    PendingDeletion(Timestamp),
    Disabled,
    Destroyed,
}

/// Client CAs that may be trusted by mistake.
#[derive(Clone, Debug, Default)]
pub struct ClientCaFacts {
    /// For each node, the fingerprints of the CAs that it trusts only because of its own file.
    pub unlisted: BTreeMap<NodeId, Vec<String>>,
    /// True if `client-ca rotate` or `operator rebuild` has added a CA, and another generated one is still trusted.
    pub has_predecessor: bool,
}

/// Where the policy `ReadOnlyAccess` allows reading secret values.
#[derive(Clone, Debug)]
pub enum ReadOnlyFacts {
    SessionPolicies,
    Everywhere {
        /// The first account's identities that use the policy, such as `user/anna`.
        identities: Vec<String>,
        /// The number of such identities in each other account. Their names are private to that account.
        other_accounts: BTreeMap<AccountId, u64>,
    },
}

/// A running node of another history of this cluster.
#[derive(Clone, Debug)]
pub struct HistoryConflict {
    pub address: String,
    pub other_serves: bool,
    /// True if this side refuses requests because of it.
    pub must_wait: bool,
}

/// The stored bytes and their quotas.
#[derive(Clone, Debug)]
pub struct StorageFacts {
    pub used: u64,
    pub quota: u64,
    /// The account that stores the most, and how much it stores.
    pub largest_account: Option<(AccountId, u64)>,
    pub account_quota: u64,
    /// The last known memory of the nodes, including those that are down.
    pub memory: Vec<(NodeId, u64)>,
}

/// The result of comparing the nodes' settings. It omits nodes that report none.
#[derive(Clone, Debug, Default)]
pub struct SettingsFacts {
    /// The nodes that have reported the current revision of the settings.
    pub compared: Vec<NodeId>,
    /// A description of each section that differs between nodes.
    pub differences: Vec<String>,
    /// The sections that a node cannot apply, each with the reason.
    pub unapplied: Vec<(NodeId, String)>,
    pub reductions: Vec<ReductionFacts>,
    /// The nodes whose configuration files override `audit.max_bytes`.
    pub local_audit_sizes: Vec<NodeId>,
}

/// A lower limit of the audit retention that is not in effect yet.
#[derive(Clone, Copy, Debug)]
pub struct ReductionFacts {
    pub key: &'static str,
    pub current: u64,
    pub new: u64,
    pub due: Timestamp,
}

/// A node's audit limits, and the archive size that `days` needs at the recent rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditForecast {
    pub days: u32,
    pub max_bytes: u64,
    pub needed_bytes: u64,
}

/// A node's audit limits, the size of its archive, and the size that its disk has room for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditCapacity {
    pub days: u32,
    pub max_bytes: u64,
    pub stored_bytes: u64,
    pub disk_bytes: u64,
}

impl AuditCapacity {
    pub(crate) const fn is_limited_by_disk(&self) -> bool {
        self.disk_bytes < self.max_bytes
    }
}

/// A node's audit limits, and the number of records that it has written since it started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditTraffic {
    pub days: u32,
    pub max_bytes: u64,
    pub records: u64,
    pub seconds: u64,
}

#[derive(Clone, Debug)]
pub struct Member {
    pub id: NodeId,
    /// The `host:port` of the peer port.
    pub address: String,
    pub is_voter: bool,
    pub state: NodeState,
}

#[derive(Clone, Debug)]
pub enum NodeState {
    /// The node did not respond. Holds its error, if it returned one.
    Down(Option<String>),
    Sealed,
    Running(Box<Running>),
}

/// The status of a node that responded and is unsealed.
#[derive(Clone, Debug, Default)]
pub struct Running {
    /// The release that the node runs.
    pub version: String,
    /// The newest cluster version that the node supports, if known.
    pub newest_level: Option<u32>,
    pub is_leader: bool,
    /// True if the node can reach a leader that has a quorum.
    pub has_quorum: bool,
    /// The index of the last log entry that the node knows to be committed.
    pub committed: u64,
    pub applied: u64,
    /// The log index and value of the latest hourly state digest.
    pub digest: Option<(u64, [u8; 32])>,
    pub clock: Option<ClockOffset>,
    /// `None` if the node has not published a report yet.
    pub report: Option<NodeReport>,
}

/// How far a node's clock is ahead of the collecting node's.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClockOffset {
    pub ahead_ms: i64,
    /// The largest possible measurement error: half the round-trip time.
    pub error_ms: u64,
}

/// The usage of a resource, measured against whichever of its limits is nearest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapacityFacts {
    pub resource: String,
    pub used: u64,
    pub limit: u64,
}

impl CapacityFacts {
    pub const CONNECTIONS: &'static str = "connections";
}

/// What a node has measured about itself.
///
/// Peers exchange this as JSON and ignore unknown fields. Never rename a field, and make new ones optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The file system of the data directory, or `None` if it could not be measured.
    pub disk: Option<Disk>,
    /// How long the node's syncs take, or how long one has hung, if that is a quarter of a second or more.
    pub slow_sync_ms: Option<u64>,
    /// The recent repairs, grouped by the part of the data directory that was damaged.
    #[serde(default)]
    pub repairs: Vec<RepairFacts>,
    /// The node's commit index ten seconds ago. Every member should have applied that entry by now.
    pub committed_earlier: u64,
    /// Why reads time out on the node although it has a quorum, if they do.
    pub stall: Option<String>,
    /// The voters that did not respond to the node's last probe.
    pub unreachable_peers: Vec<u64>,
    /// True if the node has only just started, joined or resumed, so probe results from and about it may be stale.
    #[serde(default)]
    pub is_reconnecting: bool,
    /// The members whose state differed from the node's at the last comparison.
    pub differing_peers: Vec<u64>,
    /// The certificates and CAs that the node uses.
    pub certificates: Vec<Certificate>,
    /// True if a changed certificate or key file could not be loaded.
    pub tls_reload_failed: bool,
    /// The errors of the node's last attempt to reload and renew its certificates.
    #[serde(default)]
    pub certificate_failures: Vec<String>,
    /// The names in `cluster.hosts` that the client port's certificate lacks.
    #[serde(default)]
    pub missing_hosts: Vec<String>,
    /// `None` before the node's first check.
    pub next_start: Option<NextStart>,
    /// Root's client certificate, if the node has seen it recently and it expires soon: its account and expiry time.
    pub expiring_root: Option<(String, u64)>,
    /// The number of other recently seen client certificates that expire soon.
    pub expiring_clients: u64,
    /// The clients that peers report as expiring and that have shown this node a new certificate: the URI, and when.
    #[serde(default)]
    pub renewed_clients: BTreeMap<String, u64>,
    pub audit: AuditFacts,
    pub sinks: Vec<SinkFacts>,
    /// What the node's last inspection of the backup destination found wrong, if anything.
    pub backup_destination: Option<DestinationFault>,
    /// `None` if the node has not inspected the current schedule's destination, and before release 0.7.
    pub destination_probe: Option<DestinationProbe>,
    #[serde(default)]
    pub provider_failures: ProviderFailures,
    /// True if the node has lost synced data and has not been refilled yet.
    #[serde(default)]
    pub is_refilling: bool,
    /// True if the node has applied entries that its leader lacks.
    #[serde(default)]
    pub has_writes_leader_lost: bool,
    /// Why the node's last attempt to write a checkpoint failed, if it did.
    pub checkpoint_failure: Option<String>,
    /// The free space that the node may need for its next checkpoint.
    pub next_checkpoint_bytes: Option<u64>,
    /// True if some key memory is not locked against swapping.
    pub has_unlocked_keys: bool,
    /// True if the node is the leader and has failed to rotate the barrier key when due.
    pub barrier_key_overdue: bool,
    /// How far the system clock is ahead of the time that the node believes.
    pub clock_jump_ms: Option<i64>,
    /// The background tasks that have panicked without stopping the node.
    #[serde(default)]
    pub panicked_tasks: Vec<String>,
    /// The memory that the node may use.
    pub memory_bytes: Option<u64>,
    /// The usage of the limits on connections and watches. Empty if it is unknown.
    #[serde(default)]
    pub capacity: Vec<CapacityFacts>,
    /// Whether connections have recently waited too long for the CPU.
    #[serde(default)]
    pub is_overloaded: bool,
    /// The client connections that were refused in the last minute because of a PROXY protocol header.
    #[serde(default)]
    pub refused_proxy_headers: u64,
    /// `None` if the node could not inspect its files.
    pub keys: Option<KeySetup>,
    /// The first of `scrape_ages_s`, which release 0.7 reads from its peers.
    pub scrape_age_s: Option<u64>,
    /// The seconds since each of the latest scrapes of `/metrics`, newest first.
    #[serde(default)]
    pub scrape_ages_s: Vec<u64>,
}

impl NodeReport {
    /// Returns whether syncs take a second or more, which can take the node out of service.
    pub(crate) fn has_sick_disk(&self) -> bool {
        self.slow_sync_ms.is_some_and(|millis| millis >= 1_000)
    }

    pub fn encode(&self) -> Vec<u8> {
        // Serialization cannot fail for these types. A peer would report an empty encoding as unknown.
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Returns `None` if `bytes` is empty or not a report.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

/// What would happen if a node were restarted with its files as they are now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NextStart {
    /// Why the process would not start. If this is set, the other fields are not.
    pub failure: Option<String>,
    /// The settings that can never work, but do not prevent a start.
    pub defects: Vec<String>,
    pub unsealing: Unsealing,
    /// Why configured root key providers, or the keyring, cannot be used.
    pub provider_failures: Vec<String>,
    /// The node's client address, if its PIN file has changed since the token last accepted it.
    pub untested_pin: Option<String>,
    /// The peer addresses whose host names do not resolve on the node.
    pub unresolved: BTreeMap<u64, String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unsealing {
    /// Only a peer that is already unsealed can unseal the node.
    NeedsPeer,
    /// The node is meant to unseal itself, but cannot.
    Fails,
    /// The node waits for an operator by design.
    NeedsPassphrase,
    NeedsShares,
    /// The node unseals itself.
    #[default]
    #[serde(other)]
    Works,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// `None` if the file system has no fixed number of inodes.
    pub free_inodes: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    pub kind: CertificateKind,
    pub path: String,
    /// The validity period, in milliseconds since the Unix epoch.
    pub starts_ms: u64,
    pub expires_ms: u64,
    /// True if the node renews the certificate itself.
    pub is_automatic: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CertificateKind {
    Node,
    Server,
    NodeCa,
    ServerCa,
    ClientCa,
    AuditSink,
    #[serde(other)]
    Other,
}

/// The abandoned revocations that the cluster has not repeated.
#[derive(Clone, Debug, Default)]
pub struct LostRevocations {
    /// Each one's operation and object, oldest first.
    pub outstanding: Vec<String>,
    /// Why the last attempt to repeat them failed, if it did.
    pub failure: Option<String>,
}

/// The changes to access that a recovery or a restore has discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbandonedFacts {
    pub count: u64,
    pub first_ms: u64,
    pub last_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditFacts {
    /// Why the trail rejects records, if it does.
    pub failure: Option<String>,
    /// The number of records that were evicted before the end of their retention period.
    pub evicted: u64,
    /// True if records were evicted in the last ten minutes.
    pub is_evicting: bool,
    #[serde(default)]
    pub forecast: Option<AuditForecast>,
    /// `None` before release 0.7.
    pub traffic: Option<AuditTraffic>,
    /// `None` before release 0.7, and if the disk does not report its size.
    pub capacity: Option<AuditCapacity>,
    /// True if some of the node's own records are lost.
    #[serde(default)]
    pub has_lost_records: bool,
    /// The nodes whose records this node has not copied completely.
    #[serde(default)]
    pub incomplete: Vec<u64>,
    /// A description of the latest recorded loss, by the node that wrote the records.
    #[serde(default)]
    pub known_gaps: BTreeMap<u64, String>,
    /// `None` if there are none to report, and before release 0.7.
    pub abandoned: Option<AbandonedFacts>,
    /// The former trails that could not be merged: each one's directory and the reason.
    #[serde(default)]
    pub failed_merges: Vec<String>,
    /// True if a peer is still supplying old records.
    #[serde(default)]
    pub is_copying: bool,
    /// The nodes whose records contradict the copies that this node took earlier.
    #[serde(default)]
    pub contradicted: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairFacts {
    /// The number of repairs since the node started.
    pub count: u64,
    /// The description of the latest one.
    pub latest: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkFacts {
    /// `file`, `syslog` or `https`.
    pub name: String,
    /// The last delivery error, unless a delivery has succeeded since.
    pub failure: Option<String>,
    /// The number of undelivered records that are more than a minute old.
    pub overdue: u64,
    /// The number of records that the sink has skipped since the node started, or 0 if it skipped none in the last day.
    pub skipped: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DestinationFault {
    /// The destination cannot be listed. Holds the error.
    Inaccessible(String),
    /// Some files cannot be read. Holds their names and errors.
    Unreadable(String),
    /// The latest backup is missing or truncated. Holds its name.
    Missing(String),
    /// Some backups belong to another history. Holds its ID and its newest file.
    Fork(String),
}

/// The part of an inspection of the backup destination that release 0.6 could not decode as a [`DestinationFault`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestinationProbe {
    /// False if the next inspection is overdue, as when a share hangs.
    pub is_recent: bool,
    /// Why a test write failed, if it did.
    pub write_failure: Option<String>,
}

/// The identity providers whose signing keys a node has failed to fetch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderFailures {
    /// Those in the first account.
    pub own: Vec<ProviderFailure>,
    /// The number of those in all other accounts.
    pub tenants: u64,
    /// The number of providers in use in the first account that have neither fresh keys nor a failed fetch yet.
    #[serde(default)]
    pub pending: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderFailure {
    /// Identifies the provider across nodes.
    pub uid: u64,
    /// The host that the keys are fetched from, with its port if the URL has one.
    pub server: String,
    pub error: String,
    /// The age of the keys that the node still has, if it has any.
    pub key_age_s: Option<u64>,
}

/// A node that has redeemed a join token and is not a full member yet.
#[derive(Clone, Debug)]
pub struct JoinFacts {
    pub node: NodeId,
    /// The voter that the node replaces.
    pub replaces: Option<NodeId>,
    pub stage: JoinStage,
    /// When the join entered its stage.
    pub since: Timestamp,
    /// Why the leader's last attempt to advance the join failed, if it did.
    pub failure: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinStage {
    Starting,
    CatchingUp,
    Promoting,
    Revoking,
}

/// The status of scheduled backups.
#[derive(Clone, Debug, Default)]
pub struct BackupFacts {
    /// When the latest verified backup started.
    pub last: Option<Timestamp>,
    /// Why the latest attempt failed, if it did.
    pub failure: Option<String>,
    /// True if two consecutive backups were missed.
    pub is_overdue: bool,
}

/// The numbers of alarms whose latest notification was not delivered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlarmFacts {
    /// In the account that administers the cluster, by region.
    pub own: BTreeMap<String, u64>,
    /// In all other accounts together.
    pub tenants: u64,
}

/// The numbers of secrets whose rotation is failing, overdue or was ended by a deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RotationFacts {
    /// Those whose target may have a value that applications do not get. They are not counted as failed or retrying.
    pub half_applied: SecretCounts,
    /// Those without retries left.
    pub failed: SecretCounts,
    /// Those whose connection test failed and was not followed by a rotation.
    pub failed_tests: SecretCounts,
    /// Those whose previous credential could not be revoked.
    pub failed_retirements: SecretCounts,
    /// Those whose rotator has been deleted.
    pub without_rotator: SecretCounts,
    /// Those that are still being retried.
    pub retrying: SecretCounts,
    /// Those that have missed a window without a failure.
    pub overdue: SecretCounts,
    /// Restored secrets whose schedule ended with their deletion.
    pub restored: SecretCounts,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretCounts {
    /// The secrets of the account that administers the cluster.
    pub by_region: BTreeMap<String, u64>,
    /// The secrets of all other accounts together.
    pub tenants: u64,
}

/// A sealed node's own explanation. Only root learns the details and the providers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SealFacts {
    /// The `host:port` of the client port.
    pub address: String,
    pub reason: String,
    /// True if the keyring has a keyfile or PKCS#11 provider.
    pub has_unattended: bool,
    pub has_passphrase: bool,
    pub has_shares: bool,
}

impl SealFacts {
    /// The reason after `operator seal`. Released nodes send this text, so it must not change.
    pub const BY_OPERATOR: &str = "an operator has sealed the node";
}

/// An endpoint from which a client got no findings.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The `host:port` of the client port.
    pub address: String,
    pub node: Option<NodeId>,
    pub failure: EndpointFailure,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EndpointFailure {
    Sealed,
    /// The connection failed or timed out. Holds the error.
    Unreachable(String),
    /// The node's certificate has expired.
    Expired,
    /// The TLS handshake failed for another reason. Holds the error.
    Certificate(String),
    /// The node responded that it cannot serve the request. Holds its message.
    Unavailable(String),
}

/// The certificate that a client authenticates with.
#[derive(Clone, Debug)]
pub struct ClientCertificate {
    pub path: String,
    pub expires: Timestamp,
    pub lifetime: Duration,
    /// The account ID if this is the certificate of the cluster's root user.
    pub root_of: Option<String>,
}

impl ClusterFacts {
    /// Returns the members that responded and are unsealed.
    pub(crate) fn running(&self) -> impl Iterator<Item = (&Member, &Running)> {
        self.members.iter().filter_map(|member| Some((member, member.running()?)))
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = (NodeId, &NodeReport)> {
        self.running().filter_map(|(member, node)| Some((member.id, node.report.as_ref()?)))
    }

    pub(crate) fn is_standby(&self, id: NodeId) -> bool {
        self.standbys.contains_key(&id)
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_voter)
    }
}

impl Member {
    pub(crate) fn running(&self) -> Option<&Running> {
        match &self.state {
            NodeState::Running(node) => Some(node),
            NodeState::Down(_) | NodeState::Sealed => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A report of release 0.3, with a field and a certificate kind that a later release might add.
    const RELEASED: &str = r#"{
        "disk": {"free_bytes": 1, "total_bytes": 2, "free_inodes": null}, "committed_earlier": 3, "stall": null,
        "unreachable_peers": [2], "differing_peers": [], "tls_reload_failed": false,
        "certificates": [{"kind": "later", "path": "a", "starts_ms": 1, "expires_ms": 2, "is_automatic": true}],
        "expiring_root": ["123456789012", 4], "expiring_clients": 0,
        "audit": {"failure": null, "evicted": 0, "is_evicting": false},
        "sinks": [{"name": "file", "failure": "no", "overdue": 1, "skipped": 0}],
        "backup_destination": {"missing": "a"}, "has_unlocked_keys": false, "barrier_key_overdue": false, "later": 1
    }"#;

    #[test]
    fn reports_of_other_releases_are_decoded() {
        let report = NodeReport::decode(RELEASED.as_bytes()).unwrap();
        assert_eq!(report.certificates[0].kind, CertificateKind::Other);
        assert_eq!(NodeReport::decode(&report.encode()), Some(report));
    }

    #[test]
    fn missing_report_is_not_a_clean_one() {
        assert_eq!([&b""[..], b"{}", b"\xff"].map(NodeReport::decode), [None, None, None]);
    }
}
