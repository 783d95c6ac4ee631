//! The interface of AWS's Secrets Manager Agent: `GET /secretsmanager/get?secretId=ID` and `GET /v1/ID`.

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use types::{ApiError, ErrorCode};

use super::json::Protocol;
use super::routes::Reply;
use crate::cache::{Cache, Key, Selector};

pub(super) const PATH: &str = "/secretsmanager/get";
pub(super) const PATH_PREFIX: &str = "/v1/";
const ROLE_ARN_UNSUPPORTED: &str = "The roleArn parameter is not supported, because an agent has one identity. Run \
                                    another agent with that role as its role_arn.";

pub(super) async fn get(cache: &Arc<Cache>, path: &str, query: &str) -> Result<Reply, ApiError> {
    let (key, refresh_now) = parse(path, query)?;
    let reading = if refresh_now { cache.refresh(key).await } else { cache.read(key).await };
    Reply::of(&reading.map_err(|failure| failure.error)?, Protocol::Query)
}

fn parse(path: &str, query: &str) -> Result<(Key, bool), ApiError> {
    let invalid = |message: &'static str| ApiError::new(ErrorCode::InvalidParameter, message);
    let mut secret_id =
        path.strip_prefix(PATH_PREFIX).map(|id| percent_decode_str(id).decode_utf8_lossy().into_owned());
    let mut version_id = None;
    let mut version_stage = None;
    let mut refresh_now = None;
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        let (slot, value) = match &*name {
            // A secret ID can contain a plus sign but no space, so a space is a plus sign that was not encoded.
            "secretId" => (&mut secret_id, value.replace(' ', "+")),
            "versionId" => (&mut version_id, value.into_owned()),
            "versionStage" => (&mut version_stage, value.into_owned()),
            "refreshNow" => (&mut refresh_now, value.to_ascii_lowercase()),
            "roleArn" => return Err(invalid(ROLE_ARN_UNSUPPORTED)),
            _ => return Err(invalid("Unknown parameter. Expected secretId, versionId, versionStage or refreshNow.")),
        };
        if slot.replace(value).is_some() {
            return Err(invalid("A parameter is repeated. Send each parameter once."));
        }
    }
    let refresh_now = match refresh_now.as_deref() {
        Some("true" | "1") => true,
        Some("false" | "0") | None => false,
        Some(_) => return Err(invalid("refreshNow must be true or false.")),
    };
    let secret_id = secret_id.ok_or_else(|| invalid("The secretId parameter is missing."))?;
    Ok((Key::new(secret_id, Selector::Value { version_id, version_stage })?, refresh_now))
}
