//! Finds the secrets that have the same name in other environments, such as `prod/shop` for `dev/shop`.

use service::EnvironmentQuery;
use types::ApiError;

use super::tabs::Head;
use crate::request::{Visit, inline_error};
use crate::response_tree::Doc;

/// Returns the full names of those that the user may list and open, or the reason why the search failed.
pub(super) async fn find(visit: &Visit<'_>, head: &Head) -> Result<Doc, ApiError> {
    let Some((own_folder, path)) = EnvironmentQuery::split(head.secret["Name"].text()) else { return Ok(Doc::Absent) };
    if !head.is_described() || !visit.can_open("secrets") || !visit.can_compare() {
        return Ok(Doc::Absent);
    }
    let accessible_only = visit.searches_accessible_only();
    let query = EnvironmentQuery { path: path.to_owned(), accessible_only, ..Default::default() };
    let listed = Box::pin(visit.service.list_environments(&visit.caller(), query)).await;
    inline_error(listed.map(|output| {
        let listed = Doc::from_output(output.as_ref());
        let Some(shared) = listed["Secrets"].list().iter().find(|shared| shared["Name"].text() == path) else {
            return Doc::Absent;
        };
        let folders = listed["Environments"].list().iter().map(Doc::text);
        let others = folders.filter(|folder| *folder != own_folder && shared["Environments"].has(folder));
        let names = others.map(|folder| format!("{folder}/{path}")).filter(|name| visit.can_open_secret(name));
        Doc::List(names.map(|name| Doc::Text(name.into())).collect())
    }))
}
