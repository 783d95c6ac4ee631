//! The input and output types of all operations, for frontends. They use AWS's names and are protocol-independent.
//!
//! An `...Input` is a decoded request: every field is optional, and only its type has been checked. The crate `api`
//! generates inputs from `proto/`. An `...Output` is a response; each feature declares its own in `messages`.

pub use api::{accounts, audit, backups, cluster, console, login_profiles, logs, monitoring, topics};

pub use crate::pipeline::encryption::SecretValue;
pub use crate::rotation::messages::*;
pub use crate::secrets::messages::*;

/// IAM input and output types.
pub mod iam {
    pub use crate::iam::messages::*;
}

/// KMS input and output types.
pub mod kms {
    pub use crate::kms::messages::*;
}

/// STS input and output types.
pub mod sts {
    pub use crate::sts::messages::*;
}
