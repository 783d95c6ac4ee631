//! The IAM policy simulator. Matching is textual, so the principals and resources in a simulation need not exist.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use policy::{ContextEntry, EntryKind, Kind, Policy, Simulation, Source};
use state::{PolicyRef, State};
use tasks::{FairPool, Permit, PoolLimits};
use types::{AccountId, ApiError, ErrorCode, IdentityKind, UniqueId, limits};

use super::messages::{
    ContextEntryInput, ContextKeysOutput, EvaluationResult, GetContextKeysForCustomPolicyInput,
    GetContextKeysForPrincipalPolicyInput, MatchedStatement, Position, SimulateCustomPolicyInput, SimulatePolicyOutput,
    SimulatePrincipalPolicyInput,
};
use super::pagination::{Listing, page};
use super::validate::{
    ContextKeysParams, Entity, IdentityRequest, Page, SimulationParams, get_context_keys_for_custom_policy,
    get_context_keys_for_principal_policy, parse_simulated_policy, simulate_custom_policy, simulate_principal_policy,
};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

/// AWS's source type for a policy supplied in the request.
const INPUT_POLICY_TYPE: &str = "IAM Policy";
const INPUT_BOUNDARY_TYPE: &str = "IAM Permissions Boundary Policy";
const RESOURCE_POLICY_TYPE: &str = "Resource Policy";
/// Cost per byte of policy parsed.
const STEPS_PER_BYTE_READ: u64 = 64;
/// XML overhead of a matched statement and of a missing condition key, respectively.
const STATEMENT_MARKUP_BYTES: usize = 256;
const KEY_MARKUP_BYTES: usize = 32;
const TOO_LONG: &str = "The simulation takes too long. Use MaxItems to request fewer results per page.";
const TOO_MANY: &str = "Too many large policy simulations are in flight. Retry the request.";
/// Bytes of policy text in all requests in flight. A parsed policy can be 35 times as large as its text.
const INPUT_BYTES: PoolLimits = PoolLimits { capacity: 3 * limits::REQUEST_BODY_BYTES, share_percent: 50, waiters: 0 };

/// Bounds the memory of the policies that requests supply.
pub(crate) struct SimulationMemory(FairPool<AccountId>);

impl Default for SimulationMemory {
    fn default() -> Self {
        Self(FairPool::new(INPUT_BYTES))
    }
}

use_case! {
    /// Evaluates the policies in the request.
    SimulateCustomPolicy(SimulateCustomPolicyInput => IdentityRequest<SimulationParams>) -> SimulatePolicyOutput
        = simulate_custom_policy;
    /// Evaluates the policies of a user, group or role together with those in the request.
    SimulatePrincipalPolicy(SimulatePrincipalPolicyInput => IdentityRequest<SimulationParams>) -> SimulatePolicyOutput
        = simulate_principal_policy;
    /// Lists the condition keys used by the policies in the request.
    GetContextKeysForCustomPolicy(GetContextKeysForCustomPolicyInput => IdentityRequest<ContextKeysParams>)
        -> ContextKeysOutput = get_context_keys_for_custom_policy;
    /// Lists the condition keys used by the policies of a user, group or role and by those in the request.
    GetContextKeysForPrincipalPolicy(GetContextKeysForPrincipalPolicyInput => IdentityRequest<ContextKeysParams>)
        -> ContextKeysOutput = get_context_keys_for_principal_policy;
}

impl Read for GetContextKeysForCustomPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let (given, _memory) = read(&request.policies, Kind::Identity, ctx).await?;
        Ok(context_keys(given.iter()))
    }
}

impl Read for GetContextKeysForPrincipalPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let Entity::Source(arn) = &request.entity else { return Err(no_such_source("")) };
        let sources = sources(source_of(arn, ctx)?, ctx.state());
        let (given, _memory) = read(&request.policies, Kind::Identity, ctx).await?;
        Ok(context_keys(sources.iter().map(|(_, _, policy)| policy).chain(&given)))
    }
}

/// Collects the condition keys of `policies`, deduplicated case-insensitively.
fn context_keys<'p>(policies: impl Iterator<Item = &'p Arc<Policy>>) -> ContextKeysOutput {
    let mut seen = BTreeSet::new();
    let keys = policies.flat_map(|policy| policy.context_keys()).filter(|key| seen.insert(key.to_ascii_lowercase()));
    ContextKeysOutput { context_key_names: keys.map(str::to_owned).collect() }
}

impl Read for SimulateCustomPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let caller = request.caller_arn.as_deref();
        let listing = Listing { action: Action::SimulateCustomPolicy, of: &[] };
        simulate(&request, Vec::new(), None, caller, &listing, ctx).await
    }
}

