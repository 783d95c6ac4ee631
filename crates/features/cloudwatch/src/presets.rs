//! The ready-made alarms that the console offers.

use state::FilterSettings;

pub use crate::aggregation::SECURITY;

/// The namespace of the metrics that count the reads of one secret.
pub const SECRET_READS: &str = "SecretReads";
/// The text before and after the ARN in [`secret_read_pattern`]. Stored filters contain it, so it cannot change.
const READ_PATTERN: (&str, &str) =
    (r#"{ $.eventName = "GetSecretValue" && $.errorCode NOT EXISTS && $.resources[0].ARN = ""#, r#"" }"#);

#[derive(Debug)]
pub struct Preset {
    /// The value of the `preset` query parameter, and the suggested alarm name.
    pub id: &'static str,
    pub title: &'static str,
    pub description: &'static str,
    pub source: Source,
    /// True if the alarm watches only the secrets and keys of its own region.
    pub is_regional: bool,
}

/// The metric that an alarm watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A built-in metric, with its dimensions as the form spells them.
    Security { metric: &'static str, dimensions: &'static str, statistic: &'static str },
    /// The reads of the secret that the form names.
    SecretReads,
    /// The metric that the form names.
    Custom,
}

const fn events(metric: &'static str) -> Source {
    Source::Security { metric, dimensions: "", statistic: "Sum" }
}

pub static PRESETS: [Preset; 11] = [
    Preset {
        id: "denied-reads",
        title: "Tell me about denied reads",
        description: "A request to read or manage a secret was denied.",
        source: Source::Security { metric: "AccessDenied", dimensions: "Service=Secrets Manager", statistic: "Sum" },
        is_regional: true,
    },
    Preset {
        id: "secret-read",
        title: "Tell me when a secret is read",
        description: "Someone read the value of one particular secret, such as a break-glass password.",
        source: Source::SecretReads,
        is_regional: false,
    },
    Preset {
        id: "failed-rotations",
        title: "Tell me about failed rotations",
        description: "A rotation failed after all its retries.",
        source: events("RotationFailed"),
        is_regional: true,
    },
    Preset {
        id: "overdue-rotations",
        title: "Tell me about overdue rotations",
        description: "A secret was not rotated within its rotation window.",
        source: Source::Security { metric: "RotationOverdue", dimensions: "", statistic: "Maximum" },
        is_regional: true,
    },
    Preset {
        id: "expiring-secrets",
        title: "Tell me before a secret expires",
        description: "The expiry date of a secret is within 30 days, has passed or is unreadable. List them with \
                      \"conclave secret list --expiring 30d\". The alarm notifies again only after all are renewed.",
        source: Source::Security { metric: "SecretsExpiring", dimensions: "", statistic: "Maximum" },
        is_regional: true,
    },
    Preset {
        id: "failed-authentication",
        title: "Tell me about failed sign-ins",
        description: "A sign-in or an API request used invalid credentials.",
        source: events("FailedAuthentication"),
        is_regional: false,
    },
    Preset {
        id: "deleted-secret-use",
        title: "Tell me when a deleted secret is needed",
        description: "Someone tried to read a secret that is scheduled for deletion.",
        source: events("DeletedSecretAccess"),
        is_regional: true,
    },
    Preset {
        id: "deleted-key-use",
        title: "Tell me when a deleted key is needed",
        description: "Someone tried to use a KMS key that is scheduled for deletion, or a secret that it encrypts.",
        source: events("PendingDeletionKeyUse"),
        is_regional: true,
    },
    Preset {
        id: "policy-changes",
        title: "Tell me about policy changes",
        description: "A policy, permissions boundary or grant was changed.",
        source: events("PolicyChange"),
        is_regional: false,
    },
    Preset {
        id: "root-activity",
        title: "Tell me when root is used",
        description: "The account's root made a request, in the console or elsewhere.",
        source: events("RootActivity"),
        is_regional: false,
    },
    Preset {
        id: "custom",
        title: "Watch any metric",
        description: "Choose a built-in or custom metric, a statistic and a threshold.",
        source: Source::Custom,
        is_regional: false,
    },
];

/// Returns the pattern of the filter behind an alarm on a secret's reads. An ARN contains no quotes or wildcards.
///
/// In the namespace [`SECRET_READS`], the pattern stands for [`audit::Record::is_read_of`].
pub fn secret_read_pattern(secret_arn: &str) -> String {
    [READ_PATTERN.0, secret_arn, READ_PATTERN.1].concat()
}

/// Returns the secret's ARN if `pattern` is one that [`secret_read_pattern`] returns.
pub fn secret_in_pattern(pattern: &str) -> Option<&str> {
    let arn = pattern.strip_prefix(READ_PATTERN.0)?.strip_suffix(READ_PATTERN.1)?;
    (!arn.contains(['"', '*'])).then_some(arn)
}

/// Returns the secret's ARN if the filter is one that [`secret_read_pattern`] describes.
pub(crate) fn watched_secret(filter: &FilterSettings) -> Option<&str> {
    secret_in_pattern(&filter.pattern).filter(|_| *filter.metric.namespace == *SECRET_READS)
}
