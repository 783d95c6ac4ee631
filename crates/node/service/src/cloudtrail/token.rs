//! The pagination tokens of audit searches.

use audit::RecordPosition;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::SealedKind;
use types::{ApiError, ErrorCode, Timestamp};

use crate::pipeline::RequestContext;

/// The first byte of the data that a token is bound to. It keeps tokens from other list operations from being valid here.
const BINDING: u8 = 48;

/// Returns the data that binds a token to its caller and its search. The page size may change between pages.
pub(super) fn binding(
    ctx: &RequestContext<'_>,
    scope: [bool; 2],
    period: [Option<Timestamp>; 2],
    filters: &[(String, String)],
) -> Vec<u8> {
    let mut bytes = vec![BINDING];
    bytes.extend(scope.map(u8::from));
    let mut put = |text: &str| {
        bytes.extend_from_slice(&(text.len() as u64).to_le_bytes());
        bytes.extend_from_slice(text.as_bytes());
    };
    put(&ctx.principal.arn());
    put(&ctx.namespace.account.to_string());
    put(ctx.namespace.region.as_str());
    for moment in period {
        put(&moment.map(|moment| moment.as_millis().to_string()).unwrap_or_default());
    }
    for (key, value) in filters {
        put(key);
        put(value);
    }
    bytes
}

/// Encrypts a search position into a pagination token.
pub(super) fn encode_token(ctx: &RequestContext<'_>, binding: &[u8], position: RecordPosition) -> String {
    let position = [position.time.as_millis(), position.node, position.sequence].map(u64::to_le_bytes).concat();
    URL_SAFE_NO_PAD.encode(ctx.barrier.seal(SealedKind::NextToken, binding, &position))
}

/// Decrypts a pagination token issued for this search into a position.
pub(super) fn decode_token(ctx: &RequestContext<'_>, binding: &[u8], token: &str) -> Result<RecordPosition, ApiError> {
    let position = || {
        let sealed = URL_SAFE_NO_PAD.decode(token).ok()?;
        let opened = ctx.barrier.open(SealedKind::NextToken, binding, &sealed).ok()?;
        let (numbers, []) = opened.as_chunks::<8>() else { return None };
        let &[time, node, sequence] = numbers else { return None };
        let [time, node, sequence] = [time, node, sequence].map(u64::from_le_bytes);
        Some(RecordPosition { time: Timestamp::from_millis(time), node, sequence })
    };
    let text = "The pagination token is not valid for this search.";
    position().ok_or_else(|| ApiError::new(ErrorCode::InvalidNextToken, text))
}
