//! The page of one KMS key. Its URL can name the key by ID, alias or ARN.
//!
//! Most KMS operations reject aliases, and an alias can move to another key while the page is open. Every form
//! therefore posts to a URL that names the key itself.

use api::console::SearchSecretsInput;
use api::keys::{
    CancelKeyDeletionInput, CountDependentSecretsInput, DescribeKeyInput, DisableKeyInput, DisableKeyRotationInput,
    EnableKeyInput, EnableKeyRotationInput, GetKeyPolicyInput, GetKeyRotationStatusInput, GetPublicKeyInput,
    ListAliasesInput, ListGrantsInput, PutKeyPolicyInput, RotateKeyOnDemandInput, ScheduleKeyDeletionInput,
};
use askama::Template;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use pem::{EncodeConfig, LineEnding, Pem};
use service::Action;
use types::{ApiError, ErrorCode, KeyId, KeyUsage};

use super::list::count_secrets;
use crate::confirmation::{AffectedSecret, Confirmation};
use crate::form::query;
use crate::request::{Visit, call, call_optional, form_error, input, redirect_to, unknown_action};
use crate::response_tree::{Doc, last_segment};

/// A user who has any of these actions on a key has a use for its page.
const PAGE_ACTIONS: [Action; 12] = [
    Action::DescribeKey,
    Action::GetPublicKey,
    Action::GetKeyPolicy,
    Action::GetKeyRotationStatus,
    Action::ListGrants,
    Action::EnableKey,
    Action::DisableKey,
    Action::EnableKeyRotation,
    Action::DisableKeyRotation,
    Action::RotateKeyOnDemand,
    Action::ScheduleKeyDeletion,
    Action::CancelKeyDeletion,
];
/// The number of `ListAliases` pages that are searched for an alias.
const MAX_ALIAS_PAGES: usize = 10;
/// The number of secrets that a confirmation page lists.
const LISTED_SECRETS: i64 = 50;

/// Calls an operation for one section of the page if the user is allowed to. Otherwise the section names the missing
/// permission, and the audit trail gets no denial.
macro_rules! section {
    ($is_allowed:expr, $permission:literal, $($call:tt)+) => {
        match $is_allowed {
            true => call_optional!($($call)+)?,
            false => Doc::Failed(concat!("Requires the ", $permission, " permission.").to_owned()),
        }
    };
}

struct Key {
    /// The ID or ARN that operations accept.
    reference: String,
    /// The `KeyMetadata`. Absent if the user may not describe the key.
    metadata: Doc,
}

impl Key {
    async fn load(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let name = key_name(visit);
        if !visit.can_on_key(Action::DescribeKey, &name) && can_open(visit, &name) {
            let reference = if is_alias(&name) { find_alias(visit, &name).await? } else { Some(name.clone()) };
            if let Some(reference) = reference {
                return Ok(Self { reference, metadata: Doc::Absent });
            }
        }
        let metadata = call!(visit, DescribeKeyInput { key_id: name.as_str() })?["KeyMetadata"].clone();
        // Only an ARN can name a key in another account.
        let reference = metadata[if name.starts_with("arn:") { "Arn" } else { "KeyId" }].to_string();
        Ok(Self { reference, metadata })
    }

    fn may_encrypt(&self) -> bool {
        may_have_usage(&self.metadata, KeyUsage::EncryptDecrypt)
    }
}

/// Returns false if a key's metadata is available and shows another usage.
fn may_have_usage(metadata: &Doc, usage: KeyUsage) -> bool {
    !metadata.is_present() || metadata["KeyUsage"].text() == usage.name()
}

