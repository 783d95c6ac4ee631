//! Who has access to a path, or all of the account's grants, as in `conclave access list`.

use api::access::ListPathAccessInput;
use askama::Template;
use axum::response::Response;
use service::Action;
use types::ApiError;

use super::grants::Grants;
use super::kind::Link;
use super::{denied, read_section};
use crate::request::{Visit, input};
use crate::response_tree::Doc;

const MAX_IDENTITIES: usize = 300;

#[derive(Template)]
#[template(path = "folder_access.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    granted: Grants,
    effective: Doc,
}

impl Page<'_> {
    /// Returns the entries of each identity.
    fn identities(&self) -> Vec<&[Doc]> {
        self.effective["Entries"].list().chunk_by(|a, b| a["IdentityName"].text() == b["IdentityName"].text()).collect()
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let effective = match visit.name() {
        "" => Doc::Absent,
        _ if !visit.can(Action::GetResourcePolicy) => denied(Action::GetResourcePolicy),
        path => read_section(visit, None, input!(ListPathAccessInput { secret_path: path })).await?,
    };
    visit.show(&Page { visit, granted: Grants::on_path(visit, visit.name()).await?, effective })
}
