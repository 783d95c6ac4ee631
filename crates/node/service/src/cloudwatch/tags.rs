//! Tagging operations for alarms, topics and the log group.

use std::collections::BTreeMap;

use api::{Output, Writer, logs, monitoring, responses, topics};
use state::{AlarmChange, Command, TopicSettings};
use types::{ApiError, ErrorCode, Namespace, Tag, limits};

use super::alarms::edit;
use super::log_group::group;
use super::targets::{ResourceRequest, Subject};
use super::validate::{self, invalid};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::secrets::messages::TagInput;

use_case! {
    ListAlarmTags(monitoring::ListTagsForResourceInput => ResourceRequest<()>) -> Tags
        = |input, home| Ok(alarm(input.resource_arn, home)?.with(()));
    ListTopicTags(topics::ListTagsForResourceInput => ResourceRequest<()>) -> Tags
        = |input, home| Ok(topic(input.resource_arn, home)?.with(()));
    /// Lists the tags of the log group, which has none. Terraform calls this when it reads the group.
    ListLogGroupTags(logs::ListTagsForResourceInput => ResourceRequest<()>) -> LogGroupTags
        = |input, home| Ok(group(input.resource_arn, home)?.with(()));
}

changes! {
    type Change = Option<Command>;

    TagAlarm(monitoring::TagResourceInput => ResourceRequest<()>) -> EmptyOutput
        = |input, home| tag(alarm(input.resource_arn, home)?, input.tags), change = retag_alarm;
    UntagAlarm(monitoring::UntagResourceInput => ResourceRequest<()>) -> EmptyOutput
        = |input, home| untag(alarm(input.resource_arn, home)?, input.tag_keys), change = retag_alarm;
    TagTopic(topics::TagResourceInput => ResourceRequest<()>) -> EmptyOutput
        = |input, home| tag(topic(input.resource_arn, home)?, input.tags), change = retag_topic;
    UntagTopic(topics::UntagResourceInput => ResourceRequest<()>) -> EmptyOutput
        = |input, home| untag(topic(input.resource_arn, home)?, input.tag_keys), change = retag_topic;
}

impl Read for ListAlarmTags {
    async fn act(request: Authorized<'_, ResourceRequest<()>>, ctx: &RequestContext<'_>) -> Result<Tags, ApiError> {
        // A deleted alarm returns no tags rather than an error. Source: responses recorded from AWS.
        let was_there =
            || ctx.state().monitoring().alarm_events(&ctx.namespace).any(|event| event.alarm == request.subject.name);
        tags_after(&request, ctx).or_else(|error| was_there().then(Vec::new).ok_or(error)).map(Tags)
    }
}

impl Read for ListTopicTags {
    async fn act(request: Authorized<'_, ResourceRequest<()>>, ctx: &RequestContext<'_>) -> Result<Tags, ApiError> {
        tags_after(&request, ctx).map(Tags)
    }
}

impl Read for ListLogGroupTags {
    async fn act(
        request: Authorized<'_, ResourceRequest<()>>,
        _: &RequestContext<'_>,
    ) -> Result<LogGroupTags, ApiError> {
        request.subject.check_log_group_exists().map(|()| LogGroupTags(BTreeMap::new()))
    }
}

fn alarm(arn: Option<String>, home: &Namespace) -> Result<Subject, ApiError> {
    let mut constraints = Constraints::default();
    let arn = constraints.required("resourceARN", arn, 1..=1_024);
    constraints.finish().map(|()| Subject::alarm_by_arn(home, arn))
}

fn topic(arn: Option<String>, home: &Namespace) -> Result<Subject, ApiError> {
    Subject::topic_by_arn(home, "ResourceArn", arn)
}

fn tag(subject: Subject, given: Option<Vec<TagInput>>) -> Result<ResourceRequest<()>, ApiError> {
    Ok(ResourceRequest { tags: validate::tags(given)?, ..subject.with(()) })
}

fn untag(subject: Subject, given: Option<Vec<String>>) -> Result<ResourceRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let tag_keys = crate::pipeline::validate::tags::take_keys(&mut constraints, given);
    constraints.finish().map(|()| ResourceRequest { tag_keys, ..subject.with(()) })
}

/// Returns the resource's tags with the request's changes applied.
fn tags_after(request: &ResourceRequest<()>, ctx: &RequestContext<'_>) -> Result<Vec<Tag>, ApiError> {
    let none = || ApiError::new(ErrorCode::ResourceNotFound, "Resource does not exist");
    let stays = |tag: &&Tag| !request.tag_keys.contains(&tag.key) && request.tags.iter().all(|new| new.key != tag.key);
    let kept = request.subject.tags(ctx).ok_or_else(none)?.iter().filter(stays);
    let tags: Vec<Tag> = kept.chain(&request.tags).cloned().collect();
    if tags.len() > limits::TAGS_PER_REQUEST {
        return Err(invalid(format!("A resource can have at most {} tags.", limits::TAGS_PER_REQUEST)));
    }
    Ok(tags)
}

fn retag_alarm(request: &ResourceRequest<()>, ctx: &RequestContext<'_>) -> Result<Option<Command>, ApiError> {
    let tags = tags_after(request, ctx)?;
    Ok(request.subject.find_alarm(ctx).and_then(|alarm| edit(ctx, vec![alarm.edit(AlarmChange::Retag { tags })])))
}

fn retag_topic(request: &ResourceRequest<()>, ctx: &RequestContext<'_>) -> Result<Option<Command>, ApiError> {
    let tags = tags_after(request, ctx)?;
    let topic = request.subject.existing_topic(ctx)?;
    Ok(Some(Command::PutTopic(topic.with(Some(TopicSettings { tags, ..topic.settings.clone() })))))
}

pub(crate) struct Tags(Vec<Tag>);

pub(crate) struct LogGroupTags(BTreeMap<String, String>);

/// A response that is an empty structure in AWS's model.
#[derive(Default)]
pub(crate) struct EmptyOutput;

impl Output for EmptyOutput {
    fn members(&self, _: &mut dyn Writer) {}
}

responses! {
    Tags: |tags| {
        "Tags": tags.0,
    }
    LogGroupTags: |tags| {
        "tags": tags.0,
    }
}
