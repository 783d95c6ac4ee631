//! Audit records for watches, apart from the records of the values that a watch reads.

use ::audit::{Resource, Value};
use state::Secret;
use types::{SecretName, limits};

use super::request::WatchRequest;
use super::visibility::target;
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authorize::{Action, Decision, Effect, authorize, questions};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Pipeline, RequestContext};
use crate::secrets::validate::DescribeSecretRequest;

const SECRET_TYPE: &str = "AWS::SecretsManager::Secret";
/// Size of a resource entry in a record, excluding its ARN and name.
const RESOURCE_OVERHEAD_BYTES: usize = 64;

/// Lists the watched secrets and prefixes in the audit record for the start of a watch.
///
/// Records have a size limit, so secrets that do not fit are only counted. Existing secrets come first, so that made-up
/// names cannot displace them.
pub(super) fn describe(request: &WatchRequest, ctx: &RequestContext<'_>, record: &mut OpenRecord<'_>) {
    for name in request.targets.iter().map(|target| &target.secret.given).chain(&request.prefixes) {
        record.add_search_term(name);
    }
    let mut resources: Vec<_> = request.targets.iter().map(|target| resource(&target.secret, ctx)).collect();
    resources.sort_by(|(exists, one), (other_exists, other)| (other_exists, &one.arn).cmp(&(exists, &other.arn)));
    resources.dedup_by(|(_, one), (_, other)| one.arn == other.arn);
    let total = resources.len();
    let mut bytes = 0;
    let fits = |resource: &Resource| {
        bytes += RESOURCE_OVERHEAD_BYTES + resource.arn.len() + resource.name.as_ref().map_or(0, String::len);
        bytes <= limits::PARAMETERS_BYTES
    };
    record.resources = resources.into_iter().map(|(_, resource)| resource).take_while(fits).collect();

    let prefixes = request.prefixes.iter().cloned().map(Value::Text).collect();
    let mut details = vec![
        ("namePrefixes".to_owned(), Value::List(prefixes)),
        ("includeValues".to_owned(), Value::Bool(request.with_values)),
    ];
    if let Ok(omitted @ 1..) = i64::try_from(total - record.resources.len()) {
        details.push(("omittedResources".to_owned(), Value::Integer(omitted)));
    }
    record.details.push(("watch".to_owned(), Value::Map(details)));
}

/// Records the permissions that a watch's prefixes needed. One that is a secret's name needs only that to read it, which
/// the reads record.
pub(super) fn note_allowed_prefixes(request: &WatchRequest, ctx: &RequestContext<'_>, record: &mut OpenRecord<'_>) {
    for prefix in &request.prefixes {
        if !SecretName::parse(prefix).is_ok_and(|name| ctx.state().secret_named(&ctx.namespace, &name).is_some()) {
            questions::note_folder(ctx, prefix);
        }
        record.decision = Some(Decision::without_policy(Effect::Allow, policy::Layer::Unconditional));
    }
}

/// Returns whether a secret exists in the caller's account, along with its entry in the audit record. Secrets in other
/// accounts are not looked up, because the record must not reveal whether they exist.
fn resource(target: &SecretTarget, ctx: &RequestContext<'_>) -> (bool, Resource) {
    let kind = SECRET_TYPE.to_owned();
    let account = Some(ctx.namespace.account);
    match ctx.secret(target) {
        Ok(secret) => {
            (true, Resource { kind, arn: secret.arn.to_string(), name: Some(secret.name.to_string()), account })
        }
        Err(_) => (false, Resource { kind, arn: target.given.clone(), name: None, account: None }),
    }
}

/// Records that the watcher was denied permission to describe a secret in its own account, and therefore does not
/// receive its value.
pub(super) async fn record_denial<R: Replicated>(pipeline: &Pipeline<R>, secret: &Secret, ctx: &RequestContext<'_>) {
    let mut record = pipeline.open_record(Action::DescribeSecret, ctx.caller);
    record.principal = Some(ctx.principal.clone());
    record.session = ctx.session.clone();
    let request = DescribeSecretRequest { secret: target(&secret.arn) };
    let decided = authorize(ctx, Action::DescribeSecret, &request, &mut record.decision).map(drop);
    let _denial = record.end(decided).await;
}
