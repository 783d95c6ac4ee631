//! The GrantAccess, GrantTemporaryAccess, RevokeAccess and RevokeAccessGrant operations.
//!
//! # Correctness
//! A path is added or removed only by a new policy version, which is conditional on the text that it was derived from.
//! Concurrent changes therefore never overwrite each other. A policy is attached only while it is empty, so one that an
//! administrator has detached never takes effect again. An emptied policy stays attached, because detaching it could
//! lose a concurrent grant.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use api::access::{GrantAccessInput, GrantTemporaryAccessInput, RevokeAccessGrantInput, RevokeAccessInput};
use api::responses;
use state::{ManagedPolicy, PolicyRef};
use types::{ApiError, ErrorCode, PolicyName, Timestamp, limits};

use super::document::{AccessLevel, GrantDocument, Selection, Terms, stored_text};
use super::identity::{Identity, IdentityName, Kind, authorize_on};
use super::path::SecretPath;
use super::review;
use super::steps::{self, Procedure, Steps, step};
use crate::iam::describe::version_id;
use crate::iam::validate::Entity;
use crate::iam::{
    AttachGroupPolicy, AttachRolePolicy, AttachUserPolicy, CreatePolicy, CreatePolicyVersion, DeletePolicyVersion,
};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::policy_precondition::PolicyDigest;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext};

const DESCRIPTION: &str = "Grants made with conclave access";
/// Cost of editing one document.
const STEPS_PER_EDIT: u64 = 1 << 16;
const MAX_DURATION_DAYS: u64 = 365;

impl<R: Replicated> Pipeline<R> {
    pub(crate) async fn grant_access(
        &self,
        caller: &Caller,
        input: GrantAccessInput,
    ) -> Result<ServiceResponse<ChangedAccess>, ApiError> {
        steps::run::<Grant, R>(self, Action::CreatePolicyVersion, caller, input).await
    }

    pub(crate) async fn grant_temporary_access(
        &self,
        caller: &Caller,
        input: GrantTemporaryAccessInput,
    ) -> Result<ServiceResponse<TemporaryAccess>, ApiError> {
        steps::run::<TemporaryGrant, R>(self, Action::CreatePolicyVersion, caller, input).await
    }

    pub(crate) async fn revoke_access(
        &self,
        caller: &Caller,
        input: RevokeAccessInput,
    ) -> Result<ServiceResponse<ChangedAccess>, ApiError> {
        steps::run::<Revoke, R>(self, Action::CreatePolicyVersion, caller, input).await
    }

    pub(crate) async fn revoke_access_grant(
        &self,
        caller: &Caller,
        input: RevokeAccessGrantInput,
    ) -> Result<ServiceResponse<ChangedAccess>, ApiError> {
        steps::run::<RevokeSelected, R>(self, Action::CreatePolicyVersion, caller, input).await
    }
}

pub(crate) struct ChangedAccess {
    pub(crate) identity_name: String,
    pub(crate) unchanged_paths: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

pub(crate) struct TemporaryAccess {
    pub(crate) changed: ChangedAccess,
    pub(crate) expiration: Option<Timestamp>,
}

responses! {
    TemporaryAccess: |access| {
        "IdentityName": access.changed.identity_name,
        "UnchangedPaths": access.changed.unchanged_paths,
        "Warnings": access.changed.warnings,
        "Expiration": access.expiration,
    }
    ChangedAccess: |changed| {
        "IdentityName": changed.identity_name,
        "UnchangedPaths": changed.unchanged_paths,
        "Warnings": changed.warnings,
    }
}

struct Grant {
    edit: Edit,
    terms: Terms,
}

impl Procedure for Grant {
    type Input = GrantAccessInput;
    type Output = ChangedAccess;

    fn start(input: GrantAccessInput, ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let level = if input.write == Some(true) { AccessLevel::Write } else { AccessLevel::Read };
        Ok(Self {
            edit: Edit::start(input.identity_name, input.secret_paths, ctx)?,
            terms: Terms { level, expiration: None },
        })
    }

