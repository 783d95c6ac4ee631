//! The conditions of a secret that an auditor asks about. The node computes them, and clients filter by their names.

/// Variants are in the order in which they are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SecretStatus {
    /// The latest rotation or retirement has failed or awaits a retry, or the rotator no longer exists.
    Failing,
    /// The target may have the value of a rotation that stopped before AWSCURRENT moved.
    HalfApplied,
    /// A window has passed without a rotation.
    Overdue,
    /// No rotation has ever succeeded.
    NeverRotated,
    /// The expiry date is unreadable, in the past or at most 30 days ahead.
    Expiring,
    /// A rotation has left the previous credential valid.
    Retiring,
}

impl SecretStatus {
    pub const ALL: [Self; 6] =
        [Self::Failing, Self::HalfApplied, Self::Overdue, Self::NeverRotated, Self::Expiring, Self::Retiring];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Failing => "failing",
            Self::HalfApplied => "half-applied",
            Self::Overdue => "overdue",
            Self::NeverRotated => "never-rotated",
            Self::Expiring => "expiring",
            Self::Retiring => "retiring",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|status| status.name() == name)
    }
}
