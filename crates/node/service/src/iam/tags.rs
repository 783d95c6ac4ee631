//! IAM operations on the tags of users, roles and managed policies.

use std::sync::Arc;

use state::IdentityChange;
use types::{ApiError, ErrorCode, IdentityKind, Tag};

use super::id_of;
use super::messages::{
    ListPolicyTagsInput, ListRoleTagsInput, ListTagsOutput, ListUserTagsInput, TagPolicyInput, TagRoleInput,
    TagUserInput, UntagPolicyInput, UntagRoleInput, UntagUserInput,
};
use super::pagination::{Listing, page};
use super::validate::{
    IdentityRequest, Page, list_policy_tags, list_role_tags, list_user_tags, tag_policy, tag_role, tag_user,
    untag_policy, untag_role, untag_user,
};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Read, RequestContext};

use_case! {
    ListUserTags(ListUserTagsInput => IdentityRequest<Page>) -> ListTagsOutput = list_user_tags;
    ListRoleTags(ListRoleTagsInput => IdentityRequest<Page>) -> ListTagsOutput = list_role_tags;
    ListPolicyTags(ListPolicyTagsInput => IdentityRequest<Page>) -> ListTagsOutput = list_policy_tags;
}

changes! {
    type Change = IdentityChange;

    TagUser(TagUserInput => IdentityRequest<Vec<Tag>>) -> () = tag_user, change = tag;
    TagRole(TagRoleInput => IdentityRequest<Vec<Tag>>) -> () = tag_role, change = tag;
    TagPolicy(TagPolicyInput => IdentityRequest<Vec<Tag>>) -> () = tag_policy, change = tag;
    UntagUser(UntagUserInput => IdentityRequest<Vec<Arc<str>>>) -> () = untag_user, change = untag;
    UntagRole(UntagRoleInput => IdentityRequest<Vec<Arc<str>>>) -> () = untag_role, change = untag;
    UntagPolicy(UntagPolicyInput => IdentityRequest<Vec<Arc<str>>>) -> () = untag_policy, change = untag;
}

fn tag(request: &IdentityRequest<Vec<Tag>>, ctx: &RequestContext<'_>) -> Result<IdentityChange, ApiError> {
    Ok(IdentityChange::Tag { of: id_of(&request.entity, ctx)?, tags: (**request).clone() })
}

fn untag(request: &IdentityRequest<Vec<Arc<str>>>, ctx: &RequestContext<'_>) -> Result<IdentityChange, ApiError> {
    Ok(IdentityChange::Untag { of: id_of(&request.entity, ctx)?, keys: (**request).clone() })
}

fn list(action: Action, request: &IdentityRequest<Page>, ctx: &RequestContext<'_>) -> Result<ListTagsOutput, ApiError> {
    let id = id_of(&request.entity, ctx)?;
    let state = ctx.state();
    let tags = match id.kind() {
        IdentityKind::User => state.user(&id).map(|user| &user.tags),
        IdentityKind::Role => state.role(&id).map(|role| &role.tags),
        IdentityKind::Policy => state.managed_policy(&id).map(|policy| &policy.tags),
        IdentityKind::Group => None,
    };
    listed(action, id.as_str(), tags.ok_or(ErrorCode::InternalService)?, request, ctx)
}

/// Returns one page of `tags`, sorted by key. `of` identifies the tagged entity in the marker.
pub(super) fn listed(
    action: Action,
    of: &str,
    tags: &[Tag],
    params: &Page,
    ctx: &RequestContext<'_>,
) -> Result<ListTagsOutput, ApiError> {
    let mut tags: Vec<&Tag> = tags.iter().collect();
    tags.sort_unstable_by(|one, other| one.key.cmp(&other.key));
    let entries = tags.into_iter().map(|tag| (tag.key.as_ref().to_owned(), tag.clone()));
    let (tags, marker) = page(ctx, &Listing { action, of: &[of] }, params, entries)?;
    Ok(ListTagsOutput { tags, marker })
}

macro_rules! list_tags {
    ($($list:ident),+) => {
        $(impl Read for $list {
            async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
                list(Action::$list, &request, ctx)
            }
        })+
    };
}

list_tags!(ListUserTags, ListRoleTags, ListPolicyTags);
