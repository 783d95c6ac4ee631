//! What the cache holds, and the keys that select it.

use client::{Client, GetSecretValue, Secret, SecretDescription, WatchedSecret};
use types::{ApiError, ErrorCode, limits};

pub(super) const CURRENT: &str = "AWSCURRENT";
const PENDING: &str = "AWSPENDING";

/// A request, exactly as the caller spelled it. Policies can distinguish requests that resolve to the same version.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    secret_id: String,
    selector: Selector,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Selector {
    Value { version_id: Option<String>, version_stage: Option<String> },
    Description,
}

pub(crate) enum Item {
    Value(Secret),
    Description(Box<SecretDescription>),
}

impl Selector {
    pub(crate) const CURRENT: Self = Self::Value { version_id: None, version_stage: None };
}

impl Key {
    /// Checks the lengths of a local caller's input. The cluster validates everything else.
    pub(crate) fn new(secret_id: String, selector: Selector) -> Result<Self, ApiError> {
        let check = |field: &str, text: Option<&String>, max: usize| match text.map(|text| text.chars().count()) {
            Some(length) if !(1..=max).contains(&length) => {
                Err(ApiError::new(ErrorCode::Validation, format!("The {field} must have 1 to {max} characters.")))
            }
            _ => Ok(()),
        };
        check("secret ID", Some(&secret_id), limits::SECRET_ID_CHARS)?;
        if let Selector::Value { version_id, version_stage } = &selector {
            check("version ID", version_id.as_ref(), *limits::CLIENT_REQUEST_TOKEN_CHARS.end())?;
            check("version stage", version_stage.as_ref(), limits::STAGING_LABEL_CHARS)?;
        }
        Ok(Self { secret_id, selector })
    }

    pub(crate) const fn current(secret_id: String) -> Self {
        Self { secret_id, selector: Selector::CURRENT }
    }

    /// Returns the key of the secret's pending version, if this key selects the current one.
    pub(super) fn pending(&self) -> Option<Self> {
        let Selector::Value { version_id: None, version_stage } = &self.selector else { return None };
        let selector = Selector::Value { version_id: None, version_stage: Some(PENDING.to_owned()) };
        let is_current = version_stage.as_ref().is_none_or(|label| label == CURRENT);
        is_current.then(|| Self { secret_id: self.secret_id.clone(), selector })
    }

    /// Returns whether this is the request that a watch authorizes: a value, with no version ID or stage.
    pub(super) const fn is_authorized_by_watch(&self) -> bool {
        matches!(self.selector, Selector::Value { version_id: None, version_stage: None })
    }

    pub(super) const fn is_value(&self) -> bool {
        matches!(self.selector, Selector::Value { .. })
    }

    pub(super) const fn selects_version(&self) -> bool {
        self.is_value() && !self.is_authorized_by_watch()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.secret_id.len()
    }

    pub(super) async fn fetch(&self, client: &Client) -> Result<Item, client::Error> {
        let Selector::Value { version_id, version_stage } = &self.selector else {
            return Ok(Item::Description(Box::new(client.describe_secret(&self.secret_id).await?)));
        };
        let request = GetSecretValue::new(&self.secret_id);
        let request = version_id.iter().fold(request, GetSecretValue::version_id);
        let request = version_stage.iter().fold(request, GetSecretValue::version_stage);
        Ok(Item::Value(client.get_secret_value(request).await?))
    }
}

impl Item {
    pub(crate) fn arn(&self) -> &str {
        match self {
            Self::Value(secret) => &secret.arn,
            Self::Description(description) => &description.arn,
        }
    }

    pub(super) const fn secret(&self) -> Option<&Secret> {
        match self {
            Self::Value(secret) => Some(secret),
            Self::Description(_) => None,
        }
    }

    /// Returns the approximate size of the variable-length fields.
    pub(super) fn bytes(&self) -> usize {
        let labels = |labels: &Vec<String>| labels.iter().map(String::len).sum::<usize>();
        match self {
            Self::Value(secret) => secret.value.expose_bytes().len() + labels(&secret.version_stages),
            Self::Description(secret) => {
                let tags: usize = secret.tags.iter().flatten().map(|(key, value)| key.len() + value.len()).sum();
                let stages: usize = secret.version_ids_to_stages.values().map(labels).sum();
                tags + stages + secret.description.as_ref().map_or(0, String::len)
            }
        }
    }

    /// Returns whether the item agrees with the state that a watch has reported.
    pub(super) fn agrees_with(&self, reported: &WatchedSecret) -> bool {
        let stages = &reported.secret.version_ids_to_stages;
        match self {
            // A version's value never changes, so only its labels need to be compared.
            Self::Value(secret) => {
                let labels = stages.get(&secret.version_id).map_or(&[][..], Vec::as_slice);
                labels.len() == secret.version_stages.len()
                    && labels.iter().all(|label| secret.version_stages.contains(label))
            }
            Self::Description(secret) => {
                secret.last_changed_date == reported.secret.last_changed_date
                    && secret.deleted_date == reported.secret.deleted_date
                    && secret.tags == reported.secret.tags
                    && secret.version_ids_to_stages == *stages
            }
        }
    }
}
