//! Extracts the request fields to include in an audit record. The allowlist is part of the API definition; all other
//! fields are omitted.

use std::any::Any;

use api::settings::SettingContentInput;
use api::{Input, Message, Slot};
use audit::{Record, Value};
use state::{SettingKey, SettingKind};
use types::limits;

use super::misplaced::Misplaced;
use super::response_fields::{DATE, format_date};
use super::summaries::{summary, without_credentials};
use super::truncate::{fit, size};

const REVOKED_SUBJECT: (&str, &str) = ("conclave.identity.v1.RevokeSubjectSessionsRequest", "Subject");

/// Fields, keyed by their CloudTrail names.
pub(super) type Members = Vec<(String, Value)>;

/// The recordable fields of a request, as the caller sent them.
#[derive(Default)]
pub(super) struct Parameters {
    members: Members,
    /// Size of the fields before any truncation.
    bytes: usize,
    pub(super) misplaced: Misplaced,
}

impl Parameters {
    /// Copies the recordable fields from an input.
    pub(super) fn of(message: &Message, input: &mut dyn Input) -> Self {
        let mut members = members(message, input);
        let bytes = size(&members);
        let misplaced = Misplaced::find(&mut members);
        if bytes > limits::PARAMETERS_BYTES {
            // A truncated credential could no longer be found.
            misplaced.conceal_parameters(&mut members);
            fit(&mut members, limits::PARAMETERS_BYTES);
        }
        Self { members, bytes, misplaced }
    }

    /// Moves the fields into `record`, unless it already has them. Oversized fields are truncated and marked as such. A
    /// failed request has a smaller limit, because callers can send anything.
    pub(super) fn show(&mut self, record: &mut Record, is_refused: bool) {
        let max = if is_refused { limits::REFUSED_PARAMETERS_BYTES } else { limits::PARAMETERS_BYTES };
        let conceals = self.misplaced.applies(is_refused);
        if self.bytes <= max && !conceals {
            if !self.members.is_empty() {
                record.parameters = std::mem::take(&mut self.members);
            }
            return;
        }
        record.parameters.clone_from(&self.members);
        if conceals {
            self.misplaced.conceal_parameters(&mut record.parameters);
        }
        if is_refused {
            fit(&mut record.parameters, max);
        }
        if self.bytes <= max {
            return;
        }
        record.parameters.extend([
            ("truncated".to_owned(), Value::Bool(true)),
            ("originalSize".to_owned(), Value::Integer(i64::try_from(self.bytes).unwrap_or(i64::MAX))),
        ]);
    }
}

fn members(message: &Message, input: &mut dyn Input) -> Members {
    let mut members = Vec::new();
    for (index, field) in message.fields.iter().enumerate() {
        let member = match (field.recorded, input.slot(index)) {
            (Some(name), Some(slot)) => value(field.message, slot).map(|value| (name, value)),
            // The allowlist matches by name alone, and the subject of an SNS message must not be recorded.
            (None, Some(slot)) if (message.name, field.name) == REVOKED_SUBJECT => {
                value(None, slot).map(|value| ("subject", value))
            }
            (None, Some(Slot::Text(Some(text)))) => summary(field.name, text),
            _ => None,
        };
        members.extend(member.map(|(name, value)| (name.to_owned(), value)));
    }
    members.extend(redacted_url(input).map(|url| ("value".to_owned(), Value::Text(url))));
    members
}

/// Returns the recordable part of a URL setting that was sent as a secret, because it may contain a token.
fn redacted_url(input: &dyn Any) -> Option<String> {
    let SettingContentInput { key, setting_content } = input.downcast_ref()?;
    let key = SettingKey::named(key.as_deref()?).filter(|key| key.kind == SettingKind::Url)?;
    let url = str::from_utf8(setting_content.as_ref()?.expose_secret()).ok()?;
    // Anything else may be a secret that was sent by mistake.
    url.contains("://").then(|| key.kind.redact(url))
}

