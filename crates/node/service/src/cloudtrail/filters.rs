//! Turns lookup attributes into the filters of a search.

use audit::{AliasFilter, Attribute, Search};
use types::names::AliasName;
use types::{AccessKeyId, ApiError, ErrorCode, Namespace};

use crate::pipeline::RequestContext;
use crate::pipeline::resource_id::{key_arn, of_alias};

const MAX_VALUE_CHARS: usize = 2_000;

pub(super) fn aws_attribute(key: &str, value: &str) -> Option<Attribute> {
    let value = checked(value)?;
    Some(match key {
        "EventId" => Attribute::EventId(value),
        "EventName" => Attribute::EventName(value),
        "ReadOnly" => Attribute::ReadOnly(value.parse().ok()?),
        "Username" => Attribute::Username(value),
        "ResourceType" => Attribute::ResourceType(value),
        "ResourceName" => Attribute::ResourceName(value),
        "EventSource" => Attribute::EventSource(value),
        "AccessKeyId" => Attribute::AccessKeyId(value),
        _ => return None,
    })
}

/// New filters are attribute keys, because an older node rejects an unknown key but would ignore an unknown field.
pub(super) fn search_attribute(key: &str, value: &str) -> Option<Attribute> {
    match key {
        "Caller" => checked(value).map(Attribute::Caller),
        "Subject" => checked(value).map(Attribute::Subject),
        "IdentityProvider" => checked(value).map(Attribute::IdentityProvider),
        "ResourceName" => {
            checked(value).map(|it| AliasFilter::parse(&it).map_or(Attribute::Resource(it), Attribute::Alias))
        }
        "Folder" => checked(value).map(Attribute::Folder),
        "Abandoned" if value == "true" => Some(Attribute::Abandoned),
        "ReadAttempt" if value == "true" => Some(Attribute::ReadAttempt),
        "Succeeded" if value == "true" => Some(Attribute::Succeeded),
        "SessionKeys" if value.split(',').nth(Attribute::MAX_SESSIONS).is_none() => {
            let keys = value.split(',').map(|key| AccessKeyId::parse(key).map(|_| key.to_owned()));
            Some(Attribute::Sessions { keys: keys.collect::<Option<_>>()?, caller: Vec::new() })
        }
        _ => aws_attribute(key, value),
    }
}

/// Makes the session keys, if there are any, an alternative to the attributes that select a caller.
pub(super) fn combine_sessions(attributes: &mut Vec<Attribute>) -> Result<(), ApiError> {
    let mut sessions: Vec<_> = attributes.extract_if(.., |it| matches!(it, Attribute::Sessions { .. })).collect();
    match &mut sessions[..] {
        [] => {}
        [Attribute::Sessions { caller, .. }] => caller.extend(attributes.extract_if(.., |it| {
            matches!(it, Attribute::Username(_) | Attribute::Caller(_) | Attribute::AccessKeyId(_))
        })),
        _ => return Err(ApiError::new(ErrorCode::InvalidLookupAttributes, "You can specify SessionKeys only once.")),
    }
    attributes.extend(sessions);
    Ok(())
}

/// Adds to each alias the keys that it refers to, and returns their ARNs. Only operators see other accounts' aliases.
pub(super) fn resolve_aliases(search: &mut Search, ctx: &RequestContext<'_>) -> Vec<String> {
    let mut resolved = Vec::new();
    for attribute in &mut search.attributes {
        let Attribute::Alias(AliasFilter { name, scope, key_arns }) = attribute else { continue };
        let Ok(name) = AliasName::parse(name) else { continue };
        let account = scope.as_ref().map_or(ctx.namespace.account, |(_, account)| *account);
        if search.account.is_some_and(|searched| searched != account) {
            continue;
        }
        for region in ctx.regions().iter().filter(|it| scope.as_ref().is_none_or(|(region, _)| region == it.as_str())) {
            let namespace = Namespace { account, region: region.clone() };
            let key = if namespace == ctx.namespace {
                of_alias(&name, ctx)
            } else {
                ctx.state().key_of_alias(&namespace, &name)
            };
            if let Some(key) = key {
                key_arns.push(key_arn(&namespace, key.id));
            }
        }
        resolved.extend_from_slice(key_arns);
    }
    resolved
}

fn checked(value: &str) -> Option<String> {
    (1..=MAX_VALUE_CHARS).contains(&value.chars().count()).then(|| value.to_owned())
}
