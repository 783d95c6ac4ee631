//! A cache of the date-sorted secret indexes that recent listings on this node have used.
//!
//! Building an index scans every secret in the region, so it is cached, and each page pays only for the changes since
//! the previous one. An index pins its whole state in memory, so it is evicted soon after its last use.

use std::time::Instant;

use parking_lot::Mutex;
use state::{DateOrder, DateOrdering, SecretDate};
use types::{ApiError, Namespace, limits};

use crate::pipeline::RequestContext;

/// Work budget charged for inserting one secret.
const STEPS_PER_INSERT: u64 = 512;
/// An index is always updated incrementally for up to this many changes, however small the region.
const MIN_INCREMENTAL_STEPS: usize = 1_024;

/// The cached indexes, least recently used first.
#[derive(Debug, Default)]
pub(crate) struct DateOrders(Mutex<Vec<(Instant, DateOrder)>>);

impl DateOrders {
    /// Returns the date-sorted index of the secrets in the request's region, as of the request's state.
    ///
    /// # Errors
    /// Any error from [`RequestBudget::yield_if_needed`](crate::pipeline::budget::RequestBudget::yield_if_needed).
    pub(super) async fn order(&self, ctx: &RequestContext<'_>, date: SecretDate) -> Result<DateOrder, ApiError> {
        let followed = match self.known(&ctx.namespace, date) {
            // Rebuild the index if there are more changes than it has secrets. The extra changes come from other
            // accounts and regions.
            Some(known) => {
                let max = known.len().max(MIN_INCREMENTAL_STEPS);
                finished(known.update_to(ctx.state()), max, ctx).await?
            }
            None => None,
        };
        let order = match followed {
            Some(order) => order,
            None => {
                let started = DateOrder::of(ctx.state(), &ctx.namespace, date);
                finished(started, usize::MAX, ctx).await?.ok_or(types::ErrorCode::InternalService)?
            }
        };
        self.keep(order.clone());
        Ok(order)
    }

    /// Evicts indexes that no listing has used recently.
    pub(crate) fn evict_unused(&self) {
        let gone: Vec<_> = {
            let mut orders = self.0.lock();
            orders.extract_if(.., |(used, _)| used.elapsed() > limits::DATE_ORDER_AGE).collect()
        };
        drop(gone);
    }

    fn known(&self, namespace: &Namespace, date: SecretDate) -> Option<DateOrder> {
        let orders = self.0.lock();
        orders.iter().find(|(_, order)| is_of(order, namespace, date)).map(|(_, order)| order.clone())
    }

    /// Caches an index, replacing its previous version, and evicts others if the total size exceeds the limit.
    fn keep(&self, order: DateOrder) {
        let mut gone = Vec::new();
        let mut orders = self.0.lock();
        gone.extend(orders.extract_if(.., |(_, known)| is_of(known, order.namespace(), order.date())));
        orders.push((Instant::now(), order));
        let mut remaining = limits::DATE_ORDER_ENTRIES;
        let fitting = orders.iter().rev().take_while(|(_, order)| {
            let fits = order.len() <= remaining;
            remaining = remaining.saturating_sub(order.len());
            fits
        });
        // Always keep the newest.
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

/// Drives `ordering` to completion. Returns `None` if that takes more than `max` steps.
async fn finished(
    mut ordering: DateOrdering<'_>,
    max: usize,
    ctx: &RequestContext<'_>,
) -> Result<Option<DateOrder>, ApiError> {
    let mut left = max;
    while ordering.step() {
        let Some(fewer) = left.checked_sub(1) else { return Ok(None) };
        left = fewer;
        ctx.work.steps.take(STEPS_PER_INSERT);
        ctx.work.yield_if_needed().await?;
    }
    Ok(Some(ordering.finish()))
}
