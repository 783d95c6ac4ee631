//! ListSecretConsumers: which version of a secret each client holds.
//!
//! The delivery of a change proves nothing, because a client applies it later or never. The evidence is therefore what
//! clients report in their watches, on every node, and what the audit trail knows about all other reads. A [`Survey`]
//! collects it, and [`evidence`] turns it into one verdict per client.

mod evidence;
mod survey;

use api::responses;
use types::user_agent::Instance;
use types::{ApiError, Namespace, SecretArn, SecretName, Timestamp, VersionId, limits};

use super::messages::ListSecretConsumersInput;
use crate::pipeline::authorize::{Action, Authorized, Object, also_allowed, must_be_allowed};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::{SecretTarget, secret_target};
use crate::pipeline::{Read, RequestContext};
use crate::secrets::targets::secret_targets;

pub(crate) use evidence::{Consumer, ConsumerState, Source};
pub(crate) use survey::{Depth, Gap, Report, Survey};

use_case! {
    /// Lists a secret's consumers on all nodes and in all regions.
    ListSecretConsumers(ListSecretConsumersInput => ConsumersRequest) -> ConsumersOutput = parse,
        action = DescribeSecret;
}

impl ListSecretConsumers {
    /// The caller needs one of these, besides DescribeSecret.
    pub(crate) const ALTERNATIVES: [Action; 2] = [Action::LookupEvents, Action::PutSecretValue];
}

pub(crate) struct ConsumersRequest {
    secret: SecretTarget,
    since: Option<Timestamp>,
}

secret_targets! {
    ConsumersRequest;
}

pub(crate) struct ConsumersOutput {
    arn: SecretArn,
    name: SecretName,
    pub(crate) report: Report,
}

fn parse(input: ListSecretConsumersInput, namespace: &Namespace) -> Result<ConsumersRequest, ApiError> {
    Ok(ConsumersRequest { secret: secret_target(input.secret_id, namespace)?, since: input.start_time })
}

impl Read for ListSecretConsumers {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        may_see_consumers(&request, ctx)?;
        let secret = ctx.secret(&request.secret)?;
        let mut report = Survey::new(secret, request.since, ctx).run(Depth::Everything).await;
        let fitting = api::count_fitting(&report.consumers, limits::PAGE_BYTES);
        if fitting < report.consumers.len() {
            report.consumers.truncate(fitting);
            report.gaps.push(Gap::too_many());
        }
        Ok(ConsumersOutput { arn: secret.arn.clone(), name: secret.name.clone(), report })
    }
}

/// The consumers are known to whoever may read the trail of the secret's account, and to whoever changes the secret.
fn may_see_consumers(request: &ConsumersRequest, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    // Both are always decided, so that the audit record can be replayed with a policy that allows either.
    let [look_up, write] = ListSecretConsumers::ALTERNATIVES;
    let may_write = also_allowed(ctx, write, request);
    let is_own_account = ctx.principal.account() == Some(ctx.namespace.account);
    if is_own_account && must_be_allowed(ctx, look_up, &Object::Any, None).is_ok() {
        return Ok(());
    }
    may_write.map_err(|denied| {
        let message =
            format!("Listing consumers requires cloudtrail:LookupEvents or permission to write. {}", denied.message);
        ApiError::new(denied.code, message)
    })
}

impl Consumer {
    fn parsed_instance(&self) -> Option<Instance<'_>> {
        Instance::parse(self.instance.as_deref()?)
    }
}

responses! {
    ConsumersOutput: |output| {
        "Arn": output.arn,
        "Name": output.name,
        "CurrentVersionId": output.report.current.as_ref().map(VersionId::as_str),
        "StartTime": output.report.since,
        "Consumers": output.report.consumers,
        "Gaps": output.report.gaps,
    }
    Consumer: |consumer| {
        "Principal": consumer.principal,
        "Name": consumer.name,
        "Instance": consumer.instance,
        "Host": consumer.parsed_instance().map(|instance| instance.host),
        "Pid": consumer.parsed_instance().map(|instance| instance.pid),
        "Address": consumer.address,
        "Source": consumer.source.name(),
        "VersionId": consumer.version_id,
        "State": consumer.state.name(),
        "LastSeen": consumer.last_seen,
    }
    Gap: |gap| {
        "Cause": gap.cause,
        "Description": gap.description,
    }
}
