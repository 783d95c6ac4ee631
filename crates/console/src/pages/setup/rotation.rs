//! A secret's Rotation tab, and the list of a region's rotators.

use api::console::{DescribeSecretHistoryInput, PreviewScheduleInput};
use api::rotations::{ListRotatorsInput, RetryRotationInput, RollBackRotationInput, TestRotatorInput};
use api::secrets::{CancelRotateSecretInput, RotateSecretInput, RotationRulesInput};
use askama::Template;
use axum::response::Response;
use http::StatusCode;
use types::ApiError;

use crate::layout::render_page;
use crate::pages::secret::tabs::Head;
use crate::request::{Visit, call, call_optional, form_error, input, new_token, unknown_action};
use crate::response_tree::Doc;

const STEPS: [&str; 4] = ["createSecret", "setSecret", "testSecret", "finishSecret"];

#[derive(Template)]
#[template(path = "secret_rotation.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    history: Doc,
    rotators: Doc,
    token: String,
}

/// A step in the rotation timeline.
struct Step {
    name: &'static str,
    /// `done`, `failed`, `running` or `waiting`.
    state: &'static str,
    text: String,
}

/// Returns whether a rotation has failed or is being retried after a failure.
pub(crate) fn has_failed(rotation: &Doc) -> bool {
    if rotation["Ended"].is_there() { rotation["Result"].text() == "failed" } else { rotation["Failures"].whole() > 0 }
}

impl Page<'_> {
    /// Returns a CSS class and a label for the state of a rotation.
    fn state(rotation: &Doc) -> (&'static str, &str) {
        match (rotation["Result"].text(), has_failed(rotation)) {
            ("", true) => ("warn", "retrying"),
            ("", false) => ("", "in progress"),
            (result, true) => ("bad", result),
            (result @ "succeeded", _) => ("good", result),
            (result, _) => ("", result),
        }
    }

    /// Returns whether some version has the AWSPENDING label but not AWSCURRENT. Only then can the rotation be retried
    /// or rolled back.
    fn is_unfinished(&self) -> bool {
        let mut stages = self.history["Versions"].list().iter().map(|version| &version["VersionStages"]);
        stages.any(|stages| stages.has("AWSPENDING") && !stages.has("AWSCURRENT"))
    }

    fn steps(rotation: &Doc) -> Vec<Step> {
        let step = |name: &'static str| {
            let done = rotation["Done"].list().iter().find(|done| done["Step"].text() == name);
            let failure = Some(&rotation["LastFailure"]).filter(|failure| failure["Step"].text() == name);
            let (state, text) = match (done, failure) {
                (Some(done), _) => ("done", done["At"].second()),
                (None, Some(failure)) => ("failed", failure["Reason"].to_string()),
                (None, None) if rotation["Step"].text() == name && !rotation["Ended"].is_there() => {
                    ("running", String::new())
                }
                (None, None) => ("waiting", String::new()),
            };
            Step { name, state, text }
        };
        STEPS.map(step).into()
    }

    /// Returns a form field's submitted value, falling back to the secret's current setting.
    fn field(&self, name: &str) -> String {
        let (secret, rules) = (&self.head.secret, &self.head.secret["RotationRules"]);
        match name {
            _ if self.visit.action() == "configure" => self.visit.form.get(name).to_owned(),
            "rotator" => secret["RotationLambdaARN"].to_string(),
            "window" => rules["Duration"].to_string(),
            _ if rules["ScheduleExpression"].is_there() => rules["ScheduleExpression"].to_string(),
            _ if rules.is_there() => format!("rate({} days)", rules["AutomaticallyAfterDays"]),
            _ => String::new(),
        }
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (head, rotators) = (Head::load(visit, "rotation").await?, call_optional!(visit, ListRotatorsInput {})?);
    let history = call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?;
    visit.show(&Page { visit, head, history, rotators, token: new_token() })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (name, token) = (visit.name(), visit.form.get("token"));
    match visit.action() {
        "configure" => return configure(visit, name, token.to_owned()).await.map(|_| visit.redirect_back("saved")),
        "cancel" => {
            return call!(visit, CancelRotateSecretInput { secret_id: name }).map(|_| visit.redirect_back("saved"));
        }
        "try" => {
            let rotator = visit.form.get("rotator").rsplit(':').next().unwrap_or_default();
            let tried = call!(visit, TestRotatorInput { name: rotator, secret_id: name })?;
            if tried["Failure"].is_there() {
                return Err(form_error(format!("The connection test failed: {}", tried["Failure"])));
            }
            let back = format!("{}&tab=rotation", visit.secret_url(name));
            return Ok(visit.notice(
                StatusCode::OK,
                "Connection test succeeded",
                "The rotator logged in with the current value.",
                ("Back to the secret", &back),
            ));
        }
        "rotate" => call!(visit, RotateSecretInput { secret_id: name, client_request_token: token }),
        "retry" => call!(visit, RetryRotationInput { secret_id: name }),
        "go-back" => call!(visit, RollBackRotationInput { secret_id: name }),
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("started"))
}

/// Configures rotation from the fields of the `rotation` template macro.
pub(crate) async fn configure(visit: &Visit<'_>, name: &str, token: String) -> Result<Doc, ApiError> {
    let form = &visit.form;
    call!(
        visit,
        RotateSecretInput {
            secret_id: name,
            client_request_token: token,
            rotation_lambda_arn: form.non_empty("rotator"),
            rotation_rules: input!(RotationRulesInput {
                schedule_expression: form.get("schedule").trim(),
                duration: form.non_empty("window")
            }),
            rotate_immediately: form.has("immediately"),
        }
    )
}

/// The live preview of a schedule as the user types it.
#[derive(Template)]
#[template(path = "schedule_check.html")]
struct ScheduleCheck {
    preview: Doc,
}

pub(crate) async fn check_schedule(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = &visit.query;
    let preview = call_optional!(
        visit,
        PreviewScheduleInput { schedule_expression: query.get("schedule").trim(), duration: query.non_empty("window") }
    )?;
    Ok(render_page(StatusCode::OK, &ScheduleCheck { preview }))
}

#[derive(Template)]
#[template(path = "rotators.html")]
struct Rotators<'a> {
    visit: &'a Visit<'a>,
    rotators: Doc,
}

pub(crate) async fn show_rotators(visit: &Visit<'_>) -> Result<Response, ApiError> {
    visit.show(&Rotators { visit, rotators: call!(visit, ListRotatorsInput {})? })
}
