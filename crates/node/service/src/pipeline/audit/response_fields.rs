//! Extracts the response fields to include in an audit record. Secret values are skipped.

use api::{Output, Value as OutputValue, Writer, recorded};
use audit::Value;
use jiff::Timestamp as Date;
use types::Timestamp;

use super::request_fields::Members;

/// Date format in IAM responses. Source: events recorded from AWS.
const IAM_DATE: &str = "%b %-d, %Y %-I:%M:%S %p";
/// Date format of the other services.
pub(super) const DATE: &str = "%b %-d, %Y, %-I:%M:%S %p";

/// The recordable parts of a response.
#[derive(Default)]
pub(super) struct RecordedResponse {
    /// Whether the response contains a secret at any depth.
    pub(super) has_secret: bool,
    /// The recordable fields, if the response is retained.
    pub(super) members: Members,
    /// The first ARN in a retained response, which identifies its resource.
    pub(super) arn: Option<String>,
    /// The secret version that was read or created.
    pub(super) version_id: Option<String>,
    /// ARN of the key that `ReEncrypt` decrypted with. The request need not specify it.
    pub(super) source_key: Option<String>,
}

impl RecordedResponse {
    /// Scans a response. Its fields are retained only if `is_kept` is set, meaning that the operation's audit records
    /// include them.
    pub(super) fn of(service: &str, output: &dyn Output, is_kept: bool) -> Self {
        let date_form = if service == "iam" { IAM_DATE } else { DATE };
        let mut reader = Reader { response: Self::default(), members: Vec::new(), is_kept, date_form, depth: 0 };
        output.members(&mut reader);
        let Reader { mut response, members, .. } = reader;
        response.members = match (service, &response.arn) {
            // AWS records only the ARN.
            ("secretsmanager", Some(arn)) => vec![("arn".to_owned(), Value::Text(arn.clone()))],
            ("secretsmanager", _) => Vec::new(),
            _ => members,
        };
        response
    }
}

/// Visits a response the way a frontend serializes it.
struct Reader {
    response: RecordedResponse,
    /// Fields of the structure being visited.
    members: Members,
    is_kept: bool,
    date_form: &'static str,
    depth: usize,
}

impl Writer for Reader {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, value: OutputValue<'_>) {
        if let OutputValue::Text(text) = value {
            match name {
                "VersionId" if self.depth == 0 => self.response.version_id = Some(text.to_owned()),
                "SourceKeyId" => self.response.source_key = Some(text.to_owned()),
                "ARN" | "Arn" if self.is_kept && self.response.arn.is_none() => {
                    self.response.arn = Some(text.to_owned());
                }
                _ => {}
            }
        }
        let name = if self.is_kept { recorded(name) } else { None };
        let value = self.value(value, name.is_some());
        self.members.extend(name.map(str::to_owned).zip(value));
    }
}

impl Reader {
    /// Converts the value if it is retained. Structures are always scanned, because they may contain secrets.
    fn value(&mut self, value: OutputValue<'_>, is_kept: bool) -> Option<Value> {
        match value {
            OutputValue::SecretText(_) | OutputValue::SecretBlob(_) => self.response.has_secret = true,
            OutputValue::Object(object) => {
                let members = self.structure(object);
                return is_kept.then_some(Value::Map(members));
            }
            OutputValue::List(list) => {
                let mut entries = Vec::new();
                list.each(&mut |entry| entries.extend(self.value(entry, is_kept)));
                return is_kept.then_some(Value::List(entries));
            }
            _ if !is_kept => {}
            OutputValue::Text(text) => return Some(Value::Text(text.to_owned())),
            OutputValue::Formatted(text) => return Some(Value::Text(text.to_string())),
            OutputValue::Bool(flag) => return Some(Value::Bool(flag)),
            OutputValue::Integer(number) => return i64::try_from(number).ok().map(Value::Integer),
            OutputValue::Timestamp(moment) => return format_date(moment, self.date_form).map(Value::Text),
            // Policy documents are recorded with the request that created them.
            OutputValue::Absent
            | OutputValue::Number(_)
            | OutputValue::Document(_)
            | OutputValue::Blob(_)
            | OutputValue::Map(_) => {}
        }
        None
    }

    fn structure(&mut self, object: &dyn Output) -> Members {
        let outer = std::mem::take(&mut self.members);
        self.depth += 1;
        object.members(self);
        self.depth -= 1;
        std::mem::replace(&mut self.members, outer)
    }
}

pub(super) fn format_date(moment: Timestamp, form: &str) -> Option<String> {
    let seconds = i64::try_from(moment.as_millis() / 1_000).ok()?;
    Date::from_second(seconds).ok().map(|date| date.strftime(form).to_string())
}

#[cfg(test)]
mod tests {
    use types::{AccessKeyId, Plaintext};

    use super::*;
    use crate::sts::messages::{AssumeRoleOutput, AssumedRoleUser, Credentials};

    #[test]
    fn assume_role_response_omits_secrets() {
        let output = AssumeRoleOutput {
            credentials: Credentials {
                access_key_id: AccessKeyId::parse("ASIAEXAMPLE").unwrap(),
                secret_access_key: Plaintext::copy_from(b"hunter2"),
                session_token: Plaintext::copy_from(b"hunter2"),
                expiration: Timestamp::from_millis(1_722_512_722_000),
            },
            assumed_role_user: AssumedRoleUser { assumed_role_id: "AROA:web".to_owned(), arn: "arn:x".to_owned() },
            packed_policy_size: None,
            source_identity: None,
        };
        let response = RecordedResponse::of("sts", &output, true);
        let text = |name: &str, text: &str| (name.to_owned(), Value::Text(text.to_owned()));
        let credentials = vec![text("accessKeyId", "ASIAEXAMPLE"), text("expiration", "Aug 1, 2024, 11:45:22 AM")];
        assert!(response.has_secret);
        assert!(response.members.contains(&("credentials".to_owned(), Value::Map(credentials))));
        assert!(!format!("{:?}", response.members).contains("hunter2"));

        let passed_over = RecordedResponse::of("sts", &output, false);
        assert!(passed_over.has_secret && passed_over.members.is_empty());
    }
}
