//! Claims under `https://aws.amazon.com/`, with which an issuer configures the session.
//!
//! The issuer may rely on any of them to restrict the session, so a token with a malformed or unknown one is rejected.

use std::sync::Arc;

use serde_json::{Map, Value};
use types::ApiError;

use super::jwt::echoed;
use crate::pipeline::authorize::claim_keys::invalid;
use crate::pipeline::authorize::web_identity::SessionAttributes;
use crate::secrets::messages::TagInput;

const NAMESPACE: &str = "https://aws.amazon.com/";
/// The prefix of a tag in the flattened format, used by issuers that do not support nested claims.
const FLAT_TAG_PREFIX: &str = "tags/principal_tags/";

/// The session claims of a verified token.
pub(crate) struct SessionClaims {
    pub(crate) attributes: SessionAttributes,
    /// If set, the token may assume only the roles with these ARNs.
    roles: Option<Vec<String>>,
}

/// Session claims before their values are validated.
#[derive(Default)]
struct RawSessionClaims {
    name: Option<String>,
    source_identity: Option<String>,
    tags: Vec<TagInput>,
    transitive: Vec<String>,
    roles: Option<Vec<String>>,
}

impl SessionClaims {
    /// Extracts the session claims, applying the same limits as the corresponding AssumeRole parameters.
    ///
    /// # Errors
    /// InvalidIdentityToken.
    pub(super) fn new(claims: &Map<String, Value>) -> Result<Self, ApiError> {
        let mut distributed = claims.get("_claim_names").and_then(Value::as_object).into_iter().flat_map(Map::keys);
        if let Some(name) = distributed.find(|name| is_in_namespace(name)) {
            let name = echoed(name, "for AWS");
            return Err(invalid(format!("The token's claim {name} is a distributed claim, which is not supported.")));
        }
        let mut collected = RawSessionClaims::default();
        for (name, value) in claims.iter().filter(|(name, value)| is_in_namespace(name) && !value.is_null()) {
            name.strip_prefix(NAMESPACE).and_then(|claim| collected.add(claim, value)).ok_or_else(|| {
                invalid(format!("The token's claim {} is malformed or not supported.", echoed(name, "for AWS")))
            })?;
        }
        let RawSessionClaims { name, source_identity, tags, transitive, roles } = collected;
        let attributes = SessionAttributes::parse(name, source_identity, tags, transitive)
            .map_err(|error| invalid(format!("The token's session claims are invalid: {}", error.message)))?;
        Ok(Self { attributes, roles })
    }

    /// Returns the value of `sts:RoleAuthorizedByIdp`: whether the token lists the role.
    ///
    /// # Errors
    /// InvalidIdentityToken if the token lists only other roles.
    pub(crate) fn authorizes_role(&self, arn: &str) -> Result<bool, ApiError> {
        match &self.roles {
            None => Ok(false),
            Some(roles) if roles.iter().any(|role| role == arn) => Ok(true),
            Some(_) => Err(invalid(format!("The token's claim {NAMESPACE}roles does not list the requested role."))),
        }
    }

    /// Returns the tags in the form that CloudTrail uses for request parameters.
    pub(super) fn audit_parameters(&self) -> Vec<(String, audit::Value)> {
        let SessionAttributes { tags, transitive, .. } = &self.attributes;
        let text = |text: &Arc<str>| audit::Value::Text(text.as_ref().to_owned());
        let mut parameters = Vec::new();
        if !tags.is_empty() {
            let tags = tags.iter().map(|tag| (tag.key.as_ref().to_owned(), text(&tag.value))).collect();
            parameters.push(("principalTags".to_owned(), audit::Value::Map(tags)));
        }
        if !transitive.is_empty() {
            parameters
                .push(("transitiveTagKeys".to_owned(), audit::Value::List(transitive.iter().map(text).collect())));
        }
        parameters
    }
}

impl RawSessionClaims {
    /// Adds a claim, given its name without the namespace. Returns `None` if the claim is unknown or has the wrong
    /// type.
    fn add(&mut self, claim: &str, value: &Value) -> Option<()> {
        match claim {
            "role_session_name" => self.name = Some(single(value)?),
            "source_identity" => self.source_identity = Some(single(value)?),
            "roles" => {
                let lists = strings(value)?;
                let roles = lists.iter().flat_map(|list| list.split(';'));
                self.roles = Some(roles.map(|role| role.trim().to_owned()).collect());
            }
            "tags" => {
                for (field, value) in value.as_object()?.iter().filter(|(_, value)| !value.is_null()) {
                    match field.as_str() {
                        "principal_tags" => {
                            value.as_object()?.iter().try_for_each(|(key, value)| self.add_tag(key, value))?;
                        }
                        "transitive_tag_keys" => self.transitive.extend(strings(value)?),
                        _ => return None,
                    }
                }
            }
            "tags/transitive_tag_keys" => self.transitive.extend(strings(value)?),
            _ => self.add_tag(claim.strip_prefix(FLAT_TAG_PREFIX)?, value)?,
        }
        Some(())
    }

    fn add_tag(&mut self, key: &str, value: &Value) -> Option<()> {
        self.tags.push(TagInput { key: Some(key.to_owned()), value: Some(single(value)?) });
        Some(())
    }
}

/// Ignores case, so that a misspelled session claim is rejected instead of being treated as an ordinary claim.
fn is_in_namespace(name: &str) -> bool {
    name.get(..NAMESPACE.len()).is_some_and(|start| start.eq_ignore_ascii_case(NAMESPACE))
}

/// Parses a string or a list of strings.
fn strings(value: &Value) -> Option<Vec<String>> {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().map(|item| item.as_str().map(str::to_owned)).collect()
}

/// Parses a string or a list of exactly one string.
fn single(value: &Value) -> Option<String> {
    let [text] = <[String; 1]>::try_from(strings(value)?).ok()?;
    Some(text)
}
