//! Lists the field names of a JSON value, so that the console can show masked rows before any value is read.
//!
//! Field names are part of the encrypted value, so the query is authorized exactly like GetSecretValue. It is audited
//! under its own event name and leaves `LastAccessedDate` alone, because it returns no value and must not look like a
//! read to alarms or to searches for unused secrets.

use std::sync::LazyLock;

use api::secrets::GetSecretValueInput;
use api::{Operation, Output, responses};
use types::{ApiError, ErrorCode, SecretArn, StagingLabel, VersionId};

use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::caller::Caller;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Call, Read, RequestContext};
use crate::secrets::validate::{self, GetSecretValueRequest};
use crate::secrets::value_of;
use crate::service::Service;

static OPERATION: LazyLock<Operation> = LazyLock::new(|| Operation {
    name: "ListSecretFields",
    absent: None,
    ..*<GetSecretValueInput as RecordableInput>::operation()
});

impl Service {
    /// Returns the `ARN`, `VersionId`, `IsBinary` and `Fields` of a secret's current value, or of `version_id`.
    ///
    /// # Errors
    /// The errors of GetSecretValue.
    pub async fn secret_fields(
        &self,
        caller: &Caller,
        secret_id: &str,
        version_id: Option<String>,
    ) -> Result<Box<dyn Output>, ApiError> {
        let input = GetSecretValueInput { secret_id: Some(secret_id.to_owned()), version_id, version_stage: None };
        let mut call = Call::<ListSecretFields>::new(FieldsQuery(input));
        self.pipeline.run_read(caller, &mut call).await?;
        call.into_output()
    }
}

pub(crate) struct FieldsQuery(pub(crate) GetSecretValueInput);

impl RecordableInput for FieldsQuery {
    fn operation() -> &'static Operation {
        &OPERATION
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        record.capture_request(&OPERATION, &mut self.0);
    }
}

use_case! {
    ListSecretFields(FieldsQuery => GetSecretValueRequest) -> FieldNames
        = |query, home| validate::get_secret_value(query.0, home), action = GetSecretValue;
}

impl Read for ListSecretFields {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<FieldNames, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        let missing = || match request.version_id {
            Some(_) => ApiError::new(ErrorCode::ResourceNotFound, "The secret has no value with this version ID."),
            None => ApiError::new(ErrorCode::ResourceNotFound, "The secret has no value yet."),
        };
        let current = secret.version_with_label(&StagingLabel::Current);
        let version = request.version_id.as_ref().or(current).ok_or_else(missing)?;
        let value = value_of(secret, version, ctx)?.ok_or_else(missing)?;
        let fields = match &value {
            SecretValue::String(text) => std::str::from_utf8(text.expose_secret()).ok().and_then(diff::json_fields),
            SecretValue::Binary(_) => None,
        };
        Ok(FieldNames {
            arn: secret.arn.clone(),
            version: version.clone(),
            is_binary: matches!(value, SecretValue::Binary(_)),
            names: fields.into_iter().flatten().map(|(name, _)| name).collect(),
        })
    }
}

pub(crate) struct FieldNames {
    arn: SecretArn,
    version: VersionId,
    is_binary: bool,
    names: Vec<String>,
}

responses! {
    FieldNames: |fields| {
        "ARN": fields.arn,
        "VersionId": fields.version,
        "IsBinary": fields.is_binary,
        "Fields": fields.names,
    }
}