    async fn plan(&mut self, ctx: &RequestContext<'_>) -> Result<Steps, ApiError> {
        let Edit { identity, paths, written, .. } = &self.edit;
        let mut drafts = Draft::load_all(identity, ctx)?;
        let grants = drafts.iter().flat_map(|draft| draft.document.grants());
        let held: BTreeSet<_> = grants.filter(|(_, terms)| terms.covers(self.terms)).map(|(path, _)| path).collect();
        let now = ctx.clock.settled();
        // A path that has been written is not granted again, because it may have been revoked since.
        let missing: Vec<_> = paths.difference(written).filter(|path| !held.contains(path)).collect();
        for path in missing {
            if !drafts.iter_mut().any(|draft| draft.grant(path, self.terms, now)) {
                let mut draft = Draft::new(identity, &drafts, ctx);
                if !draft.grant(path, self.terms, now) {
                    return Err(ErrorCode::InternalService.into());
                }
                drafts.push(draft);
            }
            check_attachment_limit(identity, &drafts, ctx)?;
            ctx.work.steps.take(STEPS_PER_EDIT * drafts.len() as u64);
            ctx.work.yield_if_needed().await?;
        }
        let changed = drafts.iter().filter(|draft| !draft.changed.is_empty());
        let documents: Vec<_> = changed.map(|draft| draft.document.text()).collect();
        let steps = self.edit.plan_saving(drafts, ctx)?;
        // The refusal names keys, so it must follow the authorization of the steps.
        if !self.has_progressed() {
            review::before_grant(ctx, &self.edit.identity, &self.edit.paths, self.terms.level, &documents).await?;
        }
        Ok(steps)
    }

    fn advance(&mut self, action: Action) {
        self.edit.advance(action);
    }

    fn has_progressed(&self) -> bool {
        !self.edit.written.is_empty()
    }

    async fn finish(self, ctx: Option<&RequestContext<'_>>) -> ChangedAccess {
        let warnings = match ctx {
            Some(ctx) => review::after_grant(ctx, &self.edit.identity, &self.edit.paths, self.terms).await.ok(),
            None => None,
        };
        self.edit.into_output(warnings)
    }
}

/// An operation of its own, because an older node would ignore a new field and grant permanent access.
struct TemporaryGrant(Grant);

impl Procedure for TemporaryGrant {
    type Input = GrantTemporaryAccessInput;
    type Output = TemporaryAccess;

    fn start(input: GrantTemporaryAccessInput, ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let GrantTemporaryAccessInput { identity_name, secret_paths, write, duration_seconds } = input;
        let duration = parse_duration(duration_seconds)?;
        let mut grant = Grant::start(GrantAccessInput { identity_name, secret_paths, write }, ctx)?;
        // Date conditions see the time in whole seconds.
        let start = Timestamp::from_millis(ctx.clock.settled().as_millis() / 1_000 * 1_000);
        grant.terms.expiration = Some(start.plus(duration));
        Ok(Self(grant))
    }

    async fn plan(&mut self, ctx: &RequestContext<'_>) -> Result<Steps, ApiError> {
        self.0.plan(ctx).await
    }

    fn advance(&mut self, action: Action) {
        self.0.advance(action);
    }

    fn has_progressed(&self) -> bool {
        self.0.has_progressed()
    }

    async fn finish(self, ctx: Option<&RequestContext<'_>>) -> TemporaryAccess {
        let expiration = self.0.terms.expiration;
        TemporaryAccess { changed: self.0.finish(ctx).await, expiration }
    }
}

fn parse_duration(seconds: Option<i64>) -> Result<Duration, ApiError> {
    let duration = seconds.and_then(|seconds| u64::try_from(seconds).ok()).map(Duration::from_secs);
    let allowed = Duration::from_secs(1)..=Duration::from_hours(24 * MAX_DURATION_DAYS);
    duration.filter(|duration| allowed.contains(duration)).ok_or_else(|| {
        let message = format!("A temporary grant must last from 1 second to {MAX_DURATION_DAYS} days.");
        ApiError::new(ErrorCode::InvalidInput, message)
    })
}

struct Revoke {
    edit: Edit,
    selection: Selection,
    /// The levels of the grants that have been selected.
    levels: Vec<AccessLevel>,
}

impl Procedure for Revoke {
    type Input = RevokeAccessInput;
    type Output = ChangedAccess;

