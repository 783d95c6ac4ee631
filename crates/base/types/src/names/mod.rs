//! Validated identifiers of the AWS API: accounts, regions, secret names and ARNs, version IDs, staging labels and
//! tags.

mod secret_name;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use arcstr::ArcStr;

pub use self::secret_name::SecretName;
use crate::limits;

/// An invalid name. `Display` states the rule that it violates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("an account ID must be 12 digits")]
    Account,
    #[error("a region must be 1 to 128 lower-case letters, digits or hyphens")]
    Region,
    /// The secret name is empty, exceeds 512 characters or has a character outside `A-Za-z0-9/_+=.@-!`.
    #[error("Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@!")]
    SecretName,
    #[error("an alias must be alias/ followed by letters, digits or any of /_-, at most 256 characters in total")]
    AliasName,
    #[error("a version ID must be 32 to 64 characters")]
    VersionId,
    #[error("a staging label must be 1 to 256 characters")]
    StagingLabel,
    #[error("a user name must be 1 to 64 letters, digits or any of _+=,.@-")]
    UserName,
    #[error("a role name must be 1 to 64 letters, digits or any of _+=,.@-")]
    RoleName,
    #[error("a group name must be 1 to 128 letters, digits or any of _+=,.@-")]
    GroupName,
    #[error("a policy name must be 1 to 128 letters, digits or any of _+=,.@-")]
    PolicyName,
    #[error("a session name must be 2 to 64 letters, digits or any of _+=,.@-")]
    SessionName,
    #[error("a path must start and end with / and have at most 512 printable ASCII characters, without spaces")]
    IamPath,
}

/// A 12-digit account ID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccountId(u64);

impl AccountId {
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Returns `None` if `number` has more than 12 digits.
    pub const fn from_number(number: u64) -> Option<Self> {
        if number <= 999_999_999_999 { Some(Self(number)) } else { None }
    }
}

impl FromStr for AccountId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        if text.len() != 12 || !text.bytes().all(|b| b.is_ascii_digit()) {
            return Err(NameError::Account);
        }
        text.parse().map(Self).map_err(|_| NameError::Account)
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}", self.0)
    }
}

impl fmt::Debug for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AccountId({self})")
    }
}

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident, $error:ident, $fits:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(ArcStr);

        impl $name {
            /// Validates `text` against the naming rule of this type.
            pub fn parse(text: &str) -> Result<Self, NameError> {
                let fits: fn(&str) -> bool = $fits;
                if fits(text) { Ok(Self(text.into())) } else { Err(NameError::$error) }
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        // Names are customer data and must not appear in logs.
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({} chars)"), self.0.len())
            }
        }
    };
}

text_id!(
    /// A region configured for the cluster, as it appears in the credential scope of a signature.
    Region,
    Region,
    |t| !t.is_empty() && t.len() <= 128 && t.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
);
text_id!(
    /// A secret version ID: the verbatim ClientRequestToken of the request that created the version.
    VersionId,
    VersionId,
    |t| limits::CLIENT_REQUEST_TOKEN_CHARS.contains(&t.chars().count())
);
text_id!(
    /// A case-sensitive key alias: `alias/` followed by `A-Za-z0-9/_-`, at most 256 characters in total.
    AliasName,
    AliasName,
    |t| t.len() <= limits::ALIAS_NAME_CHARS
        && t.strip_prefix("alias/").is_some_and(|name| {
            !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"/_-".contains(&b))
        })
);

impl AliasName {
    /// Returns whether the alias is in `alias/aws/`, which is reserved for the service.
    pub fn is_reserved(&self) -> bool {
        self.0.starts_with("alias/aws/")
    }
}

/// The (account, region) pair within which names are unique.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Namespace {
    pub account: AccountId,
    /// The region that the request was signed for.
    pub region: Region,
}

/// The full ARN of a secret: `arn:aws:secretsmanager:<region>:<account>:secret:<name>-<6 characters>`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretArn(ArcStr);

/// Length of an ARN's random suffix, excluding the hyphen.
pub const ARN_SUFFIX_CHARS: usize = 6;

