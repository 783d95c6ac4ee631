//! Lists the field names of a JSON value, for the console's masked rows and for comparisons of keys.
//!
//! Field names are part of the encrypted value, so the query is authorized exactly like GetSecretValue. It is audited
//! under its own event name and leaves `LastAccessedDate` alone, because it returns no value and must not look like a
//! read to alarms or to searches for unused secrets.

use api::console::ListSecretFieldsInput;
use api::responses;
use api::secrets::GetSecretValueInput;
use diff::Outline;
use types::{ApiError, ErrorCode, Namespace, VersionId};

use crate::pipeline::authorize::Authorized;
use crate::pipeline::caller::Caller;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Call, Read, RequestContext};
use crate::secrets::get;
use crate::secrets::validate::{self, GetSecretValueRequest};
use crate::service::Service;

impl Service {
    /// Returns the [blank form](diff::blank_object) of a secret's current value, which has only its keys and their JSON
    /// types.
    ///
    /// # Errors
    /// The errors of ListSecretFields.
    pub async fn blank_value(&self, caller: &Caller, secret_id: &str) -> Result<String, ApiError> {
        let input = ListSecretFieldsInput { secret_id: Some(secret_id.to_owned()), ..Default::default() };
        let mut call = Call::<ListSecretFields>::new(input);
        self.pipeline.run_read(caller, &mut call).await?;
        Ok(call.output.ok_or(ErrorCode::InternalService)?.blank)
    }
}

use_case! {
    ListSecretFields(ListSecretFieldsInput => GetSecretValueRequest) -> FieldNames = parse, action = GetSecretValue;
}

pub(super) fn parse(input: ListSecretFieldsInput, home: &Namespace) -> Result<GetSecretValueRequest, ApiError> {
    let ListSecretFieldsInput { secret_id, version_id, version_stage } = input;
    validate::get_secret_value(GetSecretValueInput { secret_id, version_id, version_stage }, home)
}

impl Read for ListSecretFields {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<FieldNames, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        let (output, _) = get::requested(secret, &request, ctx)?;
        let (outline, blank) = match &output.value {
            SecretValue::String(text) => {
                let text = std::str::from_utf8(text.expose_secret()).ok();
                (text.and_then(Outline::of_text), text.and_then(diff::blank_object).unwrap_or_default())
            }
            SecretValue::Binary(bytes) => (Outline::of_binary(bytes.expose_secret()), String::new()),
        };
        Ok(FieldNames {
            version: output.version_id.clone(),
            is_binary: matches!(output.value, SecretValue::Binary(_)),
            names: diff::json_fields(&blank).into_iter().flatten().map(|(name, _)| name).collect(),
            outline: outline.map(|outline| outline.as_json().to_owned()),
            blank,
        })
    }
}

pub(crate) struct FieldNames {
    version: VersionId,
    is_binary: bool,
    names: Vec<String>,
    outline: Option<String>,
    /// Empty unless the value is a JSON object.
    blank: String,
}

responses! {
    FieldNames: |fields| {
        "VersionId": fields.version,
        "IsBinary": fields.is_binary,
        "Fields": fields.names,
        "Outline": fields.outline,
    }
}
