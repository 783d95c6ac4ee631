//! Collects the permissions that a request needs, for its audit record.

use audit::{Question, Requirement};
use policy::Layer;

use super::object::secret_arn;
use super::{Action, Decision, Effect, Granted, KeyObject, Object, is_granted};
use crate::pipeline::RequestContext;

/// The size of the questions that fits in an audit record beside its largest parameters.
const MAX_BYTES: usize = 16 << 10;

/// The questions of one request.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    list: Vec<Question>,
    bytes: usize,
    is_optional: bool,
}

impl Questions {
    /// Removes and returns the selected questions, or `None` if there were too many to collect.
    pub(crate) fn take(&mut self, is_selected: impl Fn(&Question) -> bool) -> Option<Vec<Question>> {
        let (selected, rest) = match self.list.iter().all(&is_selected) {
            true => (std::mem::take(&mut self.list), Vec::new()),
            false => self.list.drain(..).partition(is_selected),
        };
        self.list = rest;
        (self.bytes <= MAX_BYTES).then_some(selected)
    }

    fn add(&mut self, new: Question) {
        // A write is planned again if its first denial may be due to stale state.
        self.list.retain(|old| old.is_allowed || old.action != new.action || old.resource != new.resource);
        if !self.list.contains(&new) {
            self.bytes += new.action.len() + new.resource.as_ref().map_or(0, String::len);
            self.list.push(new);
        }
    }
}

/// Runs checks whose denial does not fail the request, such as those that filter a listing. They are not recorded.
pub(crate) fn optional<T>(ctx: &RequestContext<'_>, check: impl FnOnce() -> T) -> T {
    let outer = std::mem::replace(&mut ctx.work.questions.lock().is_optional, true);
    let result = check();
    ctx.work.questions.lock().is_optional = outer;
    result
}

/// Notes a decision on which the request depends.
pub(super) fn note(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>, decision: &Decision) {
    let requirement = match (decision.layer, decision.effect) {
        // No identity policy applies.
        (Layer::Root, _) => return,
        (Layer::Identity, Effect::Allow) if has_grant(ctx, action, object) => Requirement::NoDeny,
        (Layer::Identity, _) => Requirement::Allow,
        (_, Effect::Allow) => Requirement::NoDeny,
        (_, Effect::Deny) => Requirement::Unsatisfiable,
    };
    add(ctx, action, object.arn(), requirement, decision.effect == Effect::Allow);
}

/// Returns whether a grant alone would allow the action. A decision does not search grants if a policy allows it.
fn has_grant(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>) -> bool {
    let Object::Key(KeyObject { key: Some(key), .. }) = object else { return false };
    ctx.is_in_own_account()
        && ctx.state().grants_of(&key.id, None).next().is_some()
        && is_granted(ctx, action, object) == Granted::Yes
}

/// Notes that the caller was allowed to watch the names with a prefix.
pub(crate) fn note_folder(ctx: &RequestContext<'_>, prefix: &str) {
    add(ctx, Action::ListSecrets, Some(&secret_arn(&ctx.namespace, prefix)), Requirement::Folder, true);
}

fn add(ctx: &RequestContext<'_>, action: Action, resource: Option<&str>, requirement: Requirement, is_allowed: bool) {
    let mut questions = ctx.work.questions.lock();
    if questions.is_optional || questions.bytes > MAX_BYTES {
        return;
    }
    let region = &ctx.namespace.region;
    questions.add(Question {
        action: action.name().into(),
        resource: resource.map(str::to_owned),
        region: (*region != ctx.caller.region).then(|| region.as_str().to_owned()),
        requirement,
        is_allowed,
    });
}
