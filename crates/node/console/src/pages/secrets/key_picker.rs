//! The choice of encryption keys that pages offer for a secret.

use std::collections::HashMap;

use api::keys::ListAliasesInput;
use service::Action;
use types::ApiError;

use super::key::may_encrypt;
use crate::request::{Visit, call, inline_error};
use crate::response_tree::Doc;

/// Maximum number of aliases to consider. Any other key can be entered by ID or alias.
const MAX_ALIASES: i64 = 100;

/// Returns the alias names of the customer managed keys, without those known to be signing or HMAC keys.
pub(crate) async fn encryption_aliases(visit: &Visit<'_>) -> Result<Doc, ApiError> {
    if visit.can(Action::ListAliases) { inline_error(Box::pin(list(visit)).await) } else { Ok(Doc::Absent) }
}

async fn list(visit: &Visit<'_>) -> Result<Doc, ApiError> {
    let listed = call!(visit, ListAliasesInput { limit: MAX_ALIASES })?;
    let mut names = Vec::new();
    let mut encrypts = HashMap::new();
    for alias in listed["Aliases"].list() {
        let name = &alias["AliasName"];
        let key = alias["TargetKeyId"].text();
        if name.text().starts_with("alias/aws/") {
            continue;
        }
        if !encrypts.contains_key(key) {
            encrypts.insert(key, may_encrypt(visit, key).await?);
        }
        if encrypts[key] {
            names.push(name.clone());
        }
    }
    Ok(Doc::List(names))
}
