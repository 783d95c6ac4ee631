//! Applies the plan of a rollback, one secret at a time. Each step leaves a state from which a new plan can continue.

use std::sync::atomic::{AtomicBool, Ordering};

use client::{Client, Error, UpdateSecretVersionStage};
use futures_util::{StreamExt, stream};

use super::MAX_IN_FLIGHT;
use super::plan::Item;

const CURRENT: &str = "AWSCURRENT";

/// Updates each item to say what was done.
///
/// # Errors
/// Stops if the cluster is unavailable or the outcome of a write is unknown.
pub(super) async fn apply(client: &Client, items: &mut [Item]) -> Result<(), Error> {
    let stop = &AtomicBool::new(false);
    let writes = stream::iter(items.iter_mut().filter(|item| item.has_changes())).map(|item| async move {
        if stop.load(Ordering::Relaxed) {
            item.restores = false;
            item.block("pending", "not attempted".to_owned());
            return Ok(());
        }
        match Box::pin(apply_one(client, item)).await {
            Err(Error::Refused(refusal)) => item.block("failed", refusal.message),
            Err(error) => {
                stop.store(true, Ordering::Relaxed);
                item.block("pending", "the outcome is unknown".to_owned());
                return Err(error);
            }
            Ok(()) => {}
        }
        Ok(())
    });
    let results: Vec<_> = writes.buffer_unordered(MAX_IN_FLIGHT).collect().await;
    results.into_iter().collect()
}

async fn apply_one(client: &Client, item: &mut Item) -> Result<(), Error> {
    let restores = std::mem::take(&mut item.restores);
    if client.describe_secret(&item.arn).await?.last_changed_date != item.last_changed {
        item.block("conflict", "it was changed after the plan was made, and was left as it is".to_owned());
        return Ok(());
    }
    if restores {
        client.restore_secret(&item.arn).await?;
        item.restores = true;
    }
    let Some(change) = &item.change else { return Ok(()) };
    // Naming the current version makes the cluster reject the move if another write has come first.
    let request = UpdateSecretVersionStage::new(&item.arn, CURRENT)
        .move_to_version_id(&change.to.version_id)
        .remove_from_version_id(&change.from.version_id);
    let Err(error) = client.update_secret_version_stage(request).await else { return Ok(()) };
    // The response may have been lost, or somebody else may be running the same rollback.
    let labels = client.describe_secret(&item.arn).await.ok().map(|secret| secret.version_ids_to_stages);
    let labels = labels.and_then(|mut labels| labels.remove(&change.to.version_id)).unwrap_or_default();
    if labels.iter().any(|label| label == CURRENT) { Ok(()) } else { Err(error) }
}
