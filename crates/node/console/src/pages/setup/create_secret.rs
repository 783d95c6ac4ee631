//! Creates a secret, and its key, policy and rotation, from the wizard's form.
//!
//! Everything is validated as far as possible before anything is created, and every step is idempotent, so that the
//! form can be submitted again after a failure.

use api::keys::DescribeKeyInput;
use api::secrets::{
    CreateSecretInput, DescribeSecretInput, PutResourcePolicyInput, ReplicaRegionInput, TagInput,
    ValidateResourcePolicyInput,
};
use diff::Part;
use service::{Action, Parameter, Resource};
use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode, KeyId, KeySpec, Plaintext, limits};

use super::name_lookup::NAME_TAKEN;
use super::progress::Progress;
use super::rotation_form::{RotationForm, RotationPlan};
use super::rotator_form::master_arn;
use crate::form::Fields;
use crate::key_value_editor;
use crate::pages::secrets::key::key_reference;
use crate::pages::secrets::keys;
use crate::request::{Visit, call, form_error, input, new_token};
use crate::validation::check_secret_name;

/// The key picker's option for creating a key.
pub(super) const NEW_KEY: &str = "new";
/// The key picker's option for typing a key ID or alias.
pub(super) const OTHER_KEY: &str = "other";

/// The wizard's steps that have fields, in order.
#[derive(Clone, Copy)]
enum Step {
    Value,
    Details,
    Rotation,
}

/// A failed submission.
pub(super) struct Rejection {
    /// The index of the step where the user can fix it.
    pub(super) step: usize,
    pub(super) error: ApiError,
}

impl Step {
    fn rejects(self) -> impl Fn(ApiError) -> Rejection {
        move |error| Rejection { step: self as usize, error }
    }
}

/// The validated form.
struct NewSecret {
    name: String,
    token: String,
    value: Part,
    /// A key ID or alias. `None` selects the default key.
    key: Option<String>,
    creates_key: bool,
    policy: Option<String>,
    rotation: Option<RotationPlan>,
}

/// Creates everything that the form asks for, and returns the secret's name.
pub(super) async fn store(visit: &Visit<'_>) -> Result<String, Rejection> {
    let mut new = Box::pin(validate(visit)).await?;
    let new_key = new.key.clone().filter(|_| new.creates_key);
    let mut progress = Progress::new([
        new.rotation.as_ref().and_then(RotationPlan::new_rotator),
        new_key.as_ref().map(|alias| format!("the key {alias}")),
        Some(format!("the secret {}", new.name)),
        new.policy.as_ref().map(|_| "the resource policy".to_owned()),
        new.rotation.as_ref().map(|_| RotationPlan::SCHEDULE.to_owned()),
    ]);
    // The rotator comes first because only creating it validates its settings.
    if let Some(rotation) = &mut new.rotation {
        rotation.create_rotator(visit, &mut progress).await.map_err(Step::Rotation.rejects())?;
    }
    if let Some(alias) = &new_key {
        progress.record(create_key(visit, alias).await).map_err(Step::Value.rejects())?;
    }
    progress.record(create_secret(visit, &new).await).map_err(Step::Details.rejects())?;
    if let Some(policy) = new.policy {
        let result = call!(
            visit,
            PutResourcePolicyInput { secret_id: new.name.as_str(), resource_policy: policy, block_public_policy: true }
        );
        progress.record(result).map_err(Step::Details.rejects())?;
    }
    if let Some(rotation) = new.rotation {
        let token = format!("{}-rotation", new.token);
        rotation.enable(visit, &new.name, &token, &mut progress).await.map_err(Step::Rotation.rejects())?;
    }
    Ok(new.name)
}

async fn validate(visit: &Visit<'_>) -> Result<NewSecret, Rejection> {
    let form = &visit.form;
    let master = master_secret(visit).await.map_err(Step::Rotation.rejects())?;
    let value = value(form, master).map_err(Step::Value.rejects())?;
    let key = key(form).map_err(Step::Value.rejects())?;
    let name = name(visit).map_err(Step::Details.rejects())?;
    check_tags(form).map_err(Step::Details.rejects())?;
    let policy = form.lines("policy").trim().to_owned();
    let policy = Some(policy).filter(|policy| !policy.is_empty());
    if let Some(policy) = &policy {
        validate_policy(visit, policy).await.map_err(Step::Details.rejects())?;
        visit.check_draft("resource").map_err(Step::Details.rejects())?;
    }
    let mut rotation = None;
    if form.has("rotates") {
        let plan = RotationForm::from_form(form).validate(visit, &name, Some(value.as_str())).await;
        rotation = Some(plan.map_err(Step::Rotation.rejects())?);
    }
    let token = request_token(form);
    let creates_key = form.get("kms") == NEW_KEY;
    if creates_key || rotation.as_ref().is_some_and(|rotation| rotation.new_rotator().is_some()) {
        ensure_name_is_free(visit, &name, &token).await.map_err(Step::Details.rejects())?;
    }
    Ok(NewSecret { name, token, value, key, creates_key, policy, rotation })
}

