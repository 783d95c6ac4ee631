//! Parsing of policy simulation operations and GetAccountSummary.

use policy::{Kind, Policy};
use types::{ApiError, ErrorCode, Namespace};

use super::target::{Entity, IdentityRequest};
use super::{ARN_CHARS, Constraints, DOCUMENT, DOCUMENT_CHARS, Page, take_page};
use crate::iam::messages::{
    ContextEntryInput, GetAccountSummaryInput, GetContextKeysForCustomPolicyInput,
    GetContextKeysForPrincipalPolicyInput, SimulateCustomPolicyInput, SimulatePrincipalPolicyInput,
};

/// The maximum numbers of actions and resources in a simulation. These limits are specific to Conclave; AWS's API model
/// defines none.
const ACTIONS: usize = 1_000;
const RESOURCES: usize = 1_000;
/// The maximum number of policies in a simulation. This limit is also specific to Conclave.
const POLICIES: usize = 100;
/// The maximum number of action and resource pairs in a simulation.
const COMBINATIONS: usize = 10_000;
/// The maximum number of condition keys, and of values per key.
const ENTRIES: usize = 200;
const VALUES: usize = 200;

const NO_ORGANIZATIONS: &str = "AWS Organizations policies are not supported.";
const NO_EXCLUSION: &str = "Excluding policies from a simulation is not supported.";
const ONE_BOUNDARY: &str = "Only one permissions boundary policy can be specified.";
const TOO_MANY: &str =
    "The simulation has too many combinations of actions and resources. Specify fewer actions or resources.";

/// The parameters of a simulation. Policies are not parsed yet, because a request can contain so many that parsing them
/// takes several time slices.
#[derive(Debug)]
pub(crate) struct SimulationParams {
    /// The policies supplied in the request.
    pub(crate) policies: Vec<String>,
    pub(crate) boundary: Option<String>,
    pub(crate) resource_policy: Option<String>,
    pub(crate) resource_owner: Option<String>,
    pub(crate) caller_arn: Option<String>,
    pub(crate) actions: Vec<String>,
    /// Defaults to `*`.
    pub(crate) resources: Vec<String>,
    pub(crate) entries: Vec<ContextEntryInput>,
    pub(crate) page: Page,
}

/// The policies whose condition keys are requested. As in [`SimulationParams`], they are not parsed yet.
#[derive(Debug)]
pub(crate) struct ContextKeysParams {
    pub(crate) policies: Vec<String>,
}

/// The fields shared by both simulation operations.
struct SimulationFields {
    policies: Option<Vec<String>>,
    boundaries: Option<Vec<String>>,
    actions: Option<Vec<String>>,
    resources: Option<Vec<String>>,
    resource_policy: Option<String>,
    resource_owner: Option<String>,
    caller_arn: Option<String>,
    entries: Option<Vec<ContextEntryInput>>,
    handling: Option<String>,
    max_items: Option<i64>,
    marker: Option<String>,
}

pub(crate) fn simulate_custom_policy(
    input: SimulateCustomPolicyInput,
    _: &Namespace,
) -> Result<IdentityRequest<SimulationParams>, ApiError> {
    let mut constraints = Constraints::default();
    if input.policy_input_list.is_none() {
        constraints.null("policyInputList");
    }
    let has_organization = input.ordered_organization_policy_input_list.is_some_and(|list| !list.is_empty());
    let simulated = SimulationFields {
        policies: input.policy_input_list,
        boundaries: input.permissions_boundary_policy_input_list,
        actions: input.action_names,
        resources: input.resource_arns,
        resource_policy: input.resource_policy,
        resource_owner: input.resource_owner,
        caller_arn: input.caller_arn,
        entries: input.context_entries,
        handling: input.resource_handling_option,
        max_items: input.max_items,
        marker: input.marker,
    }
    .parse(constraints)?;
    if has_organization {
        return Err(invalid(NO_ORGANIZATIONS));
    }
    Ok(IdentityRequest::new(Entity::Account, simulated))
}

pub(crate) fn simulate_principal_policy(
    input: SimulatePrincipalPolicyInput,
    _: &Namespace,
) -> Result<IdentityRequest<SimulationParams>, ApiError> {
    let mut constraints = Constraints::default();
    let source = constraints.required("policySourceArn", input.policy_source_arn, ARN_CHARS);
    let excludes = input.policy_exclusion_list.is_some_and(|list| !list.is_empty());
    let simulated = SimulationFields {
        policies: input.policy_input_list,
        boundaries: input.permissions_boundary_policy_input_list,
        actions: input.action_names,
        resources: input.resource_arns,
        resource_policy: input.resource_policy,
        resource_owner: input.resource_owner,
        caller_arn: input.caller_arn,
        entries: input.context_entries,
        handling: input.resource_handling_option,
        max_items: input.max_items,
        marker: input.marker,
    }
    .parse(constraints)?;
    if excludes {
        return Err(invalid(NO_EXCLUSION));
    }
    Ok(IdentityRequest::new(Entity::Source(source), simulated))
}

