//! A secret's name, which can share the allocation of the secret's ARN.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use arcstr::ArcStr;

use super::{ARN_SUFFIX_CHARS, NameError, SecretArn};
use crate::limits;

/// A case-sensitive secret name: 1 to 512 characters from `A-Za-z0-9/_+=.@-!`.
///
/// It holds either the name or an ARN that contains it. A name has no colon, so it is never mistaken for an ARN.
#[derive(Clone)]
pub struct SecretName(ArcStr);

impl SecretName {
    /// Validates `text` against the naming rule.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let is_valid = (1..=limits::SECRET_NAME_CHARS).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"/_+=.@-!".contains(&b));
        if is_valid { Ok(Self(text.into())) } else { Err(NameError::SecretName) }
    }

    /// Parses a name that a caller chose for a new secret. `!` is reserved for names that services assign.
    pub fn parse_new(text: &str) -> Result<Self, NameError> {
        if text.contains('!') { Err(NameError::SecretName) } else { Self::parse(text) }
    }

    pub fn as_str(&self) -> &str {
        name_in_arn(&self.0).unwrap_or(&self.0)
    }

    /// Frees the name's own allocation if `arn` contains the same name. The name's value never changes.
    pub fn share_with(&mut self, arn: &SecretArn) {
        if name_in_arn(&arn.0) == Some(self.as_str()) {
            self.0 = arn.0.clone();
        }
    }
}

fn name_in_arn(arn: &str) -> Option<&str> {
    let rest = arn.strip_prefix("arn:aws:secretsmanager:")?;
    let start = rest.bytes().position(|byte| byte == b':')? + ":123456789012:secret:".len();
    rest.get(start..rest.len().checked_sub("-".len() + ARN_SUFFIX_CHARS)?)
}

impl PartialEq for SecretName {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for SecretName {}

impl PartialOrd for SecretName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for SecretName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}

impl Hash for SecretName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl fmt::Display for SecretName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Names are customer data and must not appear in logs.
impl fmt::Debug for SecretName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretName({} chars)", self.as_str().len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sharing_never_changes_a_name() {
        let plain = SecretName::parse("prod/db").unwrap();
        for (arn, is_shared) in [
            ("arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AbCdEf", true),
            ("arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db2-AbCdEf", false),
            ("arn:aws:secretsmanager:é:", false),
            ("", false),
        ] {
            let arn = SecretArn::from_stored(arn);
            let mut name = plain.clone();
            name.share_with(&arn);
            assert_eq!(ArcStr::ptr_eq(&name.0, &arn.0), is_shared);
            assert_eq!(name.to_string(), "prod/db");
            assert_eq!(name, plain);
            assert!(name > SecretName::parse("prod/d").unwrap());
        }
    }
}
