//! The steps of a secret's rotation, which the state remembers and rotators carry out.

/// The hidden command that a built-in rotator carries out a step in.
pub const ROTATOR_HELPER: &str = "rotator-helper";

/// The steps of a rotation, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RotationStep {
    /// Makes the new value, as AWSPENDING.
    CreateSecret,
    /// Has the service behind the secret take it.
    SetSecret,
    /// Tries it there.
    TestSecret,
    /// Makes it AWSCURRENT.
    FinishSecret,
}

impl RotationStep {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::CreateSecret, Self::SetSecret, Self::TestSecret, Self::FinishSecret];

    /// The name that rotation functions are called with.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CreateSecret => "createSecret",
            Self::SetSecret => "setSecret",
            Self::TestSecret => "testSecret",
            Self::FinishSecret => "finishSecret",
        }
    }

    /// The step after this one.
    pub const fn next(self) -> Option<Self> {
        match self {
            Self::CreateSecret => Some(Self::SetSecret),
            Self::SetSecret => Some(Self::TestSecret),
            Self::TestSecret => Some(Self::FinishSecret),
            Self::FinishSecret => None,
        }
    }
}
