//! Principals in resource policies and trust policies.

use types::AccountId;

/// One entry of a `Principal` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrincipalPattern {
    /// `*` or `{"AWS": "*"}`.
    Anyone,
    /// An account, given by its ID or its root ARN.
    Account(AccountId),
    /// The ARN of a user, role or session. Wildcards are not allowed.
    Arn(String),
    /// The unique ID that replaces an ARN after its user or role is deleted.
    UniqueId(String),
    /// A service, such as `secretsmanager.amazonaws.com`.
    Service(String),
    /// An identity provider.
    Federated(String),
}

impl PrincipalPattern {
    /// Parses a value of the `AWS` key.
    pub(crate) fn aws(text: &str) -> Option<Self> {
        if text == "*" {
            return Some(Self::Anyone);
        }
        if let Ok(account) = text.parse() {
            return Some(Self::Account(account));
        }
        let is_unique_id = (text.starts_with("AIDA") || text.starts_with("AROA"))
            && (16..=128).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit());
        if is_unique_id {
            return Some(Self::UniqueId(text.to_owned()));
        }
        let mut parts = text.splitn(6, ':');
        let ["arn", partition, service @ ("iam" | "sts"), "", account, name] =
            std::array::from_fn(|_| parts.next().unwrap_or_default())
        else {
            return None;
        };
        let account: AccountId = account.parse().ok()?;
        if partition.is_empty() || text.contains(['*', '?']) {
            return None;
        }
        match (service, name.split_once('/')) {
            ("iam", None) if name == "root" => Some(Self::Account(account)),
            ("iam", Some(("user" | "role", rest))) if !rest.is_empty() => Some(Self::Arn(text.to_owned())),
            ("sts", Some(("assumed-role", rest))) if rest.split('/').filter(|part| !part.is_empty()).count() == 2 => {
                Some(Self::Arn(text.to_owned()))
            }
            ("sts", Some(("federated-user", rest))) if !rest.is_empty() => Some(Self::Arn(text.to_owned())),
            _ => None,
        }
    }

    /// Parses a value of the `Service` key.
    pub(crate) fn service(text: &str) -> Option<Self> {
        let is_host = text.contains('.') && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'.' || b == b'-');
        is_host.then(|| Self::Service(text.to_owned()))
    }

    /// Parses a value of the `Federated` key: a provider's ARN or host name.
    pub(crate) fn federated(text: &str) -> Option<Self> {
        let is_name =
            !text.is_empty() && !text.contains(['*', '?']) && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_name.then(|| Self::Federated(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_parses_from_id_or_root_arn() {
        let account = PrincipalPattern::Account("123456789012".parse().unwrap());
        assert_eq!(PrincipalPattern::aws("123456789012"), Some(account.clone()));
        assert_eq!(PrincipalPattern::aws("arn:aws:iam::123456789012:root"), Some(account));
    }

    #[test]
    fn principal_arns_cannot_have_wildcards() {
        for valid in [
            "arn:aws:iam::123456789012:user/alice",
            "arn:aws:iam::123456789012:user/division/alice",
            "arn:aws:iam::123456789012:role/app",
            "arn:aws:sts::123456789012:assumed-role/app/session",
        ] {
            assert_eq!(PrincipalPattern::aws(valid), Some(PrincipalPattern::Arn(valid.to_owned())));
        }
        for bad in [
            "",
            "alice",
            "12345",
            "arn:aws:iam::123456789012:user/*",
            "arn:aws:iam::123456789012:user/",
            "arn:aws:iam::*:root",
            "arn:aws:iam:us-east-1:123456789012:root",
            "arn:aws:iam::123456789012:group/staff",
            "arn:aws:sts::123456789012:assumed-role/app",
            "arn:aws:sts::123456789012:assumed-role/app/",
            "arn:aws:secretsmanager::123456789012:secret/x",
        ] {
            assert_eq!(PrincipalPattern::aws(bad), None, "{bad}");
        }
    }

    #[test]
    fn unique_id_is_accepted() {
        let id = "AIDACKCEVSQ6C2EXAMPLE";
        assert_eq!(PrincipalPattern::aws(id), Some(PrincipalPattern::UniqueId(id.to_owned())));
        assert_eq!(PrincipalPattern::aws("AIDA"), None);
    }
}
