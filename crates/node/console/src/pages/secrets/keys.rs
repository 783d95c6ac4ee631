//! The list of a region's KMS keys, and key creation.

use api::keys::{CreateAliasInput, CreateKeyInput, DescribeKeyInput, ListAliasesInput, ListKeysInput};
use askama::Template;
use axum::response::Response;
use service::Action;
use types::{AliasName, ApiError, ErrorCode, KeySpec, KeyUsage};

use super::key::{alias_names, can_open, find_alias};
use crate::concurrent;
use crate::request::{Visit, call, call_optional, form_error, partial_failure, redirect_to, unknown_action};
use crate::response_tree::Doc;

const PAGE_SIZE: i64 = 25;

#[derive(Template)]
#[template(path = "keys.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    /// The `ListKeys` response.
    listed: Doc,
    rows: Vec<Row>,
    /// The reason why aliases are not shown.
    alias_error: Option<String>,
}

impl Page<'_> {
    /// Returns the key specs to offer, grouped under the name of their usage.
    fn spec_groups() -> [(&'static str, Vec<&'static str>); 3] {
        let specs = |usage| KeySpec::ALL.iter().filter(|spec| spec.usage() == usage).map(|spec| spec.name()).collect();
        [
            ("Encrypt and decrypt", specs(KeyUsage::EncryptDecrypt)),
            ("Sign and verify", specs(KeyUsage::SignVerify)),
            ("Generate and verify MACs", specs(KeyUsage::GenerateVerifyMac)),
        ]
    }

    fn is_chosen(&self, spec: &str) -> bool {
        self.visit.form.get("spec") == spec
    }
}

struct Row {
    id: String,
    /// The key's aliases, or its ID if it has none.
    title: String,
    /// The `KeyMetadata`, or the reason why it is unavailable.
    metadata: Doc,
    can_open: bool,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let has_other_task = visit.can(Action::DescribeKey) || visit.can(Action::CreateKey);
    let listed = if has_other_task && !visit.can(Action::ListKeys) {
        Doc::Failed("Listing keys requires the kms:ListKeys permission.".to_owned())
    } else {
        call!(visit, ListKeysInput { limit: PAGE_SIZE, marker: visit.query.non_empty("after") })?
    };
    let aliases = if !listed["Keys"].is_present() {
        Doc::Absent
    } else if visit.can(Action::ListAliases) {
        call_optional!(visit, ListAliasesInput { limit: 100 })?
    } else {
        Doc::Failed("Showing aliases requires the kms:ListAliases permission.".to_owned())
    };
    let rows = listed["Keys"].list().iter().map(|key| load_row(visit, key["KeyId"].text(), &aliases)).collect();
    let rows = concurrent::try_all(rows).await?;
    visit.show(&Page { visit, listed, rows, alias_error: aliases.error().map(str::to_owned) })
}

/// `aliases` is the first page of the region's aliases. Usually it is the only one, which saves a call for each key.
async fn load_row(visit: &Visit<'_>, id: &str, aliases: &Doc) -> Result<Row, ApiError> {
    let names = match aliases["NextMarker"].is_present() {
        true => alias_names(&call_optional!(visit, ListAliasesInput { key_id: id })?, id),
        false => alias_names(aliases, id),
    };
    let metadata = match visit.can_on_key(Action::DescribeKey, id) {
        true => call_optional!(visit, DescribeKeyInput { key_id: id })?,
        false => Doc::Failed("Requires kms:DescribeKey".to_owned()),
    };
    let metadata = if metadata.is_present() { metadata["KeyMetadata"].clone() } else { metadata };
    let title = if names.is_empty() { id.to_owned() } else { names };
    Ok(Row { id: id.to_owned(), title, metadata, can_open: can_open(visit, id) })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if visit.action() != "create" {
        return Err(unknown_action());
    }
    let alias = alias(visit.form.get("alias").trim())?;
    let spec = match visit.form.get("spec") {
        "" => KeySpec::Symmetric,
        name => KeySpec::parse(name).ok_or_else(|| form_error("Choose a key spec from the list."))?,
    };
    let id = create(visit, &alias, spec, visit.form.non_empty("description")).await?;
    let page = if visit.can(Action::DescribeKey) { format!("key?name={id}") } else { "keys".to_owned() };
    Ok(redirect_to(&format!("/{}/{page}", visit.region), "created"))
}

/// Validates an alias name, adding the `alias/` prefix if it is missing.
pub(crate) fn alias(typed: &str) -> Result<String, ApiError> {
    let name = format!("alias/{}", typed.trim_start_matches("alias/"));
    let is_own = AliasName::parse(&name).is_ok() && !name.starts_with("alias/aws/");
    if is_own {
        Ok(name)
    } else {
        Err(form_error("An alias must have 1 to 250 letters, digits or any of / _ -, and must not start with aws/."))
    }
}

/// Creates a key and its alias, and returns the key ID. The alias must not already exist.
pub(crate) async fn create(
    visit: &Visit<'_>,
    alias: &str,
    spec: KeySpec,
    description: Option<String>,
) -> Result<String, ApiError> {
    // A key cannot be deleted for seven days, so avoid creating one whose alias is bound to fail.
    if visit.can(Action::CreateKey) && !visit.can(Action::CreateAlias) {
        let message = "Naming a key requires the kms:CreateAlias permission. No key was created.";
        return Err(ApiError::new(ErrorCode::AccessDenied, message));
    }
    if is_known_alias(visit, alias).await? {
        return Err(form_error("A key with this alias already exists."));
    }
    let created = call!(
        visit,
        CreateKeyInput { description: description, key_spec: spec.name(), key_usage: spec.usage().name() }
    )?;
    let id = created["KeyMetadata"]["KeyId"].to_string();
    let named = call!(visit, CreateAliasInput { alias_name: alias, target_key_id: id.as_str() });
    named.map_err(|error| partial_failure(&format!("Key {id} was created, but creating its alias failed"), &error))?;
    Ok(id)
}

/// Returns whether `alias` exists, as far as the user's permissions can show. `CreateAlias` checks it again.
async fn is_known_alias(visit: &Visit<'_>, alias: &str) -> Result<bool, ApiError> {
    if visit.can(Action::DescribeKey) {
        match call!(visit, DescribeKeyInput { key_id: alias }) {
            Ok(_) => return Ok(true),
            Err(error) if error.code == ErrorCode::NotFound => return Ok(false),
            Err(error) if error.code == ErrorCode::AccessDenied => {}
            Err(error) => return Err(error),
        }
    }
    Ok(find_alias(visit, alias).await?.is_some())
}