/// Returns false if the user can see that a key is a signing or HMAC key.
pub(super) async fn may_encrypt(visit: &Visit<'_>, key: &str) -> Result<bool, ApiError> {
    if !visit.can_on_key(Action::DescribeKey, key) {
        return Ok(true);
    }
    match call!(visit, DescribeKeyInput { key_id: key }) {
        Ok(found) => Ok(may_have_usage(&found["KeyMetadata"], KeyUsage::EncryptDecrypt)),
        Err(error) if matches!(error.code, ErrorCode::AccessDenied | ErrorCode::NotFound) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Returns the key that the URL names.
fn key_name(visit: &Visit<'_>) -> String {
    key_reference(visit.name().trim())
}

/// Completes a typed ID, ARN or alias. The `alias/` prefix is optional, as it is when a key is created.
pub(crate) fn key_reference(name: &str) -> String {
    let is_complete = name.is_empty() || name.starts_with("arn:") || is_alias(name) || name.parse::<KeyId>().is_ok();
    if is_complete { name.to_owned() } else { format!("alias/{name}") }
}

fn is_alias(name: &str) -> bool {
    name.starts_with("alias/") || name.contains(":alias/")
}

fn key_url(visit: &Visit<'_>, reference: &str) -> String {
    format!("/{}/key?{}", visit.region, query([("name", reference)]))
}

/// Returns whether the user has a use for the page of a key.
pub(super) fn can_open(visit: &Visit<'_>, name: &str) -> bool {
    PAGE_ACTIONS.into_iter().any(|action| visit.can_on_key(action, name))
}

/// Resolves an alias without `kms:DescribeKey`. Returns `None` if it is not among the aliases that the user can list.
pub(super) async fn find_alias(visit: &Visit<'_>, name: &str) -> Result<Option<String>, ApiError> {
    if !visit.can(Action::ListAliases) {
        return Ok(None);
    }
    let mut marker: Option<String> = None;
    for _ in 0..MAX_ALIAS_PAGES {
        let page = call!(visit, ListAliasesInput { limit: 100, marker: marker })?;
        let is_named = |alias: &&Doc| [alias["AliasName"].text(), alias["AliasArn"].text()].contains(&name);
        if let Some(alias) = page["Aliases"].list().iter().find(is_named) {
            return Ok(Some(alias["TargetKeyId"].to_string()));
        }
        if !page["NextMarker"].is_present() {
            break;
        }
        marker = Some(page["NextMarker"].to_string());
    }
    Ok(None)
}

/// Returns the comma-separated aliases of key `id` in a `ListAliases` response.
pub(super) fn alias_names(listed: &Doc, id: &str) -> String {
    let own = listed["Aliases"].list().iter().filter(|alias| alias["TargetKeyId"].text() == id);
    own.map(|alias| alias["AliasName"].text()).collect::<Vec<_>>().join(", ")
}

/// Returns a key's aliases, or its ID if the user can see none.
async fn title(visit: &Visit<'_>, reference: &str) -> Result<String, ApiError> {
    let listed =
        section!(visit.can(Action::ListAliases), "kms:ListAliases", visit, ListAliasesInput { key_id: reference });
    let names = alias_names(&listed, last_segment(reference));
    Ok(if names.is_empty() { last_segment(reference).to_owned() } else { names })
}

/// Searches for the secrets that use a key, most recently read first.
async fn dependent_secrets(visit: &Visit<'_>, reference: &str, count: i64) -> Result<Doc, ApiError> {
    Ok(section!(
        visit.can(Action::ListSecrets),
        "secretsmanager:ListSecrets",
        visit,
        SearchSecretsInput { kms_key_id: last_segment(reference), sort_by: "read", max_results: count }
    ))
}

#[derive(Template)]
#[template(path = "key.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    key: Key,
    title: String,
    rotation: Doc,
    policy: Doc,
    grants: Doc,
    secrets: Doc,
}

impl Page<'_> {
    fn id(&self) -> &str {
        last_segment(&self.key.reference)
    }

    fn url(&self) -> String {
        key_url(self.visit, &self.key.reference)
    }

    fn state(&self) -> &str {
        self.key.metadata["KeyState"].text()
    }

    /// Returns the algorithms of a signing or HMAC key.
    fn algorithms(&self) -> &Doc {
        let signing = &self.key.metadata["SigningAlgorithms"];
        if signing.is_present() { signing } else { &self.key.metadata["MacAlgorithms"] }
    }

    /// Returns the URL of the public key, if the user can download it now.
    fn public_key_url(&self) -> Option<String> {
        let url = || format!("/{}/public-key?{}", self.visit.region, query([("name", self.key.reference.as_str())]));
        self.offers(Action::GetPublicKey).then(url)
    }

    fn secret_count(&self) -> String {
        count_secrets(self.secrets["TotalCount"].integer())
    }

    /// Returns whether to offer `action`: the user may perform it, and the key's state and usage, if known, admit it.
    fn offers(&self, action: Action) -> bool {
        let is_in = |states: &[&str]| self.state().is_empty() || states.contains(&self.state());
        let rotates =
            |is_on: bool| !self.rotation.is_present() || self.rotation["KeyRotationEnabled"].is_present() == is_on;
        let may_rotate = is_in(&["Enabled"]) && self.key.may_encrypt();
        let is_possible = match action {
            Action::EnableKey => is_in(&["Disabled"]),
            Action::DisableKey => is_in(&["Enabled"]),
            Action::CancelKeyDeletion => is_in(&["PendingDeletion"]),
            Action::ScheduleKeyDeletion => self.state() != "PendingDeletion",
            Action::EnableKeyRotation => may_rotate && rotates(false),
            Action::DisableKeyRotation => may_rotate && rotates(true),
            Action::RotateKeyOnDemand => may_rotate,
            Action::GetPublicKey => is_in(&["Enabled"]) && may_have_usage(&self.key.metadata, KeyUsage::SignVerify),
            _ => true,
        };
        is_possible
            && self.key.metadata["KeyManager"].text() != "AWS"
            && self.visit.can_on_key(action, &self.key.reference)
    }

    /// Returns the action, label and class of each button in the heading.
    fn buttons(&self) -> Vec<(&'static str, &'static str, &'static str)> {
        let all = [
            (Action::RotateKeyOnDemand, ("rotate", "Rotate now", "")),
            (Action::EnableKeyRotation, ("rotate-yearly", "Enable yearly rotation", "")),
            (Action::DisableKeyRotation, ("rotate-never", "Disable automatic rotation", "")),
            (Action::CancelKeyDeletion, ("keep", "Cancel deletion", "primary")),
            (Action::EnableKey, ("enable", "Enable", "primary")),
            (Action::DisableKey, ("disable", "Disable", "danger")),
        ];
        all.into_iter().filter(|(action, _)| self.offers(*action)).map(|(_, button)| button).collect()
    }

    fn can_edit_policy(&self) -> bool {
        self.offers(Action::PutKeyPolicy)
    }

    fn can_delete(&self) -> bool {
        self.offers(Action::ScheduleKeyDeletion)
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let key = Key::load(visit).await?;
    let reference = key.reference.as_str();
    let can = |action| visit.can_on_key(action, reference);
    let title = title(visit, reference).await?;
    let mut rotation = Doc::Absent;
    let mut secrets = Doc::Absent;
    if key.may_encrypt() {
        rotation = section!(
            can(Action::GetKeyRotationStatus),
            "kms:GetKeyRotationStatus",
            visit,
            GetKeyRotationStatusInput { key_id: reference }
        );
        secrets = dependent_secrets(visit, reference, 1).await?;
    }
    let policy =
        section!(can(Action::GetKeyPolicy), "kms:GetKeyPolicy", visit, GetKeyPolicyInput { key_id: reference });
    let grants =
        section!(can(Action::ListGrants), "kms:ListGrants", visit, ListGrantsInput { key_id: reference, limit: 100 });
    visit.show(&Page { visit, key, title, rotation, policy, grants, secrets })
}

pub(super) async fn download_public_key(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let key = call!(visit, GetPublicKeyInput { key_id: key_name(visit) })?;
    let der = key["PublicKey"].bytes().ok_or(ErrorCode::InternalService)?;
    let pem = pem::encode_config(&Pem::new("PUBLIC KEY", der), EncodeConfig::new().set_line_ending(LineEnding::LF));
    let disposition = format!("attachment; filename={}.pem", key["KeyId"].last_part());
    Ok(([(CONTENT_TYPE, "application/x-pem-file"), (CONTENT_DISPOSITION, disposition.as_str())], pem).into_response())
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = key_name(visit);
    let reference = if is_alias(&name) { Key::load(visit).await?.reference } else { name };
    let key = reference.as_str();
    let mut flash = "saved";
    match visit.action() {
        "enable" => call!(visit, EnableKeyInput { key_id: key }),
        "disable" => match Box::pin(confirm_disabling(visit, key)).await?.unless_confirmed(visit)? {
            Some(page) => return Ok(page),
            None => call!(visit, DisableKeyInput { key_id: key }),
        },
        "rotate-yearly" => call!(visit, EnableKeyRotationInput { key_id: key }),
        "rotate-never" => call!(visit, DisableKeyRotationInput { key_id: key }),
        "rotate" => call!(visit, RotateKeyOnDemandInput { key_id: key }),
        "policy" => {
            if let Some(confirmation) = Box::pin(review_policy(visit, key)).await? {
                return confirmation.show(visit);
            }
            let policy = visit.form.lines("policy");
            visit.save_policy(input!(PutKeyPolicyInput { key_id: key, policy: policy.as_str() })).await
        }
        "keep" => {
            flash = "key-kept";
            call!(visit, CancelKeyDeletionInput { key_id: key })
        }
        "delete" => {
            if let Some(page) = Box::pin(confirm_deletion(visit, key)).await?.unless_confirmed(visit)? {
                return Ok(page);
            }
            flash = "scheduled";
            let days = waiting_period(visit)?;
            call!(visit, ScheduleKeyDeletionInput { key_id: key, pending_window_in_days: days })
        }
        _ => Err(unknown_action()),
    }?;
    Ok(redirect_to(&key_url(visit, key), flash))
}

async fn review_policy(visit: &Visit<'_>, key: &str) -> Result<Option<Confirmation>, ApiError> {
    let stored = async { Ok(call!(visit, GetKeyPolicyInput { key_id: key })?["Policy"].clone()) };
    let encrypts = may_encrypt(visit, key).await?;
    let effect = match encrypts {
        true => "Principals can lose access to this key immediately, and with it to every secret that it encrypts.",
        false => "Principals can lose access to this key immediately.",
    };
    match visit.review_draft(stored, Confirmation::new("Save the key policy?", effect, "Save policy")).await? {
        Some(confirmation) if encrypts => list_secrets(visit, key, confirmation).await.map(Some),
        confirmation => Ok(confirmation),
    }
}

fn waiting_period(visit: &Visit<'_>) -> Result<i64, ApiError> {
    let days = visit.form.get("days").trim().parse::<i64>().ok().filter(|days| (7..=30).contains(days));
    days.ok_or_else(|| form_error("The waiting period must be 7 to 30 days."))
}

async fn confirm_disabling(visit: &Visit<'_>, key: &str) -> Result<Confirmation, ApiError> {
    let title = format!("Disable {}?", title(visit, key).await?);
    if !may_encrypt(visit, key).await? {
        let effect = "Requests to sign or verify with this key fail immediately, until you enable it.";
        return Ok(Confirmation::new(title, effect, "Disable key"));
    }
    let effect = "Reads of every secret that this key encrypts fail immediately.";
    let confirmation = Confirmation::new(title, effect, "Disable key")
        .note("New versions and rotations fail too. Everything works again when you enable the key.");
    list_secrets(visit, key, confirmation).await
}

async fn confirm_deletion(visit: &Visit<'_>, key: &str) -> Result<Confirmation, ApiError> {
    let days = waiting_period(visit)?;
    let title = format!("Schedule the deletion of {}?", title(visit, key).await?);
    let encrypts = may_encrypt(visit, key).await?;
    let (failing, loss) = match encrypts {
        true => ("Reads of every secret that this key encrypts", "the data that it encrypts is lost permanently"),
        false => ("Requests to sign or verify with this key", "the cluster can never again verify what it signed"),
    };
    let effect = format!("{failing} fail immediately, not after {days} days.");
    let confirmation = Confirmation::new(title, effect, "Schedule deletion")
        .note(format!("After {days} days the key is destroyed, and {loss}."))
        .note("Until then you can cancel the deletion. The key then stays disabled until you enable it.")
        .keep(visit, &["days"])
        .require_typing("delete");
    if !encrypts {
        return Ok(confirmation);
    }
    let mut confirmation = list_secrets(visit, key, confirmation).await?;
    // The list has only the secrets that this user may see, in this account.
    if visit.can_on_key(Action::DescribeKey, key) {
        let count = call_optional!(visit, CountDependentSecretsInput { key_id: key })?["Count"].integer();
        if count > 0 {
            confirmation = confirmation.warning(format!("In all accounts, {} would be lost.", count_secrets(count)));
        }
    }
    Ok(confirmation)
}

/// Adds the secrets that use `key` to a confirmation. A failed search must not look like an unused key.
async fn list_secrets(visit: &Visit<'_>, key: &str, confirmation: Confirmation) -> Result<Confirmation, ApiError> {
    let found = dependent_secrets(visit, key, LISTED_SECRETS).await?;
    let listed = found["Secrets"].list();
    let total = found["TotalCount"].integer();
    let summary = match found.error() {
        Some(reason) => format!("The secrets that use this key cannot be listed. {reason}"),
        None => format!(
            "This key encrypts {} of this account in {}. Other uses, such as direct KMS calls, are not listed.",
            count_secrets(total),
            visit.region
        ),
    };
    let unlisted = total.saturating_sub(listed.len() as u64);
    Ok(confirmation.note(summary).secrets(listed.iter().map(AffectedSecret::described)).unlisted(unlisted))
}
