//! The rotation settings that the wizard and the Rotation tab share: an existing or new rotator, and a schedule.

use api::rotations::{ListRotatorsInput, RotatorInput};
use api::secrets::{RotateSecretInput, RotationRulesInput};
use service::Action;
use types::ApiError;

use super::choice::{Choice, choices};
use super::progress::Progress;
use super::rotator_form::{self, FROM_SECRET, RotatorForm};
use super::schedule::Schedule;
use crate::form::Fields;
use crate::request::{Visit, call, call_optional, form_error};
use crate::response_tree::Doc;

/// The form's fields, as typed.
#[derive(Default)]
pub(super) struct RotationForm {
    /// Whether to create `new_rotator` instead of using `rotator`.
    pub(super) creates_rotator: bool,
    /// The name or ARN of an existing rotator.
    pub(super) rotator: String,
    pub(super) new_rotator: RotatorForm,
    pub(super) schedule: Schedule,
    pub(super) immediately: bool,
}

impl RotationForm {
    pub(super) fn from_form(form: &Fields) -> Self {
        Self {
            creates_rotator: form.get("rotator_source") == "new",
            rotator: form.get("rotator").trim().to_owned(),
            new_rotator: RotatorForm::from_form(form),
            schedule: Schedule::from_form(form),
            immediately: form.has("immediately"),
        }
    }

    /// Returns the form for a secret's current settings. `secret` is absent for a new secret.
    pub(super) fn for_secret(visit: &Visit<'_>, secret: &Doc, rotators: &Doc) -> Self {
        let rotator = secret["RotationLambdaARN"].to_string();
        Self {
            creates_rotator: rotator.is_empty()
                && !rotators["Rotators"].is_present()
                && visit.can(Action::CreateRotator),
            rotator,
            schedule: Schedule::of_secret(secret),
            ..Self::default()
        }
    }

    pub(super) fn rotator_choices(&self, rotators: &Doc) -> Vec<Choice> {
        let listed = rotators["Rotators"].list().iter();
        let listed = listed.map(|listed| (listed["Arn"].text(), listed["Rotator"]["Name"].text()));
        choices([("", "Choose a rotator")].into_iter().chain(listed), &self.rotator)
    }

    /// Validates the settings without changing anything.
    ///
    /// `typed_value` is the secret value if the user has just typed it. A stored value must never be passed: whoever
    /// wrote it would decide which host the cluster may connect to.
    pub(super) async fn validate(
        mut self,
        visit: &Visit<'_>,
        secret: &str,
        typed_value: Option<&str>,
    ) -> Result<RotationPlan, ApiError> {
        let mut new_rotator = None;
        if self.creates_rotator {
            self.new_rotator.name_after(secret);
            if let Some(value) = typed_value.filter(|_| self.new_rotator.kind == FROM_SECRET) {
                self.new_rotator.restrict_to(value)?;
            }
            new_rotator = Some(self.new_rotator.to_input(visit).await?);
            self.rotator = self.new_rotator.name;
        } else if self.rotator.is_empty() {
            return Err(form_error("Choose a rotator."));
        }
        let stored = match typed_value {
            Some(_) => Doc::Absent,
            None => visit.secret_in_region(secret, &visit.region).await?,
        };
        let rules = self.schedule.validate(visit, &stored).await?;
        Ok(RotationPlan { new_rotator, rotator: self.rotator, rules, immediately: self.immediately })
    }
}

/// Validated rotation settings.
pub(super) struct RotationPlan {
    new_rotator: Option<RotatorInput>,
    /// A name or an ARN.
    rotator: String,
    /// `None` keeps the secret's schedule.
    rules: Option<RotationRulesInput>,
    pub(super) immediately: bool,
}

impl RotationPlan {
    /// The name of [`Self::enable`] in a [`Progress`] report.
    pub(super) const SCHEDULE: &str = "the rotation schedule";

    /// Returns the name of [`Self::create_rotator`] in a [`Progress`] report, if there is a rotator to create.
    pub(super) fn new_rotator(&self) -> Option<String> {
        self.new_rotator.as_ref().map(|_| format!("the rotator {}", self.rotator))
    }

    pub(super) async fn create_rotator(&mut self, visit: &Visit<'_>, progress: &mut Progress) -> Result<(), ApiError> {
        let Some(rotator) = self.new_rotator.take() else { return Ok(()) };
        progress.record(rotator_form::create(visit, rotator, None).await)
    }

    /// Turns on rotation. Repeating the call with the same `token` does not start a second rotation.
    pub(super) async fn enable(
        self,
        visit: &Visit<'_>,
        secret: &str,
        token: &str,
        progress: &mut Progress,
    ) -> Result<(), ApiError> {
        let arn = match self.rotator.starts_with("arn:") {
            true => self.rotator,
            false => rotator_form::arn(visit, &self.rotator),
        };
        let result = call!(
            visit,
            RotateSecretInput {
                secret_id: secret,
                client_request_token: token,
                rotation_lambda_arn: arn,
                rotation_rules: self.rules,
                rotate_immediately: self.immediately,
            }
        );
        progress.record(result).map(drop)
    }
}

/// Lists the rotators for the picker. Returns an absent value if the user may not list them.
pub(super) async fn list_rotators(visit: &Visit<'_>) -> Result<Doc, ApiError> {
    if visit.can(Action::ListRotators) { call_optional!(visit, ListRotatorsInput {}) } else { Ok(Doc::Absent) }
}
