//! A secret's Rotation tab.

use api::console::DescribeSecretHistoryInput;
use api::rotations::{
    DescribeRotationInput, RetireCredentialInput, RetryRotationInput, RollBackRotationInput, TestRotatorInput,
};
use api::secrets::{CancelRotateSecretInput, DescribeSecretInput, GetSecretValueInput, RotateSecretInput};
use askama::Template;
use axum::response::Response;
use service::Action;
use types::{ApiError, ErrorCode};

use super::progress::Progress;
use super::rotation_form::{RotationForm, RotationPlan, list_rotators};
use super::rotators::worker_commands;
use super::schedule::Schedule;
use crate::confirmation::{AffectedSecret, Confirmation};
use crate::fingerprint::{self, fingerprint};
use crate::pages::secret::tabs::Head;
use crate::request::{Visit, call, call_optional, form_error, new_token, unknown_action};
use crate::response_tree::Doc;

const STEPS: [&str; 4] = ["createSecret", "setSecret", "testSecret", "finishSecret"];
/// The fields of the settings form, which a confirmation page carries over. None of them holds a secret value.
const SETTINGS: [&str; 28] = [
    "token",
    "settings",
    "immediately",
    "rotator_source",
    "rotator",
    "rotator_name",
    "rotator_type",
    "allow_hosts",
    "allow_cidrs",
    "allow_users",
    "master_secrets",
    "rotator_url",
    "worker",
    "generated_format",
    "generated_length",
    "generated_key",
    "tls_mode",
    "rotator_ca",
    "timeout",
    "concurrency",
    "frequency",
    "hours",
    "days",
    "weekday",
    "day",
    "hour",
    "schedule",
    "window",
];
const ROTATION_EFFECT: &str = "The credentials change immediately, both in the secret and in the system that they \
     belong to. Applications that keep the old value may fail to log in until they read the secret again.";

#[derive(Template)]
#[template(path = "secret_rotation.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    history: Doc,
    /// The response of DescribeRotation, if rotation was ever configured.
    report: Doc,
    rotators: Doc,
    rotation: RotationForm,
    token: String,
    /// The result of an action that changed nothing.
    success: Option<&'static str>,
}

/// A step in the rotation timeline.
struct Step {
    name: &'static str,
    /// `done`, `failed`, `running`, `waiting` or `skipped`.
    state: &'static str,
    text: String,
}

/// Returns whether a rotation has failed or is being retried after a failure.
pub(crate) fn has_failed(rotation: &Doc) -> bool {
    if rotation["Ended"].is_present() {
        rotation["Result"].text() == "failed"
    } else {
        rotation["Failures"].integer() > 0
    }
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

    /// Returns the connection test that determines the status, unless a rotation has started since.
    fn latest_test(&self) -> Option<&Doc> {
        self.history["Rotations"].list().first().filter(|latest| latest["Task"].text() == "test")
    }

    fn steps(rotation: &Doc) -> Vec<Step> {
        let step = |&name: &&'static str| {
            let done = rotation["Done"].list().iter().find(|done| done["Step"].text() == name);
            let failure = Some(&rotation["LastFailure"]).filter(|failure| failure["Step"].text() == name);
            let (state, text) = match (done, failure) {
                (Some(done), _) => ("done", done["At"].second()),
                (None, Some(failure)) => ("failed", failure["Reason"].to_string()),
                (None, None) if rotation["Ended"].is_present() => ("skipped", String::new()),
                (None, None) if rotation["Step"].text() == name => ("running", String::new()),
                (None, None) => ("waiting", String::new()),
            };
            Step { name, state, text }
        };
        let names: &[&'static str] = match rotation["Task"].text() {
            "test" => &["testSecret"],
            "rollback" => &["setSecret", "testSecret"],
            _ => &STEPS,
        };
        names.iter().map(step).collect()
    }

    /// Returns why a button is disabled, or an empty string if the user may use it.
    fn denial(&self, button: &str) -> String {
        let action = match button {
            "cancel" => Action::CancelRotateSecret,
            "test" if !can_record_test(self.visit) => Action::TestRotator,
            "try" => Action::TestRotator,
            "prefill" => Action::GetSecretValue,
            _ => Action::RotateSecret,
        };
        if self.head.primary(self.visit).is_some() {
            "A replica is rotated with its primary secret.".to_owned()
        } else if self.head.secret["DeletedDate"].is_present() {
            "The secret is pending deletion.".to_owned()
        } else if self.visit.can_on_secret(action, self.visit.name()) {
            String::new()
        } else {
            format!("This requires the {} permission.", action.name())
        }
    }

    fn schedule(&self) -> String {
        Schedule::of_secret(&self.head.secret).summary()
    }

    fn labels(&self) -> String {
        labels(&self.head.secret)
    }

    fn rotator(&self) -> Option<&Doc> {
        let arn = self.head.secret["RotationLambdaARN"].text();
        let listed = self.rotators["Rotators"].list().iter().find(|listed| listed["Arn"].text() == arn);
        listed.map(|listed| &listed["Rotator"])
    }

    /// Returns whether the secret's rotator is registered, or `None` if the rotators could not be listed.
    fn has_rotator(&self) -> Option<bool> {
        self.rotators.is_present().then(|| self.rotator().is_some())
    }

    fn worker_commands(&self) -> Option<String> {
        let rotator = self.rotator().filter(|rotator| rotator["Worker"].is_present())?;
        Some(worker_commands(self.visit, rotator, self.head.secret["Name"].text()))
    }

    /// Returns the rotator's own explanation of the latest rotation's failure, if the user may see it.
    fn rotator_message(&self) -> &str {
        self.report["Progress"]["LastFailure"]["RotatorMessage"].text()
    }

    fn retirement(&self) -> Option<&Doc> {
        Some(&self.report["Retirement"]).filter(|retirement| retirement.is_present())
    }

    fn retirement_reason(retirement: &Doc) -> &'static str {
        match retirement["Reason"].text() {
            "consumers" => ", because its consumers had moved",
            "deadline" => ", at its deadline",
            "requested" => ", on request",
            _ => "",
        }
    }

    /// Returns whether the latest rotation, or a retirement that was just requested, is expected to finish within seconds.
    fn is_running(&self) -> bool {
        let latest = self.history["Rotations"].list().first();
        let is_retiring =
            |retirement: &Doc| !retirement["RetiredAt"].is_present() && !retirement["LastFailure"].is_present();
        latest.is_some_and(|rotation| !rotation["Ended"].is_present() && !has_failed(rotation))
            || self.visit.query.get("done") == "retirement-started" && self.retirement().is_some_and(is_retiring)
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    render(visit, visit.form.has("settings").then(|| RotationForm::from_form(&visit.form)), None).await
}

