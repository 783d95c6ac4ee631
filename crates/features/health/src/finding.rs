//! The result of a check.

use types::NodeId;

use crate::privilege::{annotate, with_caller};

/// Maximum length of a message, which may quote an error from another system.
const MESSAGE_CHARS: usize = 800;

macro_rules! checks {
    ($($(#[$doc:meta])+ $variant:ident = $name:literal,)+) => {
        /// A health check. The names are stable: they appear in JSON output and in metric labels.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Check {
            $($(#[$doc])+ $variant,)+
        }

        impl Check {
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}

// The manual's table of checks is generated from these comments.
checks! {
    /// Warning: The cluster is a restore drill.
    ///
    /// See: [Drills](operations/drills.md).
    Drill = "drill",
    /// Problem: There is no leader, or no majority of voters.
    ///
    /// See: [Quorum loss](operations/troubleshooting.md#quorum-is-lost).
    Quorum = "quorum",
    /// Problem: Voters are unavailable, and one more failure would stop the cluster.
    ///
    /// See: [Node down](operations/troubleshooting.md#one-node-is-down).
    FaultTolerance = "fault-tolerance",
    /// Problem: A voter or [standby](operations/standby-site.md) does not respond within 3 seconds.
    ///
    /// Warning: Another learner does not respond.
    ///
    /// See: [Node down](operations/troubleshooting.md#one-node-is-down).
    NodeDown = "node-down",
    /// Problem: A voter or standby is sealed.
    ///
    /// Warning: Another learner is sealed.
    ///
    /// See: [Sealed node](operations/troubleshooting.md#a-node-is-sealed).
    Sealed = "sealed",
    /// Problem: A voter or standby cannot reach the leader, or most voters cannot connect to a node.
    ///
    /// Warning: Two voters cannot reach each other.
    ///
    /// See: [Partitions](operations/troubleshooting.md#only-some-nodes-report-no-quorum).
    Network = "network",
    /// Problem: The command cannot connect to a running member's client port.
    ///
    /// Warning: The same if none of your endpoints is a member's own address, as behind a load balancer; or another
    /// endpoint fails.
    ///
    /// See: [Ports](getting-started/install.md#network).
    Endpoint = "endpoint",
    /// Problem: After a restart, a node would not start, would stay sealed, or could not resolve a peer. A standby
    /// depends on peer unseal.
    ///
    /// Warning: A setting or one of several providers is unusable, or a PIN file has changed.
    ///
    /// See: [Next start](operations/health.md#the-next-start).
    NextStart = "next-start",
    /// Warning: There is one voter or an even number of voters, or voters share a host.
    ///
    /// See: [Cluster size](getting-started/install.md#plan-the-cluster).
    Voters = "voters",
    /// Problem: A join or replacement has stayed in one stage for 10 minutes, or has been catching up for an hour or
    /// copying the audit trail for a day.
    ///
    /// Warning: A join or replacement is in progress.
    ///
    /// See: [Joins](operations/membership.md#follow-or-cancel-a-join).
    Join = "join",
    /// Problem: A node has lost synced data and has not been refilled yet, or holds writes that [the leader has
    /// lost](operations/troubleshooting.md#the-leader-has-lost-writes).
    ///
    /// See: [Damage](reference/failures.md#files-are-damaged).
    DataLoss = "data-loss",
    /// Problem: Another history of this cluster is running, or the endpoints lead to different clusters, such as
    /// production and a drill.
    ///
    /// See: [Histories](operations/recovery.md#two-histories).
    History = "history",
    /// Warning: A takeover, recovery or restore discarded IAM, KMS or policy changes, whose audit records arrived in
    /// the last 14 days.
    ///
    /// See: [Lost revocations](operations/standby-site.md#lost-revocations).
    AbandonedChanges = "abandoned-changes",
    /// Problem: The cluster has not repeated an abandoned change that may reduce access.
    ///
    /// See: [Lost revocations](operations/standby-site.md#lost-revocations).
    LostRevocations = "lost-revocations",
    /// Problem: A voter is 10 seconds or 100,000 entries behind, or its reads time out. A standby is 60 seconds behind.
    ///
    /// Warning: A standby's reads time out.
    ///
    /// See: [Slow node](operations/troubleshooting.md#a-node-is-slow-or-behind).
    Lag = "lag",
    /// Problem: The hourly state digests differ. Unknown for up to an hour after a node starts; `conclave cluster
    /// digest` compares the states at any time.
    ///
    /// See: [Digests](operations/troubleshooting.md#node-states-differ).
    Digest = "digest",
    /// Problem: Upgraded nodes wait for a node that runs 0.6.0 or earlier.
    ///
    /// Warning: Nodes run different releases, or an upgrade is not finalized.
    ///
    /// See: [Upgrades](operations/upgrades.md).
    Version = "version",
    /// Problem: The cluster waits for `conclave cluster resume`.
    ///
    /// See: [Resuming](operations/troubleshooting.md#the-cluster-is-paused).
    Resume = "resume",
    /// Warning: Unknown if a node does not report its disk, certificates and audit trail; or, with `--production`, if
    /// the checklist cannot be checked.
    ///
    /// See: [Upgrades](operations/upgrades.md).
    NodeReport = "node-report",
    /// Problem: A task such as rotation or alarm evaluation has panicked since the node started.
    ///
    /// See: [Panics](reference/failures.md#a-background-task-has-panicked).
    BackgroundTask = "background-task",
    /// Problem: Free space is below 256 MiB, or below both 5% and 2 GiB; or fewer than 1,000 inodes are free; or three
    /// syncs in a row took a second, or one has hung for 3 seconds.
    ///
    /// Warning: Free space is below both 20% and 20 GiB, or may not suffice for the next checkpoint; or three syncs in
    /// a row took 250 ms.
    ///
    /// See: [Full disk](operations/troubleshooting.md#a-disk-is-full), [slow
    /// disk](operations/troubleshooting.md#a-node-is-slow-or-behind).
    Disk = "disk",
    /// Warning: A node has [repaired damaged data](reference/failures.md#tolerated-faults) in the last week, and has not restarted
    /// since.
    ///
    /// See: [Damage](reference/failures.md#files-are-damaged).
    Repair = "repair",
    /// Problem: A clock is more than 5 seconds from the median or has [jumped](reference/failures.md#clock-errors); or
    /// the cluster's time is in the future.
    ///
    /// Warning: More than 1 second; or your own clock is a minute off.
    ///
    /// See: [Clocks](reference/failures.md#clocks).
    Clock = "clock",
    /// Problem: The cluster has used 99% of its quota.
    ///
    /// Warning: The cluster or an account has used 80% of its quota, or the quota does not fit a node's memory.
    ///
    /// See: [Quotas](reference/limits.md#quotas).
    StoredBytes = "stored-bytes",
    /// Warning: A node has reached 80% of a limit on connections or watches, or was
    /// [overloaded](reference/limits.md#overload) in the last minute.
    ///
    /// See: [Capacity](reference/limits.md#capacity).
    Capacity = "capacity",
    /// Warning: Keys may be swapped to disk: a node cannot lock its key memory, or its machine has swap that its other
    /// memory may use.
    ///
    /// See: [Memory locking](concepts/security.md#process-isolation).
    KeyMemory = "key-memory",
    /// Problem: The keyring is full.
    ///
    /// Warning: It is 70% full, or automatic barrier key rotation has failed.
    ///
    /// See: [Key rotation](operations/keyring.md#rotate-keys).
    BarrierKey = "barrier-key",
    /// Problem: A CA, or a node, server, console or syslog certificate, expires within 14 days and is not being
    /// renewed.
    ///
    /// Warning: It expires within 30 days (a CA: a year), or its renewal is overdue.
    ///
    /// See: [Certificates](operations/certificates.md#what-expires-when).
    Certificate = "certificate",
    /// Warning: A server certificate lacks one of the shared host names.
    ///
    /// See: [Host names](operations/certificates.md#shared-host-names).
    HostName = "host-name",
    /// Problem: You run the command with root's certificate, and it expires within 14 days.
    ///
    /// Warning: It expires within 30 days. Nodes also report this if root has connected in the last week.
    ///
    /// See: [Renewal](operations/certificates.md#renew-a-client-certificate).
    RootCertificate = "root-certificate",
    /// Problem: Your own certificate has expired.
    ///
    /// Warning: Your own or a recently used client certificate expires soon.
    ///
    /// See: [Renewal](operations/certificates.md#renew-a-client-certificate).
    ClientCertificate = "client-certificate",
    /// Warning: A node's file has a CA that is not in the cluster's list, or a CA that a rotation or a rebuild replaced
    /// is still trusted.
    ///
    /// See: [Client CAs](operations/certificates.md#change-the-trusted-client-cas).
    ClientCa = "client-ca",
    /// Warning: A credential for Kubernetes token review in the first account expires within 30 days, or has expired.
    ///
    /// See: [Token review](guides/kubernetes.md#reject-tokens-of-deleted-pods).
    ReviewCredential = "review-credential",
    /// Problem: A node cannot fetch the keys of a provider in the first account, and has none that are less than an
    /// hour old.
    ///
    /// Warning: The fetch fails, but the node has newer keys or is a standby, or the provider is in another account.
    /// The result is unknown until the first fetch ends.
    ///
    /// See: [Provider keys](reference/authentication.md#provider-keys).
    IdentityProvider = "identity-provider",
    /// Problem: Secrets need a KMS key of the first account that is disabled or scheduled for deletion.
    ///
    /// Warning: The key is in another account, or has been deleted.
    ///
    /// See: [Keys](guides/keys.md#delete-a-key).
    SecretKey = "secret-key",
    /// Warning: The expiry date of a secret in the first account is within 30 days, past or unreadable.
    ///
    /// See: [Expiry](guides/secrets.md#track-expiry-dates).
    SecretExpiry = "secret-expiry",
    /// Warning: After an upgrade, the policy `ReadOnlyAccess` still allows reading secret values.
    ///
    /// See: [Switch](changelog.md#switch-readonlyaccess).
    ReadOnlyAccess = "read-only-access",
    /// Warning: A user's inline policy allows `mfa/${aws:username}-*`, which matches another user's devices: `ann` and
    /// `ann-lee`.
    ///
    /// See: Append `-${aws:userid}` to [that resource](reference/console.md#required-permissions).
    MfaPolicy = "mfa-policy",
    /// Warning: A stored role admits other customers of a shared issuer, such as gitlab.com.
    ///
    /// See: [Name an owner](reference/authentication.md#shared-issuers), and revoke the role's sessions.
    TrustPolicy = "trust-policy",
    /// Problem: A node cannot write audit records, or has [evicted](reference/audit.md#eviction) some in the last 10
    /// minutes; or its records [contradict](reference/audit.md#damage-and-repair) earlier copies.
    ///
    /// Warning: Evicted or lost records are still within the retention period, a former trail cannot be merged, or a
    /// node's copy is [incomplete](reference/audit.md#incomplete-results).
    ///
    /// See: [Audit failures](operations/troubleshooting.md#a-node-cannot-write-audit-records).
    AuditTrail = "audit-trail",
    /// Warning: A [lower limit](reference/audit.md#lower-a-limit) is pending, `max_bytes` or a disk [will
    /// hold](operations/audit.md#size-the-trail) fewer than `days`, or a disk is smaller than a `max_bytes` that you
    /// set.
    ///
    /// See: [Retention](operations/audit.md#retention).
    AuditRetention = "audit-retention",
    /// Problem: A sink is failing, or is more than a minute behind.
    ///
    /// Warning: A sink has skipped records in the last day.
    ///
    /// See: [Sinks](operations/audit-sinks.md#a-sink-is-behind).
    AuditSink = "audit-sink",
    /// Problem: Shared settings differ between nodes, or a node cannot apply one.
    ///
    /// Warning: A node keeps refusing connections because of
    /// [`trusted_proxies`](reference/network.md#client-addresses).
    ///
    /// See: [Settings](reference/configuration.md#differences-between-nodes).
    Settings = "settings",
    /// Warning: No backups are scheduled.
    ///
    /// See: [Schedules](operations/backups.md#schedule-backups).
    BackupSchedule = "backup-schedule",
    /// Problem: The last scheduled backup failed, or two were missed.
    ///
    /// Warning: The audit trail is [still being copied](reference/audit.md#backup-and-restore).
    ///
    /// See: [Failed backups](operations/troubleshooting.md#backups-fail).
    Backup = "backup",
    /// Problem: A file is unreadable or from [another history](operations/recovery.md#forked-backups), or the leader
    /// cannot find the latest backup or write to the directory.
    ///
    /// Warning: Another voter cannot find the latest backup, or write to the directory.
    ///
    /// See: [Failed backups](operations/troubleshooting.md#backups-fail).
    BackupDestination = "backup-destination",
    /// Problem: The latest [rotation](guides/rotation.md) of a secret in the first account is half-applied or has run
    /// out of retries, its retirement has failed, its rotator is deleted, or a rotation window has passed without one.
    ///
    /// Warning: A failed rotation is being retried or is in another account, or a connection test failed; or deleting
    /// and restoring a secret has turned its rotation off.
    ///
    /// See: [Failed rotations](guides/rotation.md#fix-a-failed-rotation).
    Rotation = "rotation",
    /// Problem: The latest notification of an alarm in the first account was not delivered.
    ///
    /// Warning: The same in another account.
    ///
    /// See: [Failed deliveries](guides/alarms.md#diagnose-failed-deliveries).
    Alarms = "alarms",
    /// Problem: With `--production`: a join token is unused.
    ///
    /// See: [Add a node](operations/membership.md#add-a-node).
    JoinToken = "join-token",
    /// Problem: With `--production`: a keyfile, or a copy of it, is on a data disk.
    ///
    /// Warning: A node's encrypted keyfile skips its TPM, or is bound to PCRs that firmware updates change. With
    /// `--production`, also if there is no TPM and systemd's key is on the data disk.
    ///
    /// See: [Protection](operations/sealing.md#protect-the-keyfile).
    Keyfile = "keyfile",
    /// Problem: With `--production`: nobody but root can log in and use `ConclaveOperator` or `AdministratorAccess`.
    ///
    /// See: [Login](getting-started/install.md#5-create-an-operator-login).
    OperatorLogin = "operator-login",
    /// Problem: With `--production`: a node has not served `/metrics` in the last five minutes.
    ///
    /// See: [Monitoring](operations/monitoring.md).
    Monitoring = "monitoring",
}

/// How urgent a finding is, from most to least urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Something is broken, or will break unless an operator acts. The cluster counts as unhealthy.
    Problem,
    /// A change is advisable.
    Warning,
    /// A fact could not be collected.
    Unknown,
}

impl Severity {
    pub const ALL: [Self; 3] = [Self::Problem, Self::Warning, Self::Unknown];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Problem => "problem",
            Self::Warning => "warning",
            Self::Unknown => "unknown",
        }
    }

    /// Parses a name. An unrecognized one, which a newer release might send, counts as a problem.
    pub fn from_name(name: &str) -> Self {
        Self::ALL.into_iter().find(|severity| severity.name() == name).unwrap_or(Self::Problem)
    }
}

/// One thing that needs an operator's attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// A [`Check::name`]. This is a string because a node may run checks that its client does not know.
    pub check: String,
    pub severity: Severity,
    /// The affected node, or `None` if the finding concerns the whole cluster or the caller.
    pub node: Option<NodeId>,
    /// What is wrong, on one line.
    pub message: String,
    /// What to do about it, as a sentence without a final period. It introduces `command`, if there is one.
    pub action: String,
    /// A shell command that fixes or diagnoses the finding. Uppercase words are placeholders.
    pub command: Option<String>,
}

impl Finding {
    pub(crate) fn new(check: Check, severity: Severity, message: impl AsRef<str>, action: impl Into<String>) -> Self {
        let printable = |character: char| if character.is_control() { ' ' } else { character };
        let message = message.as_ref().chars().take(MESSAGE_CHARS).map(printable).collect();
        Self {
            check: check.name().to_owned(),
            severity,
            node: None,
            message,
            action: annotate(&action.into()),
            command: None,
        }
    }

    pub(crate) fn problem(check: Check, message: impl AsRef<str>, action: impl Into<String>) -> Self {
        Self::new(check, Severity::Problem, message, action)
    }

    pub(crate) fn warning(check: Check, message: impl AsRef<str>, action: impl Into<String>) -> Self {
        Self::new(check, Severity::Warning, message, action)
    }

    pub(crate) fn unknown(check: Check, message: impl AsRef<str>, action: impl Into<String>) -> Self {
        Self::new(check, Severity::Unknown, message, action)
    }

    pub(crate) fn on(self, node: NodeId) -> Self {
        Self { node: Some(node), ..self }
    }

    pub(crate) fn run(self, command: impl Into<String>) -> Self {
        let command = command.into();
        Self { action: with_caller(&self.action, &command), command: Some(command), ..self }
    }

    pub fn is(&self, check: Check) -> bool {
        self.check == check.name()
    }
}

/// Sorts findings by severity, and then in the order of [`Check::ALL`].
pub fn sort(findings: &mut [Finding]) {
    let position = |finding: &Finding| Check::ALL.iter().take_while(|check| !finding.is(**check)).count();
    findings.sort_by_key(|finding| (finding.severity, position(finding), finding.node));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_one_bounded_line() {
        assert_eq!(Finding::problem(Check::Backup, "a\nb\x1b[2J", "").message, "a b [2J");
        assert_eq!(Finding::problem(Check::Backup, "ä".repeat(5_000), "").message.chars().count(), MESSAGE_CHARS);
    }

    #[test]
    fn unrecognized_severity_is_a_problem() {
        assert_eq!(Severity::ALL.map(|severity| Severity::from_name(severity.name())), Severity::ALL);
        assert_eq!(Severity::from_name("critical"), Severity::Problem);
    }
}
