//! Ready-made alarms.

/// The namespace of the built-in security metrics.
pub(super) const SECURITY: &str = "Conclave/Security";

pub(super) struct Preset {
    /// The value of the `preset` query parameter, and the suggested alarm name.
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    pub(super) description: &'static str,
    pub(super) source: Source,
}

/// The metric that an alarm watches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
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

pub(super) static PRESETS: [Preset; 10] = [
    Preset {
        id: "denied-reads",
        title: "Tell me about denied reads",
        description: "A request to read or manage a secret was denied.",
        source: Source::Security { metric: "AccessDenied", dimensions: "Service=Secrets Manager", statistic: "Sum" },
    },
    Preset {
        id: "secret-read",
        title: "Tell me when a secret is read",
        description: "Someone read the value of one particular secret, such as a break-glass password.",
        source: Source::SecretReads,
    },
    Preset {
        id: "failed-rotations",
        title: "Tell me about failed rotations",
        description: "A rotation failed after all its retries.",
        source: events("RotationFailed"),
    },
    Preset {
        id: "overdue-rotations",
        title: "Tell me about overdue rotations",
        description: "A secret was not rotated within its rotation window.",
        source: Source::Security { metric: "RotationOverdue", dimensions: "", statistic: "Maximum" },
    },
    Preset {
        id: "failed-authentication",
        title: "Tell me about failed sign-ins",
        description: "A sign-in or an API request used invalid credentials.",
        source: events("FailedAuthentication"),
    },
    Preset {
        id: "deleted-secret-use",
        title: "Tell me when a deleted secret is needed",
        description: "Someone tried to read a secret that is scheduled for deletion.",
        source: events("DeletedSecretAccess"),
    },
    Preset {
        id: "deleted-key-use",
        title: "Tell me when a deleted key is needed",
        description: "Someone tried to use a KMS key that is scheduled for deletion.",
        source: events("PendingDeletionKeyUse"),
    },
    Preset {
        id: "policy-changes",
        title: "Tell me about policy changes",
        description: "A policy, permissions boundary or grant was changed.",
        source: events("PolicyChange"),
    },
    Preset {
        id: "root-activity",
        title: "Tell me when root is used",
        description: "The account's root made a request, in the console or elsewhere.",
        source: events("RootActivity"),
    },
    Preset {
        id: "custom",
        title: "Watch any metric",
        description: "Choose a built-in or custom metric, a statistic and a threshold.",
        source: Source::Custom,
    },
];
