//! Alarms, topics and the log group as authorization targets.

use std::sync::Arc;

use state::{Alarm, Topic};
use types::{ApiError, ErrorCode, Namespace, Tag};

use super::validate::invalid;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::{Conditions, Object, Target};

/// Name of the only log group.
pub(crate) const LOG_GROUP: &str = "conclave/cloudtrail";
/// Maximum ARN length.
const ARN_CHARS: usize = 1_024;

/// A reference to an alarm, topic or log group, which need not exist.
#[derive(Clone)]
pub(crate) struct Subject {
    kind: Kind,
    /// Empty for an ARN in another account or region, which never resolves.
    pub(super) name: Arc<str>,
    pub(super) arn: String,
}

#[derive(Clone, Copy)]
enum Kind {
    Alarm,
    Topic,
    LogGroup,
}

/// A request that targets one resource.
pub(crate) struct ResourceRequest<T> {
    pub(super) subject: Subject,
    /// The tags that the request sets.
    pub(super) tags: Vec<Tag>,
    /// The tag keys that the request removes.
    pub(super) tag_keys: Vec<Arc<str>>,
    /// The remaining request parameters.
    pub(super) params: T,
}

impl Subject {
    pub(super) fn alarm(home: &Namespace, name: &str) -> Self {
        Self { kind: Kind::Alarm, name: name.into(), arn: Alarm::arn_of(home, name) }
    }

    pub(super) fn topic(home: &Namespace, name: &str) -> Self {
        Self { kind: Kind::Topic, name: name.into(), arn: Topic::arn_of(home, name) }
    }

    pub(super) fn log_group(home: &Namespace, name: &str) -> Self {
        let arn = format!("arn:aws:logs:{}:{}:log-group:{name}", home.region, home.account);
        Self { kind: Kind::LogGroup, name: name.into(), arn }
    }

    pub(super) fn alarm_by_arn(home: &Namespace, arn: String) -> Self {
        let name = arn.strip_prefix(&Alarm::arn_of(home, "")).unwrap_or_default().into();
        Self { kind: Kind::Alarm, name, arn }
    }

    /// Parses the topic ARN in the request field `member`, with SNS's error messages.
    pub(super) fn topic_by_arn(home: &Namespace, member: &str, arn: Option<String>) -> Result<Self, ApiError> {
        let refusal = |reason: &str| Err(invalid(format!("Invalid parameter: {member} Reason: {reason}")));
        let Some(arn) = arn else { return refusal("no value for required parameter") };
        match arn.split(':').count() {
            _ if arn.len() > ARN_CHARS => refusal("An ARN must have at most 1024 characters"),
            count @ ..6 => refusal(&format!("An ARN must have at least 6 elements, not {count}")),
            _ => {
                let name = arn.strip_prefix(&Topic::arn_of(home, "")).unwrap_or_default().into();
                Ok(Self { kind: Kind::Topic, name, arn })
            }
        }
    }

    pub(super) const fn with<T>(self, params: T) -> ResourceRequest<T> {
        ResourceRequest { subject: self, tags: Vec::new(), tag_keys: Vec::new(), params }
    }

    pub(super) fn find_alarm<'v>(&self, ctx: &'v RequestContext<'_>) -> Option<&'v Arc<Alarm>> {
        ctx.state().monitoring().alarm(&ctx.namespace, &self.name)
    }

    pub(super) fn find_topic<'v>(&self, ctx: &'v RequestContext<'_>) -> Option<&'v Arc<Topic>> {
        ctx.state().monitoring().topic(&ctx.namespace, &self.name)
    }

    /// Returns the topic, or fails with `NotFound`.
    pub(super) fn existing_topic<'v>(&self, ctx: &'v RequestContext<'_>) -> Result<&'v Arc<Topic>, ApiError> {
        self.find_topic(ctx).ok_or_else(|| ApiError::new(ErrorCode::NotFound, "Topic does not exist"))
    }

    /// Fails with `ResourceNotFound` unless this is the only log group.
    pub(super) fn check_log_group_exists(&self) -> Result<(), ApiError> {
        let none = || ApiError::new(ErrorCode::ResourceNotFound, "The specified log group does not exist.");
        (*self.name == *LOG_GROUP).then_some(()).ok_or_else(none)
    }

    /// Returns the resource's tags, or `None` if it does not exist.
    pub(super) fn tags<'v>(&self, ctx: &'v RequestContext<'_>) -> Option<&'v [Tag]> {
        match self.kind {
            Kind::Alarm => self.find_alarm(ctx).map(|alarm| alarm.tags.as_slice()),
            Kind::Topic => self.find_topic(ctx).map(|topic| topic.settings.tags.as_slice()),
            Kind::LogGroup => None,
        }
    }
}

impl Target for Subject {
    fn resource(&self) -> Option<&str> {
        Some(&self.arn)
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        if let Kind::Topic = self.kind
            && let Some(topic) = self.find_topic(ctx)
        {
            return Object::Topic { arn: &self.arn, topic };
        }
        let arn = match self.kind {
            // In AWS policies, a log group's ARN also covers its streams.
            Kind::LogGroup => format!("{}:*", self.arn).into(),
            Kind::Alarm | Kind::Topic => self.arn.as_str().into(),
        };
        Object::Named { arn, tags: self.tags(ctx).unwrap_or_default() }
    }
}

impl<T> Target for ResourceRequest<T> {
    fn resource(&self) -> Option<&str> {
        self.subject.resource()
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        self.subject.object(ctx)
    }

    fn conditions<'v>(&'v self, conditions: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        match self.tag_keys.as_slice() {
            [] => conditions.request_tags(&self.tags),
            keys => conditions.set_many("aws:TagKeys", keys.iter().map(|key| &**key)),
        }
    }
}
