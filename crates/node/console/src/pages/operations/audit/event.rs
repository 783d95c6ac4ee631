//! An audit event and its CloudTrail record.

use serde_json::Value;
use types::{ApiError, ErrorCode};

use crate::response_tree::Doc;

/// The length of the hyphen and the random suffix at the end of a secret's ARN.
const SECRET_SUFFIX_CHARS: usize = 7;

pub(super) struct Event {
    pub(super) time: Doc,
    user_name: String,
    pub(super) record: Value,
}

impl Event {
    /// Parses an element of the `Events` in a `SearchEvents` response.
    pub(super) fn parse(event: &Doc) -> Result<Self, ApiError> {
        let record = serde_json::from_str(event["CloudTrailEvent"].text())
            .map_err(|_| ApiError::new(ErrorCode::InternalService, "An audit record is not valid JSON."))?;
        Ok(Self { time: event["EventTime"].clone(), user_name: event["Username"].to_string(), record })
    }

    /// Returns the string at a JSON pointer, or an empty string if there is none.
    pub(super) fn text(&self, pointer: &str) -> &str {
        self.record.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    pub(super) fn name(&self) -> &str {
        self.text("/eventName")
    }

    pub(super) fn error_code(&self) -> &str {
        self.text("/errorCode")
    }

    pub(super) fn is_activity(&self) -> bool {
        let is_read = service::READ_SEARCHES.iter().any(|(name, _)| *name == self.name());
        is_read || self.record["readOnly"] != true || self.error_code().starts_with("AccessDenied")
    }

    /// Returns why the request failed. A failed sign-in has a message but no error code.
    pub(super) fn failure(&self) -> Option<&str> {
        match (self.error_code(), self.text("/errorMessage")) {
            ("", "") => None,
            ("", _) => Some("Failure"),
            (code, _) => Some(code),
        }
    }

    pub(super) fn is_outcome_unknown(&self) -> bool {
        service::AuditOutcome::of_event(&self.record) == service::AuditOutcome::Unknown
    }

    /// Returns the caller's name for display. Unlike [`Self::user_name`], it shows the kind of caller.
    pub(super) fn caller(&self) -> String {
        service::caller_name(&self.record)
    }

    /// Returns the caller's name as the lookup API matches it.
    pub(super) fn user_name(&self) -> &str {
        &self.user_name
    }

    /// Returns the ARN of the calling user, or of the calling session's role.
    pub(super) fn identity_arn(&self) -> &str {
        match self.text("/userIdentity/type") {
            "IAMUser" => self.text("/userIdentity/arn"),
            _ => self.text("/userIdentity/sessionContext/sessionIssuer/arn"),
        }
    }

    /// Returns the ARN of the identity provider and the subject that the caller's token or session came from.
    pub(super) fn subject(&self) -> Option<(&str, &str)> {
        let identity = &self.record["userIdentity"];
        let (provider, subject) = if identity["type"] == "WebIdentityUser" {
            // During single sign-on, the user name is a claim that the person may be able to edit.
            let subject = self.record["additionalEventData"].get("sub").unwrap_or(&identity["userName"]);
            (&identity["identityProvider"], subject)
        } else {
            let federation = &identity["sessionContext"]["webIdFederationData"];
            (&federation["federatedProvider"], &federation["attributes"]["sub"])
        };
        provider.as_str().zip(subject.as_str())
    }

    /// Returns the number of requests that this record stands for.
    pub(super) fn count(&self) -> u64 {
        self.record["additionalEventData"]["count"].as_u64().unwrap_or(1)
    }

    /// Returns the ARN of each resource or, if the request did not resolve to one, the name that the caller sent.
    pub(super) fn resource_arns(&self) -> impl Iterator<Item = &str> {
        self.record["resources"].as_array().into_iter().flatten().filter_map(|resource| resource["ARN"].as_str())
    }

    pub(super) fn resource_names(&self) -> impl Iterator<Item = &str> {
        self.resource_arns().map(short_name)
    }

    pub(super) fn resource_arn(&self) -> &str {
        self.resource_arns().next().unwrap_or_default()
    }

    /// Returns the name of the event's main resource.
    pub(super) fn resource(&self) -> &str {
        let arn = self.resource_arn();
        let requested = self.text("/requestParameters/secretId");
        // The ARN of a secret that does not exist has no reliable suffix.
        if requested.is_empty() || requested.starts_with("arn:") && self.failure().is_none() {
            short_name(arn)
        } else {
            requested
        }
    }
}

/// Returns a secret's name, or the resource part of any other ARN.
pub(crate) fn short_name(arn: &str) -> &str {
    let Some(resource) = arn.strip_prefix("arn:").and_then(|rest| rest.splitn(5, ':').nth(4)) else { return arn };
    let Some(secret) = resource.strip_prefix("secret:") else { return resource };
    let parts = secret.split_at_checked(secret.len().saturating_sub(SECRET_SUFFIX_CHARS));
    parts.filter(|(name, suffix)| !name.is_empty() && suffix.starts_with('-')).map_or(secret, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn arns_are_shortened() {
        for (arn, name) in [
            ("arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AbC123", "prod/db"),
            ("arn:aws:secretsmanager:us-east-1:123456789012:secret:ääää", "ääää"),
            ("arn:aws:iam::123456789012:user/anna", "user/anna"),
            ("a:b:c:d:e:f", "a:b:c:d:e:f"),
        ] {
            assert_eq!(super::short_name(arn), name);
        }
    }
}
