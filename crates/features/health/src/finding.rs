//! The result of a check.

use types::NodeId;

use crate::privilege::{annotate, with_caller};

/// Maximum length of a message, which may quote an error from another system.
const MESSAGE_CHARS: usize = 800;

macro_rules! checks {
    ($($variant:ident = $name:literal,)+) => {
        /// A health check. The names are stable: they appear in JSON output and in metric labels.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Check {
            $($variant,)+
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

checks! {
    Drill = "drill",
    Quorum = "quorum",
    FaultTolerance = "fault-tolerance",
    NodeDown = "node-down",
    Sealed = "sealed",
    Network = "network",
    Endpoint = "endpoint",
    NextStart = "next-start",
    Voters = "voters",
    Join = "join",
    DataLoss = "data-loss",
    History = "history",
    AbandonedChanges = "abandoned-changes",
    LostRevocations = "lost-revocations",
    Lag = "lag",
    Digest = "digest",
    Version = "version",
    Resume = "resume",
    NodeReport = "node-report",
    BackgroundTask = "background-task",
    Disk = "disk",
    Repair = "repair",
    Clock = "clock",
    StoredBytes = "stored-bytes",
    Capacity = "capacity",
    KeyMemory = "key-memory",
    BarrierKey = "barrier-key",
    Certificate = "certificate",
    HostName = "host-name",
    RootCertificate = "root-certificate",
    ClientCertificate = "client-certificate",
    ClientCa = "client-ca",
    ReviewCredential = "review-credential",
    IdentityProvider = "identity-provider",
    SecretKey = "secret-key",
    SecretExpiry = "secret-expiry",
    ReadOnlyAccess = "read-only-access",
    MfaPolicy = "mfa-policy",
    TrustPolicy = "trust-policy",
    AuditTrail = "audit-trail",
    AuditRetention = "audit-retention",
    AuditSink = "audit-sink",
    Settings = "settings",
    BackupSchedule = "backup-schedule",
    Backup = "backup",
    BackupDestination = "backup-destination",
    Rotation = "rotation",
    Alarms = "alarms",
    JoinToken = "join-token",
    Keyfile = "keyfile",
    OperatorLogin = "operator-login",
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
