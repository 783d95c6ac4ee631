//! The Access tab: the principals that can use a secret, and its resource policy editor.

use std::collections::BTreeMap;

use api::console::ListAllowedPrincipalsInput;
use api::secrets::{
    DeleteResourcePolicyInput, GetResourcePolicyInput, PutResourcePolicyInput, ValidateResourcePolicyInput,
};
use askama::Template;
use axum::response::Response;
use service::Action;
use types::ApiError;

use super::denied;
use super::grants::{self, Grants};
use super::kind::{Kind, Link};
use crate::confirmation::Confirmation;
use crate::pages::secret::tabs::Head;
use crate::request::{Visit, call, call_optional, input, unknown_action};
use crate::response_tree::Doc;

const ACTIONS: [&str; 6] =
    ["GetSecretValue", "DescribeSecret", "PutSecretValue", "RotateSecret", "PutResourcePolicy", "DeleteSecret"];

#[derive(Template)]
#[template(path = "secret_access.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    granted: Grants,
    action: &'static str,
    allowed: Doc,
    stored: Doc,
    /// The result of "Validate".
    trial: Option<ValidationResult>,
}

struct ValidationResult {
    lint: Doc,
    /// The principals whose access would change, each with a description of the change. `Err` if the comparison failed.
    changes: Result<Vec<(String, &'static str)>, String>,
}

impl Page<'_> {
    const fn actions() -> [&'static str; 6] {
        ACTIONS
    }

    fn link(&self, principal: &Doc) -> Link {
        let other = || Link { text: principal["Name"].to_string(), url: None };
        Kind::parse(principal["Kind"].text()).map_or_else(other, |kind| kind.link(self.visit, principal["Arn"].text()))
    }
}

async fn allowed(visit: &Visit<'_>, action: &str, draft: Option<String>) -> Result<Doc, ApiError> {
    if !visit.can(Action::SimulatePrincipalPolicy) {
        return Ok(denied(Action::SimulatePrincipalPolicy));
    } else if !visit.can_on_secret(Action::GetResourcePolicy, visit.name()) {
        return Ok(denied(Action::GetResourcePolicy));
    }
    let action = format!("secretsmanager:{action}");
    call_optional!(
        visit,
        ListAllowedPrincipalsInput { secret_id: visit.name(), action_name: action, resource_policy: draft }
    )
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let action = ACTIONS.into_iter().find(|action| *action == visit.query.get("action")).unwrap_or(ACTIONS[0]);
    let head = Head::load(visit, "access").await?;
    let allowed = allowed(visit, action, None).await?;
    let stored = match visit.can_on_secret(Action::GetResourcePolicy, visit.name()) {
        true => call_optional!(visit, GetResourcePolicyInput { secret_id: visit.name() })?,
        false => denied(Action::GetResourcePolicy),
    };
    let trial = if visit.action() == "check" { Some(validate_draft(visit, action, &allowed).await?) } else { None };
    let granted = Grants::on_path(visit, head.secret["Name"].text()).await?;
    visit.show(&Page { visit, head, granted, action, allowed, stored, trial })
}

async fn validate_draft(visit: &Visit<'_>, action: &str, now: &Doc) -> Result<ValidationResult, ApiError> {
    let draft = visit.form.lines("policy").trim_end().to_owned();
    let lint = match draft.is_empty() {
        true => Doc::Absent,
        false => call_optional!(
            visit,
            ValidateResourcePolicyInput { secret_id: visit.name(), resource_policy: draft.as_str() }
        )?,
    };
    let then = allowed(visit, action, Some(draft)).await?;
    let changes = now.error().or(then.error()).map_or_else(|| Ok(changes(now, &then)), |reason| Err(reason.to_owned()));
    Ok(ValidationResult { lint, changes })
}

fn changes(now: &Doc, then: &Doc) -> Vec<(String, &'static str)> {
    fn conditions(allowed: &Doc) -> BTreeMap<&str, Vec<(String, String)>> {
        let mut ways = BTreeMap::<_, Vec<_>>::new();
        for one in allowed["Principals"].list() {
            ways.entry(one["Arn"].text())
                .or_default()
                .push((one["Conditions"].to_string(), one["Expiration"].second()));
        }
        ways
    }
    let now = conditions(now);
    let then = conditions(then);
    let losing = now.keys().filter(|arn| !then.contains_key(*arn)).map(|arn| (*arn, "loses access"));
    let others = then.iter().filter_map(|(arn, conditions)| match now.get(arn) {
        None => Some((*arn, "gains access")),
        Some(before) => (before != conditions).then_some((*arn, "has access under different conditions")),
    });
    losing.chain(others).map(|(arn, words)| (arn.to_owned(), words)).collect()
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.action() {
        "check" => return show(visit).await,
        "revoke-grant" => return grants::revoke(visit).await,
        "save" => {}
        _ => return Err(unknown_action()),
    }
    match visit.form.lines("policy").trim_end() {
        "" if !visit.is_confirmed() => return confirm_removal(visit).await,
        "" => visit.save_policy(input!(DeleteResourcePolicyInput { secret_id: visit.name() })).await,
        policy => {
            if let Some(confirmation) = Box::pin(review(visit)).await? {
                return confirmation.secrets([Head::load(visit, "access").await?.affected()]).show(visit);
            }
            let input = input!(PutResourcePolicyInput {
                secret_id: visit.name(),
                resource_policy: policy,
                block_public_policy: true
            });
            visit.save_policy(input).await
        }
    }?;
    Ok(visit.redirect_back("saved"))
}

async fn review(visit: &Visit<'_>) -> Result<Option<Confirmation>, ApiError> {
    let stored =
        async { Ok(call!(visit, GetResourcePolicyInput { secret_id: visit.name() })?["ResourcePolicy"].clone()) };
    let effect = "Principals can lose access to this secret immediately, including those in other accounts.";
    visit.review_draft(stored, Confirmation::new("Save the resource policy?", effect, "Save policy")).await
}

async fn confirm_removal(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "access").await?;
    let effect = "Principals immediately lose the access that only this policy grants, including those in other \
                  accounts. Its Deny statements also stop applying.";
    Confirmation::new("Remove the resource policy?", effect, "Remove policy")
        .secrets([head.affected()])
        .keep(visit, &["editor", "base"])
        .show(visit)
}
