//! The trait that converts values to and from their protobuf representation, and its basic implementations.

use std::sync::Arc;

use arcstr::ArcStr;
use bytes::Bytes;
use state::{BuiltInPolicy, DataId, ExpectedCurrent, GrantId, Level, Lineage, Parent, SecretUid};
use types::{
    AccessKeyId, AccountId, AliasName, Decimal, GroupName, IamPath, KeyId, Month, NodeId, PolicyName, ProposalId,
    Region, RoleName, SecretArn, SecretName, SessionName, StagingLabel, Timestamp, UniqueId, UserName, VersionId,
};

use super::DecodeError;

/// A field name for error messages, as `Message.field`.
pub(crate) type Field = &'static str;

/// A value that is represented as `F` in the protobuf schema. The build script generates implementations for types that
/// mirror the schema.
pub(crate) trait InSchema<F>: Sized {
    fn to_schema(&self) -> F;

    fn from_schema(form: F, field: Field) -> Result<Self, DecodeError>;
}

/// Unwraps a required field.
pub(super) fn required<T>(field: Field, part: Option<T>) -> Result<T, DecodeError> {
    part.ok_or(DecodeError::Missing(field))
}

/// Implements `InSchema` from a pair of conversion functions per type. The decoding function returns `None` for an
/// invalid value.
macro_rules! forms {
    ($($ty:ty as $form:ty: $to:expr, $from:expr;)+) => {
        $(impl InSchema<$form> for $ty {
            fn to_schema(&self) -> $form {
                let to: fn(&Self) -> $form = $to;
                to(self)
            }

            fn from_schema(form: $form, field: Field) -> Result<Self, DecodeError> {
                let from: fn($form) -> Option<Self> = $from;
                from(form).ok_or(DecodeError::Invalid(field))
            }
        })+
    };
}

forms! {
    bool as bool: |truth| *truth, Some;
    i64 as i64: |number| *number, Some;
    u32 as u32: |number| *number, Some;
    u64 as u64: |number| *number, Some;
    usize as u64: |number| *number as u64, |number| usize::try_from(number).ok();
    AccountId as u64: |id| id.number(), AccountId::from_number;
    // The first level is encoded as an absent field, because releases that predate levels do not know these fields.
    Level as u32: |level| if *level == Level::FIRST { 0 } else { level.0 },
        |number| (number != 1).then(|| Level(number.max(1)));
    Month as u32: |month| month.0, |number| Some(Month(number));
    NodeId as u64: |id| id.0, |id| Some(NodeId(id));
    SecretUid as u64: |uid| uid.0, |uid| Some(SecretUid(uid));
    Timestamp as u64: |at| at.as_millis(), |ms| Some(Timestamp::from_millis(ms));
    AccessKeyId as String: |id| id.as_str().to_owned(), |id| AccessKeyId::parse(&id);
    AliasName as String: |name| name.as_str().to_owned(), |name| AliasName::parse(&name).ok();
    ArcStr as String: |text| text.as_str().to_owned(), |text| Some(text.into());
    BuiltInPolicy as String: |policy| policy.name().to_owned(), |name| BuiltInPolicy::named(&name);
    ExpectedCurrent as String: |expected| expected.version().map_or("", VersionId::as_str).to_owned(),
        |id| if id.is_empty() { Some(ExpectedCurrent::NoValue) } else { VersionId::parse(&id).ok().map(ExpectedCurrent::Version) };
    GroupName as String: |name| name.as_str().to_owned(), |name| GroupName::parse(&name).ok();
    IamPath as String: |path| path.as_str().to_owned(), |path| IamPath::parse(&path).ok();
    Parent as String: Parent::encode, |text| Parent::decode(&text);
    PolicyName as String: |name| name.as_str().to_owned(), |name| PolicyName::parse(&name).ok();
    Region as String: |region| region.as_str().to_owned(), |region| Region::parse(&region).ok();
    RoleName as String: |name| name.as_str().to_owned(), |name| RoleName::parse(&name).ok();
    SecretArn as String: |arn| arn.as_str().to_owned(), |arn| (!arn.is_empty()).then(|| SecretArn::from_stored(&arn));
    SecretName as String: |name| name.as_str().to_owned(), |name| SecretName::parse(&name).ok();
    SessionName as String: |name| name.as_str().to_owned(), |name| SessionName::parse(&name).ok();
    StagingLabel as String: |label| label.as_str().to_owned(), |label| StagingLabel::parse(&label).ok();
    UniqueId as String: |id| id.as_str().to_owned(), |id| UniqueId::parse(&id);
    UserName as String: |name| name.as_str().to_owned(), |name| UserName::parse(&name).ok();
    VersionId as String: |id| id.as_str().to_owned(), |id| VersionId::parse(&id).ok();
    Vec<u8> as Bytes: |bytes| Bytes::copy_from_slice(bytes), |bytes| Some(bytes.to_vec());
}

