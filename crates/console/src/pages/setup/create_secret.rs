//! The "Store a new secret" wizard, with the same four steps as the AWS console.
//!
//! All steps are one form, which the script reveals step by step. The secret value is therefore sent only once, on
//! "Store".

use api::console::PreviewScheduleInput;
use api::keys::{DescribeKeyInput, ListAliasesInput};
use api::rotations::ListRotatorsInput;
use api::secrets::{
    CreateSecretInput, DescribeSecretInput, PutResourcePolicyInput, ReplicaRegionInput, TagInput,
    ValidateResourcePolicyInput,
};
use askama::Template;
use axum::response::Response;
use diff::Part;
use http::StatusCode;
use service::{PolicyKind, policy_warnings};
use types::{ApiError, ErrorCode, Plaintext, SecretName};

use super::rotation;
use crate::form::Fields;
use crate::key_value_editor;
use crate::layout::{render_page, status_of};
use crate::pages::secrets::keys;
use crate::request::{Visit, call, call_optional, form_error, input, is_signed_out, new_token, redirect_to};
use crate::response_tree::Doc;

const NAME_TAKEN: &str = "A secret with this name already exists.";

#[derive(Template)]
#[template(path = "store.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    token: String,
    aliases: Doc,
    rotators: Doc,
}

impl Page<'_> {
    fn rows(&self) -> Vec<(&str, Part)> {
        key_value_editor::from_form(&self.visit.form)
    }

    /// Returns the 0-based index of the step that contains the rejected field.
    fn step(&self) -> usize {
        let is_of_name = |error: &ApiError| {
            [ErrorCode::ResourceExists, ErrorCode::InvalidRequest, ErrorCode::MalformedPolicyDocument]
                .contains(&error.code)
        };
        self.visit.failure.as_ref().is_some_and(is_of_name).into()
    }

    fn has_replica(&self, region: &str) -> bool {
        self.visit.form.all("replica").any(|chosen| chosen == region)
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (aliases, rotators) =
        (call_optional!(visit, ListAliasesInput { limit: 100 })?, call_optional!(visit, ListRotatorsInput {})?);
    visit.show(&Page { visit, token: visit.form.non_empty("token").unwrap_or_else(new_token), aliases, rotators })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, name) = (&visit.form, visit.form.non_empty("name").unwrap_or_default());
    // Validate as much as possible before creating anything.
    SecretName::parse(&name).map_err(|error| form_error(format!("Secret name: {error}")))?;
    let (value, policy) = (value(form)?, form.non_empty("policy"));
    if let Some(policy) = &policy {
        validate_policy(visit, policy).await?;
    }
    if form.has("rotates") {
        form.non_empty("rotator").ok_or_else(|| form_error("Choose a rotation function, or turn off rotation."))?;
        call!(
            visit,
            PreviewScheduleInput {
                schedule_expression: form.get("schedule").trim(),
                duration: form.non_empty("window")
            }
        )?;
    }
    let replicas: Vec<_> = form.all("replica").map(|region| input!(ReplicaRegionInput { region: region })).collect();
    call!(
        visit,
        CreateSecretInput {
            name: name.as_str(),
            client_request_token: form.get("token"),
            description: form.non_empty("description"),
            kms_key_id: key(visit, &name).await?,
            secret_string: value,
            tags: tags(form.get("tags")),
            add_replica_regions: Some(replicas).filter(|replicas| !replicas.is_empty()),
        }
    )?;

    let url = visit.secret_url(&name);
    let lacking = |error: &ApiError, what: &str, tab: &str| {
        let title = format!("The secret was stored without its {what}");
        Ok(visit.notice(status_of(error), &title, &error.message, ("Try again", &format!("{url}&tab={tab}"))))
    };
    if let Some(policy) = policy
        && let Err(error) = call!(
            visit,
            PutResourcePolicyInput { secret_id: name.as_str(), resource_policy: policy, block_public_policy: true }
        )
    {
        return lacking(&error, if form.has("rotates") { "policy and rotation" } else { "policy" }, "access");
    }
    if form.has("rotates")
        && let Err(error) = rotation::configure(visit, &name, format!("{}-rotation", form.get("token"))).await
    {
        return lacking(&error, "rotation", "rotation");
    }
    // The Access tab shows the warnings.
    let has_warnings = !policy_warnings(form.get("policy"), PolicyKind::Resource).is_empty();
    Ok(redirect_to(&if has_warnings { format!("{url}&tab=access") } else { url }, "stored"))
}

