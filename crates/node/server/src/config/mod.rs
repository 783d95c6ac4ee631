//! Node configuration: a TOML file that is read and validated once at startup.

mod console;
mod environment;
pub(crate) mod inherit;
mod material;
mod monitoring;
pub(crate) mod shared;
mod size;
mod uniform;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use audit::{RetentionLimits, TrailOptions};
use consensus::{DataDirError, Member, is_incomplete_dir};
use key_service::TermBounds;
use key_service::pkcs11::Token;
use net::{TrustedProxies, pki};
use rotators::ChildCommand as RotatorHelper;
use serde::{Deserialize, Deserializer, Serialize, de};
use service::{Destinations, Rate, RelaxedReads, RotationSettings, ServiceLimits};
use state::{KeyScope, SettingKey};
use storage::log::LogOptions;
use storage::space::Reserve;
use toml::Table;
use types::limits::JOIN_HOSTS;
use types::report::Usage;
use types::rotation::ROTATOR_HELPER;
use types::{ClusterId, NodeId, Region, Timestamp};

use self::environment::{apply_override, is_override, utf8_variables};
pub(crate) use self::material::Material;

/// The longest allowed election timeout.
const MAX_ELECTION_TIMEOUT: Duration = Duration::from_secs(300);
/// The allowed log segment sizes. Every entry must fit in one segment.
const SEGMENT_BYTES: RangeInclusive<u64> = 1 << 20..=1 << 30;
const SEGMENT_UNIT_BYTES: u64 = 1 << 10;

/// Rotation limits: retries per step, retry delay, concurrent rotations and rotations started per second.
const ROTATION_RETRIES: usize = 10;
const MAX_RETRY_DELAY_S: u64 = 24 * 60 * 60;
const CONCURRENT_ROTATIONS: RangeInclusive<usize> = 1..=1_024;
const ROTATIONS_PER_SECOND: RangeInclusive<u32> = 1..=100;

/// The default segment size divides the retained Raft log into at most this many files, up to the size that follows.
const USUAL_SEGMENTS: u64 = 72;
const MAX_DEFAULT_SEGMENT_BYTES: u64 = 64 << 20;
/// The audit log's segment size, and the log size above which older records are compressed.
const AUDIT_SEGMENT_BYTES: u64 = 8 << 20;
const AUDIT_LOG_BYTES: u64 = 16 << 20;
/// The lowest limit on the size of the audit archive.
const MIN_AUDIT_BYTES: u64 = 64 << 20;
/// The allowed audit retention, in days.
const AUDIT_DAYS: RangeInclusive<u32> = 1..=3_650;
/// The allowed syslog message size limits. RFC 5425 requires every server to accept the lower bound.
const SYSLOG_MESSAGE_BYTES: RangeInclusive<usize> = 2_048..=16 << 20;

/// The allowed lifetimes of automatically renewed certificates, and the shortest lifetime that is useful outside tests.
const CERTIFICATE_LIFETIME_S: RangeInclusive<u64> = 10..=825 * 24 * 60 * 60;
const SHORT_LIFETIME: Duration = Duration::from_hours(24);

/// The allowed maximum age of a barrier key term, in days.
const TERM_DAYS: RangeInclusive<u32> = 1..=3_650;
const TERM_RECORDS: RangeInclusive<u64> = 1 << 28..=1 << 48;
/// The file in the data directory that records a rejected PKCS#11 PIN.
const REFUSED_PIN_NOTE: &str = "refused-pin";
/// The environment variable in which systemd passes the unit's credentials directory.
const CREDENTIALS_VARIABLE: &str = "CREDENTIALS_DIRECTORY";

/// The configuration of one node. The manual's list of keys is generated from the comments of its sections.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub node: Node,
    pub cluster: Cluster,
    pub(crate) client: Client,
    pub(crate) peer: Peer,
    pub(crate) keys: Keys,
    #[serde(default)]
    pub(crate) tls: Tls,
    #[serde(default)]
    pub(crate) raft: Raft,
    #[serde(default)]
    pub(crate) storage: Storage,
    #[serde(default)]
    pub(crate) audit: Audit,
    #[serde(default)]
    pub(crate) limits: Limits,
    #[serde(default)]
    pub(crate) reads: Reads,
    #[serde(default)]
    pub(crate) rotation: Rotation,
    #[serde(default)]
    pub(crate) oidc: Oidc,
    #[serde(default)]
    pub(crate) metrics: Metrics,
    pub(crate) console: Option<console::Console>,
    #[serde(default)]
    pub(crate) notify: monitoring::Notify,
    #[serde(default)]
    pub(crate) usage: monitoring::Usage,
    #[serde(default)]
    pub(crate) log: Log,
    /// The keys of this file and the environment that could also be stored in the cluster.
    #[serde(skip)]
    pub(crate) shared: Vec<(SettingKey, toml::Value)>,
    /// The [`KeyScope::Uniform`] keys that this file or the environment sets.
    #[serde(skip)]
    pub(crate) uniform: Vec<&'static str>,
    /// The directory that contains the file.
    #[serde(skip)]
    pub dir: PathBuf,
}

