//! The page that follows a grant or a revocation that has warnings. Its URL describes the change, and the service checks
//! the resulting access again whenever it is loaded.

use axum::response::{IntoResponse, Redirect, Response};
use http::StatusCode;
use service::AccessChange;
use types::{ApiError, Timestamp};

use crate::pages::home::mfa::is_local_path;
use crate::request::{Visit, inline_error, redirect_to};
use crate::response_tree::Doc;

/// Proxies commonly reject a longer request line.
const MAX_URL_BYTES: usize = 8_000;

/// Continues to `next`, by way of the report if `response` has warnings.
pub(super) fn redirect(visit: &Visit<'_>, change: &AccessChange, response: &Doc, next: &str) -> Response {
    let done = flash(change.is_revocation);
    if !response["Warnings"].is_present() {
        return redirect_to(next, done);
    }
    let write = change.write.map(|write| write.to_string()).unwrap_or_default();
    let until = change.expiration.map(|end| end.as_millis().to_string()).unwrap_or_default();
    let mut parameters = vec![
        ("report", done),
        ("identity", change.identity.as_str()),
        ("write", write.as_str()),
        ("until", until.as_str()),
        ("next", next),
    ];
    parameters.extend(change.paths.iter().map(|path| ("path", path.as_str())));
    let url = visit.regional_url("access", &parameters);
    if url.len() > MAX_URL_BYTES {
        redirect_to(next, "granted-with-warnings")
    } else {
        Redirect::to(&url).into_response()
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = &visit.query;
    let is_revocation = query.get("report") == flash(true);
    let change = AccessChange {
        identity: query.get("identity").to_owned(),
        paths: query.all("path").map(str::to_owned).collect(),
        is_revocation,
        write: query.get("write").parse().ok(),
        expiration: query.get("until").parse().ok().map(Timestamp::from_millis),
    };
    let next = query.non_empty("next").filter(|next| is_local_path(next)).unwrap_or_else(|| visit.start_url());
    let checked = Box::pin(visit.service.recheck_access(&visit.caller(), change)).await;
    let checked = inline_error(checked.map(|output| Doc::from_output(output.as_ref())))?;
    let lines: Vec<_> = checked["Warnings"].list().iter().map(Doc::text).collect();
    let (title, text) = match checked.error() {
        Some(reason) => ("The resulting access could not be checked", reason.to_owned()),
        None if lines.is_empty() => return Ok(Redirect::to(&next).into_response()),
        None if is_revocation => ("Access has not ended", lines.join("\n")),
        None => ("Access granted, with warnings", lines.join("\n")),
    };
    Ok(visit.notice(StatusCode::OK, title, &text, ("Continue", &next)))
}

const fn flash(is_revocation: bool) -> &'static str {
    if is_revocation { "revoked" } else { "granted" }
}
