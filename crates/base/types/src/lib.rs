//! Basic types shared by all other crates: IDs, ARNs, timestamps, error codes, limits, and the two wrappers that keep
//! plaintext out of logs.
//!
//! Values are validated once, when they are parsed, and cannot be invalid afterwards. This crate performs no I/O and
//! uses no clock or randomness; callers supply those.

pub mod address;
pub mod alarm_edit;
pub mod audit_chain;
pub mod backoff;
pub mod bootstrap;
pub mod byte_size;
pub mod consistency;
pub mod csv;
pub mod decimal;
pub mod edit_distance;
pub mod error;
pub mod format;
pub mod identity;
pub mod ids;
pub mod key_spec;
pub mod limits;
pub mod mfa_code;
pub mod month;
pub mod names;
pub mod pem;
pub mod plaintext;
pub mod principal;
pub mod reason;
pub mod redact;
pub mod report;
pub mod rotation;
pub mod secret_status;
pub mod shell;
pub mod sigv4;
pub mod text;
pub mod time;
pub mod tls_details;
pub mod tls_mode;
pub mod user_agent;
pub mod value_text;
pub mod work_budget;

pub use crate::audit_chain::{TrailChain, TrailCopy, TrailFault, VerifyProgress, VerifyStep};
pub use crate::consistency::Consistency;
pub use crate::decimal::Decimal;
pub use crate::error::{ApiError, ErrorCode, GrpcStatus};
pub use crate::identity::{GroupName, IamPath, IdentityKind, PolicyName, RoleName, SessionName, UniqueId, UserName};
pub use crate::ids::{ClusterId, KeyId, NodeId, ProposalId};
pub use crate::key_spec::{HmacSpec, KeySpec, KeyUsage, MessageType, SigningAlgorithm, SigningSpec};
pub use crate::month::Month;
pub use crate::names::{
    AccountId, AliasName, NameError, Namespace, Region, SecretArn, SecretId, SecretName, StagingLabel, Tag, ValueKind,
    VersionId,
};
pub use crate::plaintext::{Plaintext, SecretBytes};
pub use crate::principal::{AccessKeyId, Principal, SessionPrincipal, UserPrincipal};
pub use crate::reason::Reason;
pub use crate::rotation::{GeneratedFormat, RotationStep};
pub use crate::secret_status::SecretStatus;
pub use crate::time::Timestamp;
pub use crate::tls_details::TlsDetails;
pub use crate::tls_mode::TlsMode;
pub use crate::work_budget::Steps;