/// The node itself.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// Node ID, starting at 1. [Never reused](reference/nodes.md#node-ids-are-never-reused).
    #[serde(deserialize_with = "node_id")]
    pub id: NodeId,
    /// The [data directory](reference/files.md#data-directory). The node must run as its owner. If the directory is
    /// outside `/var/lib/conclave`, add it to the systemd unit's `ReadWritePaths=`.
    pub data_dir: PathBuf,
    /// Maximum number of [threads](reference/limits.md#threads) that serve client connections. Values above the number
    /// of cores have no further effect. Default: one per core.
    #[serde(default = "one_per_core")]
    pub(crate) worker_threads: usize,
}

/// The cluster that the node belongs to.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The cluster's UUID.
    #[serde(deserialize_with = "cluster_id")]
    pub id: ClusterId,
    /// [Regions](reference/configuration.md#regions) to serve, unless they are set in the cluster. The first is the
    /// default.
    #[serde(deserialize_with = "regions")]
    pub(crate) regions: Vec<Region>,
    /// First node only. The node initializes the cluster from this file and then deletes it.
    #[serde(default)]
    pub(crate) bootstrap_file: Option<PathBuf>,
}

/// The port for gRPC, the AWS API and health checks.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Client {
    /// IP address and port to bind.
    pub(crate) listen: SocketAddr,
    /// The `host:port` that clients connect to. See [Change node
    /// addresses](operations/membership.md#change-node-addresses).
    pub(crate) advertise: String,
    /// Up to 15 aliases for this node's server certificate, if the cluster issues it, in addition to `cluster.hosts`.
    /// Default: the certificate keeps its names.
    pub(crate) hosts: Option<Vec<String>>,
    /// The port's certificate.
    pub(crate) certificate: PathBuf,
    /// The certificate's private key.
    pub(crate) key: PathBuf,
    /// CAs used to verify client certificates.
    pub(crate) client_ca: PathBuf,
    /// Up to 64 addresses or CIDR networks of load balancers that [pass on the client's
    /// address](reference/network.md#client-addresses). Also applies to the console port.
    #[serde(default, deserialize_with = "trusted_proxies")]
    pub(crate) trusted_proxies: TrustedProxies,
}

impl Client {
    /// Returns this node's own names for the next server certificate, given those in the current one.
    pub(crate) fn certificate_hosts(&self, current: &[String]) -> Vec<String> {
        let advertised = host_and_port(&self.advertise).map(|(host, _)| host);
        pki::distinct_hosts(self.hosts.as_deref().unwrap_or(current).iter().chain(&advertised).map(String::as_str))
    }

    fn check(&self) -> anyhow::Result<()> {
        let hosts = self.hosts.as_deref().unwrap_or_default();
        anyhow::ensure!(hosts.len() < JOIN_HOSTS, "[client] hosts: must have fewer than {JOIN_HOSTS} entries");
        pki::check_hosts(hosts).map_err(|error| anyhow::anyhow!("[client] hosts: {error}"))
    }
}

/// The port for connections from other nodes.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Peer {
    /// IP address and port to bind.
    pub(crate) listen: SocketAddr,
    /// The `host:port` that other nodes connect to. See [Change node
    /// addresses](operations/membership.md#change-node-addresses).
    pub(crate) advertise: String,
    /// The port's certificate.
    pub(crate) certificate: PathBuf,
    /// The certificate's private key.
    pub(crate) key: PathBuf,
    /// CAs used to verify node certificates.
    pub(crate) node_ca: PathBuf,
    /// A table that overrides the address at which this node reaches a peer, for example behind NAT. Under
    /// `[peer.dial]`, write `2 = "10.0.0.2:7401"`.
    #[serde(default, deserialize_with = "dial")]
    pub(crate) dial: BTreeMap<NodeId, String>,
}

