//! Parsing of tag operations on users, roles and managed policies.

use std::collections::HashSet;
use std::sync::Arc;

use types::{ApiError, ErrorCode, Namespace, Tag, limits};

use super::managed_policies::{policy, take_policy};
use super::roles::{role, take_role};
use super::target::{Entity, IdentityRequest};
use super::users::{take_user, user};
use super::{Constraints, Page, take_page};
use crate::iam::messages::{
    ListPolicyTagsInput, ListRoleTagsInput, ListUserTagsInput, TagPolicyInput, TagRoleInput, TagUserInput,
    UntagPolicyInput, UntagRoleInput, UntagUserInput,
};
use crate::pipeline::validate::Pattern;
use crate::secrets::messages::TagInput;

const RESERVED_PREFIX: &str = "aws:";
const KEY: Pattern = Pattern { shown: r"[\p{L}\p{Z}\p{N}_.:/=+\-@]+", matches: has_only_tag_chars };
const VALUE: Pattern = Pattern { shown: r"[\p{L}\p{Z}\p{N}_.:/=+\-@]*", matches: has_only_tag_chars };

fn has_only_tag_chars(text: &str) -> bool {
    text.chars().all(|c| c.is_alphanumeric() || c.is_whitespace() && !c.is_control() || "_.:/=+-@".contains(c))
}

/// Extracts tags and checks their field constraints.
pub(crate) fn take(constraints: &mut Constraints, given: Option<Vec<TagInput>>) -> Vec<Tag> {
    let Some(given) = given else {
        constraints.null("tags");
        return Vec::new();
    };
    constraints.list_length("tags", Some(given.len()), 0..=limits::TAGS_PER_IDENTITY);
    let mut tags = Vec::new();
    // Tags beyond the limit were already reported, so skip their contents.
    for (position, tag) in given.into_iter().take(limits::TAGS_PER_IDENTITY).enumerate() {
        let member = format!("tags.{}.member", position + 1);
        let key = constraints.required(&format!("{member}.key"), tag.key, 1..=limits::TAG_KEY_CHARS);
        constraints.pattern(&format!("{member}.key"), &key, &KEY);
        let value = constraints.required(&format!("{member}.value"), tag.value, 0..=limits::TAG_VALUE_CHARS);
        constraints.pattern(&format!("{member}.value"), &value, &VALUE);
        tags.push(Tag { key: key.into(), value: value.into() });
    }
    tags
}

/// Checks the rules that apply to the tags as a set.
///
/// # Errors
/// InvalidInput for a reserved key, or for duplicate keys (ignoring case).
pub(crate) fn check(tags: &[Tag]) -> Result<(), ApiError> {
    let mut keys = HashSet::new();
    for tag in tags {
        if tag.key.get(..RESERVED_PREFIX.len()).is_some_and(|start| start.eq_ignore_ascii_case(RESERVED_PREFIX)) {
            return Err(invalid("Tag keys that start with aws: are reserved for AWS use."));
        }
        if !keys.insert(tag.key.to_lowercase()) {
            return Err(invalid("Duplicate tag keys found. Please note that Tag keys are case insensitive."));
        }
    }
    Ok(())
}

pub(super) fn take_keys(constraints: &mut Constraints, given: Option<Vec<String>>) -> Vec<Arc<str>> {
    let Some(keys) = given else {
        constraints.null("tagKeys");
        return Vec::new();
    };
    constraints.list_length("tagKeys", Some(keys.len()), 0..=limits::TAGS_PER_IDENTITY);
    constraints.each("tagKeys", &keys, 1..=limits::TAG_KEY_CHARS, Some(&KEY));
    keys.into_iter().map(Arc::from).collect()
}

macro_rules! parse_tag_requests {
    ($($take:ident, $entity:ident, $named:ident: $tag:ident($tag_input:ty), $untag:ident($untag_input:ty), $list:ident($list_input:ty);)+) => {
        $(
            #[doc = concat!("Parses ", stringify!($tag), ".")]
            pub(crate) fn $tag(input: $tag_input, _: &Namespace) -> Result<IdentityRequest<Vec<Tag>>, ApiError> {
                let mut constraints = Constraints::default();
                let name = $take(&mut constraints, input.$named);
                let tags = take(&mut constraints, input.tags);
                constraints.finish()?;
                check(&tags)?;
                Ok(IdentityRequest::new($entity(&name)?, tags))
            }

            #[doc = concat!("Parses ", stringify!($untag), ".")]
            pub(crate) fn $untag(input: $untag_input, _: &Namespace) -> Result<IdentityRequest<Vec<Arc<str>>>, ApiError> {
                let mut constraints = Constraints::default();
                let name = $take(&mut constraints, input.$named);
                let keys = take_keys(&mut constraints, input.tag_keys);
                constraints.finish()?;
                Ok(IdentityRequest::new($entity(&name)?, keys))
            }

            #[doc = concat!("Parses ", stringify!($list), ".")]
            pub(crate) fn $list(input: $list_input, _: &Namespace) -> Result<IdentityRequest<Page>, ApiError> {
                let mut constraints = Constraints::default();
                let name = $take(&mut constraints, input.$named);
                let page = take_page(&mut constraints, input.max_items, input.marker);
                constraints.finish()?;
                Ok(IdentityRequest::new($entity(&name)?, page))
            }
        )+
    };
}

parse_tag_requests! {
    take_user, user, user_name: tag_user(TagUserInput), untag_user(UntagUserInput), list_user_tags(ListUserTagsInput);
    take_role, role, role_name: tag_role(TagRoleInput), untag_role(UntagRoleInput), list_role_tags(ListRoleTagsInput);
    take_policy, existing_policy, policy_arn: tag_policy(TagPolicyInput), untag_policy(UntagPolicyInput), list_policy_tags(ListPolicyTagsInput);
}

fn existing_policy(arn: &str) -> Result<Entity, ApiError> {
    Ok(policy(arn))
}

fn invalid(message: &'static str) -> ApiError {
    ApiError::new(ErrorCode::InvalidInput, message)
}