impl SecretArn {
    /// Builds the ARN of a new secret. The caller generates `suffix`: six characters from `A-Za-z0-9`.
    pub fn new(namespace: &Namespace, name: &SecretName, suffix: &str) -> Self {
        debug_assert_eq!(suffix.len(), ARN_SUFFIX_CHARS);
        let Namespace { account, region } = namespace;
        Self(format!("arn:aws:secretsmanager:{region}:{account}:secret:{name}-{suffix}").into())
    }

    /// Wraps an ARN that Conclave stored earlier, without validating it.
    pub fn from_stored(text: &str) -> Self {
        Self(text.into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the account and region in the ARN.
    pub fn namespace(&self) -> Option<Namespace> {
        let mut parts = self.0.splitn(6, ':').skip(3);
        let region = parts.next()?;
        let account = parts.next()?;
        Some(Namespace { account: account.parse().ok()?, region: Region::parse(region).ok()? })
    }

    pub fn account(&self) -> Option<AccountId> {
        self.0.split(':').nth(4)?.parse().ok()
    }

    /// Returns the random suffix, excluding the hyphen.
    pub fn suffix(&self) -> &str {
        let start = self.0.len().saturating_sub(ARN_SUFFIX_CHARS);
        self.0.get(start..).unwrap_or_default()
    }
}

impl fmt::Display for SecretArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for SecretArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretArn({} chars)", self.0.len())
    }
}

/// The parsed `SecretId` parameter of a request, before lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretId {
    /// An exact name in the request's namespace.
    Name(SecretName),
    /// A full ARN, including the suffix, in the request's region and any account.
    Arn(SecretArn),
    /// An ARN that cannot match any secret: it specifies a different region or service, has no name, or refers to
    /// another account's secret without the suffix. A caller that was granted cross-account access knows the suffix.
    Unresolvable,
}

impl SecretId {
    /// Parses a `SecretId` as AWS does. An ARN that ends in a hyphen and six alphanumeric characters is a full ARN and
    /// is never tried as a name. Any other ARN is a partial ARN, without the suffix.
    ///
    /// # Errors
    /// [`NameError::SecretName`] if `text` is neither an ARN nor a valid name.
    pub fn parse(text: &str, namespace: &Namespace) -> Result<Self, NameError> {
        if !text.starts_with("arn:") {
            return SecretName::parse(text).map(Self::Name);
        }
        let mut parts = text.splitn(7, ':');
        let (Some("arn"), Some("aws"), Some("secretsmanager"), Some(region), Some(account), Some("secret"), Some(tail)) =
            (parts.next(), parts.next(), parts.next(), parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Ok(Self::Unresolvable);
        };
        let Ok(account) = account.parse::<AccountId>() else { return Ok(Self::Unresolvable) };
        if region != namespace.region.as_str() {
            return Ok(Self::Unresolvable);
        }
        if has_arn_suffix(tail) {
            return Ok(Self::Arn(SecretArn(text.into())));
        }
        if account != namespace.account {
            return Ok(Self::Unresolvable);
        }
        Ok(SecretName::parse(tail).map_or(Self::Unresolvable, Self::Name))
    }
}

fn has_arn_suffix(tail: &str) -> bool {
    let bytes = tail.as_bytes();
    let Some(hyphen) = bytes.len().checked_sub(ARN_SUFFIX_CHARS + 1) else { return false };
    bytes[hyphen] == b'-' && bytes[hyphen + 1..].iter().all(u8::is_ascii_alphanumeric)
}

/// A staging label. The three labels that AWS manages need no allocation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StagingLabel {
    /// `AWSCURRENT`: the version that GetSecretValue returns by default.
    Current,
    /// `AWSPENDING`: the version that a rotation is creating.
    Pending,
    /// `AWSPREVIOUS`: the previous current version.
    Previous,
    /// A user-defined label.
    Custom(ArcStr),
}

impl StagingLabel {
    /// Parses a label of 1 to 256 characters.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        match text {
            "AWSCURRENT" => Ok(Self::Current),
            "AWSPENDING" => Ok(Self::Pending),
            "AWSPREVIOUS" => Ok(Self::Previous),
            _ if (1..=limits::STAGING_LABEL_CHARS).contains(&text.chars().count()) => Ok(Self::Custom(text.into())),
            _ => Err(NameError::StagingLabel),
        }
    }

    /// Returns whether this is one of the three labels that AWS defines.
    pub const fn is_aws_defined(&self) -> bool {
        !matches!(self, Self::Custom(_))
    }

    pub fn as_str(&self) -> &str {
        match self {
            Self::Current => "AWSCURRENT",
            Self::Pending => "AWSPENDING",
            Self::Previous => "AWSPREVIOUS",
            Self::Custom(text) => text,
        }
    }
}

