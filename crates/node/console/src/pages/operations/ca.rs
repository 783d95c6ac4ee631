//! The download of the CA certificates that clients need to verify the nodes.
//!
//! CA certificates are public, so any signed-in user may download them.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};

use crate::request::Visit;

const EXTERNAL_CA: &str = "The nodes' server certificates were not issued by a CA that the cluster holds. Clients need \
     the certificate of the CA that issued them. Ask an operator for it.";

pub(super) fn download(visit: &Visit<'_>) -> Response {
    let Some(bundle) = (visit.settings.server_cas)(visit.service) else {
        let next = ("Continue", &*visit.start_url());
        return visit.notice(StatusCode::OK, "No CA certificate to download", EXTERNAL_CA, next);
    };
    ([(CONTENT_TYPE, "application/x-pem-file"), (CONTENT_DISPOSITION, "attachment; filename=conclave-ca.pem")], bundle)
        .into_response()
}