impl Read for SimulatePrincipalPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let Entity::Source(arn) = &request.entity else { return Err(no_such_source("")) };
        let id = source_of(arn, ctx)?;
        let sources = sources(id, ctx.state());
        let boundary = boundary(id, ctx.state());
        // A group cannot be a caller.
        let caller = request.caller_arn.as_deref().or((id.kind() != IdentityKind::Group).then_some(arn.as_str()));
        let listing = Listing { action: Action::SimulatePrincipalPolicy, of: &[arn] };
        simulate(&request, sources, boundary, caller, &listing, ctx).await
    }
}

/// Parses the policies in a request, yielding to other tasks after each long one. The permit covers their memory.
async fn read(
    texts: impl IntoIterator<Item = &String>,
    kind: Kind,
    ctx: &RequestContext<'_>,
) -> Result<(Vec<Arc<Policy>>, Permit<AccountId>), ApiError> {
    let texts = Vec::from_iter(texts);
    let mut policies = Vec::new();
    let SimulationMemory(pool) = ctx.extension();
    let memory = pool.try_acquire(ctx.namespace.account, texts.iter().map(|text| text.len()).sum());
    let memory = memory.map_err(|_| ApiError::new(ErrorCode::Throttling, TOO_MANY))?;
    for text in texts {
        policies.push(Arc::new(parse_simulated_policy(text, kind)?));
        ctx.work.steps.take(STEPS_PER_BYTE_READ * text.len() as u64);
        ctx.work.yield_if_needed().await?;
    }
    Ok((policies, memory))
}

async fn simulate(
    params: &SimulationParams,
    mut sources: Vec<Named>,
    boundary: Option<Named>,
    caller: Option<&str>,
    listing: &Listing<'_>,
    ctx: &RequestContext<'_>,
) -> Result<SimulatePolicyOutput, ApiError> {
    let (given, _memory) = read(&params.policies, Kind::Identity, ctx).await?;
    let (given_boundary, _memory) = read(&params.boundary, Kind::Identity, ctx).await?;
    let (given_of_resource, _memory) = read(&params.resource_policy, Kind::Resource, ctx).await?;
    let given = given.into_iter().enumerate();
    sources.extend(given.map(|(at, policy)| (format!("PolicyInputList.{}", at + 1), INPUT_POLICY_TYPE, policy)));
    let boundary = match given_boundary.into_iter().next() {
        Some(policy) => Some(("PermissionsBoundaryPolicyInputList.1".to_owned(), INPUT_BOUNDARY_TYPE, policy)),
        None => boundary,
    };
    let resource_policy =
        given_of_resource.first().map(|policy| Source { id: "ResourcePolicy", kind: RESOURCE_POLICY_TYPE, policy });
    let policies: Vec<Source<'_>> = sources.iter().map(source).collect();
    let actions: Vec<&str> = params.actions.iter().map(String::as_str).collect();
    let resources: Vec<&str> = params.resources.iter().map(String::as_str).collect();
    let context = params.entries.iter().map(entry).collect::<Result<Vec<_>, _>>()?;
    let simulation = Simulation {
        policies: &policies,
        boundary: boundary.as_ref().map(source),
        resource_policy,
        resource_owner: params.resource_owner.as_deref(),
        caller,
        actions: &actions,
        resources: &resources,
        context: &context,
    };
    let all = || (0..actions.len() * resources.len()).map(|number| (format!("{number:010}"), number));
    let (numbers, _) = page(ctx, listing, &params.page, all())?;
    let first = numbers.first().copied().unwrap_or_default();
    let results = policy::simulate_pairs(&ctx.work.steps, &simulation, first..first + numbers.len());
    let mut evaluation_results = Vec::new();
    let mut bytes = 0;
    for result in results.map_err(|error| invalid(error.to_string()))? {
        let result = result?;
        let size = encoded_size(&result);
        bytes += size;
        // A short page lets the client continue with a new budget.
        let is_full = bytes > limits::PAGE_BYTES || ctx.work.steps.left() < 2 * policy::ANALYSIS_STEPS;
        if is_full && !evaluation_results.is_empty() {
            break;
        }
        evaluation_results.push(described(&result));
        ctx.work.steps.take(size as u64);
        ctx.work.yield_if_needed().await?;
        // One result can involve thousands of statements, so let other tasks run.
        tokio::task::yield_now().await;
        if Instant::now() > ctx.deadline {
            return Err(ApiError::new(ErrorCode::ServiceUnavailable, TOO_LONG));
        }
    }
    let served = Page { limit: evaluation_results.len(), marker: params.page.marker.clone() };
    let (_, marker) = page(ctx, listing, &served, all())?;
    Ok(SimulatePolicyOutput { evaluation_results, marker })
}

