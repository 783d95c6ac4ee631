//! The TagResource and UntagResource operations.

use state::{Applied, Command};
use types::ApiError;

use super::messages::{TagResourceInput, UntagResourceInput};
use super::validate::{self, TagResourceRequest, UntagResourceRequest};
use crate::pipeline::authorize::{Authorized, must_keep_access};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, RequestContext, UseCase, Write};

use_case! {
    TagResource(TagResourceInput => TagResourceRequest) -> () = validate::tag_resource;
}

impl Write for TagResource {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_primary(&request.secret)?;
        // `apply` enforces the limit on the number of tags.
        let tagged = secret.tagged(request.tags.clone(), usize::MAX)?;
        must_keep_access(ctx, Self::ACTION, &**request, &tagged.into())?;
        let target = secret.arn.clone();
        Ok(Plan::Propose(Command::TagResource(state::TagResource { target, tags: request.tags.clone() })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        super::secret_output(applied).map(drop)
    }
}

use_case! {
    UntagResource(UntagResourceInput => UntagResourceRequest) -> () = validate::untag_resource;
}

impl Write for UntagResource {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_primary(&request.secret)?;
        must_keep_access(ctx, Self::ACTION, &**request, &secret.untagged(&request.keys).into())?;
        let target = secret.arn.clone();
        Ok(Plan::Propose(Command::UntagResource(state::UntagResource { target, keys: request.keys.clone() })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        super::secret_output(applied).map(drop)
    }
}