/// The keyring and the providers that unseal it. See [Sealing](operations/sealing.md) and [Change the
/// keyring](operations/keyring.md).
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Keys {
    /// Path of the keyring.
    pub(crate) keyring: PathBuf,
    /// Path of the keyfile.
    #[serde(default)]
    pub(crate) keyfile: Option<PathBuf>,
    /// Name of a systemd credential to use instead of `keyfile`.
    #[serde(default)]
    pub(crate) keyfile_credential: Option<String>,
    /// The PKCS#11 token that unwraps the root key.
    #[serde(default)]
    pub(crate) pkcs11: Option<Token>,
    /// Enable [peer unseal](operations/sealing.md#peer-unseal), which weakens protection against disk theft. Default:
    /// `false`.
    #[serde(default)]
    pub(crate) peer_unseal: bool,
    /// Start a new barrier term after this many days (1 to 3650). Default: 90.
    #[serde(default = "barrier_term_days", deserialize_with = "term_days")]
    pub(crate) barrier_term_days: u32,
    /// Start a new barrier term after this many encrypted records (2^28 to 2^48). Default: 2^32.
    #[serde(default = "barrier_term_records", deserialize_with = "term_records")]
    pub(crate) barrier_term_records: u64,
    /// Remove old barrier terms once no node needs them. This affects the [offline
    /// setup](operations/membership.md#add-a-node-offline). Default: `false`.
    #[serde(default)]
    pub(crate) retire_barrier_terms: bool,
    /// Minimum age of the current term before older ones are retired. Retiring a term invalidates the sessions created
    /// under it; no session lasts longer than 36 hours. Default: 36.
    #[serde(default = "barrier_term_grace_hours")]
    pub(crate) barrier_term_grace_hours: u16,
    /// The systemd credentials directory, taken from the environment.
    #[serde(skip)]
    pub(crate) credentials_dir: Option<PathBuf>,
}

impl Keys {
    fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.keyfile.is_none() || self.keyfile_credential.is_none(),
            "[keys]: set keyfile or keyfile_credential, not both"
        );
        Ok(self.pkcs11.as_ref().map_or(Ok(()), Token::check)?)
    }
}

impl Keys {
    /// Returns the age and record count at which the barrier key is rotated.
    pub(crate) fn term_bounds(&self) -> TermBounds {
        let age = Duration::from_hours(24 * u64::from(self.barrier_term_days));
        TermBounds { age, records: self.barrier_term_records }
    }

    /// Returns how old the newest barrier key term must be before older ones are retired, or `None` to keep them.
    pub(crate) fn term_grace(&self, is_retiring: bool) -> Option<Duration> {
        is_retiring.then(|| Duration::from_hours(u64::from(self.barrier_term_grace_hours)))
    }
}

/// Defaults to the maximum session duration.
fn barrier_term_grace_hours() -> u16 {
    36
}

fn barrier_term_days() -> u32 {
    u32::try_from(TermBounds::default().age.as_secs() / (24 * 60 * 60)).unwrap_or(u32::MAX)
}

fn barrier_term_records() -> u64 {
    TermBounds::default().records
}

fn term_days<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let days = u32::deserialize(deserializer)?;
    if TERM_DAYS.contains(&days) {
        Ok(days)
    } else {
        Err(de::Error::custom("the maximum age of a barrier key term must be 1 to 3650 days"))
    }
}

fn term_records<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let records = u64::deserialize(deserializer)?;
    // Each restart can overcount by a few million records, hence the high minimum.
    if TERM_RECORDS.contains(&records) {
        Ok(records)
    } else {
        Err(de::Error::custom(
            "the record limit of a barrier key term must be 2^28 to 2^48 (268435456 to \
            281474976710656)",
        ))
    }
}

/// Automatic certificate renewal.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Tls {
    /// Lifetime of automatically renewed certificates (10 seconds to 825 days). Values under a day are for tests only.
    /// Default: 7776000 (90 days).
    certificate_lifetime_s: u64,
}

impl Default for Tls {
    fn default() -> Self {
        Self { certificate_lifetime_s: 90 * 24 * 60 * 60 }
    }
}

impl Tls {
    pub(crate) fn certificate_lifetime(&self) -> Duration {
        Duration::from_secs(self.certificate_lifetime_s)
    }

    /// Returns a warning if the lifetime is so short that certificates could expire during brief downtime.
    pub(crate) fn short_lifetime_warning(&self) -> Option<String> {
        let seconds = self.certificate_lifetime_s;
        let is_short = self.certificate_lifetime() < SHORT_LIFETIME;
        is_short.then(|| {
            format!("[tls] certificate_lifetime_s = {seconds} is less than a day, which is suitable only for tests")
        })
    }

    fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            CERTIFICATE_LIFETIME_S.contains(&self.certificate_lifetime_s),
            "[tls] certificate_lifetime_s: must be 10 seconds to 825 days"
        );
        Ok(())
    }
}

/// Nodes [adapt these intervals](reference/failures.md#slow-networks) to the network, so you rarely need to set them.
/// If you raise only `heartbeat_ms`, the election timeouts scale with it.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Raft {
    /// Heartbeat interval. Default: 150.
    heartbeat_ms: Option<u64>,
    /// Minimum election timeout. Must exceed `heartbeat_ms`. Default: 400.
    election_min_ms: Option<u64>,
    /// Maximum election timeout. Must exceed `election_min_ms`; at most 300 seconds. Default: 800.
    election_max_ms: Option<u64>,
}

