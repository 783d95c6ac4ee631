//! The list of a region's KMS keys, and the key details page.

use api::console::SearchSecretsInput;
use api::keys::{
    CancelKeyDeletionInput, CreateAliasInput, CreateKeyInput, DescribeKeyInput, DisableKeyInput,
    DisableKeyRotationInput, EnableKeyInput, EnableKeyRotationInput, GetKeyPolicyInput, GetKeyRotationStatusInput,
    ListAliasesInput, ListGrantsInput, ListKeysInput, PutKeyPolicyInput, RotateKeyOnDemandInput,
    ScheduleKeyDeletionInput,
};
use askama::Template;
use axum::response::Response;
use types::{AliasName, ApiError, ErrorCode};

use crate::request::{Visit, call, call_optional, form_error, partial_failure, redirect_to, unknown_action};
use crate::response_tree::Doc;

const PAGE_SIZE: i64 = 25;

#[derive(Template)]
#[template(path = "keys.html")]
struct ListPage<'a> {
    visit: &'a Visit<'a>,
    /// Each key's ID, metadata and aliases.
    keys: Vec<(String, Doc, String)>,
    next: Doc,
}

#[derive(Template)]
#[template(path = "key.html")]
struct DetailsPage<'a> {
    visit: &'a Visit<'a>,
    key: Doc,
    aliases: String,
    rotation: Doc,
    policy: Doc,
    grants: Doc,
    secrets: Doc,
}

async fn aliases_of(visit: &Visit<'_>, id: &str) -> Result<String, ApiError> {
    let found = call_optional!(visit, ListAliasesInput { key_id: id })?;
    Ok(found["Aliases"].list().iter().map(|alias| alias["AliasName"].text()).collect::<Vec<_>>().join(", "))
}

pub(crate) async fn show_all(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (listed, mut keys) =
        (call!(visit, ListKeysInput { limit: PAGE_SIZE, marker: visit.query.non_empty("after") })?, Vec::new());
    for id in listed["Keys"].list().iter().map(|key| key["KeyId"].to_string()) {
        let described = call_optional!(visit, DescribeKeyInput { key_id: id.as_str() })?["KeyMetadata"].clone();
        let aliases = aliases_of(visit, &id).await?;
        keys.push((id, described, aliases));
    }
    visit.show(&ListPage { visit, keys, next: listed["NextMarker"].clone() })
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let key = call!(visit, DescribeKeyInput { key_id: visit.name() })?["KeyMetadata"].clone();
    let id = key["KeyId"].to_string();
    let page = DetailsPage {
        visit,
        key,
        aliases: aliases_of(visit, &id).await?,
        rotation: call_optional!(visit, GetKeyRotationStatusInput { key_id: id.as_str() })?,
        policy: call_optional!(visit, GetKeyPolicyInput { key_id: id.as_str() })?,
        grants: call_optional!(visit, ListGrantsInput { key_id: id.as_str(), limit: 100 })?,
        secrets: call_optional!(visit, SearchSecretsInput { kms_key_id: id.as_str(), max_results: 1 })?,
    };
    visit.show(&page)
}

/// Validates an alias name, adding the `alias/` prefix if it is missing.
pub(crate) fn alias(typed: &str) -> Result<String, ApiError> {
    let name = format!("alias/{}", typed.trim_start_matches("alias/"));
    let is_own = AliasName::parse(&name).is_ok() && !name.starts_with("alias/aws/");
    if is_own {
        Ok(name)
    } else {
        Err(form_error("An alias may contain only letters, digits and / _ -, and must not start with aws/."))
    }
}

/// Creates a key and its alias, and returns the key ID. The alias must not already exist.
pub(crate) async fn create(visit: &Visit<'_>, alias: &str, description: Option<String>) -> Result<String, ApiError> {
    match call!(visit, DescribeKeyInput { key_id: alias }) {
        Err(error) if error.code == ErrorCode::NotFound => {}
        Err(error) => return Err(error),
        Ok(_) => return Err(form_error("A key with this alias already exists.")),
    }
    let id = call!(visit, CreateKeyInput { description: description })?["KeyMetadata"]["KeyId"].to_string();
    let named = call!(visit, CreateAliasInput { alias_name: alias, target_key_id: id.as_str() });
    named.map_err(|error| partial_failure(&format!("Key {id} was created, but creating its alias failed"), &error))?;
    Ok(id)
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, id) = (&visit.form, visit.name());
    match visit.action() {
        "create" => {
            let alias = alias(form.get("alias").trim())?;
            let id = create(visit, &alias, form.non_empty("description")).await?;
            return Ok(redirect_to(&format!("/{}/key?name={id}", visit.region), "made"));
        }
        "enable" => call!(visit, EnableKeyInput { key_id: id }),
        "disable" => call!(visit, DisableKeyInput { key_id: id }),
        "rotate-yearly" => call!(visit, EnableKeyRotationInput { key_id: id }),
        "rotate-never" => call!(visit, DisableKeyRotationInput { key_id: id }),
        "rotate" => call!(visit, RotateKeyOnDemandInput { key_id: id }),
        "policy" => {
            visit.ensure_based_on(&call!(visit, GetKeyPolicyInput { key_id: id })?["Policy"])?;
            call!(visit, PutKeyPolicyInput { key_id: id, policy: form.lines("policy").as_str() })
        }
        "keep" => call!(visit, CancelKeyDeletionInput { key_id: id }),
        "delete" if form.get("confirm").trim() != "delete" => {
            Err(form_error("Type “delete” to confirm. Nothing was deleted."))
        }
        "delete" => call!(
            visit,
            ScheduleKeyDeletionInput {
                key_id: id,
                pending_window_in_days: form.get("days").parse::<i64>().unwrap_or(0)
            }
        ),
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("saved"))
}
