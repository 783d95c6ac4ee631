//! Validation and traversal of composite alarm rules while a write is planned.
//!
//! Planning cannot yield, so these traversals get only a small part of the request's budget. [`PLAN_STEPS`] covers the
//! largest possible region once its rules are cached. A traversal that runs out of steps has still cached some rules,
//! so a retry gets further.

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use ::cloudwatch::{AlarmGraph, NewState, OverBudget, Rule, RuleCache};
use state::{Alarm, AlarmState};
use types::{ApiError, ErrorCode, Steps};

use super::Monitor;
use super::validate::validation_error;
use crate::pipeline::RequestContext;

const PLAN_STEPS: u64 = 1 << 25;
/// Work budget for finding the parents that change together with a child.
const PARENT_STEPS: u64 = 1 << 23;
/// Maximum number of composite alarms updated together with a child.
const MAX_PARENT_UPDATES: usize = 16;
const LOADING: &str = "The node is still loading the rules of this region's composite alarms. Retry the request.";

/// Rejects a rule for the alarm `name` that could never be evaluated or never be true.
pub(super) fn check_rule(text: &str, name: &str, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let all = ctx.state().monitoring();
    let home = &ctx.namespace;
    let rule = Rule::parse(text, home).map_err(validation_error)?;
    if let Some(child) = rule.children().find(|child| all.alarm(home, child).is_none()) {
        return Err(validation_error(format!("The alarm {child} in the rule does not exist.")));
    }
    if let Some(child) = walk(ctx, PLAN_STEPS, |_, steps| rule.contradiction(steps)).map_err(loading)? {
        return Err(validation_error(format!(
            "The rule can never be true: it is false in every state of the alarm {child}."
        )));
    }
    let is_cyclic =
        walk(ctx, PLAN_STEPS, |rules, steps| AlarmGraph::new(all, home, rules, steps).closes_cycle(name, &rule, steps));
    if is_cyclic.map_err(loading)? {
        Err(validation_error("The rule creates a cycle: the alarm would depend on itself."))
    } else {
        Ok(())
    }
}

/// Rejects the deletion of alarms that are still referenced by another alarm's rule.
pub(super) fn check_unreferenced(deleted: &[&Arc<Alarm>], ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let names: HashSet<&str> = deleted.iter().map(|alarm| &*alarm.name).collect();
    walk(ctx, PLAN_STEPS, |rules, steps| {
        let alarms = ctx.state().monitoring().alarms_from(&ctx.namespace, "");
        for parent in alarms.filter(|alarm| !names.is_empty() && !names.contains(&*alarm.name)) {
            let Some(rule) = rules.rule(parent, steps).map_err(loading)? else { continue };
            steps.take(rule.children().map(|child| 64 + child.len() as u64).sum());
            if let Some(child) = rule.children().find(|child| names.contains(child)) {
                return Err(validation_error(format!(
                    "The alarm {child} is referenced by the rule of the alarm {}. Change or delete that composite \
                     alarm first.",
                    parent.name
                )));
            }
        }
        Ok(())
    })
}

/// Returns the composite alarms that change when `child` enters the state `value`. Any that exceed the limits are left
/// to the leader's next evaluation.
pub(super) fn changed_parents(
    child: &Alarm,
    value: AlarmState,
    ctx: &RequestContext<'_>,
) -> Vec<(Arc<Alarm>, NewState)> {
    walk(ctx, PARENT_STEPS, |rules, steps| {
        let graph = AlarmGraph::new(ctx.state().monitoring(), &ctx.namespace, rules, steps);
        let mut parents = Vec::new();
        for found in graph.parents_after(child, (value, ctx.clock.settled()), steps).take(MAX_PARENT_UPDATES) {
            let Ok((parent, next)) = found else {
                let account = ctx.namespace.account;
                tracing::info!(%account, "SetAlarmState exceeded its step budget; the leader will update the remaining parents");
                break;
            };
            parents.push((parent.clone(), next));
        }
        parents
    })
}

/// Runs `job` with at most `limit` steps of the request's budget.
fn walk<T>(ctx: &RequestContext<'_>, limit: u64, job: impl FnOnce(&RuleCache, &Steps) -> T) -> T {
    let granted = limit.min(ctx.work.steps.left());
    let empty = RuleCache::default();
    let steps = Steps::new(granted);
    let result = job(ctx.extension::<OnceLock<Monitor>>().get().map_or(&empty, |monitor| &monitor.rules), &steps);
    ctx.work.steps.take(granted - steps.left());
    result
}

/// Returns `Throttling`, which SDKs retry automatically.
fn loading(_: OverBudget) -> ApiError {
    ApiError::new(ErrorCode::Throttling, LOADING)
}