    fn start(input: RevokeAccessInput, ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let edit = Edit::start(input.identity_name, input.secret_paths, ctx)?;
        Ok(Self { edit, selection: Selection::default(), levels: Vec::new() })
    }

    async fn plan(&mut self, ctx: &RequestContext<'_>) -> Result<Steps, ApiError> {
        let mut drafts = Draft::load_all(&self.edit.identity, ctx)?;
        for (path, terms) in drafts.iter().flat_map(|draft| draft.document.grants()) {
            if self.edit.paths.contains(&path) && self.selection.includes(terms) && !self.levels.contains(&terms.level)
            {
                self.levels.push(terms.level);
            }
        }
        for path in &self.edit.paths {
            drafts.iter_mut().try_for_each(|draft| draft.revoke(path, self.selection))?;
            ctx.work.steps.take(STEPS_PER_EDIT * drafts.len() as u64);
            ctx.work.yield_if_needed().await?;
        }
        self.edit.plan_saving(drafts, ctx)
    }

    fn advance(&mut self, action: Action) {
        self.edit.advance(action);
    }

    fn has_progressed(&self) -> bool {
        !self.edit.written.is_empty()
    }

    async fn finish(self, ctx: Option<&RequestContext<'_>>) -> ChangedAccess {
        // A path without a grant may be one with a grant whose slashes were mistyped.
        let lookalikes = self.edit.paths.difference(&self.edit.written).flat_map(SecretPath::lookalikes);
        let paths = self.edit.paths.iter().cloned().chain(lookalikes).collect();
        // Whoever ends only a write grant expects reading to go on.
        let levels = match self.selection.level {
            Some(level) => vec![level],
            None if self.selection.is_temporary.is_some() && !self.levels.is_empty() => self.levels,
            None => AccessLevel::ALL.to_vec(),
        };
        let warnings = match ctx {
            Some(ctx) => review::after_revocation(ctx, &self.edit.identity, &paths, &levels).await.ok(),
            None => None,
        };
        self.edit.into_output(warnings)
    }
}

/// An operation of its own, because an older node would ignore a new field and revoke all grants.
struct RevokeSelected(Revoke);

impl Procedure for RevokeSelected {
    type Input = RevokeAccessGrantInput;
    type Output = ChangedAccess;

    fn start(input: RevokeAccessGrantInput, ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let RevokeAccessGrantInput { identity_name, secret_paths, write, temporary } = input;
        let all = Revoke::start(RevokeAccessInput { identity_name, secret_paths }, ctx)?;
        Ok(Self(Revoke { selection: Selection::new(write, temporary), ..all }))
    }

    async fn plan(&mut self, ctx: &RequestContext<'_>) -> Result<Steps, ApiError> {
        self.0.plan(ctx).await
    }

    fn advance(&mut self, action: Action) {
        self.0.advance(action);
    }

    fn has_progressed(&self) -> bool {
        self.0.has_progressed()
    }

