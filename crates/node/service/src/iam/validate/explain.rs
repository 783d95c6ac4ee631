//! Parsing of ExplainDecision, which explains authorization decisions.

use types::{ApiError, ErrorCode, Namespace, Region, SecretArn, SecretName};

use super::target::{Entity, IdentityRequest};
use super::{ARN_CHARS, Constraints};
use crate::iam::messages::{ContextEntryInput, ExplainDecisionInput};
use crate::pipeline::authorize::Action;
use crate::pipeline::resource_id::{KeyTarget, SecretTarget, alias_arn, target};
use crate::secrets::new_arn;

/// The allowed lengths of action and resource names, as in policy simulations.
const ACTION_CHARS: std::ops::RangeInclusive<usize> = 3..=128;
const RESOURCE_CHARS: std::ops::RangeInclusive<usize> = 1..=2_048;
/// The maximum number of condition keys, and of values per key.
const ENTRIES: usize = 200;
const VALUES: usize = 200;
/// The resource policy affects the decision, and only the owning account may see it.
const CROSS_ACCOUNT_RESOURCE: &str =
    "The resource belongs to another account. Only that account can explain decisions about it.";

/// A hypothetical request whose authorization decision is to be explained.
#[derive(Debug)]
pub(crate) struct ExplainParams {
    pub(crate) action: Action,
    /// The account and region of the request. The region is taken from the resource's ARN, if the ARN includes one.
    pub(crate) namespace: Namespace,
    pub(crate) object: ExplainedResource,
    /// The resource identifier as it would appear in the request.
    pub(crate) given: Option<String>,
    /// The request's condition keys and their values.
    pub(crate) entries: Vec<(String, Vec<String>)>,
}

/// The resource that the request would act on.
#[derive(Debug)]
pub(crate) enum ExplainedResource {
    /// No specific resource.
    Any,
    Secret(SecretTarget),
    /// A secret that would be created.
    NewSecret(SecretArn),
    Key(KeyTarget),
    /// A role that would be assumed.
    Role(String),
    /// Any other resource, by ARN.
    Arn(String),
}

pub(crate) fn explain_decision(
    input: ExplainDecisionInput,
    namespace: &Namespace,
) -> Result<IdentityRequest<ExplainParams>, ApiError> {
    let mut constraints = Constraints::default();
    let principal = constraints.required("principalArn", input.principal_arn, ARN_CHARS);
    let name = constraints.required("actionName", input.action_name, ACTION_CHARS);
    let resource = constraints.text("resource", input.resource, RESOURCE_CHARS);
    let entries = take_entries(&mut constraints, input.context_entries.unwrap_or_default());
    constraints.finish()?;

    let action = Action::from_name(&name).ok_or_else(|| {
        invalid(format!(
            "There is no action {name}. Specify the service and the action, such as secretsmanager:GetSecretValue."
        ))
    })?;
    let given = resource.filter(|resource| resource != "*");
    if given.is_some() && !has_resource(action) {
        return Err(invalid(format!("{} does not apply to a specific resource. Omit the resource.", action.name())));
    }
    if given.as_deref().and_then(account_of).is_some_and(|owner| owner != namespace.account.to_string()) {
        return Err(invalid(CROSS_ACCOUNT_RESOURCE.to_owned()));
    }
    let namespace = Namespace {
        region: given.as_deref().and_then(region_of).unwrap_or_else(|| namespace.region.clone()),
        account: namespace.account,
    };
    let object = match &given {
        None => ExplainedResource::Any,
        Some(given) => object(action, given, &namespace)?,
    };
    Ok(IdentityRequest::new(Entity::Source(principal), ExplainParams { action, namespace, object, given, entries }))
}

fn take_entries(constraints: &mut Constraints, given: Vec<ContextEntryInput>) -> Vec<(String, Vec<String>)> {
    constraints.list_length("contextEntries", Some(given.len()), 0..=ENTRIES);
    let mut entries = Vec::new();
    for (position, entry) in given.into_iter().take(ENTRIES).enumerate() {
        let member = format!("contextEntries.{}.member", position + 1);
        let key = constraints.required(&format!("{member}.contextKeyName"), entry.context_key_name, 5..=256);
        let values = entry.context_key_values.unwrap_or_default();
        constraints.list_length(&format!("{member}.contextKeyValues"), Some(values.len()), 0..=VALUES);
        entries.push((key, values));
    }
    entries
}

/// Returns whether the action supports resource-level permissions.
fn has_resource(action: Action) -> bool {
    let is_of_cluster = action.name().starts_with("conclave:") && !is_secret_action(action);
    !is_of_cluster && policy::has_resource(action.name())
}

/// Returns whether the action applies to a secret. Lease reads and stale reads are authorized alongside the read,
/// against the same secret.
fn is_secret_action(action: Action) -> bool {
    action.name().starts_with("secretsmanager:") || matches!(action, Action::LeaseRead | Action::StaleRead)
}

fn object(action: Action, given: &str, namespace: &Namespace) -> Result<ExplainedResource, ApiError> {
    let is_arn = given.starts_with("arn:");
    Ok(match action {
        Action::CreateSecret if !is_arn => {
            let name = SecretName::parse(given).map_err(|error| invalid(error.to_string()))?;
            ExplainedResource::NewSecret(new_arn(namespace, &name))
        }
        Action::CreateAlias | Action::UpdateAlias | Action::DeleteAlias if !is_arn => {
            ExplainedResource::Arn(alias_arn(namespace, given))
        }
        Action::CreateAlias | Action::UpdateAlias | Action::DeleteAlias => ExplainedResource::Arn(given.to_owned()),
        _ if is_secret_action(action) => ExplainedResource::Secret(target(given.to_owned(), namespace)?),
        _ if action.name().starts_with("kms:") => {
            ExplainedResource::Key(KeyTarget::parse(given.to_owned(), namespace)?)
        }
        Action::AssumeRole | Action::AssumeRoleWithWebIdentity | Action::TagSession | Action::SetSourceIdentity => {
            ExplainedResource::Role(given.to_owned())
        }
        _ => ExplainedResource::Arn(given.to_owned()),
    })
}

fn account_of(arn: &str) -> Option<&str> {
    arn.strip_prefix("arn:")?.split(':').nth(3).filter(|account| !account.is_empty())
}

fn region_of(arn: &str) -> Option<Region> {
    Region::parse(arn.strip_prefix("arn:")?.split(':').nth(2)?).ok()
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidInput, message)
}
