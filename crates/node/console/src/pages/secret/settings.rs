//! The Settings tab: description, expiry date, encryption key, tags, replicas and deletion.

use std::ops::RangeInclusive;

use api::secrets::{
    DeleteSecretInput, RemoveRegionsFromReplicationInput, ReplicaRegionInput, ReplicateSecretToRegionsInput,
    StopReplicationToReplicaInput, TagInput, TagResourceInput, UntagResourceInput, UpdateSecretInput,
};
use askama::Template;
use axum::response::Response;
use expiry::ExpiryDate;
use jiff::tz::TimeZone;
use service::{Action, Parameter, UseCases};
use types::ApiError;

use super::tabs::{Head, denial};
use crate::confirmation::{AffectedSecret, Confirmation};
use crate::pages::secrets::key_picker::encryption_aliases;
use crate::request::{Visit, call, form_error, input, new_token, unknown_action};
use crate::response_tree::Doc;

const DEFAULT_KEY: &str = "aws/secretsmanager";
const WAITING_DAYS: RangeInclusive<i64> = 7..=30;

#[derive(Template)]
#[template(path = "secret_more.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    aliases: Doc,
    /// Why the user may not choose another KMS key. Empty if they may.
    key_denial: String,
    /// The same for adding a tag.
    tag_denial: String,
}

impl Page<'_> {
    /// Returns what the user typed if the form for `action` was rejected, or else `stored`.
    fn typed<'v>(&'v self, action: &str, field: &str, stored: &'v str) -> &'v str {
        if self.visit.action() == action { self.visit.form.get(field) } else { stored }
    }

    fn set_expiry_denial(&self) -> String {
        denial(self.visit, Action::TagResource, Parameter::Tag(expiry::TAG))
    }

    fn remove_expiry_denial(&self) -> String {
        self.untag_denial(expiry::TAG)
    }

    fn untag_denial(&self, key: &str) -> String {
        denial(self.visit, Action::UntagResource, Parameter::Tag(key))
    }

    fn expiry_tag(&self) -> Option<&str> {
        let tag = self.head.secret["Tags"].list().iter().find(|tag| tag["Key"].text() == expiry::TAG)?;
        Some(tag["Value"].text())
    }

    fn current_key(&self) -> &str {
        key_name(self.head.secret["KmsKeyId"].text())
    }

    /// Returns the keys to choose from, without the current one.
    fn other_keys(&self) -> Vec<&str> {
        let keys = std::iter::once(DEFAULT_KEY).chain(self.aliases.list().iter().map(Doc::text));
        keys.filter(|key| *key != self.current_key()).collect()
    }
}

fn key_name(id: &str) -> &str {
    if id.is_empty() { DEFAULT_KEY } else { id }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "more").await?;
    let key_denial = denial(visit, Action::UpdateSecret, Parameter::AnyKey);
    let tag_denial = denial(visit, Action::TagResource, Parameter::AnyTag);
    let aliases = if key_denial.is_empty() { encryption_aliases(visit).await? } else { Doc::Absent };
    visit.show(&Page { visit, head, aliases, key_denial, tag_denial })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let name = visit.name();
    match visit.action() {
        "delete" => return delete(visit).await,
        "change-key" | "untag" | "remove-replica" | "promote" if !visit.is_confirmed() => return confirm(visit).await,
        "describe" => call!(
            visit,
            UpdateSecretInput {
                secret_id: name,
                client_request_token: new_token(),
                description: form.lines("description").trim()
            }
        ),
        "change-key" => {
            // An empty ID selects the default key.
            let key = Some(chosen_key(visit)?).filter(|key| key != DEFAULT_KEY).unwrap_or_default();
            call!(visit, UpdateSecretInput { secret_id: name, client_request_token: new_token(), kms_key_id: key })
        }
        "tag" => {
            let key = form.get("key").trim();
            let value = form.get("value").trim();
            expiry::check_tag(key, value).map_err(|error| form_error(format!("Nothing was saved: {error}")))?;
            if let Some(confirmation) = confirm_tag_change(visit, key, value).await? {
                return confirmation.keep(visit, &["key", "value"]).show(visit);
            }
            let tag = input!(TagInput { key: key, value: value });
            call!(visit, TagResourceInput { secret_id: name, tags: vec![tag] })
        }
        "untag" => call!(visit, UntagResourceInput { secret_id: name, tag_keys: vec![form.get("key").to_owned()] }),
        "set-expiry" => return set_expiry(visit).await,
        "remove-expiry" => call!(visit, UntagResourceInput { secret_id: name, tag_keys: vec![expiry::TAG.to_owned()] }),
        "replicate" => {
            let region = input!(ReplicaRegionInput { region: form.get("to") });
            call!(
                visit,
                ReplicateSecretToRegionsInput {
                    secret_id: name,
                    add_replica_regions: vec![region],
                    refuse_failed_replica: true
                }
            )
        }
        "remove-replica" => call!(
            visit,
            RemoveRegionsFromReplicationInput {
                secret_id: name,
                remove_replica_regions: vec![form.get("from").to_owned()]
            }
        ),
        "promote" => call!(visit, StopReplicationToReplicaInput { secret_id: name }),
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("saved"))
}

