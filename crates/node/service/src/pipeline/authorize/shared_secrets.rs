//! Finds the secrets that their own resource policies share with a caller.

use std::sync::Arc;

use state::GranteeIndex;
use tokio::sync::Mutex;
use types::{ApiError, ErrorCode, UniqueId};

use crate::pipeline::RequestContext;

/// This node's index of grantees, which the first listing builds and later ones update.
#[derive(Default)]
pub(crate) struct SharedSecrets(Arc<Mutex<GranteeIndex>>);

/// Returns [`GranteeIndex::names`] for the request's account and state. A name need not exist in the request's region.
///
/// # Errors
/// ServiceUnavailable if the index is not up to date by the deadline. The update then continues for the next request.
pub(super) async fn shared_names(
    ctx: &RequestContext<'_>,
    grantee: Option<UniqueId>,
    prefix: &str,
) -> Result<Vec<Arc<str>>, ApiError> {
    let lookup = async {
        let mut index = ctx.extension::<SharedSecrets>().0.clone().lock_owned().await;
        if !index.is_current(ctx.state()) {
            let state = ctx.state().clone();
            let update = move || {
                index.update(&state);
                index
            };
            index = tasks::blocking(update).await.map_err(|_| ErrorCode::InternalService)?;
        }
        Ok(index.names(ctx.namespace.account, grantee, prefix))
    };
    tokio::time::timeout_at(ctx.deadline.into(), lookup).await.map_err(|_| ErrorCode::ServiceUnavailable)?
}
