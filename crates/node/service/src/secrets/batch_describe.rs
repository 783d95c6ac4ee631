//! DescribeSecrets: the metadata of many secrets in one request.
//!
//! It is authorized like a search of the caller's own secrets, and each name is then authorized as by DescribeSecret.
//! A name that is denied or does not fit in the response is left out. The caller learns why from DescribeSecret, which
//! also records the denial.

use std::collections::BTreeSet;

use api::console::DescribeSecretsInput;
use types::{ApiError, ErrorCode, Namespace, SecretName, limits};

use super::describe::describe_fully;
use super::messages::DescribeSecretsOutput;
use super::validate::DescribeSecretRequest;
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Authorized, Object, Target, also_allowed};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::target;
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

const MAX_NAMES: usize = 500;
/// Cost of describing a secret and preparing its decision. The evaluation is charged separately.
const STEPS_PER_SECRET: u64 = 1 << 14;

use_case! {
    /// Reads the metadata of those of the named secrets that the caller may describe.
    DescribeSecrets(DescribeSecretsInput => NamedSecrets) -> DescribeSecretsOutput = parse, action = ListSecrets;
}

pub(crate) struct NamedSecrets(Vec<DescribeSecretRequest>);

impl Target for NamedSecrets {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn is_allowed_by_default(&self) -> bool {
        true
    }
}

fn parse(input: DescribeSecretsInput, home: &Namespace) -> Result<NamedSecrets, ApiError> {
    let names = input.names.unwrap_or_default();
    let mut constraints = Constraints::default();
    constraints.list_length("names", Some(names.len()), 0..=MAX_NAMES);
    constraints.each("names", &names, 1..=limits::SECRET_NAME_CHARS, None);
    constraints.finish()?;
    // An ARN is not a valid name, so no request reaches into another account.
    let names: BTreeSet<String> = names.into_iter().filter(|name| SecretName::parse(name).is_ok()).collect();
    let requests = names.into_iter().map(|name| Ok(DescribeSecretRequest { secret: target(name, home)? }));
    requests.collect::<Result<_, ApiError>>().map(NamedSecrets)
}

impl Read for DescribeSecrets {
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(named: Authorized<'_, NamedSecrets>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let mut output = DescribeSecretsOutput::default();
        let mut bytes = 0;
        // With large policies, the response ends early instead of exceeding the work limit.
        let reserve = ctx.work.steps.left() / 2;
        for request in &named.0 {
            ctx.work.steps.take(STEPS_PER_SECRET);
            ctx.work.yield_if_needed().await?;
            if ctx.work.steps.left() < reserve {
                break;
            }
            if optional(ctx, || also_allowed(ctx, Action::DescribeSecret, request)).is_err() {
                continue;
            }
            match ctx.secret(&request.secret) {
                Ok(secret) => {
                    let description = describe_fully(secret, ctx);
                    bytes += api::size(&description);
                    if bytes > limits::PAGE_BYTES {
                        break;
                    }
                    output.secrets.push(description);
                }
                Err(error) if error.code == ErrorCode::ResourceNotFound => {
                    output.missing_names.push(request.secret.given.clone());
                }
                Err(error) => return Err(error),
            }
        }
        Ok(output)
    }
}