async fn set_expiry(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let date = ExpiryDate::from_input(visit.form.get("expires"), visit.service.now(), &TimeZone::UTC);
    let date = date.map_err(|error| form_error(format!("The expiry date was not saved: {error}.")))?;
    let tag = input!(TagInput { key: expiry::TAG, value: date.to_string() });
    call!(visit, TagResourceInput { secret_id: visit.name(), tags: vec![tag] })?;
    Ok(visit.redirect_back("saved"))
}

/// Returns the typed key if there is one, or else the one selected from the list.
fn chosen_key(visit: &Visit<'_>) -> Result<String, ApiError> {
    let key = visit.form.non_empty("other_kms").or_else(|| visit.form.non_empty("kms"));
    key.ok_or_else(|| form_error("Choose a key, or enter its ID or ARN."))
}

/// States the effect of a change that can break applications.
async fn confirm(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let head = Head::load(visit, "more").await?;
    let page = match visit.action() {
        "change-key" => confirm_key_change(&head, &chosen_key(visit)?),
        "untag" => Confirmation::new(
            format!("Remove the tag {}?", form.get("key")),
            "Policies that allow or deny access by this tag stop applying to the secret immediately.",
            "Remove tag",
        )
        .secrets([head.affected()]),
        "remove-replica" => confirm_replica_removal(visit, &head, form.get("from")).await?,
        _ => Confirmation::new(
            "Promote this replica?",
            "It keeps its current value, but no longer receives new values or rotated passwords from the primary.",
            "Promote",
        )
        .note("A standalone secret cannot become a replica again without being overwritten.")
        .secrets([head.affected()]),
    };
    page.keep(visit, &["kms", "other_kms", "key", "from"]).show(visit)
}

/// Returns the page to show first if setting a tag would replace its value.
async fn confirm_tag_change(visit: &Visit<'_>, key: &str, value: &str) -> Result<Option<Confirmation>, ApiError> {
    if visit.is_confirmed() || !visit.can_on_secret(Action::DescribeSecret, visit.name()) {
        return Ok(None);
    }
    let head = Head::load(visit, "more").await?;
    let is_replaced = |tag: &&Doc| tag["Key"].text() == key && tag["Value"].text() != value;
    Ok(head.secret["Tags"].list().iter().find(is_replaced).map(|old| {
        let effect = "Policies can depend on tags. Reads that a policy allows only because of the current value fail \
                      immediately.";
        Confirmation::new(format!("Change the tag {key}?"), effect, "Change tag")
            .secrets([head.affected().remark(format!("“{}” → “{value}”", old["Value"]))])
    }))
}

fn confirm_key_change(head: &Head, key: &str) -> Confirmation {
    let effect = match key {
        DEFAULT_KEY => {
            "Reads from other accounts fail immediately, because they cannot use the default key.".to_owned()
        }
        _ => format!("Reads fail immediately for every application and rotator that may not use {key}."),
    };
    let old = key_name(head.secret["KmsKeyId"].text());
    Confirmation::new(format!("Change the encryption key to {key}?"), effect, "Change key")
        .note(format!(
            "Versions with a staging label are re-encrypted. Other versions, and any that you may not decrypt, still \
             need {old}."
        ))
        .secrets([head.affected()])
}

async fn confirm_replica_removal(visit: &Visit<'_>, head: &Head, region: &str) -> Result<Confirmation, ApiError> {
    let replica = head.secret["ReplicationStatus"].list().iter().find(|replica| replica["Region"].text() == region);
    let replica = replica.ok_or_else(|| form_error("The secret has no replica in this region."))?;
    let affected = AffectedSecret::new(head.secret["Name"].text(), replica["LastAccessedDate"].timestamp());
    let described = match visit.regions().iter().find(|served| served.as_str() == region) {
        Some(region) => visit.secret_in_region(head.secret["Name"].text(), region).await?,
        None => Doc::Absent,
    };
    let effect = format!("The replica is deleted, and reads in {region} fail immediately.");
    Ok(Confirmation::new(format!("Remove the replica in {region}?"), effect, "Remove replica")
        .dependents_of(&described)
        .secrets([affected.remark(format!("Replica in {region}"))]))
}

async fn delete(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let days = visit.form.get("days").trim().parse().ok().filter(|days| WAITING_DAYS.contains(days));
    let days: i64 = days.ok_or_else(|| form_error("The waiting period must be 7 to 30 days."))?;
    let head = Head::load(visit, "more").await?;
    let name = head.secret["Name"].text();
    let effect = "Reads fail immediately, not at the end of the waiting period.";
    let mut confirmation = Confirmation::new("Delete this secret?", effect, "Schedule deletion");
    if head.secret["RotationEnabled"].is_present() {
        confirmation = confirmation.warning("Rotation stops until you restore the secret.".to_owned());
    }
    let confirmation = confirmation
        .note(format!("You can restore it for {days} days. After that, it is permanently deleted."))
        .secrets([head.affected()])
        .dependents_of(&head.secret)
        .depends_on([head.current_version().to_owned()])
        .keep(visit, &["days"])
        .require_typing(name);
    if let Some(page) = confirmation.unless_confirmed(visit)? {
        return Ok(page);
    }
    call!(visit, DeleteSecretInput { secret_id: visit.name(), recovery_window_in_days: days })?;
    Ok(visit.redirect_back("scheduled"))
}