/// Renders the tab with the `typed` settings, or with the secret's current ones.
async fn render(
    visit: &Visit<'_>,
    typed: Option<RotationForm>,
    success: Option<&'static str>,
) -> Result<Response, ApiError> {
    let head = Head::load(visit, "rotation").await?;
    let rotators = list_rotators(visit).await?;
    let history = match visit.can_on_secret(Action::ListSecretVersionIds, visit.name()) {
        true => call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?,
        false => Doc::Failed("The history requires the secretsmanager:ListSecretVersionIds permission.".to_owned()),
    };
    let report = match head.secret["RotationLambdaARN"].is_present() {
        true => call_optional!(visit, DescribeRotationInput { secret_id: visit.name() })?,
        false => Doc::Absent,
    };
    let rotation = typed.unwrap_or_else(|| RotationForm::for_secret(visit, &head.secret, &rotators));
    // Keeping the token makes it safe to repeat a request whose outcome is unknown.
    let token = visit.form.non_empty("token").unwrap_or_else(new_token);
    visit.show(&Page { visit, head, history, report, rotators, rotation, token, success })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    let token = visit.form.get("token");
    if matches!(visit.action(), "retire" | "go-back") {
        ensure_same_rotation(visit).await?;
    }
    if let Some(page) = confirmation(visit.action(), name).filter(|_| !visit.is_confirmed()) {
        return confirm(visit, page.keep(visit, &["token", fingerprint::FIELD])).await;
    }
    match visit.action() {
        "configure" => return Box::pin(configure(visit)).await,
        "test" => return Box::pin(test_connection(visit)).await,
        "try" => return Box::pin(test_rotator(visit)).await,
        "prefill" => return Box::pin(prefill(visit)).await,
        "cancel" => {
            call!(visit, CancelRotateSecretInput { secret_id: name })?;
            return Ok(visit.redirect_back("rotation-off"));
        }
        "retire" => {
            call!(visit, RetireCredentialInput { secret_id: name })?;
            return Ok(visit.redirect_back("retirement-started"));
        }
        "rotate" => call!(visit, RotateSecretInput { secret_id: name, client_request_token: token }),
        "retry" => call!(visit, RetryRotationInput { secret_id: name }),
        "go-back" => call!(visit, RollBackRotationInput { secret_id: name }),
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("rotation-started"))
}

/// Returns a fingerprint of a secret's current and pending versions, which every rotation changes.
fn labels(secret: &Doc) -> String {
    let versions = if let Doc::Map(versions) = &secret["VersionIdsToStages"] { versions.as_slice() } else { &[] };
    let version = |label| versions.iter().find(|(_, labels)| labels.has(label)).map_or("", |(id, _)| id.as_str());
    fingerprint(["AWSCURRENT", "AWSPENDING"].map(version))
}

/// Fails if the action would apply to a later rotation than the one that the page showed.
async fn ensure_same_rotation(visit: &Visit<'_>) -> Result<(), ApiError> {
    let secret = visit.secret_in_region(visit.name(), &visit.region).await?;
    if visit.form.get(fingerprint::FIELD) == labels(&secret) {
        return Ok(());
    }
    let message =
        "The secret has a new version since you opened this page. Nothing was changed. Check its rotation again.";
    Err(ApiError::new(ErrorCode::PreconditionNotMet, message))
}