impl Raft {
    /// Returns the Raft timing. If the heartbeat interval is above the default, unset election timeouts scale with it.
    pub(crate) fn timing(&self) -> consensus::Timing {
        let or = |ms: Option<u64>, default: Duration| ms.map_or(default, Duration::from_millis);
        let usual = consensus::Timing::default();
        let heartbeat = or(self.heartbeat_ms, usual.heartbeat);
        // A shorter heartbeat interval does not shorten the election timeout.
        let default = consensus::Timing::from_heartbeat(heartbeat.max(usual.heartbeat));
        // An explicit maximum was presumably chosen to go with the default minimum, so keep that minimum as long as it
        // exceeds the heartbeat interval.
        let is_beside_usual = self.election_max_ms.is_some() && heartbeat < usual.election_min;
        let shortest = if is_beside_usual { usual.election_min } else { default.election_min };
        consensus::Timing {
            heartbeat,
            election_min: or(self.election_min_ms, shortest),
            election_max: or(self.election_max_ms, default.election_max),
        }
    }
}

/// The Raft log and checkpoints.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Storage {
    /// Size of a log segment (1 MiB to 1 GiB, a multiple of 1 KiB). At least two segments always exist, and each holds
    /// a file descriptor. If you retain more than 576 MiB of log, the default grows, up to 64 MiB. Default: 8 MiB.
    #[serde(deserialize_with = "size::bytes")]
    log_segment_bytes: Option<u64>,
    /// Take a checkpoint after the log has grown by this much. From 32 MiB of growth, a node takes one as soon as the
    /// growth exceeds twice the uncompressed size of the last checkpoint. Each checkpoint writes the whole state.
    /// Default: 512 MiB.
    #[serde(deserialize_with = "size::bytes")]
    checkpoint_log_bytes: u64,
    /// Take a checkpoint after this many seconds if the state has changed. The default is 256 seconds for each
    /// uncompressed MiB of the last checkpoint, or 300 once an eighth of the stored bytes has been deleted. By default,
    /// a cluster that only serves reads waits at least a day. Default: 300 to 86400.
    checkpoint_age_s: Option<u64>,
    /// How many log entries to keep from before a checkpoint, so that lagging nodes can catch up. Nodes that are
    /// further behind receive a snapshot. Default: 10000.
    kept_log_entries: u64,
    /// The size limit for those entries. Default: 64 MiB.
    #[serde(deserialize_with = "size::bytes")]
    kept_log_bytes: u64,
}

impl Default for Storage {
    fn default() -> Self {
        let retention = consensus::Retention::default();
        Self {
            log_segment_bytes: None,
            checkpoint_log_bytes: retention.log_bytes,
            checkpoint_age_s: None,
            kept_log_entries: retention.retained_entries,
            kept_log_bytes: retention.retained_bytes,
        }
    }
}

impl Storage {
    /// Returns the defaults, with log segments of `bytes` if that is a valid size.
    pub(crate) fn with_segment_bytes(bytes: u64) -> Self {
        Self { log_segment_bytes: SEGMENT_BYTES.contains(&bytes).then_some(bytes), ..Self::default() }
    }

    /// Every segment holds a file descriptor, so the default size grows with the log that is retained.
    pub(crate) fn segment_bytes(&self) -> u64 {
        let share = self.checkpoint_log_bytes.saturating_add(self.kept_log_bytes) / USUAL_SEGMENTS;
        let default = share.next_power_of_two().clamp(LogOptions::default().segment_bytes, MAX_DEFAULT_SEGMENT_BYTES);
        self.log_segment_bytes.unwrap_or(default)
    }

    pub(crate) fn tuning(&self) -> consensus::Tuning {
        consensus::Tuning {
            log: LogOptions { segment_bytes: self.segment_bytes(), ..LogOptions::default() },
            retention: consensus::Retention {
                log_bytes: self.checkpoint_log_bytes,
                age: self.checkpoint_age_s.map(Duration::from_secs),
                retained_entries: self.kept_log_entries,
                retained_bytes: self.kept_log_bytes,
            },
        }
    }

    fn check(&self) -> anyhow::Result<()> {
        let bytes = self.segment_bytes();
        anyhow::ensure!(
            SEGMENT_BYTES.contains(&bytes) && bytes.is_multiple_of(SEGMENT_UNIT_BYTES),
            "[storage] log_segment_bytes: must be 1 MiB to 1 GiB, in whole KiB"
        );
        anyhow::ensure!(self.checkpoint_log_bytes > 0, "[storage] checkpoint_log_bytes: must be at least 1");
        anyhow::ensure!(self.checkpoint_age_s != Some(0), "[storage] checkpoint_age_s: must be at least 1");
        Ok(())
    }
}

