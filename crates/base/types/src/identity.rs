//! IAM identifiers: unique IDs, paths, and the names of users, groups, roles, policies and sessions.

use std::fmt;
use std::sync::Arc;

use crate::NameError;

/// Number of random characters in a unique ID, after its four-letter prefix.
const RANDOM_CHARS: usize = 17;

/// The type of entity that a unique ID identifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IdentityKind {
    User,
    Role,
    Group,
    Policy,
}

impl IdentityKind {
    pub const ALL: [Self; 4] = [Self::User, Self::Role, Self::Group, Self::Policy];

    /// Returns the four-letter prefix of this kind's IDs.
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::User => "AIDA",
            Self::Role => "AROA",
            Self::Group => "AGPA",
            Self::Policy => "ANPA",
        }
    }
}

/// The unique ID of a user, role, group or managed policy. It is never reused, even for a new entity with the same
/// name.
///
/// The format is AWS's: a four-letter prefix for the kind, followed by 17 uppercase letters or digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UniqueId([u8; 4 + RANDOM_CHARS]);

impl UniqueId {
    /// Creates an ID from caller-supplied random bytes, using five bits of each byte.
    pub fn new(kind: IdentityKind, random: [u8; RANDOM_CHARS]) -> Self {
        const BASE32: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
        let digits = random.into_iter().map(|byte| BASE32[usize::from(byte % 32)]);
        let mut text = [0; 4 + RANDOM_CHARS];
        text.iter_mut().zip(kind.prefix().bytes().chain(digits)).for_each(|(slot, byte)| *slot = byte);
        Self(text)
    }

    /// Parses an ID, or returns `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Self> {
        let id = Self(text.as_bytes().try_into().ok()?);
        let is_known = IdentityKind::ALL.iter().any(|kind| text.starts_with(kind.prefix()));
        let fits = id.0.iter().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit());
        (is_known && fits).then_some(id)
    }

    pub fn kind(&self) -> IdentityKind {
        let is_of = |kind: &IdentityKind| self.0.starts_with(kind.prefix().as_bytes());
        // Every ID has one of the four prefixes.
        IdentityKind::ALL.into_iter().find(is_of).unwrap_or(IdentityKind::Policy)
    }

    pub fn as_str(&self) -> &str {
        // The bytes are ASCII.
        str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl AsRef<str> for UniqueId {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl fmt::Display for UniqueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for UniqueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Returns true if the text contains only characters allowed in IAM names: letters, digits and `_+=,.@-`.
fn has_valid_name_chars(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte))
}

macro_rules! identity_name {
    ($(#[$doc:meta])* $name:ident, $chars:expr) => {
        $(#[$doc])*
        ///
        /// Comparison is case-sensitive, but two names that differ only in case may not coexist.
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Parses a name, checking its length and characters.
            pub fn parse(text: &str) -> Result<Self, NameError> {
                let fits = $chars.contains(&text.len()) && has_valid_name_chars(text);
                if fits { Ok(Self(text.into())) } else { Err(NameError::$name) }
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// Returns the name in lowercase, the form that must be unique within an account.
            pub fn folded(&self) -> Arc<str> {
                if self.0.bytes().any(|byte| byte.is_ascii_uppercase()) {
                    self.0.to_ascii_lowercase().into()
                } else {
                    self.0.clone()
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        // Names are customer data, so logs show only their length.
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({} chars)"), self.0.len())
            }
        }
    };
}

identity_name!(
    /// A user name: 1 to 64 letters, digits or characters from `_+=,.@-`.
    UserName,
    (1..=64)
);
identity_name!(
    /// A role name: 1 to 64 letters, digits or characters from `_+=,.@-`.
    RoleName,
    (1..=64)
);
identity_name!(
    /// A group name: 1 to 128 letters, digits or characters from `_+=,.@-`.
    GroupName,
    (1..=128)
);
identity_name!(
    /// A managed or inline policy name: 1 to 128 letters, digits or characters from `_+=,.@-`.
    PolicyName,
    (1..=128)
);
identity_name!(
    /// A role session name: 2 to 64 letters, digits or characters from `_+=,.@-`.
    SessionName,
    (2..=64)
);

/// An IAM path: either `/`, or up to 512 visible ASCII characters that start and end with a slash.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IamPath(Arc<str>);

impl IamPath {
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let between = text == "/" || (text.len() >= 3 && text.starts_with('/') && text.ends_with('/'));
        let fits = between && text.len() <= 512 && text.bytes().all(|byte| byte.is_ascii_graphic());
        if fits { Ok(Self(text.into())) } else { Err(NameError::IamPath) }
    }

    /// Returns the default path, `/`.
    pub fn root() -> Self {
        Self("/".into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for IamPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for IamPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "IamPath({} chars)", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unique_id_has_aws_format_and_kind() {
        for kind in IdentityKind::ALL {
            let id = UniqueId::new(kind, *b"\x00\x1f\x20\xffabcdefghijklm");
            assert_eq!((id.kind(), id.as_str().len()), (kind, 21));
            assert_eq!(UniqueId::parse(id.as_str()), Some(id));
        }
        assert_eq!(UniqueId::new(IdentityKind::User, [0; 17]).as_str(), "AIDAAAAAAAAAAAAAAAAAA");
        for text in [
            "",
            "AIDA",
            "AIDAaaaaaaaaaaaaaaaaa",
            "AKIAAAAAAAAAAAAAAAAAA",
            "AIDAAAAAAAAAAAAAAAAAAA",
            "AIDAÄAAAAAAAAAAAAAAAA",
        ] {
            assert_eq!(UniqueId::parse(text), None, "{text}");
        }
    }

    #[test]
    fn names_preserve_case_and_fold_for_uniqueness() {
        let name = UserName::parse("Anna.Meier+ops@example").unwrap();
        assert_eq!(name.as_str(), "Anna.Meier+ops@example");
        assert_eq!(&*name.folded(), "anna.meier+ops@example");
        let long = "a".repeat(65);
        for text in ["", "a b", "a/b", "a*", "a\0", "é", "a\u{ff0e}b", "a%2eb", &long] {
            assert_eq!(UserName::parse(text), Err(NameError::UserName), "{text}");
            assert_eq!(SessionName::parse(text), Err(NameError::SessionName), "{text}");
        }
        assert!(GroupName::parse(&long).is_ok() && PolicyName::parse(&long).is_ok());
        assert_eq!(SessionName::parse("a"), Err(NameError::SessionName));
    }

    #[test]
    fn path_starts_and_ends_with_slash() {
        let long = format!("/{}/", "a".repeat(511));
        for text in ["/", "/a/", "/division/team/"] {
            assert_eq!(IamPath::parse(text).unwrap().as_str(), text);
        }
        for text in ["", "//", "a/", "/a", "/a b/", "/a\0/", "/é/", &long] {
            assert_eq!(IamPath::parse(text), Err(NameError::IamPath), "{text}");
        }
    }
}
