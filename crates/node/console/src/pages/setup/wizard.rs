//! The "Store a new secret" wizard, with the same four steps as the AWS console.
//!
//! All steps are one form, which the script reveals step by step. The secret value is therefore sent only once, on
//! "Store", which is offered as soon as the secret has a name.

use askama::Template;
use axum::response::Response;
use diff::{EditedField, Part};
use http::StatusCode;
use service::{Action, Parameter, Resource};
use types::ApiError;

use super::choice::{Choice, choices};
use super::create_secret::{self, NEW_KEY, OTHER_KEY, Rejection};
use super::rotation_form::{RotationForm, list_rotators};
use super::rotator_form::FROM_SECRET;
use crate::form::query;
use crate::key_value_editor;
use crate::layout::{render_page, status_of};
use crate::pages::secrets::key_picker::encryption_aliases;
use crate::request::{Visit, is_signed_out, new_token, redirect_to};
use crate::response_tree::Doc;

const ENGINES: [(&str, &str); 8] = [
    ("postgres", "PostgreSQL"),
    ("mysql", "MySQL"),
    ("mariadb", "MariaDB"),
    ("mongo", "MongoDB"),
    ("redshift", "Redshift"),
    ("redis", "Redis"),
    ("valkey", "Valkey"),
    ("", "Other"),
];

#[derive(Template)]
#[template(path = "store.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    token: String,
    /// The keys of the same secret in another environment, with blank values of their JSON types. Empty if there is none.
    model: String,
    aliases: Doc,
    rotators: Doc,
    rotation: RotationForm,
    rejection: Option<Rejection>,
}

impl Page<'_> {
    /// Returns the submitted rows, or an empty one for each key of the model.
    fn rows(&self) -> Vec<EditedField> {
        if self.visit.is_post() {
            return key_value_editor::edited_fields(&self.visit.form);
        }
        let fields = diff::editable_fields(&self.model).unwrap_or_default().into_iter();
        fields.take(key_value_editor::MAX_ROWS).map(|field| EditedField { text: Part::default(), ..field }).collect()
    }

    fn origin(row: &EditedField) -> String {
        row.origin.map(|origin| origin.to_string()).unwrap_or_default()
    }

    /// Returns why the user cannot add tags of their choice.
    fn tag_denial(&self) -> Option<String> {
        let denial = |action| self.visit.denial(action, Resource::Any, Parameter::AnyTag);
        denial(Action::TagResource).or_else(|| denial(Action::CreateSecret)).filter(|_| !self.visit.form.has("tags"))
    }

    /// Returns why the user cannot choose a KMS key.
    fn key_denial(&self) -> Option<String> {
        self.visit.denial(Action::CreateSecret, Resource::Any, Parameter::AnyKey)
    }

    /// Returns the typed name, or the folder that the wizard was opened in.
    fn name(&self) -> &str {
        if self.visit.is_post() { self.visit.form.get("name") } else { self.visit.name() }
    }

    fn engines(&self) -> Vec<Choice> {
        choices(ENGINES, if self.visit.is_post() { self.visit.form.get("engine") } else { ENGINES[0].0 })
    }

    fn keys(&self) -> Vec<Choice> {
        let aliases = self.aliases.list().iter().map(Doc::text);
        let mut options = vec![("", "aws/secretsmanager (default)")];
        if self.key_denial().is_some() {
            return choices(options, self.visit.form.get("kms"));
        }
        options.extend(aliases.map(|alias| (alias, alias.strip_prefix("alias/").unwrap_or(alias))));
        options.push((OTHER_KEY, "Enter an ID or alias"));
        options.extend(self.visit.can(Action::CreateKey).then_some((NEW_KEY, "Add new key")));
        choices(options, self.visit.form.get("kms"))
    }

    /// Returns whether to show an optional field. Input is never hidden, even if the permission was just revoked.
    fn offers(&self, field: &str) -> bool {
        let action = match field {
            "policy" => Action::PutResourcePolicy,
            "replica" => Action::ReplicateSecretToRegions,
            _ => Action::RotateSecret,
        };
        self.visit.form.has(field) || self.visit.can(action)
    }

    fn has_replica(&self, region: &str) -> bool {
        self.visit.form.all("replica").any(|chosen| chosen == region)
    }

    fn cancel_url(&self) -> String {
        let visit = self.visit;
        match visit.name() {
            _ if !visit.can_open("secrets") => visit.start_url(),
            folder if folder.ends_with('/') => format!("secrets?{}", query([("prefix", folder)])),
            _ => "secrets".to_owned(),
        }
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    render(visit, None).await
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match create_secret::store(visit).await {
        Ok(name) => Ok(redirect_to(&destination(visit, &name), "stored")),
        Err(rejection) if is_signed_out(&rejection.error) => Err(rejection.error),
        Err(rejection) => render(visit, Some(rejection)).await,
    }
}

async fn render(visit: &Visit<'_>, rejection: Option<Rejection>) -> Result<Response, ApiError> {
    let status = match rejection.as_ref().map_or(StatusCode::OK, |rejection| status_of(&rejection.error)) {
        // The script would replace the form to show a concurrent change, but a new secret has none.
        StatusCode::CONFLICT => StatusCode::BAD_REQUEST,
        status => status,
    };
    let mut aliases = Doc::Absent;
    let mut rotators = Doc::Absent;
    // Without a quorum, each picker would wait for its own timeout.
    if !status.is_server_error() {
        aliases = encryption_aliases(visit).await?;
        rotators = list_rotators(visit).await?;
    }
    let rotation = if visit.is_post() {
        RotationForm::from_form(&visit.form)
    } else {
        let mut rotation = RotationForm::for_secret(visit, &Doc::Absent, &rotators);
        FROM_SECRET.clone_into(&mut rotation.new_rotator.kind);
        rotation
    };
    let token = visit.form.non_empty("token").unwrap_or_else(new_token);
    let model = match visit.query.non_empty("like").filter(|_| !visit.is_post()) {
        Some(secret) => Box::pin(visit.service.blank_value(&visit.caller(), &secret)).await?,
        None => visit.form.get("model").to_owned(),
    };
    Ok(render_page(status, &Page { visit, token, model, aliases, rotators, rotation, rejection }))
}

/// Returns the page that shows the result, among those that the user may open.
fn destination(visit: &Visit<'_>, name: &str) -> String {
    let url = visit.secret_url(name);
    let can_describe = visit.can_on_secret(Action::DescribeSecret, name);
    if can_describe && visit.form.has("rotates") {
        format!("{url}&tab=rotation")
    } else if visit.can_open_secret(name) {
        url
    } else {
        visit.start_url()
    }
}
