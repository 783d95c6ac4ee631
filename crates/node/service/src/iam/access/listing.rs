//! The ListAccessGrants and ListPathAccess operations.

use std::collections::{BTreeMap, btree_map};

use api::access::{ListAccessGrantsInput, ListPathAccessInput};
use api::responses;
use policy::Policy;
use state::{ManagedPolicy, PolicyRef};
use types::{ApiError, ErrorCode, Namespace};

use super::document::{AccessLevel, GrantDocument, Terms, stored_text};
use super::identity::{GRANT_POLICIES, Identity, authorize_on};
use super::path::SecretPath;
use super::principals::{ConditionBudget, foreign_principals, may_simulate, own_account};
use super::reach::{Reach, STEPS_PER_ANALYSIS, Scope, actions, existing};
use super::review::ensure_not_mistyped;
use super::survey::{Question, Way, survey};
use crate::iam::pagination::{Listing, page_from};
use crate::iam::validate::{Entity, IdentityRequest, Page, take_page};
use crate::pipeline::authorize::access_analysis::cross_account_conditions;
use crate::pipeline::authorize::{Action, Authorized, must_be_allowed};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

/// Cost of parsing one byte of a policy.
const STEPS_PER_BYTE: u64 = 32;

use_case! {
    /// Lists the policies that hold grants, with their paths.
    ListAccessGrants(ListAccessGrantsInput => IdentityRequest<Page>) -> GrantPolicies = parse_page, action = ListPolicies;
    /// Lists who can read or change a path.
    ListPathAccess(ListPathAccessInput => PathQuery) -> PathAccess
        = |input, _| SecretPath::parse(&input.secret_path.unwrap_or_default()).map(PathQuery),
        action = SimulatePrincipalPolicy;
}

fn parse_page(input: ListAccessGrantsInput, _: &Namespace) -> Result<IdentityRequest<Page>, ApiError> {
    let mut constraints = Constraints::default();
    let page = take_page(&mut constraints, None, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Account, page))
}

impl Read for ListAccessGrants {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<GrantPolicies, ApiError> {
        let listing = Listing { action: Action::ListPolicies, of: &[GRANT_POLICIES] };
        let (stored, marker) = page_from(ctx, &listing, &request, |after| {
            let policies = ctx.state().managed_policies(ctx.namespace.account, after);
            let policies = policies.filter(|policy| policy.path.as_str().starts_with(GRANT_POLICIES));
            policies.map(|policy| (policy.name.folded().to_string(), policy))
        })?;
        let mut policies = Vec::new();
        for policy in stored {
            policies.push(describe(policy, ctx)?);
            ctx.work.steps.take(STEPS_PER_BYTE * stored_text(policy).len() as u64);
            ctx.work.yield_if_needed().await?;
        }
        Ok(GrantPolicies { policies, marker })
    }
}

fn describe(policy: &ManagedPolicy, ctx: &RequestContext<'_>) -> Result<GrantPolicy, ApiError> {
    let arn = policy.arn().to_owned();
    for action in [Action::GetPolicyVersion, Action::ListEntitiesForPolicy] {
        authorize_on(ctx, action, Entity::Policy(arn.clone()))?;
    }
    let document = GrantDocument::of(policy)?;
    let paths = |level| {
        let permanent = document.grants().filter(|(_, terms)| *terms == Terms { level, expiration: None });
        permanent.map(|(path, _)| path.to_string()).collect()
    };
    let temporary = document.grants().filter(|(_, terms)| terms.expiration.is_some_and(|end| end > ctx.now));
    let holders = ctx.state().attached_to(PolicyRef::Customer(policy.id), policy.account, None);
    Ok(GrantPolicy {
        arn,
        identity_names: holders.filter_map(|id| Some(Identity::with_id(ctx.state(), id)?.to_string())).collect(),
        read_paths: paths(AccessLevel::Read),
        write_paths: paths(AccessLevel::Write),
        temporary_grants: temporary.map(|(path, terms)| TemporaryGrant { path: path.to_string(), terms }).collect(),
    })
}

pub(crate) struct PathQuery(SecretPath);

no_resource!(PathQuery);

impl Read for ListPathAccess {
    async fn act(query: Authorized<'_, PathQuery>, ctx: &RequestContext<'_>) -> Result<PathAccess, ApiError> {
        let PathQuery(path) = &*query;
        let mut scopes = Scope::in_all_regions(path, ctx);
        ensure_not_mistyped(ctx, path, &scopes)?;
        let foreign = other_accounts(path, &scopes, ctx).await?;
        let (arns, identities): (Vec<_>, Vec<_>) = own_account(ctx).into_iter().unzip();
        let mut levels = Vec::new();
        for level in AccessLevel::ALL {
            levels.push((level, survey(ctx, Question::Path(&mut scopes, level), &identities).await?.into_iter()));
        }
        let mut entries = Vec::new();
        for (arn, identity) in arns.iter().zip(&identities) {
            let name = identity.as_ref().map_or_else(|| "root".to_owned(), Identity::to_string);
            for (level, ways) in &mut levels {
                for way in ways.next().unwrap_or_default() {
                    may_simulate(ctx, arn)?;
                    entries.push(Entry::new(name.clone(), *level, way));
                }
            }
            ctx.work.yield_if_needed().await?;
        }
        entries.extend(foreign);
        let mut budget = ConditionBudget::default();
        for entry in entries.iter_mut() {
            budget.fit(&mut entry.reach.access);
        }
        Ok(PathAccess(entries))
    }
}