fn name(visit: &Visit<'_>) -> Result<String, ApiError> {
    let name = visit.form.get("name").trim();
    check_secret_name(name)?;
    if name.ends_with('/') && name == visit.name() {
        return Err(form_error("Enter a secret name after the folder."));
    }
    Ok(name.to_owned())
}

fn check_tags(form: &Fields) -> Result<(), ApiError> {
    for (key, value) in tag_lines(form.get("tags")) {
        expiry::check_tag(key, value).map_err(|error| form_error(format!("Nothing was saved: {error}")))?;
    }
    Ok(())
}

/// Derives the idempotency token from the form's own token and the secret's metadata.
///
/// `CreateSecret` ignores the metadata of a repeated request. If the user changes it after the secret was stored, the
/// request must fail instead of dropping the change.
fn request_token(form: &Fields) -> String {
    let mut hash = Sha256::new_with_prefix(form.non_empty("token").unwrap_or_else(new_token));
    for name in ["description", "tags", "kms", "alias", "key_id", "replica"] {
        for value in form.all(name) {
            hash.update(Sha256::digest(format!("{name}={value}")));
        }
    }
    let hash = hash.finalize();
    KeyId(std::array::from_fn(|index| hash[index])).to_string()
}

/// Fails early if the name is taken, so that no unused key or rotator is left behind. `CreateSecret` never overwrites
/// a secret, so the check can be skipped for users who may not describe it.
async fn ensure_name_is_free(visit: &Visit<'_>, name: &str, token: &str) -> Result<(), ApiError> {
    if !visit.can_on_secret(Action::DescribeSecret, name) {
        return Ok(());
    }
    match call!(visit, DescribeSecretInput { secret_id: name }) {
        Ok(found) if found["Secret"]["VersionIdsToStages"][token].is_present() => Ok(()),
        Ok(_) => Err(name_taken()),
        Err(error) if matches!(error.code, ErrorCode::ResourceNotFound | ErrorCode::AccessDenied) => Ok(()),
        Err(error) => Err(error),
    }
}

fn name_taken() -> ApiError {
    ApiError::new(ErrorCode::ResourceExists, format!("{NAME_TAKEN} Choose another name, or edit it on its own page."))
}

async fn create_secret(visit: &Visit<'_>, new: &NewSecret) -> Result<(), ApiError> {
    let form = &visit.form;
    let replicas: Vec<_> = form.all("replica").map(|region| input!(ReplicaRegionInput { region: region })).collect();
    let result = call!(
        visit,
        CreateSecretInput {
            name: new.name.as_str(),
            client_request_token: new.token.as_str(),
            description: form.non_empty("description"),
            kms_key_id: new.key.clone(),
            secret_string: Plaintext::copy_from(new.value.as_bytes()),
            tags: tags(form.get("tags")),
            add_replica_regions: Some(replicas).filter(|replicas| !replicas.is_empty()),
            refuse_failed_replica: true,
        }
    );
    result.map(drop).map_err(|error| match error.code {
        ErrorCode::ResourceExists => name_taken(),
        ErrorCode::AccessDenied => {
            denied_option(visit, new).map_or(error, |it| ApiError::new(ErrorCode::AccessDenied, it))
        }
        _ => error,
    })
}

/// Names the tag or the KMS key because of which the secret was denied. AWS's message names only the action.
fn denied_option(visit: &Visit<'_>, new: &NewSecret) -> Option<String> {
    if !visit.can_on_secret(Action::CreateSecret, &new.name) {
        return None;
    }
    let denial = |action, parameter| visit.denial(action, Resource::Secret(&new.name), parameter);
    for (key, _) in tag_lines(visit.form.get("tags")).take(limits::TAGS_PER_SECRET) {
        let tag = Parameter::Tag(key);
        if let Some(reason) = denial(Action::CreateSecret, tag).or_else(|| denial(Action::TagResource, tag)) {
            return Some(format!("You cannot store this secret with the tag “{key}”. {reason}"));
        }
    }
    let reason = new.key.as_ref().and_then(|_| denial(Action::CreateSecret, Parameter::AnyKey))?;
    Some(format!("You can store this secret only with the default key. {reason}"))
}

/// Rejects a policy that `PutResourcePolicy` would reject. Skips the check if the user may not validate policies.
async fn validate_policy(visit: &Visit<'_>, policy: &str) -> Result<(), ApiError> {
    if !visit.can(Action::ValidateResourcePolicy) {
        return Ok(());
    }
    match call!(visit, ValidateResourcePolicyInput { resource_policy: policy }) {
        Ok(checked) if !checked["PolicyValidationPassed"].is_present() => {
            let findings = checked["ValidationErrors"].list().iter().map(|finding| finding["ErrorMessage"].text());
            Err(ApiError::new(ErrorCode::MalformedPolicyDocument, findings.collect::<Vec<_>>().join(" ")))
        }
        Err(error) if error.code != ErrorCode::AccessDenied => Err(error),
        _ => Ok(()),
    }
}

