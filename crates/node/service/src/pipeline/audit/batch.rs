//! Audit records for batch reads. Each secret gets its own record, as if it had been requested individually.

use api::{Output, Value, Writer};
use audit::Failure;
use types::Reason;

use super::failure;

/// The result for one secret in a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct BatchItem {
    /// The secret's ARN or ID, as in the response.
    pub(super) secret: String,
    /// The secret's name, if it was read.
    pub(super) name: Option<String>,
    pub(super) version_id: Option<String>,
    pub(super) failure: Option<Failure>,
}

/// Lists the secrets in a `BatchGetSecretValue` response.
pub(super) fn secrets(output: &dyn Output) -> Vec<BatchItem> {
    let mut batch = Batch::default();
    output.members(&mut batch);
    batch.0
}

#[derive(Default)]
struct Batch(Vec<BatchItem>);

impl Writer for Batch {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, _: &'static str, value: Value<'_>) {
        let Value::List(entries) = value else { return };
        entries.each(&mut |entry| {
            let Value::Object(entry) = entry else { return };
            let mut texts = Texts::default();
            entry.members(&mut texts);
            let Some(secret) = texts.take("ARN").or_else(|| texts.take("SecretId")) else { return };
            let failure = texts.take("ErrorCode").map(|code| {
                let reason = texts.take("Reason").as_deref().and_then(Reason::from_name);
                failure(&code, &texts.take("Message").unwrap_or_default(), reason)
            });
            self.0.push(BatchItem { secret, name: texts.take("Name"), version_id: texts.take("VersionId"), failure });
        });
    }
}

/// A structure's string fields, by name.
#[derive(Default)]
struct Texts(Vec<(&'static str, String)>);

impl Texts {
    fn take(&mut self, name: &str) -> Option<String> {
        let index = self.0.iter().position(|(known, _)| *known == name)?;
        Some(self.0.swap_remove(index).1)
    }
}

impl Writer for Texts {
    fn is_aws(&self) -> bool {
        false
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        if let Value::Text(text) = value {
            self.0.push((name, text.to_owned()));
        }
    }
}