/// Returns the principals of other accounts that the secrets' own policies admit. The response quotes those policies,
/// so this also checks that the caller may read them.
async fn other_accounts(
    path: &SecretPath,
    scopes: &[Scope<'_>],
    ctx: &RequestContext<'_>,
) -> Result<Vec<Entry>, ApiError> {
    let mut entries = BTreeMap::new();
    for scope in scopes {
        let ctx = &ctx.in_region(&scope.namespace.region);
        must_be_allowed(ctx, Action::GetResourcePolicy, &scope.whole(), Some(path.as_str()))?;
        for secret in &scope.secrets {
            ctx.work.yield_if_needed().await?;
            let Some(text) = ctx.state().displayed_resource_policy(secret) else { continue };
            let object = existing(secret);
            must_be_allowed(ctx, Action::GetResourcePolicy, &object, Some(path.as_str()))?;
            ctx.work.steps.take(STEPS_PER_ANALYSIS + STEPS_PER_BYTE * text.len() as u64);
            let principals = foreign_principals(&text, ctx.namespace.account);
            if principals.is_empty() {
                continue;
            }
            let policy = Policy::parse(&text, policy::Kind::Resource).map_err(|_| ErrorCode::InternalService)?;
            for (name, arn) in principals {
                for level in AccessLevel::ALL {
                    let btree_map::Entry::Vacant(vacant) = entries.entry((name.clone(), level.name())) else {
                        continue;
                    };
                    let allowed = |action: &Action| cross_account_conditions(ctx, *action, (&object, &policy), &arn);
                    if let Some(access) = actions(level).iter().find_map(allowed) {
                        let reach = Reach { access, is_partial: path.is_folder(), example: None };
                        vacant.insert(Entry::new(name.clone(), level, Way::direct(reach)));
                    }
                }
                ctx.work.steps.take(STEPS_PER_ANALYSIS);
                ctx.work.yield_if_needed().await?;
            }
        }
    }
    Ok(entries.into_values().collect())
}

pub(crate) struct GrantPolicies {
    pub(crate) policies: Vec<GrantPolicy>,
    marker: Option<String>,
}

pub(crate) struct GrantPolicy {
    arn: String,
    pub(crate) identity_names: Vec<String>,
    pub(crate) read_paths: Vec<String>,
    pub(crate) write_paths: Vec<String>,
    temporary_grants: Vec<TemporaryGrant>,
}

struct TemporaryGrant {
    path: String,
    terms: Terms,
}

pub(crate) struct PathAccess(Vec<Entry>);

#[cfg(test)]
impl PathAccess {
    /// Returns each entry's name and level, whether it is partial, and the number of its conditions.
    pub(crate) fn summary(&self) -> Vec<(&str, &str, bool, usize)> {
        let entries = self.0.iter();
        entries.map(|it| (&*it.name, it.level.name(), it.reach.is_partial, it.reach.access.conditions.len())).collect()
    }
}

struct Entry {
    name: String,
    level: AccessLevel,
    reach: Reach,
    through_roles: Vec<String>,
}

impl Entry {
    fn new(name: String, level: AccessLevel, way: Way) -> Self {
        Self { name, level, through_roles: way.role_names(), reach: way.reach }
    }
}

responses! {
    GrantPolicies: |page| {
        "Policies": page.policies,
        "Marker": page.marker,
    }
    GrantPolicy: |policy| {
        "PolicyArn": policy.arn,
        "IdentityNames": policy.identity_names,
        "ReadPaths": policy.read_paths,
        "WritePaths": policy.write_paths,
        "TemporaryGrants": policy.temporary_grants,
    }
    TemporaryGrant: |grant| {
        "SecretPath": grant.path,
        "Access": grant.terms.level.name(),
        "Expiration": grant.terms.expiration,
    }
    PathAccess: |access| {
        "Entries": access.0,
    }
    Entry: |entry| {
        "IdentityName": entry.name,
        "Access": entry.level.name(),
        "Partial": entry.reach.is_partial,
        "Conditions": entry.reach.access.conditions,
        "Reason": entry.reach.access.reason,
        "Expiration": entry.reach.access.expiration,
        "ThroughRoles": entry.through_roles,
    }
}
