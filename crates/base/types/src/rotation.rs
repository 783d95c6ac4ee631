//! The rotation steps and generated formats, which the replicated state stores and rotators implement.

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
    /// Revokes the credential that the rotation replaced. This step follows later, and is not part of a rotation job.
    RetireSecret,
}

impl RotationStep {
    /// The steps of a rotation job.
    pub const ALL: [Self; 4] = [Self::CreateSecret, Self::SetSecret, Self::TestSecret, Self::FinishSecret];

    /// Returns the step name that is passed to rotation functions.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CreateSecret => "createSecret",
            Self::SetSecret => "setSecret",
            Self::TestSecret => "testSecret",
            Self::FinishSecret => "finishSecret",
            Self::RetireSecret => "retireSecret",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().chain([Self::RetireSecret]).find(|step| step.name() == name)
    }

    pub const fn next(self) -> Option<Self> {
        match self {
            Self::CreateSecret => Some(Self::SetSecret),
            Self::SetSecret => Some(Self::TestSecret),
            Self::TestSecret => Some(Self::FinishSecret),
            Self::FinishSecret | Self::RetireSecret => None,
        }
    }
}

/// The kind of value that a generating rotator creates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GeneratedFormat {
    /// Letters and digits.
    Password,
    Hex,
    Base64,
    /// A private key, as PKCS#8 PEM.
    Ed25519,
}

impl GeneratedFormat {
    pub const ALL: [Self; 4] = [Self::Password, Self::Hex, Self::Base64, Self::Ed25519];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::Hex => "hex",
            Self::Base64 => "base64",
            Self::Ed25519 => "ed25519",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.name() == name)
    }
}
