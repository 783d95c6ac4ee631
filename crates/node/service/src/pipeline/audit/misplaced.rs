//! Keeps a credential out of errors and audit records when a request has it in place of a name.
//!
//! If a request succeeds, the text is usually the name of something that exists, and is recorded. That does not hold for
//! search terms.

use audit::{Record, Resource, Value};
use types::ApiError;
use types::redact::{self, PLACEHOLDER};

/// Longer than any password or access key. The length of a longer text is recorded, to help find a faulty client.
const MAX_KEY_BYTES: usize = 1_024;
/// Shorter than any token or key.
const SHORT_NAME_BYTES: usize = 12;
/// Less than a key, and more than the name of an ordinary secret with its suffix.
const SHORT_ARN_NAME_BYTES: usize = 39;
/// Shorter than a key file or an unseal share, the only credentials that need no capital letter.
const LOWERCASE_NAME_BYTES: usize = 63;
/// How much of a text identifies it in a message that has cut it off.
const HEAD_BYTES: usize = 24;

/// Fields that hold documents, free text or digests. All other fields hold names.
const NOT_NAMES: [&str; 20] = [
    "alarmRule",
    "assumeRolePolicyDocument",
    "attributes",
    "authorities",
    "certificate",
    "constraints",
    "description",
    "destinationEncryptionContext",
    "encryptionContext",
    "filterPattern",
    "grantId",
    "keysSha256",
    "policy",
    "policyDocument",
    "resourcePolicy",
    "sha256Fingerprint",
    "sourceEncryptionContext",
    "stateReason",
    "tagValue",
    "value",
];
/// The document of an SNS attribute. Inside a lookup attribute, this field holds a name.
const ATTRIBUTE_VALUE: &str = "attributeValue";
/// Fields with which a request can succeed although its names match nothing.
const SEARCH_TERMS: [&str; 13] = [
    "alarmNames",
    "filters",
    "forceDeleteWithoutRecovery",
    "lookupAttributes",
    "metricName",
    "namespace",
    "pathPrefix",
    "resourceArns",
    "secretPath",
    "secretPaths",
    "tagKeys",
    "trailNameList",
    "user",
];

/// The names in a request that look like credentials or like the contents of a file.
#[derive(Default)]
pub(super) struct Misplaced {
    texts: Vec<String>,
    is_search: bool,
}

impl Misplaced {
    pub(super) fn find(parameters: &mut [(String, Value)]) -> Self {
        let mut texts = Vec::new();
        each_name(parameters, &mut |name| texts.extend(confidential_part(name).map(str::to_owned)));
        let is_search = !texts.is_empty() && parameters.iter().any(|(field, _)| SEARCH_TERMS.contains(&field.as_str()));
        Self { texts, is_search }
    }

    pub(super) fn add_search_term(&mut self, term: &str) {
        self.texts.extend(confidential_part(term).map(str::to_owned));
        self.is_search = true;
    }

    /// Returns whether a request with this outcome has anything to conceal.
    pub(super) const fn applies(&self, has_failed: bool) -> bool {
        !self.texts.is_empty() && (has_failed || self.is_search)
    }

    pub(super) fn conceal_parameters(&self, parameters: &mut [(String, Value)]) {
        if !self.texts.is_empty() {
            each_name(parameters, &mut conceal_name);
        }
    }

    pub(super) fn conceal_record(&self, record: &mut Record) {
        if self.texts.is_empty() {
            return;
        }
        for fields in [&mut record.parameters, &mut record.response, &mut record.details] {
            self.conceal_parameters(fields);
        }
        for resource in &mut record.resources {
            self.conceal_resource(resource);
        }
        let questions = record.decision.iter_mut().flat_map(|decision| decision.questions.iter_mut().flatten());
        for arn in questions.filter_map(|question| question.resource.as_mut()) {
            if record.resources.iter().all(|shown| shown.arn != *arn) {
                *arn = self.conceal_within(arn);
            }
        }
        if let Some(failure) = &mut record.failure {
            failure.message = self.conceal_within(&failure.message);
        }
    }

    pub(super) fn conceal_error(&self, mut error: ApiError) -> ApiError {
        if !self.texts.is_empty() {
            error.message = self.conceal_within(&error.message).into();
        }
        error
    }