fn value(message: Option<&Message>, slot: Slot<'_>) -> Option<Value> {
    match slot {
        Slot::Text(text) => text.as_deref().map(without_credentials).map(Value::Text),
        Slot::Bool(flag) => flag.map(Value::Bool),
        Slot::Integer(number) => number.map(Value::Integer),
        Slot::Number(number) => number.map(|number| Value::Text(number.to_string())),
        Slot::Timestamp(moment) => moment.and_then(|moment| format_date(moment, DATE)).map(Value::Text),
        Slot::Texts(texts) => texts
            .as_ref()
            .map(|texts| Value::List(texts.iter().map(|text| Value::Text(without_credentials(text))).collect())),
        Slot::Map(pairs) => pairs.as_ref().map(|pairs| {
            Value::Map(pairs.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect())
        }),
        Slot::One(structure) if structure.is_some() => Some(Value::Map(members(message?, structure.fill()))),
        Slot::Many(structures) if structures.is_some() => {
            let message = message?;
            let mut entries = Vec::new();
            structures.each(&mut |entry| entries.push(Value::Map(members(message, entry))));
            Some(Value::List(entries))
        }
        // Never record secrets or binary data, regardless of the allowlist.
        Slot::Secret(_) | Slot::Blob(_) | Slot::Numbers(_) | Slot::One(_) | Slot::Many(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use api::{OPERATIONS, RequestInput};
    use types::Plaintext;

    use super::*;
    use crate::kms::messages::EncryptInput;
    use crate::secrets::messages::{PutSecretValueInput, TagInput, TagResourceInput};

    fn shown<I: RequestInput>(mut input: I, is_refused: bool) -> Members {
        in_record(Parameters::of(OPERATIONS[I::OPERATION].request, &mut input), is_refused)
    }

    /// Returns the fields of a final record that was built from an intent record.
    fn in_record(mut parameters: Parameters, is_refused: bool) -> Members {
        let mut record = Record::new(types::Timestamp::ZERO, audit::Kind::Call, String::new());
        parameters.show(&mut record, true);
        parameters.show(&mut record, is_refused);
        record.parameters
    }

    fn text(text: &str) -> Value {
        Value::Text(text.to_owned())
    }

    #[test]
    fn fields_use_cloudtrail_names_without_secrets() {
        let put = PutSecretValueInput {
            secret_id: Some("db".to_owned()),
            secret_string: Some(Plaintext::copy_from(b"hunter2")),
            rotation_token: Some(Plaintext::copy_from(b"hunter3")),
            version_stages: Some(vec!["AWSPENDING".to_owned()]),
            ..Default::default()
        };
        let expected = vec![
            ("secretId".to_owned(), text("db")),
            ("versionStages".to_owned(), Value::List(vec![text("AWSPENDING")])),
        ];
        assert_eq!(shown(put, false), expected);

        let encrypt = EncryptInput {
            key_id: Some("alias/app".to_owned()),
            plaintext: Some(Plaintext::copy_from(b"hunter2")),
            encryption_context: Some(BTreeMap::from([("app".to_owned(), "web".to_owned())])),
            grant_tokens: Some(vec!["token".to_owned()]),
            ..Default::default()
        };
        let members = shown(encrypt, false);
        let context = ("encryptionContext".to_owned(), Value::Map(vec![("app".to_owned(), text("web"))]));
        assert!(members.contains(&context) && members.contains(&("keyId".to_owned(), text("alias/app"))));
        assert!(!format!("{members:?}").contains("token"));
    }

    #[test]
    fn nested_fields_are_recorded_and_truncated() {
        let tagged = |value: &str| TagResourceInput {
            secret_id: Some("db".to_owned()),
            tags: Some(vec![TagInput { key: Some("team".to_owned()), value: Some(value.to_owned()) }]),
        };
        let tag = Value::Map(vec![("key".to_owned(), text("team")), ("value".to_owned(), text("a"))]);
        assert!(shown(tagged("a"), false).contains(&("tags".to_owned(), Value::List(vec![tag]))));

        let long = "v".repeat(limits::REFUSED_PARAMETERS_BYTES);
        let is_truncated = |members: Members| {
            assert_eq!(members[0], ("secretId".to_owned(), text("db")));
            members.contains(&("truncated".to_owned(), Value::Bool(true)))
        };
        assert!(is_truncated(shown(tagged(&long), true)) && !is_truncated(shown(tagged(&long), false)));
        assert!(is_truncated(shown(tagged(&"v".repeat(limits::PARAMETERS_BYTES)), false)));
    }

    #[test]
    fn name_that_resembles_a_credential_is_concealed_only_on_failure() {
        let name = "0f".repeat(32);
        let recorded = |is_refused| {
            let put = PutSecretValueInput { secret_id: Some(name.clone()), ..Default::default() };
            shown(put, is_refused).remove(0).1
        };
        assert_eq!(recorded(true), text(types::redact::PLACEHOLDER));
        assert_eq!(recorded(false), text(&name));
    }

    const CANARY: &str = "canary";

    /// Fills every field of an input, using canaries for secrets, binary data and tokens.
    fn fill(message: &Message, input: &mut dyn Input, canaries: &mut usize) {
        for (index, field) in message.fields.iter().enumerate() {
            let mut slot = input.slot(index).unwrap();
            slot.fill();
            let is_token = field.name.contains("Token") && !["ClientRequestToken"].contains(&field.name);
            let text = if is_token { CANARY } else { "shown" };
            *canaries += usize::from(is_token);
            match slot {
                Slot::Secret(secret) => {
                    *canaries += 1;
                    *secret = Some(Plaintext::copy_from(CANARY.as_bytes()));
                }
                Slot::Blob(bytes) => *bytes = Some(CANARY.into()),
                Slot::Text(given) => *given = Some(text.to_owned()),
                Slot::Texts(texts) => *texts = Some(vec![text.to_owned()]),
                Slot::One(structure) => fill(field.message.unwrap(), structure.fill(), canaries),
                Slot::Many(structures) => fill(field.message.unwrap(), structures.push(), canaries),
                Slot::Map(_)
                | Slot::Bool(_)
                | Slot::Integer(_)
                | Slot::Number(_)
                | Slot::Numbers(_)
                | Slot::Timestamp(_) => {}
            }
        }
    }

    #[test]
    fn no_operation_records_a_secret() {
        let mut canaries = 0;
        for operation in OPERATIONS {
            let mut request = crate::Request::new(operation);
            fill(operation.request, request.input(), &mut canaries);
            let shown = in_record(Parameters::of(operation.request, request.input()), false);
            let shown = format!("{shown:?}");
            let bytes = format!("{:?}", CANARY.as_bytes());
            assert!(!shown.contains(CANARY) && !shown.contains(&bytes), "{}: {shown}", operation.name);
        }
        assert!(canaries > 26, "{canaries}");
    }
}
