//! The ExplainOwnAccess operation: which actions the caller is denied on a secret.

use std::collections::BTreeMap;

use api::console::ExplainOwnAccessInput;
use api::responses;
use types::{ApiError, ErrorCode, Namespace};

use super::history::SecretQuery;
use crate::pipeline::authorize::any_caller::AnyCaller;
use crate::pipeline::authorize::{Action, Authorized, Object, also_allowed, may_use_key, must_be_allowed};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::secret_target;
use crate::pipeline::secret_keys::key_uses;
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::secrets::targets::CurrentValue;

const OWN_ACTIONS: usize = 50;

use_case! {
    /// Returns the denial messages that the caller would get for the given actions.
    ExplainOwnAccess(ExplainOwnAccessInput => AnyCaller<(SecretQuery, Vec<Action>)>) -> Denials = parse_own_access_query;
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

impl Read for ExplainOwnAccess {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Denials, ApiError> {
        let AnyCaller((of, actions)) = &*request;
        let denial = |action: &Action| {
            let decided = match action {
                Action::GetSecretValue => also_allowed(ctx, *action, &CurrentValue::Named(&of.secret)),
                Action::LookupEvents => must_be_allowed(ctx, *action, &Object::Any, None).map(drop),
                _ => also_allowed(ctx, *action, of),
            };
            let decided = decided.and_then(|()| may_use_keys(*action, of, ctx));
            decided.err().map(|error| (action.name().to_owned(), error.message.into_owned()))
        };
        let mut denials = BTreeMap::new();
        for action in actions {
            denials.extend(crate::pipeline::authorize::questions::optional(ctx, || denial(action)));
            ctx.work.yield_if_needed().await?;
        }
        Ok(Denials { by_action: denials, now: ctx.earliest_time() })
    }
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

responses! {
    Denials: |denials| {
        "Denials": denials.by_action,
        "ClusterDate": denials.now,
    }
}