impl fmt::Display for StagingLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for StagingLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Custom(text) => write!(f, "Custom({} chars)", text.len()),
            known => f.write_str(known.as_str()),
        }
    }
}

#[derive(Clone, PartialEq, Eq)]
pub struct Tag {
    /// 1 to 128 characters, case-sensitive.
    pub key: Arc<str>,
    /// Up to 256 characters. Empty if the request omitted it.
    pub value: Arc<str>,
}

impl Tag {
    /// Returns whether a key starts with `aws:`, in any case. Only services may set such tags.
    pub fn is_reserved_key(key: &str) -> bool {
        const PREFIX: &str = "aws:";
        key.get(..PREFIX.len()).is_some_and(|start| start.eq_ignore_ascii_case(PREFIX))
    }

    /// Returns whether a key or a value may contain `c`.
    pub fn is_valid_char(c: char) -> bool {
        c.is_alphanumeric() || c.is_whitespace() && !c.is_control() || "+-=._:/@".contains(c)
    }
}

impl fmt::Debug for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tag")
    }
}

/// Whether a value is a `SecretString` or a `SecretBinary`. Values of different kinds differ even if their bytes are
/// equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ValueKind {
    String,
    /// Raw bytes, base64-encoded in the AWS protocol.
    Binary,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn namespace() -> Namespace {
        Namespace { account: "123456789012".parse().unwrap(), region: Region::parse("us-east-1").unwrap() }
    }

    fn arn(tail: &str) -> String {
        format!("arn:aws:secretsmanager:us-east-1:123456789012:secret:{tail}")
    }

    #[test]
    fn arn_parsing_matches_aws_recordings() {
        let ns = namespace();
        let name = |n: &str| SecretId::Name(SecretName::parse(n).unwrap());
        assert_eq!(SecretId::parse("a/b", &ns).unwrap(), name("a/b"));
        assert_eq!(SecretId::parse(&arn("Name-a1b2"), &ns).unwrap(), name("Name-a1b2"));
        assert_eq!(SecretId::parse(&arn("Name-a1b2c3-"), &ns).unwrap(), name("Name-a1b2c3-"));
        let full = arn("Invalid/_+=.@-Name-a1b2c3");
        assert_eq!(SecretId::parse(&full, &ns).unwrap(), SecretId::Arn(SecretArn::from_stored(&full)));
        assert!(SecretId::parse("bad name", &ns).is_err());
        let of_another = "arn:aws:secretsmanager:us-east-1:000000000000:secret:x-a1b2c3";
        assert_eq!(SecretId::parse(of_another, &ns).unwrap(), SecretId::Arn(SecretArn::from_stored(of_another)));
        assert_eq!(SecretArn::from_stored(of_another).account(), "000000000000".parse().ok());
        for foreign in [
            "arn:aws:secretsmanager:us-east-2:123456789012:secret:x-a1b2c3",
            "arn:aws:secretsmanager:us-east-1:000000000000:secret:x",
            "arn:aws:secretsmanager:us-east-1:0:secret:x-a1b2c3",
            "arn:aws:kms:us-east-1:123456789012:key/x",
            "arn:",
        ] {
            assert_eq!(SecretId::parse(foreign, &ns).unwrap(), SecretId::Unresolvable, "{foreign}");
        }
    }

    #[test]
    fn account_ids_keep_leading_zeros() {
        let account: AccountId = "000000000042".parse().unwrap();
        assert_eq!(account.to_string(), "000000000042");
        assert!("42".parse::<AccountId>().is_err());
        assert!("+12345678901".parse::<AccountId>().is_err());
    }

    #[test]
    fn debug_redacts_names() {
        let name = SecretName::parse("prod/db").unwrap();
        assert_eq!(format!("{name:?}"), "SecretName(7 chars)");
    }
}