    async fn finish(self, ctx: Option<&RequestContext<'_>>) -> ChangedAccess {
        self.0.finish(ctx).await
    }
}

/// Parses the identity and paths of a grant, and authorizes the caller as if it changed nothing.
pub(super) fn authorize_review(
    name: String,
    paths: Vec<String>,
    ctx: &RequestContext<'_>,
) -> Result<(Identity, BTreeSet<SecretPath>), ApiError> {
    let mut edit = Edit::start(Some(name), Some(paths), ctx)?;
    let drafts = Draft::load_all(&edit.identity, ctx)?;
    edit.plan_saving(drafts, ctx)?;
    Ok((edit.identity, edit.paths))
}

/// The progress of a grant or revocation.
struct Edit {
    identity: Identity,
    paths: BTreeSet<SecretPath>,
    /// The paths that each of the planned policy versions changes.
    planned: VecDeque<Vec<SecretPath>>,
    written: BTreeSet<SecretPath>,
}

impl Edit {
    fn start(name: Option<String>, paths: Option<Vec<String>>, ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let paths = SecretPath::parse_all(paths)?;
        let identity = IdentityName::parse(name)?.resolve(ctx, |kind| match kind {
            Kind::User => Action::ListAttachedUserPolicies,
            Kind::Group => Action::ListAttachedGroupPolicies,
            Kind::Role => Action::ListAttachedRolePolicies,
        })?;
        Ok(Self { identity, paths, planned: VecDeque::new(), written: BTreeSet::new() })
    }

    fn plan_saving(&mut self, drafts: Vec<Draft<'_>>, ctx: &RequestContext<'_>) -> Result<Steps, ApiError> {
        if drafts.iter().all(|draft| draft.changed.is_empty()) {
            // Even a request that changes nothing reveals what the identity can access.
            let arn =
                drafts.first().map_or_else(|| Draft::new(&self.identity, &[], ctx).arn, |first| first.arn.clone());
            authorize_on(ctx, Action::CreatePolicyVersion, Entity::Policy(arn))?;
        }
        let mut steps = Steps::default();
        self.planned.clear();
        for draft in drafts.into_iter().filter(|draft| !draft.changed.is_empty()) {
            draft.save(&self.identity, &mut steps, ctx)?;
            self.planned.push_back(draft.changed);
        }
        Ok(steps)
    }

    fn advance(&mut self, action: Action) {
        if action == Action::CreatePolicyVersion {
            self.written.extend(self.planned.pop_front().unwrap_or_default());
        }
    }

    fn into_output(self, warnings: Option<Vec<String>>) -> ChangedAccess {
        let unchecked = "The resulting access could not be checked. See `conclave access list PATH`.";
        ChangedAccess {
            identity_name: self.identity.to_string(),
            unchanged_paths: self.paths.difference(&self.written).map(SecretPath::to_string).collect(),
            warnings: warnings.unwrap_or_else(|| vec![unchecked.to_owned()]),
        }
    }
}

/// The next version of one of an identity's grant policies.
struct Draft<'v> {
    name: String,
    arn: String,
    /// `None` if the policy has yet to be created.
    stored: Option<&'v ManagedPolicy>,
    is_attached: bool,
    is_shared: bool,
    document: GrantDocument,
    changed: Vec<SecretPath>,
}

impl<'v> Draft<'v> {
    /// Loads the attached policies, followed by an empty one that an unfinished grant has created.
    fn load_all(identity: &Identity, ctx: &'v RequestContext<'_>) -> Result<Vec<Self>, ApiError> {
        let state = ctx.state();
        if Identity::with_id(state, identity.id).is_none_or(|current| current.name != identity.name) {
            return Err(ApiError::new(ErrorCode::NoSuchEntity, format!("{identity} has been removed or renamed.")));
        }
        let is_attached = |policy: &ManagedPolicy| identity.attached(state).contains(&PolicyRef::Customer(policy.id));
        let empty = GrantDocument::empty(ctx.namespace.account).text();
        let policies = identity.grant_policies(ctx);
        let spare = policies.iter().copied().find(|policy| !is_attached(policy) && stored_text(policy) == empty);
        let mut drafts = Vec::new();
        for policy in policies.into_iter().filter(|policy| is_attached(policy)).chain(spare) {
            authorize_on(ctx, Action::GetPolicyVersion, Entity::Policy(policy.arn().to_owned()))?;
            drafts.push(Self {
                name: policy.name.to_string(),
                arn: policy.arn().to_owned(),
                stored: Some(policy),
                is_attached: is_attached(policy),
                is_shared: identity.shares(policy, state),
                document: GrantDocument::of(policy)?,
                changed: Vec::new(),
            });
        }
        Ok(drafts)
    }

