//! The header that all tabs of a secret share, and routing to the tabs.

use access::hint::Need;
use api::console::DescribeSecretHistoryInput;
use api::secrets::{DescribeSecretInput, RestoreSecretInput};
use axum::response::Response;
use service::{Action, Parameter, Permission, Resource};
use types::{ApiError, ErrorCode, SecretStatus};

use super::{consumers, editor, key_state, settings, upload, value, versions};
use crate::confirmation::AffectedSecret;
use crate::form::query;
use crate::pages::failure::with_grant_hint;
use crate::pages::iam::secret_access;
use crate::pages::setup::rotation;
use crate::request::{Visit, call, call_optional, caller};
use crate::response_tree::Doc;

pub(super) const CURRENT: &str = "AWSCURRENT";

/// Each tab's query parameter and label, and the actions of which any one makes it useful.
const TABS: [(&str, &str, &[Action]); 6] = [
    ("value", "Value", &[Action::DescribeSecret, Action::GetSecretValue, Action::PutSecretValue]),
    ("versions", "Versions", &[Action::ListSecretVersionIds]),
    ("rotation", "Rotation", &[Action::DescribeSecret]),
    ("consumers", "Consumers", &[Action::DescribeSecret]),
    ("access", "Access", &[Action::GetResourcePolicy]),
    ("more", "Settings", &[Action::DescribeSecret]),
];
/// The actions that buttons require, except those for which a parameter matters.
const ACTIONS: [Action; 9] = [
    Action::GetSecretValue,
    Action::PutSecretValue,
    Action::UpdateSecret,
    Action::PutResourcePolicy,
    Action::ReplicateSecretToRegions,
    Action::RemoveRegionsFromReplication,
    Action::StopReplicationToReplica,
    Action::DeleteSecret,
    Action::RestoreSecret,
];

/// The data shared by all tabs of a secret.
pub(crate) struct Head {
    /// The secret's metadata. Holds only `Name` if the user may not describe the secret.
    pub(crate) secret: Doc,
    pub(crate) tab: &'static str,
    /// Whether the secret has the status `failing`, or its latest connection test has failed.
    pub(crate) is_failing: bool,
    /// Whether the secret is about to be created by an import.
    pub(super) is_new: bool,
    denials: Vec<(Action, String)>,
}

pub(crate) struct Tab {
    pub(crate) label: &'static str,
    pub(crate) url: String,
    pub(crate) is_current: bool,
}

impl Head {
    pub(crate) async fn load(visit: &Visit<'_>, tab: &'static str) -> Result<Self, ApiError> {
        let secret = describe(visit, tab).await?;
        let can = |action| visit.can_on_secret(action, visit.name());
        let history = match secret["RotationEnabled"].is_present() && can(Action::ListSecretVersionIds) {
            true => call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?,
            false => Doc::Absent,
        };
        let is_failing = secret["Statuses"].has(SecretStatus::Failing.name())
            || history["Rotations"].list().first().is_some_and(rotation::has_failed);
        Ok(Self {
            secret,
            tab,
            is_failing,
            is_new: false,
            denials: ACTIONS.map(|action| (action, denial(visit, action, Parameter::Any))).into(),
        })
    }

    pub(super) fn of_new_secret(name: &str) -> Self {
        Self { secret: name_only(name), tab: "value", is_failing: false, is_new: true, denials: Vec::new() }
    }

    /// Returns why a Secrets Manager action such as `UpdateSecret` would be denied, or an empty string if it is allowed.
    pub(crate) fn denial(&self, action: &str) -> &str {
        let is_named = |denied: &Action| denied.name().strip_prefix("secretsmanager:") == Some(action);
        self.denials.iter().find(|(denied, _)| is_named(denied)).map_or("", |(_, message)| message)
    }

    /// Returns the tabs that the user can open.
    pub(crate) fn tabs(&self, visit: &Visit<'_>) -> Vec<Tab> {
        let usable = TABS.into_iter().filter(|(.., actions)| !self.is_new && can_use(visit, actions));
        let usable = usable.filter(|(name, ..)| *name != "consumers" || consumers::is_allowed(visit));
        let url = |tab| visit.regional_url("secret", &[("name", visit.name()), ("tab", tab)]);
        usable.map(|(name, label, _)| Tab { label, url: url(name), is_current: name == self.tab }).collect()
    }

    /// Returns the name and list URL of each folder above the secret. Empty if the user cannot open the list.
    pub(crate) fn folders(&self, visit: &Visit<'_>) -> Vec<(&str, String)> {
        if !visit.can_open("secrets") {
            return Vec::new();
        }
        let name = self.secret["Name"].text();
        let mut folders = vec![("Secrets", visit.section_url("secrets"))];
        let mut start = 0;
        for (end, _) in name.match_indices('/').filter(|_| self.is_described()) {
            if end > start {
                folders.push((&name[start..end], visit.prefix_url(&name[..=end])));
            }
            start = end + 1;
        }
        folders
    }

    pub(crate) fn is_half_applied(&self) -> bool {
        self.secret["Statuses"].has(SecretStatus::HalfApplied.name())
    }

    pub(crate) fn is_described(&self) -> bool {
        self.secret["ARN"].is_present()
    }

    /// Returns the primary region if this secret is a replica.
    pub(crate) fn primary(&self, visit: &Visit<'_>) -> Option<&str> {
        Some(self.secret["PrimaryRegion"].text())
            .filter(|region| !region.is_empty() && *region != visit.region.as_str())
    }