/// The [audit trail](operations/audit.md), which cannot be disabled.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Audit {
    /// Retention period (1 to 3650). Default: 90.
    days: u32,
    /// Archive size above which records are evicted (at least 64 MiB). The [disk](reference/sizing.md#the-reserve)
    /// limits it too. Default: no limit (2^63 - 1).
    #[serde(deserialize_with = "size::bytes")]
    max_bytes: u64,
    /// Where the audit record of a read must be stored before the response is sent: `"disk"` or `"two-machines"`.
    /// Default: `"disk"`.
    pub(crate) durable: Durable,
    /// Additional sinks for this node's audit records.
    pub(crate) file: Option<AuditFile>,
    pub(crate) syslog: Option<SyslogServer>,
    pub(crate) https: Option<HttpsCollector>,
}

/// A [sink](operations/audit-sinks.md#file) that appends to a file.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AuditFile {
    /// File or pipe to append to.
    pub(crate) path: PathBuf,
}

/// A [sink](operations/audit-sinks.md#syslog) that sends to a syslog server over TLS.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SyslogServer {
    /// `host:port`. The server's certificate must match the host.
    address: String,
    /// CAs used to verify the server's certificate. Default: the system's CAs.
    #[serde(default)]
    pub(crate) ca: Option<Material>,
    /// Client certificate.
    pub(crate) certificate: Option<Material>,
    /// The certificate's private key, in a file with mode 0600.
    pub(crate) key: Option<Material>,
    /// Larger records are truncated (2048 bytes to 16 MiB). Default: 8096, as in rsyslog.
    #[serde(default = "syslog_message_bytes", deserialize_with = "size::bytes")]
    pub(crate) max_message_bytes: usize,
    /// Consider records delivered only after the server closes the connection cleanly. Default: `true`.
    #[serde(default = "enabled")]
    pub(crate) confirm_by_close: bool,
}

/// Matches rsyslog's default limit.
const fn syslog_message_bytes() -> usize {
    8_096
}

const fn enabled() -> bool {
    true
}

impl SyslogServer {
    fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.certificate.is_some() == self.key.is_some(),
            "[audit.syslog]: set both certificate and key, or neither"
        );
        anyhow::ensure!(
            SYSLOG_MESSAGE_BYTES.contains(&self.max_message_bytes),
            "[audit.syslog] max_message_bytes: must be 2048 to 16777216"
        );
        self.endpoint().map(drop)
    }

    pub(crate) fn endpoint(&self) -> anyhow::Result<(String, u16)> {
        host_and_port(&self.address).ok_or_else(|| anyhow::anyhow!("[audit.syslog] address must be host:port"))
    }
}

/// Splits `host:port`, and removes the brackets of an IPv6 address.
pub(crate) fn host_and_port(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    (!host.is_empty()).then(|| host.to_owned()).zip(port.parse().ok())
}

/// A [sink](operations/audit-sinks.md#https) that sends to an HTTPS collector.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct HttpsCollector {
    /// The collector's `https://` URL.
    pub(crate) url: String,
    /// CAs used to verify the collector's certificate. Default: the system's CAs.
    #[serde(default)]
    pub(crate) ca: Option<Material>,
    /// File with mode 0600 that holds the `Authorization` header value on one line.
    #[serde(default)]
    pub(crate) authorization_file: Option<Material>,
}

/// Where a read's intent record must be stored before the response is sent.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Durable {
    /// On this node's disk.
    Disk,
    /// In memory on this node and one other member, falling back to disk.
    TwoMachines,
}

impl Default for Audit {
    fn default() -> Self {
        Self {
            days: types::limits::AUDIT_DEFAULT_DAYS,
            max_bytes: types::limits::AUDIT_DEFAULT_BYTES,
            durable: Durable::Disk,
            file: None,
            syslog: None,
            https: None,
        }
    }
}

impl Audit {
    pub(crate) const fn retention(&self) -> RetentionLimits {
        RetentionLimits { days: self.days, archive_bytes: self.max_bytes }
    }

    /// Returns the trail options. Audit log segments are never larger than Raft log segments.
    pub(crate) fn options(&self, storage: &Storage) -> TrailOptions {
        TrailOptions {
            segment_bytes: storage.segment_bytes().min(AUDIT_SEGMENT_BYTES),
            log_bytes: AUDIT_LOG_BYTES.min(storage.checkpoint_log_bytes.max(storage.segment_bytes().saturating_mul(2))),
            archive_bytes: self.max_bytes,
            days: self.days,
            region: String::new(),
            now: || Timestamp::ZERO,
            retention_now: None,
            supervisor: tasks::Supervisor::default(),
            reserve: Reserve::default(),
        }
    }

    fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(AUDIT_DAYS.contains(&self.days), "[audit] days: must be 1 to 3650");
        anyhow::ensure!(self.max_bytes >= MIN_AUDIT_BYTES, "[audit] max_bytes: must be at least {MIN_AUDIT_BYTES}");
        let is_https = |https: &HttpsCollector| https.url.starts_with("https://");
        anyhow::ensure!(self.https.as_ref().is_none_or(is_https), "[audit.https] url must start with https://");
        self.syslog.as_ref().map_or(Ok(()), SyslogServer::check)
    }
}

/// These [rate limits](reference/limits.md#request-rate) apply to each node separately.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Limits {
    /// Maximum request rate per principal. Default: 0 (unlimited).
    requests_per_second: u32,
    /// Burst size allowed above `requests_per_second`. Default: 1000.
    request_burst: NonZeroU32,
    /// Maximum rate of failed authentication attempts for one credential from one address. 0 disables the limit.
    /// Default: 10.
    failures_per_second: u32,
    /// Burst size allowed above `failures_per_second`. Default: 100.
    failure_burst: NonZeroU32,
}

impl Default for Limits {
    fn default() -> Self {
        let burst = |tokens| NonZeroU32::new(tokens).unwrap_or(NonZeroU32::MIN);
        Self { requests_per_second: 0, request_burst: burst(1_000), failures_per_second: 10, failure_burst: burst(100) }
    }
}

impl Limits {
    pub(crate) fn service(&self) -> ServiceLimits {
        let rate = |per_second, burst| NonZeroU32::new(per_second).map(|per_second| Rate { per_second, burst });
        ServiceLimits {
            requests: rate(self.requests_per_second, self.request_burst),
            failures: rate(self.failures_per_second, self.failure_burst),
        }
    }
}

/// These settings let callers request [weaker read consistency](concepts/guarantees.md#stale-and-lease-reads).
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Reads {
    /// Accept `lease` reads. They are currently served as linearizable reads. Default: `false`.
    lease: bool,
    /// Maximum staleness that a caller may request from a lagging node. Default: 0 (disabled).
    stale_max_age_ms: u64,
}

impl Reads {
    pub(crate) fn relaxed(&self) -> RelaxedReads {
        let stale_max_age = Some(Duration::from_millis(self.stale_max_age_ms)).filter(|age| !age.is_zero());
        RelaxedReads { lease: self.lease, stale_max_age }
    }
}

/// The leader's [rotations](guides/rotation.md). At the default rate, 10,000 take about half an hour.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Rotation {
    /// Delays between retries of a failed step. You can list up to 10 delays of at most a day each. After the last
    /// retry, the rotation waits for its next window. Default: `[60, 300, 1500]`.
    retry_after_s: Vec<u64>,
    /// Maximum number of concurrent rotations (1 to 1024). Default: 64.
    at_once: usize,
    /// Rotations started per second (1 to 100). The leader raises the rate if a backlog persists for half an hour.
    /// Default: 5.
    per_second: u32,
    /// For development. If true, a built-in rotator registered without `--allow-host` may connect to this machine, and
    /// one registered without `--allow-user` may change any database user's password. Default: `false`.
    pub(crate) allow_loopback: bool,
    /// [Egress allow list](reference/configuration.md#egress-allow-lists) of networks, such as `10.1.0.0/16`, for
    /// rotation functions and services.
    allow_networks: Option<Vec<String>>,
    /// [Egress allow list](reference/configuration.md#egress-allow-lists) of host names, such as `*.corp.example.com`,
    /// for rotation functions and services.
    allow_hosts: Option<Vec<String>>,
}

impl Default for Rotation {
    fn default() -> Self {
        let RotationSettings { retry_after, at_once, per_second, allow_loopback, .. } = RotationSettings::default();
        let retry_after_s = retry_after.iter().map(Duration::as_secs).collect();
        Self { retry_after_s, at_once, per_second, allow_loopback, allow_networks: None, allow_hosts: None }
    }
}

impl Rotation {
    /// Returns the rotation settings. `ports` lists this node's ports that do not appear in the cluster membership.
    ///
    /// # Errors
    /// Fails if an allowlist entry is not a valid network or host.
    pub(crate) fn settings(&self, ports: Vec<u16>) -> anyhow::Result<RotationSettings> {
        let destinations = self.destinations()?;
        let retry_after = self.retry_after_s.iter().map(|seconds| Duration::from_secs(*seconds)).collect();
        let Self { at_once, per_second, allow_loopback, .. } = *self;
        let helper = Some(RotatorHelper::current_exe(ROTATOR_HELPER));
        Ok(RotationSettings { retry_after, at_once, per_second, allow_loopback, helper, destinations, ports })
    }

    fn destinations(&self) -> anyhow::Result<Destinations> {
        let listed = Destinations::parse(self.allow_networks.as_deref(), self.allow_hosts.as_deref());
        listed.map_err(|reason| anyhow::anyhow!("[rotation]: {reason}"))
    }

    fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.retry_after_s.len() <= ROTATION_RETRIES,
            "[rotation] retry_after_s: at most 10 retries are allowed"
        );
        anyhow::ensure!(
            self.retry_after_s.iter().all(|seconds| (1..=MAX_RETRY_DELAY_S).contains(seconds)),
            "[rotation] retry_after_s: each delay must be 1 second to 1 day"
        );
        anyhow::ensure!(CONCURRENT_ROTATIONS.contains(&self.at_once), "[rotation] at_once: must be 1 to 1024");
        anyhow::ensure!(ROTATIONS_PER_SECOND.contains(&self.per_second), "[rotation] per_second: must be 1 to 100");
        self.destinations().map(drop)
    }
}

/// Where nodes may fetch identity provider keys, review tokens and complete single sign-on. Any account, including a
/// tenant, can register a provider URL, so set these lists if you do not trust every account.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Oidc {
    /// [Egress allow list](reference/configuration.md#egress-allow-lists) of networks, such as `10.1.0.0/16`, for
    /// identity providers.
    allow_networks: Option<Vec<String>>,
    /// [Egress allow list](reference/configuration.md#egress-allow-lists) of host names, such as `*.corp.example.com`,
    /// for identity providers.
    allow_hosts: Option<Vec<String>>,
}

impl Oidc {
    pub(crate) fn key_sources(&self) -> anyhow::Result<Destinations> {
        let sources = Destinations::parse(self.allow_networks.as_deref(), self.allow_hosts.as_deref());
        sources.map_err(|reason| anyhow::anyhow!("[oidc]: {reason}"))
    }
}

/// The Prometheus endpoint.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Metrics {
    /// Serve `/metrics` on this address instead of the client port, using the client port's certificate.
    pub(crate) listen: Option<SocketAddr>,
}

/// Logging to stderr.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Log {
    /// Comma-separated log levels and `target=level` pairs. `trace` is equivalent to `debug`. Targets are module paths
    /// and [can change between releases](operations/upgrades.md#stability). Default: `"info,openraft=error"`.
    pub(crate) filter: String,
    /// `"text"` or `"json"`. Default: `"text"`.
    pub(crate) format: LogFormat,
}

impl Default for Log {
    fn default() -> Self {
        Self { filter: "info,openraft=error".to_owned(), format: LogFormat::Text }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    Text,
    Json,
}

impl Config {
    /// Reads the file at `path` and applies environment overrides.
    ///
    /// # Errors
    /// Returns [`Usage`] with the name of the invalid file, key or variable.
    pub fn load(path: &Path) -> anyhow::Result<Self> {
        // An interrupted restore leaves no configuration file, so check for an incomplete directory first. A bare file
        // name has an empty parent.
        let dir = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        if is_incomplete_dir(dir).unwrap_or(false) {
            return Err(DataDirError::Incomplete(dir.to_owned()).into());
        }
        let text = files::read_text(path).map_err(|error| Usage(format!("{error:#}")))?;
        let environment = utf8_variables(std::env::vars_os())?;
        let mut config = Self::parse_file(path, &text, &environment)?;
        config.dir = std::path::absolute(dir)?;
        Ok(config)
    }

    /// Returns the addresses that the node advertises.
    pub(crate) fn member(&self) -> Member {
        Member { peer_address: self.peer.advertise.clone(), client_address: self.client.advertise.clone() }
    }

    /// Parses the text of the file at `path`. An error names the file, and the variables that contribute to it.
    fn parse_file(path: &Path, text: &str, environment: &[(String, String)]) -> Result<Self, Usage> {
        let parse_without = |omitted: Option<&str>| {
            let variables = environment.iter().filter(|(name, _)| Some(name.as_str()) != omitted);
            Self::parse(text, variables.cloned()).map_err(|error| format!("{error:#}"))
        };
        parse_without(None).map_err(|error| {
            let overrides = environment.iter().map(|(name, _)| name.as_str()).filter(|name| is_override(name));
            let causes: Vec<_> =
                overrides.filter(|name| parse_without(Some(name)).err().as_ref() != Some(&error)).collect();
            if causes.is_empty() {
                Usage(format!("{}: {error}", path.display()))
            } else {
                Usage(format!("{}, as overridden by {}: {error}", path.display(), causes.join(" and ")))
            }
        })
    }