/// Returns the confirmation page for an action that always needs one.
fn confirmation(action: &str, name: &str) -> Option<Confirmation> {
    Some(match action {
        "rotate" => Confirmation::new(format!("Rotate {name} now?"), ROTATION_EFFECT, "Rotate now")
            .note("With alternating users, Redis, a script or a generated value, the old value works until it is retired."),
        "retire" => Confirmation::new(
            format!("Retire the previous credential of {name}?"),
            "The credential that the last rotation replaced is revoked immediately. Applications that still hold it fail \
             to log in until they read the secret again.",
            "Retire now",
        )
        .note("This cannot be undone. The Consumers tab shows who still holds it."),
        "cancel" => Confirmation::new(
            format!("Turn off rotation for {name}?"),
            "Scheduled rotations stop immediately. If a rotation is in progress, the database may be left with a \
             password that is not the secret's current value.",
            "Turn off rotation",
        )
        .note("The secret stays readable and keeps its rotation settings, so you can turn rotation on again."),
        "go-back" => Confirmation::new(
            format!("Roll back the rotation of {name}?"),
            "The database password is reset to the secret's current value, and the pending value stops working.",
            "Roll back rotation",
        ),
        _ => return None,
    })
}

async fn confirm(visit: &Visit<'_>, page: Confirmation) -> Result<Response, ApiError> {
    let secret = match call!(visit, DescribeSecretInput { secret_id: visit.name() }) {
        Ok(described) => AffectedSecret::described(&described["Secret"]),
        Err(error) if error.code == ErrorCode::AccessDenied => AffectedSecret::unknown(visit.name()),
        Err(error) => return Err(error),
    };
    page.secrets([secret]).show(visit)
}

async fn configure(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    let mut plan = RotationForm::from_form(&visit.form).validate(visit, name, None).await?;
    if plan.immediately && !visit.is_confirmed() {
        let page = Confirmation::new(format!("Save and rotate {name} now?"), ROTATION_EFFECT, "Save and rotate");
        return confirm(visit, page.keep(visit, &SETTINGS).return_to_form()).await;
    }
    let mut progress = Progress::new([plan.new_rotator(), Some(RotationPlan::SCHEDULE.to_owned())]);
    plan.create_rotator(visit, &mut progress).await?;
    plan.enable(visit, name, visit.form.get("token"), &mut progress).await?;
    Ok(visit.redirect_back("saved"))
}

/// Returns whether the user may start a connection test that updates the status, and see its result.
fn can_record_test(visit: &Visit<'_>) -> bool {
    [Action::RotateSecret, Action::ListSecretVersionIds]
        .into_iter()
        .all(|action| visit.can_on_secret(action, visit.name()))
}

/// Starts the same test as `conclave secret rotation --dry-run`. Its result becomes the rotation status.
async fn test_connection(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    let token = new_token();
    if can_record_test(visit) {
        // Otherwise the request would re-enable rotation or resume an unfinished rotation.
        let report = call!(visit, DescribeRotationInput { secret_id: name })?;
        if report["RotationEnabled"].is_present() && !report["PendingVersionId"].is_present() {
            call!(
                visit,
                RotateSecretInput { secret_id: name, client_request_token: token, rotate_immediately: false }
            )?;
            return Ok(visit.redirect_back("test-started"));
        }
    }
    test_rotator(visit).await
}

/// Tests the secret with any rotator, without changing the rotation status.
async fn test_rotator(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let rotator = visit.form.get("rotator").trim().rsplit(':').next().unwrap_or_default();
    if rotator.is_empty() {
        return Err(form_error("Choose a rotator to test."));
    }
    let tested = call!(visit, TestRotatorInput { name: rotator, secret_id: visit.name() })?;
    if tested["Failure"].is_present() {
        return Err(form_error(format!("The connection test failed: {}", tested["Failure"])));
    }
    let typed = visit.form.has("settings").then(|| RotationForm::from_form(&visit.form));
    let success = "The rotator logged in with the current value. This test does not change the rotation status, and \
                   an unfinished rotation must still be retried or rolled back.";
    render(visit, typed, Some(success)).await
}

/// Fills in the new rotator from the secret's value. The user must see the host before the cluster may connect to it,
/// because anyone who can write the secret may have chosen it.
async fn prefill(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let current = call!(visit, GetSecretValueInput { secret_id: visit.name() })?;
    let mut typed = RotationForm::from_form(&visit.form);
    typed.new_rotator.restrict_to(current["SecretString"].text())?;
    typed.new_rotator.name_after(current["Name"].text());
    render(visit, Some(typed), Some("The rotator was filled in from the secret. Check its host and user, then save."))
        .await
}
