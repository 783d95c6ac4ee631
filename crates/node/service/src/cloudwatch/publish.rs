//! SNS `Publish`: sends a caller's message to a topic's subscribers.

use api::responses;
use api::topics::{MessageAttributeInput, PublishInput};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use state::{Applied, Command, MessageAttribute, NoticeText};
use types::{ApiError, Namespace};

use super::new_id;
use super::targets::{ResourceRequest, Subject};
use super::validate::invalid;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, RequestContext, Write};

// Limits from the SNS API reference, Publish.
const MESSAGE_BYTES: usize = 256 << 10;
const SUBJECT_CHARS: usize = 100;
const ATTRIBUTES: usize = 10;

use_case! {
    /// Queues a message for delivery by the leader.
    Publish(PublishInput => ResourceRequest<NoticeText>) -> Published = parse;
}

fn parse(input: PublishInput, home: &Namespace) -> Result<ResourceRequest<NoticeText>, ApiError> {
    let topic = Subject::topic_by_arn(home, "TopicArn", input.topic_arn.or(input.target_arn))?;
    if input.message_structure.is_some() {
        return Err(invalid("Invalid parameter: MessageStructure Reason: per-protocol messages are not supported"));
    }
    let message =
        input.message.filter(|text| !text.is_empty()).ok_or_else(|| invalid("Invalid parameter: Empty message"))?;
    let is_line =
        |text: &String| (1..=SUBJECT_CHARS).contains(&text.chars().count()) && !text.chars().any(char::is_control);
    if !input.subject.iter().all(is_line) {
        return Err(invalid("Invalid parameter: Subject"));
    }
    let given = input.message_attributes.unwrap_or_default();
    let attributes = (given.len() <= ATTRIBUTES).then(|| given.into_iter().map(attribute).collect()).flatten();
    let attributes = attributes.ok_or_else(|| {
        invalid(
            "Invalid parameter: MessageAttributes Reason: at most 10 are allowed, and each needs a name and a value \
             that matches its type",
        )
    })?;
    let text =
        NoticeText { id: new_id().into(), subject: input.subject.map(Into::into), message: message.into(), attributes };
    if text.bytes() > MESSAGE_BYTES {
        Err(invalid("Invalid parameter: Message too long"))
    } else {
        Ok(topic.with(text))
    }
}

fn attribute(given: MessageAttributeInput) -> Option<MessageAttribute> {
    let name = given.name.filter(|name| (1..=256).contains(&name.len()))?;
    let typed = given.value?;
    let data_type = typed.data_type?;
    let value = match data_type.split('.').next()? {
        "String" => typed.string_value?,
        "Number" => typed.string_value.filter(|text| text.parse().is_ok_and(f64::is_finite))?,
        "Binary" => STANDARD.encode(typed.binary_value?),
        _ => return None,
    };
    Some(MessageAttribute { name: name.into(), data_type: data_type.into(), value: value.into() })
}

impl Write for Publish {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Published>, ApiError> {
        let topic = request.subject.existing_topic(ctx)?;
        let text = request.params.clone();
        let home = topic.home.clone();
        let decided_on = topic.changed_at;
        Ok(Plan::Propose(Command::Publish(state::Publish { home, topic: topic.name.clone(), decided_on, text })))
    }

    fn output(applied: Applied, request: &Self::Request, _: &RequestContext<'_>) -> Option<Published> {
        (applied == Applied::Noted).then(|| Published(request.params.id.to_string()))
    }
}

pub(crate) struct Published(String);

responses! {
    Published: |published| {
        "MessageId": published.0,
    }
}