    fn parse(text: &str, environment: impl Iterator<Item = (String, String)>) -> anyhow::Result<Self> {
        // TOML forbids a lone carriage return, so treat it as a line ending written by an old editor.
        let mut table: Table = files::parse_toml(&text.replace("\r\n", "\n").replace('\r', "\n"))?;
        let mut credentials_dir = None;
        for (name, value) in environment {
            if name == CREDENTIALS_VARIABLE {
                credentials_dir = Some(PathBuf::from(value));
                continue;
            }
            apply_override(&mut table, &name, value)?;
        }
        anyhow::ensure!(
            !table.is_empty(),
            "the file has no settings; generate one with `conclave operator issue-node`"
        );
        let shared = SettingKey::ALL.iter().filter_map(|key| Some((*key, shared::lookup(&table, key.name)?.clone())));
        let shared = shared.collect();
        let uniform = KeyScope::UNIFORM.iter().copied().filter(|name| shared::lookup(&table, name).is_some()).collect();
        let mut config: Self = table.try_into().map_err(|error| one_line(&error))?;
        config.shared = shared;
        config.uniform = uniform;
        config.keys.credentials_dir = credentials_dir;
        if let Some(token) = &mut config.keys.pkcs11 {
            token.refused_pin_note = Some(config.node.data_dir.join(REFUSED_PIN_NOTE));
        }
        config.keys.check()?;
        let timing = config.raft.timing();
        anyhow::ensure!(
            timing.heartbeat < timing.election_min && timing.election_min < timing.election_max,
            "[raft]: the settings must satisfy heartbeat_ms < election_min_ms < election_max_ms"
        );
        anyhow::ensure!(
            timing.election_max <= MAX_ELECTION_TIMEOUT,
            "[raft]: the election timeout would be up to {} s, but at most {} s is allowed",
            timing.election_max.as_secs(),
            MAX_ELECTION_TIMEOUT.as_secs()
        );
        config.client.check()?;
        config.tls.check()?;
        config.storage.check()?;
        shared::check(&config.audit, &config.rotation, &config.oidc, &config.notify, &config.usage)?;
        config.console.iter().try_for_each(console::Console::check)?;
        anyhow::ensure!(config.node.worker_threads > 0, "[node] worker_threads: must be at least 1");
        Ok(config)
    }
}

/// The parser puts the key's name on a second line.
fn one_line(error: &toml::de::Error) -> anyhow::Error {
    anyhow::anyhow!(error.to_string().trim_end().replace('\n', " "))
}

fn one_per_core() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn node_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
    match u64::deserialize(deserializer)? {
        0 => Err(de::Error::custom("node IDs start at 1")),
        id => Ok(NodeId(id)),
    }
}

fn cluster_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ClusterId, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(|_| de::Error::custom("the cluster ID must be a UUID"))
}

fn regions<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Region>, D::Error> {
    let names = Vec::<String>::deserialize(deserializer)?;
    if names.is_empty() {
        return Err(de::Error::custom("at least one region is required"));
    }
    names.iter().map(|name| Region::parse(name).map_err(de::Error::custom)).collect()
}

fn trusted_proxies<'de, D: Deserializer<'de>>(deserializer: D) -> Result<TrustedProxies, D::Error> {
    TrustedProxies::parse(&Vec::<String>::deserialize(deserializer)?).map_err(de::Error::custom)
}

fn dial<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<NodeId, String>, D::Error> {
    let by_text = BTreeMap::<String, String>::deserialize(deserializer)?;
    let mut by_id = BTreeMap::new();
    for (text, address) in by_text {
        let id = text.parse().map_err(|_| de::Error::custom(format!("[peer.dial] {text}: not a node ID")))?;
        if by_id.insert(NodeId(id), address).is_some() {
            return Err(de::Error::custom(format!("[peer.dial] {text}: duplicate node ID")));
        }
    }
    Ok(by_id)
}

/// Reads a certificate file referenced by the configuration. Warnings go to stderr, because `--check` does not set up
/// logging.
pub(crate) fn read_certificates(path: &Path) -> anyhow::Result<String> {
    files::read_certificates(path, |warning| {
        // A closed stderr must not prevent startup.
        let _closed = writeln!(io::stderr(), "warning: {warning}");
    })
}

/// Returns the example configuration with the given data directory.
#[cfg(test)]
pub(crate) fn example_in(data_dir: &Path) -> Config {
    let data_dir = data_dir.display().to_string();
    let keyring = format!("{data_dir}/keyring");
    let variables = [("CONCLAVE_NODE_DATA_DIR", data_dir), ("CONCLAVE_KEYS_KEYRING", keyring)];
    let variables = variables.into_iter().map(|(name, value)| (name.to_owned(), value));
    Config::parse(include_str!("../../../../../deploy/conclave.toml"), variables).expect("the example parses")
}

/// Parses the example with more sections appended.
#[cfg(test)]
pub(crate) fn example_with(sections: &str) -> anyhow::Result<Config> {
    Config::parse(&format!("{}\n{sections}", include_str!("../../../../../deploy/conclave.toml")), std::iter::empty())
}

#[cfg(test)]
mod tests;
