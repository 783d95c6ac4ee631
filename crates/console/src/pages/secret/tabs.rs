//! The secret page: the shared header, tab routing, and the Settings tab with tags, replicas and deletion.

use api::console::{DescribeSecretHistoryInput, ExplainOwnAccessInput};
use api::secrets::{
    DeleteSecretInput, DescribeSecretInput, RemoveRegionsFromReplicationInput, ReplicaRegionInput,
    ReplicateSecretToRegionsInput, RestoreSecretInput, StopReplicationToReplicaInput, TagInput, TagResourceInput,
    UntagResourceInput, UpdateSecretInput,
};
use askama::Template;
use axum::response::Response;
use service::UseCases;
use types::ApiError;

use super::value;
use crate::pages::iam::secret_access;
use crate::pages::setup::rotation;
use crate::request::{Visit, call, call_optional, form_error, input, new_token, unknown_action};
use crate::response_tree::Doc;

const TABS: [(&str, &str); 5] = [
    ("value", "Value"),
    ("versions", "Versions"),
    ("rotation", "Rotation"),
    ("access", "Access"),
    ("more", "Settings"),
];
/// The IAM actions that the buttons on all tabs require.
const ACTIONS: [&str; 10] = [
    "GetSecretValue",
    "PutSecretValue",
    "UpdateSecret",
    "UpdateSecretVersionStage",
    "RotateSecret",
    "PutResourcePolicy",
    "TagResource",
    "ReplicateSecretToRegions",
    "DeleteSecret",
    "RestoreSecret",
];

/// The data shared by all tabs of a secret.
pub(crate) struct Head {
    pub(crate) secret: Doc,
    pub(crate) tab: &'static str,
    /// Whether the latest rotation failed or is retrying a failed step.
    pub(crate) is_failing: bool,
    denials: Doc,
}

impl Head {
    pub(crate) async fn load(visit: &Visit<'_>, tab: &'static str) -> Result<Self, ApiError> {
        let secret = call!(visit, DescribeSecretInput { secret_id: visit.name() })?["Secret"].clone();
        let actions = ACTIONS.map(|action| format!("secretsmanager:{action}")).to_vec();
        let denials = call_optional!(visit, ExplainOwnAccessInput { secret_id: visit.name(), action_names: actions })?
            ["Denials"]
            .clone();
        let history = match secret["RotationEnabled"].is_there() {
            true => call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?,
            false => Doc::Absent,
        };
        let is_failing = history["Rotations"].list().first().is_some_and(rotation::has_failed);
        Ok(Self { secret, tab, is_failing, denials })
    }

    /// Returns the denial message for `action`, or an empty string if it is allowed.
    pub(crate) fn denial(&self, action: &str) -> &str {
        self.denials[format!("secretsmanager:{action}").as_str()].text()
    }

    pub(crate) const fn tabs() -> [(&'static str, &'static str); 5] {
        TABS
    }

    /// Returns the primary region if this secret is a replica.
    pub(crate) fn primary(&self, visit: &Visit<'_>) -> Option<&str> {
        Some(self.secret["PrimaryRegion"].text())
            .filter(|region| !region.is_empty() && *region != visit.region.as_str())
    }
}

#[derive(Template)]
#[template(path = "secret_versions.html")]
struct Versions<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    history: Doc,
}

impl Versions<'_> {
    fn current(&self) -> &str {
        value::current(&self.history).map_or("", |version| version["VersionId"].text())
    }
}

#[derive(Template)]
#[template(path = "secret_more.html")]
struct SettingsPage<'a> {
    visit: &'a Visit<'a>,
    head: Head,
}

impl SettingsPage<'_> {
    fn is_in_use(&self) -> bool {
        self.head.secret["LastAccessedDate"].timestamp().is_some_and(|day| day.plus_days(8) > self.visit.service.now())
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.query.get("tab") {
        "versions" => {
            let history = call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?;
            visit.show(&Versions { visit, head: Head::load(visit, "versions").await?, history })
        }
        "rotation" => rotation::show(visit).await,
        "access" => secret_access::show(visit).await,
        "more" => visit.show(&SettingsPage { visit, head: Head::load(visit, "more").await? }),
        _ => value::show(visit).await,
    }
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.query.get("tab") {
        _ if visit.action() == "restore" => {
            call!(visit, RestoreSecretInput { secret_id: visit.name() }).map(|_| visit.redirect_back("restored"))
        }
        "rotation" => rotation::submit(visit).await,
        "access" => secret_access::submit(visit).await,
        "more" => submit_settings(visit).await,
        _ => value::submit(visit).await,
    }
}

async fn submit_settings(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, name) = (&visit.form, visit.name());
    match visit.action() {
        "describe" => call!(
            visit,
            UpdateSecretInput {
                secret_id: name,
                client_request_token: new_token(),
                description: form.get("description").trim()
            }
        ),
        "tag" => {
            let tag = input!(TagInput { key: form.get("key").trim(), value: form.get("value").trim() });
            call!(visit, TagResourceInput { secret_id: name, tags: vec![tag] })
        }
        "untag" => call!(visit, UntagResourceInput { secret_id: name, tag_keys: vec![form.get("key").to_owned()] }),
        "replicate" => {
            let region = input!(ReplicaRegionInput { region: form.get("to") });
            call!(visit, ReplicateSecretToRegionsInput { secret_id: name, add_replica_regions: vec![region] })
        }
        "remove-replica" => call!(
            visit,
            RemoveRegionsFromReplicationInput {
                secret_id: name,
                remove_replica_regions: vec![form.get("from").to_owned()]
            }
        ),
        "promote" => call!(visit, StopReplicationToReplicaInput { secret_id: name }),
        "delete" => return delete(visit).await,
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("saved"))
}

async fn delete(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let found = call!(visit, DescribeSecretInput { secret_id: visit.name() })?;
    if visit.form.get("confirm").trim() != found["Secret"]["Name"].text() {
        return Err(form_error("Type the name of the secret to confirm. Nothing was deleted."));
    }
    let days = visit
        .form
        .get("days")
        .trim()
        .parse::<i64>()
        .map_err(|_| form_error("The waiting period must be 7 to 30 days."))?;
    call!(visit, DeleteSecretInput { secret_id: visit.name(), recovery_window_in_days: days })?;
    Ok(visit.redirect_back("scheduled"))
}
