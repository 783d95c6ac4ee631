//! Lists the field names of a JSON value, for the console's masked rows and for comparisons of keys.
//!
//! Field names are part of the encrypted value, so the query is authorized exactly like GetSecretValue. It is audited
//! under its own event name and leaves `LastAccessedDate` alone, because it returns no value and must not look like a
//! read to alarms or to searches for unused secrets.

use api::console::ListSecretFieldsInput;
use api::responses;
use api::secrets::GetSecretValueInput;
use diff::Outline;
use types::{ApiError, Namespace, VersionId};

use crate::pipeline::authorize::Authorized;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};
use crate::secrets::get;
use crate::secrets::validate::{self, GetSecretValueRequest};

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
        let (outline, fields) = match &output.value {
            SecretValue::String(text) => {
                let text = std::str::from_utf8(text.expose_secret()).ok();
                (text.and_then(Outline::of_text), text.and_then(diff::json_fields))
            }
            SecretValue::Binary(bytes) => (Outline::of_binary(bytes.expose_secret()), None),
        };
        Ok(FieldNames {
            version: output.version_id.clone(),
            is_binary: matches!(output.value, SecretValue::Binary(_)),
            names: fields.into_iter().flatten().map(|(name, _)| name).collect(),
            outline: outline.map(|outline| outline.as_json().to_owned()),
        })
    }
}

pub(crate) struct FieldNames {
    version: VersionId,
    is_binary: bool,
    names: Vec<String>,
    outline: Option<String>,
}

responses! {
    FieldNames: |fields| {
        "VersionId": fields.version,
        "IsBinary": fields.is_binary,
        "Fields": fields.names,
        "Outline": fields.outline,
    }
}
