//! ExplainOwnAccess and BatchExplainOwnAccess: which actions the caller is denied on secrets.

use std::collections::BTreeMap;

use api::console::{BatchExplainOwnAccessInput, ExplainOwnAccessInput};
use api::responses;
use types::{ApiError, ErrorCode, Namespace, limits};

use super::history::SecretQuery;
use crate::pipeline::authorize::any_caller::AnyCaller;
use crate::pipeline::authorize::{Action, Authorized, Object, also_allowed, may_use_key, must_be_allowed, questions};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::secret_target;
use crate::pipeline::secret_keys::key_uses;
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::secrets::targets::CurrentValue;

const OWN_ACTIONS: usize = 50;
const BATCH_ACTIONS: usize = 4;

use_case! {
    /// Returns the denial messages that the caller would get for the given actions.
    ExplainOwnAccess(ExplainOwnAccessInput => AnyCaller<(SecretQuery, Vec<Action>)>) -> Denials = parse_own_access_query;
    /// Does the same for several secrets.
    BatchExplainOwnAccess(BatchExplainOwnAccessInput => AnyCaller<BatchQuery>) -> BatchDenials
        = parse_batch_query, action = ExplainOwnAccess;
}

pub(crate) struct BatchQuery {
    secrets: Vec<SecretQuery>,
    actions: Vec<Action>,
}

pub(crate) fn action(name: &str) -> Result<Action, ApiError> {
    let found = Action::from_name(name).filter(|action| action.name().starts_with("secretsmanager:"));
    found.ok_or_else(|| {
        ApiError::new(
            ErrorCode::InvalidInput,
            "The action must be a Secrets Manager action, such as secretsmanager:GetSecretValue.",
        )
    })
}

fn parse_own_access_query(
    input: ExplainOwnAccessInput,
    home: &Namespace,
) -> Result<AnyCaller<(SecretQuery, Vec<Action>)>, ApiError> {
    let mut constraints = Constraints::default();
    let names = input.action_names.unwrap_or_default();
    constraints.list_length("actionNames", Some(names.len()), 0..=OWN_ACTIONS);
    constraints.finish()?;
    let parse =
        |name: &String| if name == Action::LookupEvents.name() { Ok(Action::LookupEvents) } else { action(name) };
    let actions = names.iter().map(parse).collect::<Result<_, _>>()?;
    Ok(AnyCaller((SecretQuery { secret: secret_target(input.secret_id, home)? }, actions)))
}

fn parse_batch_query(input: BatchExplainOwnAccessInput, home: &Namespace) -> Result<AnyCaller<BatchQuery>, ApiError> {
    let secret_ids = input.secret_id_list.unwrap_or_default();
    let names = input.action_names.unwrap_or_default();
    let mut constraints = Constraints::default();
    constraints.list_length("secretIdList", Some(secret_ids.len()), 1..=limits::EXPLAINED_SECRETS);
    constraints.list_length("actionNames", Some(names.len()), 1..=BATCH_ACTIONS);
    constraints.finish()?;
    let parse_secret = |secret_id| secret_target(Some(secret_id), home).map(|secret| SecretQuery { secret });
    let secrets = secret_ids.into_iter().map(parse_secret).collect::<Result<_, _>>()?;
    let actions = names.iter().map(|name| action(name)).collect::<Result<_, _>>()?;
    Ok(AnyCaller(BatchQuery { secrets, actions }))
}

impl Read for ExplainOwnAccess {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Denials, ApiError> {
        let AnyCaller((of, actions)) = &*request;
        let mut denials = BTreeMap::new();
        for &action in actions {
            if let Some(message) = denial(action, of, ctx) {
                denials.insert(action.name().to_owned(), message);
            }
            ctx.work.yield_if_needed().await?;
        }
        Ok(Denials { by_action: denials, now: ctx.earliest_time() })
    }
}

impl Read for BatchExplainOwnAccess {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<BatchDenials, ApiError> {
        let AnyCaller(BatchQuery { secrets, actions }) = &*request;
        let mut denials = Vec::new();
        for of in secrets {
            for &action in actions {
                if let Some(message) = denial(action, of, ctx) {
                    denials.push(PredictedDenial { secret_id: of.secret.given.clone(), action, message });
                }
                ctx.work.yield_if_needed().await?;
            }
        }
        Ok(BatchDenials(denials))
    }
}

/// Returns the message with which the action would be denied.
fn denial(action: Action, of: &SecretQuery, ctx: &RequestContext<'_>) -> Option<String> {
    let decided = questions::optional(ctx, || {
        match action {
            Action::GetSecretValue => also_allowed(ctx, action, &CurrentValue::Named(&of.secret))?,
            Action::LookupEvents => must_be_allowed(ctx, action, &Object::Any, None).map(drop)?,
            _ => also_allowed(ctx, action, of)?,
        }
        may_use_keys(action, of, ctx)
    });
    decided.err().map(|error| error.message.into_owned())
}

fn may_use_keys(action: Action, of: &SecretQuery, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let uses = ctx.secret(&of.secret).map(|secret| key_uses(action, secret, ctx.state())).unwrap_or_default();
    uses.into_iter().try_for_each(|used| may_use_key(ctx, used.action, used.key, || used.context))
}

#[derive(Debug)]
pub(crate) struct Denials {
    by_action: BTreeMap<String, String>,
    now: types::Timestamp,
}

#[derive(Debug)]
pub(crate) struct BatchDenials(Vec<PredictedDenial>);

#[derive(Debug)]
struct PredictedDenial {
    secret_id: String,
    action: Action,
    message: String,
}

responses! {
    BatchDenials: |denials| {
        "Denials": denials.0,
    }
    PredictedDenial: |denial| {
        "SecretId": denial.secret_id,
        "ActionName": denial.action.name(),
        "Message": denial.message,
    }
    Denials: |denials| {
        "Denials": denials.by_action,
        "ClusterDate": denials.now,
    }
}
