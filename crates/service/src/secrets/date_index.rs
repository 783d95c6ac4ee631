//! The orders by date that listings have asked this node for lately.
//!
//! Making one costs a look at every secret of the region. So it is kept, and each page only pays for what has changed
//! since the page before. An order keeps its whole state in memory, so it goes soon when no listing uses it.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use state::{DateOrder, DateOrdering, SecretDate};
use types::{ApiError, Namespace, limits};

use crate::pipeline::RequestContext;

/// Steps of placing one secret.
const STEPS_PER_PLACE: u64 = 512;
/// Secrets of a region up to which an order is followed whatever has changed.
const FOLLOWED_AT_LEAST: usize = 1_024;

/// The orders, the one that was used last at the end.
#[derive(Debug, Default)]
pub(crate) struct DateOrders(Mutex<Vec<(Instant, DateOrder)>>);

impl DateOrders {
    /// The order of the secrets in the view's region, on its state.
    ///
    /// # Errors
    /// Those of [`Work::pause`](crate::pipeline::budget::Work::pause).
    pub(super) async fn order(&self, ctx: &RequestContext<'_>, date: SecretDate) -> Result<DateOrder, ApiError> {
        let followed = match self.known(&ctx.namespace, date) {
            // More changes than secrets are those of other accounts and regions.
            Some(known) => {
                let most = known.len().max(FOLLOWED_AT_LEAST);
                finished(known.following(ctx.state()), most, ctx).await?
            }
            None => None,
        };
        let order = match followed {
            Some(order) => order,
            None => {
                let begun = DateOrder::of(ctx.state(), &ctx.namespace, date);
                finished(begun, usize::MAX, ctx).await?.ok_or(types::ErrorCode::InternalService)?
            }
        };
        self.keep(order.clone());
        Ok(order)
    }

    /// Drops the orders that no listing has used for a while.
    pub(crate) fn forget_unused(&self) {
        let gone: Vec<_> = {
            let mut orders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            orders.extract_if(.., |(used, _)| used.elapsed() > limits::DATE_ORDER_AGE).collect()
        };
        drop(gone);
    }

    fn known(&self, namespace: &Namespace, date: SecretDate) -> Option<DateOrder> {
        let orders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        orders.iter().find(|(_, order)| is_of(order, namespace, date)).map(|(_, order)| order.clone())
    }

    /// Keeps an order in the place of itself as it was. Others have to go if they are too large together.
    fn keep(&self, order: DateOrder) {
        let mut gone = Vec::new();
        let mut orders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        gone.extend(orders.extract_if(.., |(_, known)| is_of(known, order.namespace(), order.date())));
        orders.push((Instant::now(), order));
        let mut room = limits::DATE_ORDER_ENTRIES;
        let fitting = orders.iter().rev().take_while(|(_, order)| {
            let fits = order.len() <= room;
            room = room.saturating_sub(order.len());
            fits
        });
        // The newest stays in any case.
        let staying = fitting.count().max(1);
        let going = orders.len() - staying;
        gone.extend(orders.drain(..going));
        drop(orders);
        drop(gone);
    }
}

fn is_of(order: &DateOrder, namespace: &Namespace, date: SecretDate) -> bool {
    order.date() == date && order.namespace() == namespace
}

/// The finished order; `None` if that takes more than `most` steps.
async fn finished(
    mut ordering: DateOrdering<'_>,
    most: usize,
    ctx: &RequestContext<'_>,
) -> Result<Option<DateOrder>, ApiError> {
    let mut left = most;
    while ordering.step() {
        let Some(fewer) = left.checked_sub(1) else { return Ok(None) };
        left = fewer;
        ctx.work.steps.take(STEPS_PER_PLACE);
        ctx.work.pause().await?;
    }
    Ok(Some(ordering.finish()))
}
