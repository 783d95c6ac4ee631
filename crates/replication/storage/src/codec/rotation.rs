//! Manual schema conversions for rotations and rotators.

use state::{RotationResult, RotatorAllowlist, RotatorKind};
use types::{Timestamp, TlsMode};

use super::DecodeError;
use super::convert::{Field, InSchema, required};
use crate::schema as pb;
use crate::schema::rotator_terms::Kind;

/// When a rotation ended, and its result.
impl InSchema<pb::RotationEnd> for (Timestamp, RotationResult) {
    fn to_schema(&self) -> pb::RotationEnd {
        pb::RotationEnd { at_ms: self.0.to_schema(), result: self.1.to_schema() }
    }

    fn from_schema(form: pb::RotationEnd, _: Field) -> Result<Self, DecodeError> {
        Ok((Timestamp::from_millis(form.at_ms), InSchema::from_schema(form.result, "RotationEnd.result")?))
    }
}

impl InSchema<Option<Kind>> for RotatorKind {
    fn to_schema(&self) -> Option<Kind> {
        Some(match self {
            Self::BuiltIn { database, reach, tls_mode } => Kind::BuiltIn(pb::BuiltInRotator {
                database: database.to_schema(),
                hosts: reach.hosts.to_schema(),
                cidrs: reach.cidrs.to_schema(),
                users: reach.users.to_schema(),
                master_secrets: reach.master_secrets.to_schema(),
                tls_mode: tls_mode.to_schema(),
            }),
            Self::Lambda { url } => Kind::LambdaUrl(url.to_schema()),
            Self::Grpc { url } => Kind::GrpcUrl(url.to_schema()),
            Self::Generator { format, length, key } => {
                Kind::Generator(pb::Generator { generated: format.to_schema(), length: *length, key: key.to_schema() })
            }
            Self::Worker { identity } => Kind::Worker(identity.to_schema()),
        })
    }

    fn from_schema(form: Option<Kind>, field: Field) -> Result<Self, DecodeError> {
        Ok(match required(field, form)? {
            Kind::BuiltIn(form) => Self::BuiltIn {
                database: InSchema::from_schema(form.database, "BuiltInRotator.database")?,
                reach: RotatorAllowlist {
                    hosts: InSchema::from_schema(form.hosts, "BuiltInRotator.hosts")?,
                    cidrs: InSchema::from_schema(form.cidrs, "BuiltInRotator.cidrs")?,
                    users: InSchema::from_schema(form.users, "BuiltInRotator.users")?,
                    master_secrets: InSchema::from_schema(form.master_secrets, "BuiltInRotator.master_secrets")?,
                },
                tls_mode: InSchema::from_schema(form.tls_mode, "BuiltInRotator.tls_mode")?,
            },
            Kind::LambdaUrl(url) => Self::Lambda { url: url.into() },
            Kind::GrpcUrl(url) => Self::Grpc { url: url.into() },
            Kind::Generator(form) => Self::Generator {
                format: InSchema::from_schema(form.generated, "Generator.generated")?,
                length: form.length,
                key: form.key.map(Into::into),
            },
            Kind::Worker(identity) => Self::Worker { identity: identity.into() },
        })
    }
}

/// An unset mode is stored as 0.
impl InSchema<i32> for Option<TlsMode> {
    fn to_schema(&self) -> i32 {
        self.map_or(0, |mode| mode.to_schema())
    }

    fn from_schema(form: i32, field: Field) -> Result<Self, DecodeError> {
        (form != 0).then(|| TlsMode::from_schema(form, field)).transpose()
    }
}
