//! Tests of access by path.

mod exposure;
mod grants;
mod listing;
mod removal;
mod temporary;

use api::access::{GrantAccessInput, ListAccessGrantsInput, RevokeAccessInput};
use state::{IdentityChange, NewGroup};
use types::{ApiError, GroupName, IamPath, IdentityKind, UniqueId};

use crate::iam::ListAccessGrants;
use crate::tests::support::principals::People;
use crate::tests::support::world::text;

fn grant_input(path: &str, to: &str, write: bool) -> GrantAccessInput {
    GrantAccessInput { identity_name: text(to), secret_paths: Some(vec![path.to_owned()]), write: Some(write) }
}

/// Grants a path as root, and returns the warnings.
async fn grant(people: &People, path: &str, to: &str, write: bool) -> Result<String, ApiError> {
    let caller = people.world.caller.with_fresh_deadline();
    Ok(people.world.pipeline.grant_access(&caller, grant_input(path, to, write)).await?.output.warnings.join("\n"))
}

/// Revokes a path as root, and returns the warnings.
async fn revoke(people: &People, path: &str, from: &str) -> Result<String, ApiError> {
    let caller = people.world.caller.with_fresh_deadline();
    let input = RevokeAccessInput { identity_name: text(from), secret_paths: Some(vec![path.to_owned()]) };
    Ok(people.world.pipeline.revoke_access(&caller, input).await?.output.warnings.join("\n"))
}

/// Returns the sorted paths of all grants that are in effect.
async fn granted(people: &People) -> Vec<String> {
    let policies = people.world.read::<ListAccessGrants>(ListAccessGrantsInput::default()).await.unwrap().policies;
    let attached = policies.into_iter().filter(|policy| !policy.identity_names.is_empty());
    let mut paths: Vec<_> = attached.flat_map(|policy| [policy.read_paths, policy.write_paths].concat()).collect();
    paths.sort();
    paths
}

/// Creates a group whose member is `ann`.
fn create_group(people: &People, name: &str) -> UniqueId {
    let id = UniqueId::new(IdentityKind::Group, key_service::random());
    let group = NewGroup { id, name: GroupName::parse(name).unwrap(), path: IamPath::root() };
    people.change(IdentityChange::CreateGroup(group)).unwrap();
    people.change(IdentityChange::AddUserToGroup { user: people.user, group: id }).unwrap();
    id
}