/// Estimates the size of a result in a response. Every result can list all statements and condition keys.
fn encoded_size(result: &policy::EvaluationResult<'_>) -> usize {
    let statements = result.matched.iter().map(|statement| STATEMENT_MARKUP_BYTES + statement.source_id.len());
    let keys = result.missing_context_values.iter().map(|key| KEY_MARKUP_BYTES + key.len());
    result.action.len() + result.resource.len() + statements.chain(keys).sum::<usize>()
}

/// A policy with its source ID and source type.
type Named = (String, &'static str, Arc<Policy>);

fn source((id, kind, policy): &Named) -> Source<'_> {
    Source { id, kind, policy }
}

/// Resolves the user, group or role whose policies are simulated.
fn source_of(arn: &str, ctx: &RequestContext<'_>) -> Result<UniqueId, ApiError> {
    let account = ctx.namespace.account;
    let state = ctx.state();
    let group = || {
        let name = arn.rsplit('/').next()?;
        let group = state.group_named(account, &types::GroupName::parse(name).ok()?)?;
        (group.arn() == arn).then_some(group.id)
    };
    let is_of_account = |id: &UniqueId| {
        state.user(id).is_some_and(|user| user.account == account)
            || state.role(id).is_some_and(|role| role.account == account)
    };
    let found = state.id_of_arn(arn).filter(is_of_account).or_else(group);
    found.ok_or_else(|| no_such_source(arn))
}

pub(super) fn no_such_source(arn: &str) -> ApiError {
    ApiError::new(ErrorCode::NoSuchEntity, format!("The source {arn} cannot be found."))
}

/// Returns an identity's inline and attached policies, including those of a user's groups.
fn sources(id: UniqueId, state: &State) -> Vec<Named> {
    let groups = state.user(&id).map(|user| user.groups.as_slice()).unwrap_or_default();
    let of = |id: &UniqueId| policies_of(*id, state);
    [id].iter().chain(groups).flat_map(of).collect()
}

fn policies_of(id: UniqueId, state: &State) -> Vec<Named> {
    let Some(permissions) = state.permissions(&id) else { return Vec::new() };
    let (kind, name) = match id.kind() {
        IdentityKind::User => ("user", state.user(&id).map(|user| user.name.as_str())),
        IdentityKind::Group => ("group", state.group(&id).map(|group| group.name.as_str())),
        IdentityKind::Role | IdentityKind::Policy => ("role", state.role(&id).map(|role| role.name.as_str())),
    };
    let name = name.unwrap_or_default();
    let inline = permissions
        .inline
        .iter()
        .map(move |policy| (format!("{kind}_{name}_{}", policy.name), kind, policy.document.parsed()));
    inline.chain(permissions.attached.iter().filter_map(|policy| managed(*policy, state))).collect()
}

fn managed(policy: PolicyRef, state: &State) -> Option<Named> {
    let kind = match policy {
        PolicyRef::BuiltIn(_) => "aws-managed",
        PolicyRef::Customer(_) => "user-managed",
    };
    state.load_managed_policy(policy).map(|named| (named.name.to_owned(), kind, named.policy))
}

fn boundary(id: UniqueId, state: &State) -> Option<Named> {
    let of_user = state.user(&id).and_then(|user| user.boundary);
    let policy = of_user.or_else(|| state.role(&id).and_then(|role| role.boundary))?;
    managed(policy, state)
}

fn entry(input: &ContextEntryInput) -> Result<ContextEntry, ApiError> {
    let (Some(key), Some(kind)) = (&input.context_key_name, &input.context_key_type) else {
        return Err(invalid("A context entry must have a name and a type."));
    };
    let kind = EntryKind::parse(kind).ok_or_else(|| {
        invalid(
            "The context entry type is not valid. Use string, numeric, boolean, ip, binary or date, or a list type \
             such as stringList.",
        )
    })?;
    Ok(ContextEntry { key: key.clone(), kind, values: input.context_key_values.clone().unwrap_or_default() })
}

fn described(result: &policy::EvaluationResult<'_>) -> EvaluationResult {
    let matched = result.matched.iter().map(|statement| MatchedStatement {
        source_policy_id: statement.source_id.to_owned(),
        source_policy_type: statement.source_kind.to_owned(),
        start: Position { line: statement.span.start.line, column: statement.span.start.column },
        end: Position { line: statement.span.end.line, column: statement.span.end.column },
    });
    EvaluationResult {
        action: result.action.to_owned(),
        resource: result.resource.to_owned(),
        decision: result.decision.effect.eval_decision(),
        matched_statements: matched.collect(),
        missing_context_values: result.missing_context_values.clone(),
        allowed_by_permissions_boundary: result.allowed_by_boundary,
    }
}

fn invalid(message: impl Into<std::borrow::Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::InvalidInput, message)
}