/// Returns the ID or alias of the selected KMS key.
fn key(form: &Fields) -> Result<Option<String>, ApiError> {
    let required = |field: &str, message: &'static str| form.non_empty(field).ok_or_else(|| form_error(message));
    match form.get("kms") {
        NEW_KEY => keys::alias(&required("alias", "Enter an alias for the new key.")?).map(Some),
        OTHER_KEY => Ok(Some(key_reference(&required("key_id", "Enter the ID, ARN or alias of the encryption key.")?))),
        _ => Ok(form.non_empty("kms")),
    }
}

/// Creates a key, unless an earlier submission of this form did. The key's description identifies the form.
async fn create_key(visit: &Visit<'_>, alias: &str) -> Result<(), ApiError> {
    let form_id = hex::encode(&Sha256::digest(visit.form.non_empty("token").unwrap_or_else(new_token))[..8]);
    let description = format!("Created in the console with a new secret (form {form_id})");
    match call!(visit, DescribeKeyInput { key_id: alias }) {
        Ok(found) if found["KeyMetadata"]["Description"].text() == description => Ok(()),
        Err(error) if error.code != ErrorCode::NotFound => Err(error),
        _ => keys::create(visit, alias, KeySpec::Symmetric, Some(description)).await.map(drop),
    }
}

/// Returns the master secret's ARN if database credentials are to be rotated by another user.
async fn master_secret(visit: &Visit<'_>) -> Result<Option<String>, ApiError> {
    let form = &visit.form;
    // The form offers no strategy for Redis, whose user keeps two passwords instead.
    let is_redis = matches!(form.get("engine"), "redis" | "valkey");
    if !(form.has("rotates") && form.get("type") == "database" && (is_redis || form.get("strategy") == "alternating")) {
        return Ok(None);
    }
    match form.non_empty("master") {
        Some(master) => master_arn(visit, &master).await.map(Some),
        None if is_redis => Ok(None),
        None => Err(form_error("Alternating users require a master secret.")),
    }
}

/// Returns the secret value from the selected input mode.
fn value(form: &Fields, master: Option<String>) -> Result<Part, ApiError> {
    let value = match (form.get("type"), form.get("form")) {
        ("database", _) => credentials(form, master)?,
        (_, "plain") => key_value_editor::intended(form, "The value", &form.lines("plaintext"))?,
        _ => key_value_editor::to_json(form, form.get("model"))?,
    };
    if value.is_empty() {
        return Err(form_error("Enter a secret value."));
    }
    if value.len() > limits::SECRET_VALUE_BYTES {
        return Err(form_error(format!("The secret value exceeds the limit of {} bytes.", limits::SECRET_VALUE_BYTES)));
    }
    Ok(value)
}

/// Returns database credentials in AWS's JSON format.
fn credentials(form: &Fields, master: Option<String>) -> Result<Part, ApiError> {
    if !form.has("password") || ["host", "username"].iter().any(|key| form.non_empty(key).is_none()) {
        return Err(form_error("Database credentials require a user name, a password and a server address."));
    }
    // Only these engines take a list of servers, each with its own port.
    let has_host_list = matches!(form.get("engine"), "mongo" | "redis" | "valkey" | "");
    if !has_host_list && form.get("host").matches(':').count() == 1 {
        return Err(form_error("Enter the server address without its port, and the port in its own field."));
    }
    let port = form.non_empty("port").map(|port| {
        port.parse::<std::num::NonZeroU16>().map_err(|_| form_error("The port must be a number from 1 to 65535."))
    });
    let port = port.transpose()?.map(|port| ("port", port.to_string().into()));
    let texts =
        ["engine", "host", "dbname", "username"].into_iter().filter_map(|key| Some((key, form.non_empty(key)?.into())));
    let master = master.map(|arn| ("masterarn", arn.into()));
    let password = key_value_editor::intended(form, "The password", &form.lines("password"))?;
    let members: Vec<_> = texts.chain([("password", password)]).chain(port).chain(master).collect();
    // This template makes the port a JSON number.
    Ok(diff::object(r#"{"port":0}"#, &members))
}

fn tags(lines: &str) -> Option<Vec<TagInput>> {
    let tags: Vec<_> = tag_lines(lines).map(|(key, value)| input!(TagInput { key: key, value: value })).collect();
    Some(tags).filter(|tags| !tags.is_empty())
}

/// Parses tags from `KEY=VALUE` lines.
fn tag_lines(lines: &str) -> impl Iterator<Item = (&str, &str)> {
    lines.lines().filter(|line| !line.trim().is_empty()).map(|line| {
        let (key, value) = line.split_once('=').unwrap_or((line, ""));
        (key.trim(), value.trim())
    })
}