    /// Starts a policy under the first free name. Concurrent grants choose the same name, so only one creates it.
    fn new(identity: &Identity, others: &[Self], ctx: &RequestContext<'_>) -> Self {
        let account = ctx.namespace.account;
        let is_taken = |name: &str| {
            others.iter().any(|other| other.name == name)
                || PolicyName::parse(name).is_ok_and(|name| ctx.state().managed_policy_named(account, &name).is_some())
        };
        let stem = format!("access-{}-{:.100}", identity.kind.name(), identity.name);
        let mut name = stem.clone();
        let mut number = 1;
        while is_taken(&name) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        Self {
            arn: format!("arn:aws:iam::{account}:policy{}{name}", identity.policy_path()),
            name,
            stored: None,
            is_attached: false,
            is_shared: false,
            document: GrantDocument::empty(account),
            changed: Vec::new(),
        }
    }

    /// Returns whether the grant could be added to this policy.
    fn grant(&mut self, path: &SecretPath, terms: Terms, now: Timestamp) -> bool {
        let Some(next) = self.document.with_grant(path, terms, now).filter(|_| !self.is_shared) else { return false };
        self.document = next;
        self.changed.push(path.clone());
        true
    }

    fn revoke(&mut self, path: &SecretPath, selection: Selection) -> Result<(), ApiError> {
        if !self.document.remove(path, |terms| selection.includes(terms)) {
            return Ok(());
        }
        if self.is_shared {
            let message = format!(
                "The grant of {path} is in the policy {}, which is also in use elsewhere. Edit or detach that policy \
                 instead.",
                self.arn
            );
            return Err(ApiError::new(ErrorCode::InvalidInput, message));
        }
        self.changed.push(path.clone());
        Ok(())
    }

    fn save(&self, identity: &Identity, steps: &mut Steps, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
        let arn = &self.arn;
        let empty = GrantDocument::empty(ctx.namespace.account).text();
        let expected = Some(PolicyDigest::of(self.stored.map_or(&empty, stored_text)));
        if self.stored.is_none() {
            let path = identity.policy_path();
            step!(
                steps,
                ctx,
                CreatePolicy { policy_name: self.name, path: path, description: DESCRIPTION, policy_document: empty }
            )?;
        }
        if !self.is_attached {
            let name = &identity.name;
            match identity.kind {
                Kind::User => step!(steps, ctx, AttachUserPolicy { user_name: name, policy_arn: arn }, expected),
                Kind::Group => step!(steps, ctx, AttachGroupPolicy { group_name: name, policy_arn: arn }, expected),
                Kind::Role => step!(steps, ctx, AttachRolePolicy { role_name: name, policy_arn: arn }, expected),
            }?;
        }
        if let Some(policy) = self.stored.filter(|policy| policy.versions.len() >= limits::POLICY_VERSIONS)
            && let Some(oldest) = policy.versions.iter().find(|version| version.number != policy.default_version)
        {
            step!(steps, ctx, DeletePolicyVersion { policy_arn: arn, version_id: version_id(oldest.number) })?;
        }
        let text = self.document.text();
        step!(
            steps,
            ctx,
            CreatePolicyVersion { policy_arn: arn, policy_document: text, set_as_default: true },
            expected
        )
    }
}

fn check_attachment_limit(identity: &Identity, drafts: &[Draft<'_>], ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let added = drafts.iter().filter(|draft| !draft.is_attached && !draft.changed.is_empty()).count();
    if identity.attached(ctx.state()).len() + added <= limits::ATTACHED_POLICIES {
        return Ok(());
    }
    let message = format!(
        "The grants do not fit in the {} managed policies that {identity} can have. Grant a folder instead of its \
         secrets, use a group, or detach a policy.",
        limits::ATTACHED_POLICIES
    );
    Err(ApiError::new(ErrorCode::LimitExceeded, message))
}