impl<const N: usize> InSchema<Bytes> for [u8; N] {
    fn to_schema(&self) -> Bytes {
        Bytes::copy_from_slice(self)
    }

    fn from_schema(form: Bytes, field: Field) -> Result<Self, DecodeError> {
        form[..].try_into().map_err(|_| DecodeError::Length { field, expected: N, actual: form.len() })
    }
}

/// Little-endian two's complement, without redundant sign-extension bytes.
impl InSchema<Bytes> for Decimal {
    fn to_schema(&self) -> Bytes {
        let parts = self.parts();
        let repeated = if parts < 0 { parts.leading_ones() } else { parts.leading_zeros() };
        let length = if parts == 0 { 0 } else { (128 - repeated) as usize / 8 + 1 };
        Bytes::copy_from_slice(&parts.to_le_bytes()[..length])
    }

    fn from_schema(form: Bytes, field: Field) -> Result<Self, DecodeError> {
        let is_negative = form.last().is_some_and(|byte| *byte >= 0x80);
        let mut bytes = [if is_negative { 0xff } else { 0 }; 16];
        bytes.get_mut(..form.len()).ok_or(DecodeError::Invalid(field))?.copy_from_slice(&form);
        Ok(Self::from_parts(i128::from_le_bytes(bytes)))
    }
}

macro_rules! ids {
    ($($id:ident),+) => {
        $(impl InSchema<Bytes> for $id {
            fn to_schema(&self) -> Bytes {
                self.0.to_schema()
            }

            fn from_schema(form: Bytes, field: Field) -> Result<Self, DecodeError> {
                InSchema::from_schema(form, field).map(Self)
            }
        })+
    };
}

ids!(DataId, GrantId, KeyId, Lineage, ProposalId);

/// Ciphertext fields that may be empty.
const MAY_BE_EMPTY: &[Field] = &["Keyring.terms", "SetKeyring.terms"];

/// String fields that must not be empty.
const NEVER_EMPTY: &[Field] = &["PutResourcePolicy.policy"];

impl InSchema<String> for Arc<str> {
    fn to_schema(&self) -> String {
        self.as_ref().to_owned()
    }

    fn from_schema(form: String, field: Field) -> Result<Self, DecodeError> {
        if form.is_empty() && NEVER_EMPTY.contains(&field) { Err(DecodeError::Missing(field)) } else { Ok(form.into()) }
    }
}

impl InSchema<Bytes> for Arc<[u8]> {
    fn to_schema(&self) -> Bytes {
        // Shares the buffer instead of copying it.
        Bytes::from_owner(self.clone())
    }

    /// Copies the bytes into an exact-size allocation, so that the value does not keep the decoded message's buffer
    /// alive.
    fn from_schema(form: Bytes, field: Field) -> Result<Self, DecodeError> {
        let is_missing = form.is_empty() && !MAY_BE_EMPTY.contains(&field);
        if is_missing { Err(DecodeError::Missing(field)) } else { Ok(Self::from(&form[..])) }
    }
}

impl<F, T: InSchema<F>> InSchema<F> for Arc<T> {
    fn to_schema(&self) -> F {
        T::to_schema(self)
    }

    fn from_schema(form: F, field: Field) -> Result<Self, DecodeError> {
        T::from_schema(form, field).map(Self::new)
    }
}

impl<F, T: InSchema<F>> InSchema<Option<F>> for Option<T> {
    fn to_schema(&self) -> Option<F> {
        self.as_ref().map(T::to_schema)
    }

    fn from_schema(form: Option<F>, field: Field) -> Result<Self, DecodeError> {
        form.map(|form| T::from_schema(form, field)).transpose()
    }
}

impl<F, T: InSchema<F>> InSchema<Vec<F>> for Vec<T> {
    fn to_schema(&self) -> Vec<F> {
        self.iter().map(T::to_schema).collect()
    }

    /// Allocates exactly the capacity needed.
    fn from_schema(form: Vec<F>, field: Field) -> Result<Self, DecodeError> {
        let mut values = Self::with_capacity(form.len());
        for form in form {
            values.push(T::from_schema(form, field)?);
        }
        Ok(values)
    }
}
