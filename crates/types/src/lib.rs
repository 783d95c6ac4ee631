//! The words that every other crate speaks: ids, ARNs, timestamps, error codes, limits and the two
//! wrappers that keep plaintext out of logs.
//!
//! Everything here is a value that was parsed once and cannot be wrong afterwards. There is no I/O, no
//! clock and no randomness: callers bring those.

pub mod address;
pub mod bootstrap;
pub mod consistency;
pub mod csv;
pub mod decimal;
pub mod edit_distance;
pub mod error;
pub mod identity;
pub mod ids;
pub mod limits;
pub mod month;
pub mod names;
pub mod pem;
pub mod plaintext;
pub mod principal;
pub mod report;
pub mod rotation;
pub mod shell;
pub mod steps;
pub mod text;
pub mod time;
pub mod tls_details;
pub mod tls_mode;
pub mod trail;

pub use consistency::Consistency;
pub use decimal::Decimal;
pub use error::{ApiError, ErrorCode, GrpcStatus};
pub use identity::{GroupName, IamPath, IdentityKind, PolicyName, RoleName, SessionName, UniqueId, UserName};
pub use ids::{ClusterId, KeyId, NodeId, ProposalId};
pub use month::Month;
pub use names::{
    AccountId, AliasName, NameError, Namespace, Region, SecretArn, SecretId, SecretName, StagingLabel, Tag, ValueKind,
    VersionId,
};
pub use plaintext::{Plaintext, SecretBytes};
pub use principal::{AccessKeyId, Principal, SessionPrincipal, UserPrincipal};
pub use rotation::RotationStep;
pub use steps::Steps;
pub use time::Timestamp;
pub use tls_details::TlsDetails;
pub use tls_mode::TlsMode;
pub use trail::{TrailChain, TrailFault};