    /// Leaves an existing secret alone, whose ARN ends with a suffix and not with the name.
    fn conceal_resource(&self, resource: &mut Resource) {
        let exists =
            resource.kind == super::SECRET && resource.name.as_ref().is_some_and(|name| !resource.arn.ends_with(name));
        let arn = self.conceal_within(&resource.arn);
        if !exists && arn != resource.arn {
            resource.arn = arn;
            resource.name = Some(PLACEHOLDER.to_owned());
        }
    }

    /// Replaces each text in `message`, even if only its start is there.
    fn conceal_within(&self, message: &str) -> String {
        let mut message = message.to_owned();
        for text in &self.texts {
            let head = &text[..text.floor_char_boundary(HEAD_BYTES)];
            let mut from = 0;
            while let Some(start) = message[from..].find(head).map(|at| from + at) {
                let common = message[start..].chars().zip(text.chars()).take_while(|(one, other)| one == other);
                let length: usize = common.map(|(character, _)| character.len_utf8()).sum();
                message.replace_range(start..start + length, PLACEHOLDER);
                from = start + PLACEHOLDER.len();
            }
        }
        message
    }
}

/// Visits every text that should be a name, at any depth.
fn each_name(parameters: &mut [(String, Value)], visit: &mut dyn FnMut(&mut String)) {
    for (field, value) in parameters.iter_mut().filter(|(field, _)| field != ATTRIBUTE_VALUE) {
        each_name_in(field, value, visit);
    }
}

fn each_name_in(field: &str, value: &mut Value, visit: &mut dyn FnMut(&mut String)) {
    match value {
        _ if NOT_NAMES.contains(&field) => {}
        Value::Text(text) => visit(text),
        Value::List(values) => {
            for value in values {
                each_name_in(field, value, visit);
            }
        }
        Value::Map(members) => {
            for (field, value) in members {
                each_name_in(field, value, visit);
            }
        }
        Value::Integer(_) | Value::Bool(_) => {}
    }
}

/// Returns the end of a name or an ARN, if it looks confidential. Every request asks, so ordinary names are not analyzed.
fn confidential_part(text: &str) -> Option<&str> {
    let (name, short_bytes) = match text.strip_prefix("arn:") {
        Some(rest) => {
            let resource = rest.splitn(5, ':').last()?;
            (resource.split_once([':', '/']).map_or(resource, |(_, name)| name), SHORT_ARN_NAME_BYTES)
        }
        None => (text, SHORT_NAME_BYTES),
    };
    let is_plain = name.len() <= short_bytes && !name.bytes().any(|byte| matches!(byte, b'\n' | b'{' | b'@'));
    (!is_plain && !is_lowercase_name(name) && redact::is_confidential(name)).then_some(name)
}

/// Recognizes most names in one pass. [`redact::is_confidential`] is false for all that this accepts.
fn is_lowercase_name(name: &str) -> bool {
    name.len() <= LOWERCASE_NAME_BYTES
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'/' | b'-' | b'_' | b'.'))
}

fn conceal_name(text: &mut String) {
    let Some(bytes) = confidential_part(text).map(str::len) else { return };
    text.truncate(text.len() - bytes);
    text.push_str(PLACEHOLDER);
    if bytes > MAX_KEY_BYTES {
        *text = format!("{text} ({bytes} bytes)");
    }
}

/// Returns whether an access key ID has the form that Conclave generates, which no secret access key has.
pub(super) fn is_generated_key_id(id: &str) -> bool {
    let has_prefix = id.starts_with("AKIA") || id.starts_with("ASIA");
    has_prefix && id.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowercase_shortcut_skips_nothing_confidential() {
        let starts = ["", "prod/", "cks", "cj1.", "hvs.", "a/ghp_", "sk_live_", "xoxb-", "eyJ", "a://b:c@", "{\"a\":"];
        let mut skipped = 0;
        for start in starts {
            for body in ["0f", "z9", "a-b_c.d/", "aB", "a\n"] {
                for length in 0..100 {
                    let name: String = start.chars().chain(body.chars().cycle().take(length)).collect();
                    if is_lowercase_name(&name) {
                        assert!(!redact::is_confidential(&name), "{name}");
                        skipped += 1;
                    }
                }
            }
        }
        assert!(skipped > 1_000, "{skipped}");
    }

    #[test]
    fn only_the_length_of_a_long_blob_is_recorded() {
        let list = |text: String| [("secretIdList".to_owned(), Value::List(vec![Value::Text(text)]))];
        let mut parameters = list("aB3+".repeat(400));

        Misplaced::find(&mut parameters).conceal_parameters(&mut parameters);

        assert_eq!(parameters, list(format!("{PLACEHOLDER} (1600 bytes)")));
    }
}
