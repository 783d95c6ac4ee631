//! The commands that end an identity's remaining access to a path.

use std::{iter, ptr};

use state::{LoadedPolicy, State};
use types::ApiError;
use types::shell::quoted;

use super::document::{AccessLevel, GrantDocument};
use super::identity::Identity;
use super::path::SecretPath;
use super::reach::{Holder, Scope};
use crate::pipeline::RequestContext;

/// The number of policies for which one message gives commands.
const MAX_POLICIES: usize = 10;

/// Says how to end the access. Removes one allowing policy after another from the analysis, until none is left.
pub(super) async fn describe(
    ctx: &RequestContext<'_>,
    identity: &Identity,
    (path, scopes): (&SecretPath, &mut [Scope<'_>]),
    level: AccessLevel,
) -> Result<String, ApiError> {
    let mut holder = Holder::of(identity, ctx)?;
    let mut commands = Vec::new();
    let mut rest = None;
    for _ in 0..MAX_POLICIES {
        let Some(reach) = holder.reach(ctx, scopes, level).await? else { break };
        let policies = &mut holder.policies.identity;
        let Some(policy) = reach.access.identity_policy.and_then(|index| policies.get(index)).map(|it| it.name) else {
            rest = Some(format!(
                "Find the other policies with `conclave access list {path}`, and change a secret's own with `conclave \
                 secret policy put`."
            ));
            break;
        };
        // The inline policies of a user and a group can have the same name.
        policies.retain(|other| !ptr::eq(other.name, policy));
        for command in commands_for(policy, identity, path, ctx)? {
            let command = format!("`conclave {command}`");
            if !commands.contains(&command) {
                commands.push(command);
            }
        }
    }
    let run = (!commands.is_empty()).then(|| format!("To end it, run {}.", commands.join(" and ")));
    Ok(Vec::from_iter(run.into_iter().chain(rest)).join(" "))
}

/// Returns the commands that keep one policy from giving the identity access to the path.
fn commands_for(
    policy: &str,
    identity: &Identity,
    path: &SecretPath,
    ctx: &RequestContext<'_>,
) -> Result<Vec<String>, ApiError> {
    let state = ctx.state();
    let groups = state.user(&identity.id).into_iter().flat_map(|user| user.groups.iter().copied());
    let owners = iter::once(identity.id).chain(groups).filter_map(|id| Identity::with_id(state, id));
    let name = quoted(&identity.name);
    let mut commands = Vec::new();
    for owner in owners.filter(|owner| has_policy(owner, policy, state)) {
        if owner.id != identity.id {
            commands
                .push(format!("iam remove-user-from-group --user-name {name} --group-name {}", quoted(&owner.name)));
            continue;
        }
        let granted = overlapping_grants(policy, identity, path, ctx)?;
        let kind = identity.kind.name();
        commands.push(if !granted.is_empty() {
            format!("access revoke {} --from {identity}", granted.join(" "))
        } else if policy.starts_with("arn:") {
            format!("iam detach-{kind}-policy --{kind}-name {name} --policy-arn {}", quoted(policy))
        } else {
            format!("iam delete-{kind}-policy --{kind}-name {name} --policy-name {}", quoted(policy))
        });
    }
    Ok(commands)
}

fn has_policy(owner: &Identity, policy: &str, state: &State) -> bool {
    let mut policies: Vec<LoadedPolicy<'_>> = Vec::new();
    if let Some(permissions) = state.permissions(&owner.id) {
        permissions.collect(state, &mut policies);
    }
    policies.iter().any(|own| ptr::eq(own.name, policy))
}

/// Returns the quoted paths that `policy` grants around or inside `path`, if it is one of the identity's grant policies.
fn overlapping_grants(
    policy: &str,
    identity: &Identity,
    path: &SecretPath,
    ctx: &RequestContext<'_>,
) -> Result<Vec<String>, ApiError> {
    let Some(stored) = identity.grant_policies(ctx).into_iter().find(|stored| stored.arn() == policy) else {
        return Ok(Vec::new());
    };
    let document = GrantDocument::of(stored)?;
    let overlapping = document.grants().filter(|(granted, _)| granted.overlaps(path));
    let mut paths: Vec<_> = overlapping.map(|(granted, _)| quoted(granted.as_str())).collect();
    paths.sort();
    paths.dedup();
    Ok(paths)
}
