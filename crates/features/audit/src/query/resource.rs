//! Matches a resource however a request named it.
//!
//! A record has a secret's complete ARN and its name if the secret existed. Otherwise it has only the request's text.

use audit_event::is_same_secret;
use types::AccountId;

use crate::record::{Record, Resource, Value};

pub(crate) const SECRET_TYPE: &str = "AWS::SecretsManager::Secret";
const SECRET_MARKER: &str = ":secret:";
const SUFFIX_CHARS: usize = 6;
/// The parameters that accept an alias.
const KEY_PARAMETERS: [&str; 4] = ["kmsKeyId", "keyId", "sourceKeyId", "destinationKeyId"];

/// Matches an alias, the requests that named it, and all requests for the keys that it refers to now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AliasFilter {
    /// Includes the `alias/` prefix.
    pub name: String,
    /// The region and the account, if the alias was given as an ARN.
    pub scope: Option<(String, AccountId)>,
    pub key_arns: Vec<String>,
}

impl AliasFilter {
    /// Parses the name or the ARN of an alias. The caller fills in the keys.
    pub fn parse(text: &str) -> Option<Self> {
        let (scope, name) = match text.splitn(6, ':').collect::<Vec<_>>()[..] {
            [name] => (None, name),
            ["arn", _, "kms", region, account, name] => (Some((region.to_owned(), account.parse().ok()?)), name),
            _ => return None,
        };
        name.starts_with("alias/").then(|| Self { name: name.to_owned(), scope, key_arns: Vec::new() })
    }

    pub(crate) fn matches(&self, record: &Record) -> bool {
        let is_alias = |text: &str| {
            let Some(named) = text.ends_with(&self.name).then(|| Self::parse(text)).flatten() else { return false };
            let scope = named.scope.or_else(|| Some((record.region.clone(), record.account?)));
            named.name == self.name && (self.scope.is_none() || scope == self.scope)
        };
        let mut parameters = KEY_PARAMETERS.into_iter().filter_map(|name| record.text_parameter(name));
        record.resources.iter().any(|resource| self.key_arns.contains(&resource.arn) || is_alias(&resource.arn))
            || parameters.any(is_alias)
            // A secret's name can also start with `alias/`.
            || self.scope.is_none() && record.has_resource(&self.name)
    }
}

impl Record {
    /// Returns whether the record concerns the resource with this name or ARN. A secret's ARN may lack its suffix. A
    /// complete one also matches the secret's primary and its replicas.
    pub(crate) fn has_resource(&self, wanted: &str) -> bool {
        let name = name_in(wanted);
        let prefix = &wanted[..wanted.len() - name.len()];
        let is_in_namespace = |resource: &Resource| match self.account.filter(|_| !resource.arn.starts_with("arn:")) {
            Some(account) => prefix.ends_with(&format!(":{}:{account}{SECRET_MARKER}", self.region)),
            None => resource.arn.starts_with(prefix),
        };
        // A name such as `db-backup` only looks as if it had a suffix.
        let is_stale_arn = |resource: &Resource| {
            self.failure.is_some()
                && self.text_parameter("secretId") == Some(&resource.arn)
                && unresolved_stem(&resource.arn, resource.name.as_deref().unwrap_or_default()) == Some(name)
        };
        let stem = unresolved_stem(wanted, name);
        let is_regional_copy = |resource: &Resource| {
            stem.is_some() && resource.name.as_deref() == stem && is_same_secret(&resource.arn, wanted)
        };
        self.resources.iter().any(|resource| {
            let has_name = resource.name.as_deref() == Some(name) || is_stale_arn(resource);
            resource.arn == wanted
                || is_regional_copy(resource)
                || has_name && (prefix.is_empty() || is_in_namespace(resource))
        })
    }

    /// Returns whether the record concerns a secret whose name starts with `folder`.
    pub(crate) fn has_secret_in(&self, folder: &str) -> bool {
        let mut secrets = self.resources.iter().filter(|resource| resource.kind == SECRET_TYPE);
        secrets.any(|secret| secret.name.as_deref().unwrap_or_else(|| name_in(&secret.arn)).starts_with(folder))
    }

    fn text_parameter(&self, key: &str) -> Option<&str> {
        self.parameters.iter().find_map(|(name, value)| match value {
            Value::Text(text) if name == key => Some(text.as_str()),
            _ => None,
        })
    }
}

/// Returns the last part of a secret's ARN, or any other text unchanged.
pub(crate) fn name_in(text: &str) -> &str {
    text.split_once(SECRET_MARKER).map_or(text, |(_, name)| name)
}

/// Returns the name without its suffix, if a resource is a complete ARN that matched no secret.
pub(crate) fn unresolved_stem<'a>(arn: &str, name: &'a str) -> Option<&'a str> {
    arn.strip_suffix(name)?.strip_suffix(SECRET_MARKER)?;
    name.rsplit_once('-').filter(|(_, suffix)| suffix.len() == SUFFIX_CHARS).map(|(stem, _)| stem)
}
