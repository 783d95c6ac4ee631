//! The choice of encryption keys that pages offer for a secret.

use std::collections::{BTreeMap, BTreeSet};

use api::keys::ListAliasesInput;
use service::Action;
use types::ApiError;

use super::key::may_encrypt;
use crate::concurrent;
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
    let is_customer_managed = |alias: &&Doc| !alias["AliasName"].text().starts_with("alias/aws/");
    let aliases: Vec<&Doc> = listed["Aliases"].list().iter().filter(is_customer_managed).collect();
    let keys: BTreeSet<&str> = aliases.iter().map(|alias| alias["TargetKeyId"].text()).collect();
    let checks = keys.iter().map(|key| may_encrypt(visit, key)).collect();
    let encrypts = concurrent::try_all(checks).await?;
    let encrypts: BTreeMap<&str, bool> = keys.iter().copied().zip(encrypts).collect();
    let offered = aliases.into_iter().filter(|alias| encrypts[alias["TargetKeyId"].text()]);
    Ok(Doc::List(offered.map(|alias| alias["AliasName"].clone()).collect()))
}