    /// Returns the URL of the secret's primary or replica in `region`, if the user can open it.
    pub(crate) fn url_in_region(&self, visit: &Visit<'_>, region: &str) -> Option<String> {
        let name = self.secret["Name"].text();
        let region = visit.regions().into_iter().find(|served| served.as_str() == region)?;
        let url = format!("/{region}/secret?{}", query([("name", name)]));
        let permissions = visit.service.permissions(caller(visit.head, region)).ok()?;
        (permissions.check(Action::DescribeSecret, Resource::Secret(name)) == Permission::Allowed).then_some(url)
    }

    /// Returns whether the secret accepts changes, which a replica or a secret pending deletion does not.
    pub(super) fn is_writable(&self, visit: &Visit<'_>) -> bool {
        self.primary(visit).is_none() && !self.secret["DeletedDate"].is_present()
    }

    /// Returns the ID of the current version, or an empty string if there is none or it is unknown.
    pub(super) fn current_version(&self) -> &str {
        let Doc::Map(versions) = &self.secret["VersionIdsToStages"] else { return "" };
        versions.iter().find(|(_, stages)| stages.has(CURRENT)).map_or("", |(id, _)| id)
    }

    /// Returns the secret's row for a confirmation page.
    pub(crate) fn affected(&self) -> AffectedSecret {
        match self.is_described() {
            true => AffectedSecret::described(&self.secret),
            false => AffectedSecret::unknown(self.secret["Name"].text()),
        }
    }
}

fn name_only(name: &str) -> Doc {
    Doc::Map(vec![("Name".to_owned(), Doc::Text(name.to_owned().into()))])
}

fn can_use(visit: &Visit<'_>, actions: &[Action]) -> bool {
    visit.is_allowed(visit.best_permission(actions, Resource::Secret(visit.name())))
}

/// Returns why a request on the page's secret would be denied, or an empty string if it is allowed.
pub(super) fn denial(visit: &Visit<'_>, action: Action, parameter: Parameter<'_>) -> String {
    visit.denial(action, Resource::Secret(visit.name()), parameter).unwrap_or_default()
}

/// Returns the secret's metadata, or only its name if `tab` works with a permission other than DescribeSecret.
async fn describe(visit: &Visit<'_>, tab: &str) -> Result<Doc, ApiError> {
    let name = visit.name();
    // An unverified name appears in sample commands, so it must need no quoting.
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "/_+=.@-:".contains(c));
    let actions = TABS.iter().filter(|(known, ..)| *known == tab).flat_map(|(.., actions)| actions.iter().copied());
    let others: Vec<Action> = actions.filter(|action| *action != Action::DescribeSecret).collect();
    let is_optional = is_plain && can_use(visit, &others);
    if is_optional && !visit.can_on_secret(Action::DescribeSecret, name) {
        return Ok(name_only(name));
    }
    match call!(visit, DescribeSecretInput { secret_id: name }) {
        Err(error) if is_optional && error.code == ErrorCode::AccessDenied => Ok(name_only(name)),
        // DescribeSecret alone would open the page, but not allow the task that the user came for.
        Err(error) if error.code == ErrorCode::AccessDenied && !others.is_empty() && !can_use(visit, &others) => {
            let action = if visit.query.get("tab") == "upload" { Action::PutSecretValue } else { others[0] };
            let need = match action {
                Action::GetSecretValue | Action::ListSecretVersionIds => Need::DeniedAction,
                Action::PutSecretValue => Need::Write,
                _ => Need::MoreThanGrant,
            };
            let denial = visit.permissions.denial(action, Resource::Secret(name), Parameter::Any);
            Err(ApiError::new(error.code, with_grant_hint(&denial.message, &error.message, need)))
        }
        result => Ok(result?["Secret"].clone()),
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.query.get("tab") {
        "versions" => versions::show(visit).await,
        "rotation" => rotation::show(visit).await,
        "consumers" => consumers::show(visit).await,
        "access" => secret_access::show(visit).await,
        "more" => settings::show(visit).await,
        "upload" => upload::show(visit).await,
        _ if visit.form.has("file") => upload::show(visit).await,
        _ if visit.form.has("token") => editor::show_rejected(visit).await,
        _ => value::show(visit).await,
    }
}

/// Cancels a secret's deletion, and resumes the rotation that it stopped.
pub(crate) async fn restore(visit: &Visit<'_>, name: &str) -> Result<Doc, ApiError> {
    call!(visit, RestoreSecretInput { secret_id: name, resume_rotation: true })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match Box::pin(dispatch(visit)).await {
        Err(error) if key_state::is_cause_of(&error) => {
            let secret = describe(visit, "value").await?;
            // A comparison reads two versions, and the error does not say which has failed.
            let secret = if visit.form.has("from") { Doc::Absent } else { secret };
            Err(key_state::explain(visit, &secret, &error).0)
        }
        result => result,
    }
}

async fn dispatch(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match (visit.query.get("tab"), visit.action()) {
        (_, "restore") => restore(visit, visit.name()).await.map(|_| visit.redirect_back("restored")),
        ("rotation", _) => rotation::submit(visit).await,
        ("access", _) => secret_access::submit(visit).await,
        ("more", _) => settings::submit(visit).await,
        ("upload", _) => upload::submit(visit).await,
        (_, "edit") => editor::open(visit).await,
        (_, "as-text" | "as-rows") => editor::switch_mode(visit).await,
        (_, "review") => editor::review(visit).await,
        (_, "merge") => editor::merge(visit).await,
        (_, "create") => editor::create(visit).await,
        (_, "save") if visit.form.has("file") => upload::save(visit).await,
        (_, "save") => editor::save(visit).await,
        (_, "compare" | "reveal-comparison") => versions::compare(visit).await,
        (_, "roll-back") => versions::roll_back(visit).await,
        _ => value::submit(visit).await,
    }
}
