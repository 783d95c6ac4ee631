//! The steps of a secret rotation, which the replicated state tracks and rotators execute.

/// Hidden subcommand that runs one step of a built-in rotator in a child process.
pub const ROTATOR_HELPER: &str = "rotator-helper";

/// A rotation step. Variants are in execution order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RotationStep {
    /// Creates the new value and labels it AWSPENDING.
    CreateSecret,
    /// Sets the new value in the target service.
    SetSecret,
    /// Tests the new value against the target service.
    TestSecret,
    /// Labels the new value AWSCURRENT.
    FinishSecret,
}

impl RotationStep {
    pub const ALL: [Self; 4] = [Self::CreateSecret, Self::SetSecret, Self::TestSecret, Self::FinishSecret];

    /// Returns the step name that is passed to rotation functions.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CreateSecret => "createSecret",
            Self::SetSecret => "setSecret",
            Self::TestSecret => "testSecret",
            Self::FinishSecret => "finishSecret",
        }
    }

    pub const fn next(self) -> Option<Self> {
        match self {
            Self::CreateSecret => Some(Self::SetSecret),
            Self::SetSecret => Some(Self::TestSecret),
            Self::TestSecret => Some(Self::FinishSecret),
            Self::FinishSecret => None,
        }
    }
}