pub(crate) fn get_context_keys_for_custom_policy(
    input: GetContextKeysForCustomPolicyInput,
    _: &Namespace,
) -> Result<IdentityRequest<ContextKeysParams>, ApiError> {
    let mut constraints = Constraints::default();
    if input.policy_input_list.is_none() {
        constraints.null("policyInputList");
    }
    let given = take_given(&mut constraints, input.policy_input_list);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Account, given))
}

pub(crate) fn get_context_keys_for_principal_policy(
    input: GetContextKeysForPrincipalPolicyInput,
    _: &Namespace,
) -> Result<IdentityRequest<ContextKeysParams>, ApiError> {
    let mut constraints = Constraints::default();
    let source = constraints.required("policySourceArn", input.policy_source_arn, ARN_CHARS);
    let given = take_given(&mut constraints, input.policy_input_list);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Source(source), given))
}

fn take_given(constraints: &mut Constraints, given: Option<Vec<String>>) -> ContextKeysParams {
    let policies = given.unwrap_or_default();
    take_policies(constraints, "policyInputList", &policies);
    ContextKeysParams { policies }
}

fn take_policies(constraints: &mut Constraints, member: &str, policies: &[String]) {
    constraints.list_length(member, Some(policies.len()), 0..=POLICIES);
    constraints.each(member, policies, DOCUMENT_CHARS, Some(&DOCUMENT));
}

pub(crate) fn get_account_summary(_: GetAccountSummaryInput, _: &Namespace) -> Result<IdentityRequest<()>, ApiError> {
    Ok(IdentityRequest::new(Entity::Account, ()))
}

impl SimulationFields {
    fn parse(self, mut constraints: Constraints) -> Result<SimulationParams, ApiError> {
        let policies = self.policies.unwrap_or_default();
        let mut boundaries = self.boundaries.unwrap_or_default();
        for (member, list) in [("policyInputList", &policies), ("permissionsBoundaryPolicyInputList", &boundaries)] {
            take_policies(&mut constraints, member, list);
        }
        match &self.actions {
            Some(actions) => {
                constraints.list_length("actionNames", Some(actions.len()), 0..=ACTIONS);
                constraints.each("actionNames", actions, 3..=128, None);
            }
            None => constraints.null("actionNames"),
        }
        let resources = self.resources.filter(|list| !list.is_empty()).unwrap_or_else(|| vec!["*".to_owned()]);
        constraints.list_length("resourceArns", Some(resources.len()), 0..=RESOURCES);
        constraints.each("resourceArns", &resources, 1..=2_048, None);
        if let Some(document) = &self.resource_policy {
            constraints.text("resourcePolicy", Some(document.clone()), DOCUMENT_CHARS);
            constraints.pattern("resourcePolicy", document, &DOCUMENT);
        }
        let resource_owner = constraints.text("resourceOwner", self.resource_owner, 1..=2_048);
        let caller_arn = constraints.text("callerArn", self.caller_arn, 1..=2_048);
        constraints.text("resourceHandlingOption", self.handling, 1..=64);
        let entries = self.entries.unwrap_or_default();
        constraints.list_length("contextEntries", Some(entries.len()), 0..=ENTRIES);
        for (position, entry) in entries.iter().take(ENTRIES).enumerate() {
            let member = format!("contextEntries.{}.member", position + 1);
            constraints.text(&format!("{member}.contextKeyName"), entry.context_key_name.clone(), 5..=256);
            let values = entry.context_key_values.as_ref().map(Vec::len);
            constraints.list_length(&format!("{member}.contextKeyValues"), values, 0..=VALUES);
        }
        let page = take_page(&mut constraints, self.max_items, self.marker);
        constraints.finish()?;

        let actions = self.actions.unwrap_or_default();
        if actions.len() * resources.len() > COMBINATIONS {
            return Err(invalid(TOO_MANY));
        }
        if boundaries.len() > 1 {
            return Err(invalid(ONE_BOUNDARY));
        }
        Ok(SimulationParams {
            policies,
            boundary: boundaries.pop(),
            resource_policy: self.resource_policy,
            resource_owner,
            caller_arn,
            actions,
            resources,
            entries,
            page,
        })
    }
}

/// Parses a policy for a simulation. The size limit for stored policies does not apply.
pub(crate) fn parse_simulated_policy(text: &str, kind: Kind) -> Result<Policy, ApiError> {
    Policy::parse(text, kind).map_err(|malformed| {
        let text = format!(
            "Syntax errors in policy: {} (line {}, column {}).",
            malformed.what, malformed.line, malformed.column
        );
        ApiError::new(ErrorCode::InvalidInput, text)
    })
}

fn invalid(message: &'static str) -> ApiError {
    ApiError::new(ErrorCode::InvalidInput, message)
}