/// Rejects a policy that PutResourcePolicy would reject. Skips the check if the user may not validate policies.
async fn validate_policy(visit: &Visit<'_>, policy: &str) -> Result<(), ApiError> {
    match call!(visit, ValidateResourcePolicyInput { resource_policy: policy }) {
        Ok(checked) if !checked["PolicyValidationPassed"].is_there() => {
            let findings = checked["ValidationErrors"].list().iter().map(|finding| finding["ErrorMessage"].text());
            Err(ApiError::new(ErrorCode::MalformedPolicyDocument, findings.collect::<Vec<_>>().join(" ")))
        }
        Err(error) if error.code != ErrorCode::AccessDenied => Err(error),
        _ => Ok(()),
    }
}

/// Returns the KMS key selected in the form. A new key is created only if the secret name is available.
async fn key(visit: &Visit<'_>, name: &str) -> Result<Option<String>, ApiError> {
    if visit.form.get("kms") != "new" {
        return Ok(visit.form.non_empty("kms"));
    }
    let alias =
        keys::alias(&visit.form.non_empty("alias").ok_or_else(|| form_error("Enter an alias for the new key."))?)?;
    // If the secret and the key both exist, leave it to CreateSecret to distinguish a repeated click on "Store" from a
    // name conflict.
    match call!(visit, DescribeSecretInput { secret_id: name }) {
        Ok(_) => {
            call!(visit, DescribeKeyInput { key_id: alias.as_str() }).map_err(|error| match error.code {
                ErrorCode::NotFound => ApiError::new(ErrorCode::ResourceExists, NAME_TAKEN),
                _ => error,
            })?;
        }
        // A user may be allowed to create secrets but not to describe them. CreateSecret never overwrites a secret, so
        // a name conflict at worst leaves an unused key.
        Err(error) if matches!(error.code, ErrorCode::ResourceNotFound | ErrorCode::AccessDenied) => {
            keys::create(visit, &alias, None).await?;
        }
        Err(error) => return Err(error),
    }
    Ok(Some(alias))
}

/// Returns the secret value from the selected input mode.
fn value(form: &Fields) -> Result<Plaintext, ApiError> {
    let text = match (form.get("type"), form.get("form")) {
        ("database", _) => credentials(form)?,
        (_, "plain") if form.has("plaintext") => form.lines("plaintext"),
        (_, "plain") => return Err(form_error("Enter a secret value.")),
        _ => key_value_editor::to_json(form, "")?,
    };
    Ok(Plaintext::copy_from(text.as_bytes()))
}

/// Returns database credentials in AWS's JSON format.
fn credentials(form: &Fields) -> Result<Part, ApiError> {
    if !["host", "username", "password"].iter().all(|key| form.has(key)) {
        return Err(form_error("Database credentials require a user name, a password and a server address."));
    }
    let port = form
        .non_empty("port")
        .map(|port| port.parse::<u16>().map_err(|_| form_error("The port must be a number up to 65535.")));
    let port = port.transpose()?.map(|port| ("port", port.to_string().into()));
    let texts =
        ["engine", "host", "dbname", "username"].into_iter().filter_map(|key| Some((key, form.non_empty(key)?.into())));
    let members: Vec<_> = texts.chain([("password", form.lines("password"))]).chain(port).collect();
    // This template makes the port a JSON number.
    Ok(diff::object(r#"{"port":0}"#, &members))
}

/// Parses tags from `KEY=VALUE` lines.
fn tags(lines: &str) -> Option<Vec<TagInput>> {
    let tag = |line: &str| {
        let (key, value) = line.split_once('=').unwrap_or((line, ""));
        input!(TagInput { key: key.trim(), value: value.trim() })
    };
    Some(lines.lines().filter(|line| !line.trim().is_empty()).map(tag).collect::<Vec<_>>())
        .filter(|tags| !tags.is_empty())
}

/// The result of validating a secret name as the user types it.
#[derive(Template)]
#[template(path = "name_check.html")]
struct NameCheck {
    text: String,
    /// The URL of the existing secret with this name.
    taken_by: Option<String>,
}

pub(super) async fn check_name(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name().trim();
    let (text, is_taken) = match SecretName::parse(name) {
        Err(_) if name.is_empty() => (String::new(), false),
        Err(error) => (error.to_string(), false),
        Ok(_) => match call!(visit, DescribeSecretInput { secret_id: name }) {
            Ok(found) if found["Secret"]["DeletedDate"].is_there() => {
                ("A secret with this name is pending deletion.".to_owned(), true)
            }
            Ok(_) => (NAME_TAKEN.to_owned(), true),
            Err(error) if is_signed_out(&error) => return Err(error),
            Err(error) if error.code == ErrorCode::ResourceNotFound => ("The name is available.".to_owned(), false),
            Err(_) => (String::new(), false),
        },
    };
    Ok(render_page(StatusCode::OK, &NameCheck { text, taken_by: is_taken.then(|| visit.secret_url(name)) }))
}
