//! Keeps a credential out of errors and audit records when a request has it in place of a name.
//!
//! Only failures are concealed. If a request succeeds, the text is the name of something that exists.

use audit::{Record, Resource, Value};
use types::ApiError;
use types::redact::{self, PLACEHOLDER};

use super::resources::is_identifier;

/// Longer than any password or access key.
const MAX_KEY_CHARS: usize = 1_024;
/// How DER, PEM and JSON begin in base64.
const ENCODED_DOCUMENTS: [&str; 3] = ["MI", "LS0t", "eyJ"];

/// The names in a request that look like credentials or like the contents of a file.
#[derive(Default)]
pub(super) struct Misplaced(Vec<String>);

impl Misplaced {
    pub(super) fn find(parameters: &[(String, Value)]) -> Self {
        let mut found = Vec::new();
        for (_, value) in parameters.iter().filter(|(name, _)| is_identifier(name)) {
            let (values, is_list) = match value {
                Value::List(values) => (values.as_slice(), true),
                value => (std::slice::from_ref(value), false),
            };
            for value in values {
                if let Value::Text(text) = value
                    && !text.starts_with("arn:")
                    && !(is_list && is_opaque_blob(text))
                    && redact::is_confidential(text)
                {
                    found.push(text.clone());
                }
            }
        }
        Self(found)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn conceal_parameters(&self, parameters: &mut [(String, Value)]) {
        for (_, value) in parameters {
            self.conceal_value(value);
        }
    }

    pub(super) fn conceal_record(&self, record: &mut Record) {
        if self.is_empty() {
            return;
        }
        self.conceal_parameters(&mut record.parameters);
        for resource in &mut record.resources {
            self.conceal_resource(resource);
        }
        if let Some(failure) = &mut record.failure {
            failure.message = self.conceal_message(&failure.message);
        }
    }

    pub(super) fn conceal_error(&self, mut error: ApiError) -> ApiError {
        if !self.is_empty() {
            error.message = self.conceal_message(&error.message).into();
        }
        error
    }

    /// Leaves an existing secret alone, whose ARN ends with a suffix and not with the name.
    fn conceal_resource(&self, resource: &mut Resource) {
        if let Some(start) = self.0.iter().find_map(|text| resource.arn.strip_suffix(text)) {
            resource.arn = [start, PLACEHOLDER].concat();
            resource.name = Some(PLACEHOLDER.to_owned());
        }
    }

    fn conceal_message(&self, message: &str) -> String {
        self.0.iter().fold(message.to_owned(), |message, text| message.replace(text, PLACEHOLDER))
    }

    fn conceal_value(&self, value: &mut Value) {
        match value {
            Value::Text(text) if self.0.contains(text) => PLACEHOLDER.clone_into(text),
            Value::List(values) => {
                for value in values {
                    self.conceal_value(value);
                }
            }
            _ => {}
        }
    }
}

/// Returns whether `text` is too long for a key, and has no other sign of a credential. Programs assemble lists of names,
/// so such an entry is evidence of a faulty or hostile client, and is recorded as it was sent.
fn is_opaque_blob(text: &str) -> bool {
    let is_base64 = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    text.len() > MAX_KEY_CHARS && is_base64 && !ENCODED_DOCUMENTS.iter().any(|start| text.starts_with(start))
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
    fn long_blob_is_recorded_only_in_a_list() {
        let is_concealed = |name: &str, value| !Misplaced::find(&[(name.to_owned(), value)]).is_empty();
        let list = |text: String| Value::List(vec![Value::Text(text)]);
        let blob = "aB3+".repeat(500);
        assert!(is_concealed("secretId", Value::Text(blob.clone())));
        assert!(is_concealed("secretIdList", list(format!("MIIE{blob}"))));
        assert!(is_concealed("secretIdList", list("aB3+".repeat(10))));
        assert!(!is_concealed("secretIdList", list(blob)));
    }
}
