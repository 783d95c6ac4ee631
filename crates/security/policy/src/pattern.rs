//! Action and resource patterns.

/// `*`, or a service prefix and a name that may contain wildcards. Matching is case-insensitive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActionPattern {
    /// Lowercase. `None` for `*`.
    pub service: Option<String>,
    /// May contain `*` and `?`.
    pub name: String,
}

impl ActionPattern {
    /// Parses `*` or `prefix:Name`. The prefix cannot contain wildcards.
    pub fn parse(text: &str) -> Option<Self> {
        if text == "*" {
            return Some(Self { service: None, name: "*".to_owned() });
        }
        let (service, name) = text.split_once(':')?;
        let is_prefix = !service.is_empty() && service.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        let is_name = !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'*' || b == b'?');
        (is_prefix && is_name).then(|| Self { service: Some(service.to_ascii_lowercase()), name: name.to_owned() })
    }
}

/// `*`, or an ARN that may contain wildcards and variables. Matching is part by part and case-sensitive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourcePattern {
    /// The pattern as written.
    pub text: String,
}

impl ResourcePattern {
    /// The minimum number of colons in an ARN.
    const COLONS: usize = 5;

    /// Parses `*` or an ARN with at least six parts.
    pub fn parse(text: &str) -> Option<Self> {
        let is_arn = text.starts_with("arn:") && text.matches(':').count() >= Self::COLONS;
        (text == "*" || is_arn).then(|| Self { text: text.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn action_is_wildcard_or_prefixed_name() {
        let action = ActionPattern::parse("SecretsManager:Get*").unwrap();
        assert_eq!((action.service.as_deref(), action.name.as_str()), (Some("secretsmanager"), "Get*"));
        assert_eq!(ActionPattern::parse("*").unwrap().service, None);
        for bad in ["", "Get", ":Get", "secretsmanager:", "secrets*:Get", "**", "a b:Get", "a:b:c", "s3:Get Object"] {
            assert_eq!(ActionPattern::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn resource_is_wildcard_or_arn() {
        for valid in ["*", "arn:aws:secretsmanager:*:*:secret:prod/*", "arn:aws:s3:::bucket", "arn:aws:a:b:c:"] {
            assert!(ResourcePattern::parse(valid).is_some(), "{valid}");
        }
        for bad in ["", "prod", "arn:aws:s3", "arn:aws:s3::bucket", "urn:a:b:c:d:e"] {
            assert_eq!(ResourcePattern::parse(bad), None, "{bad}");
        }
    }
}
