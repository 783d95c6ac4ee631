//! Applies the plan of a rollback, separately for each secret. Each step leaves a state from which a new plan can continue.

use std::sync::atomic::{AtomicBool, Ordering};

use client::{Client, DeleteSecret, Error, UpdateSecretVersionStage};
use futures_util::{StreamExt, stream};

use super::MAX_IN_FLIGHT;
use super::item::{Change, Item};
use crate::commands::secret::history::CURRENT;
use crate::output::progress;

/// Updates each item to say what was done.
///
/// # Errors
/// Stops if the cluster is unavailable or the outcome of a write is unknown.
pub(super) async fn apply(client: &Client, items: &mut [Item]) -> Result<(), Error> {
    let stop = &AtomicBool::new(false);
    let changed: Vec<&mut Item> = items.iter_mut().filter(|item| item.has_changes()).collect();
    let writes = stream::iter(changed).map(|item| async move {
        if stop.load(Ordering::Relaxed) {
            item.skip("pending", "not attempted".to_owned());
            return Ok(());
        }
        let has_two_steps = item.deletes && item.change.is_some();
        match Box::pin(apply_one(client, item)).await {
            Err(Error::Refused(refusal)) => {
                item.block("failed", refusal.message);
                // A refused first step has changed nothing.
                item.applied.take_if(|_| !item.restores && !has_two_steps);
            }
            Err(error) => {
                stop.store(true, Ordering::Relaxed);
                item.block("pending", "the outcome is unknown".to_owned());
                return Err(error);
            }
            Ok(()) => {}
        }
        Ok(())
    });
    let results: Vec<_> =
        progress::tracked("Writing", " secrets", writes.buffer_unordered(MAX_IN_FLIGHT)).collect().await;
    results.into_iter().collect()
}

async fn apply_one(client: &Client, item: &mut Item) -> Result<(), Error> {
    let planned = item.transition();
    let restores = std::mem::take(&mut item.restores);
    if client.describe_secret(&item.arn).await?.last_changed_date != item.last_changed {
        item.block("conflict", "it was changed after the plan was made, and was left as it is".to_owned());
        return Ok(());
    }
    item.applied = planned;
    if restores {
        client.restore_secret(&item.arn).await?;
        item.restores = true;
    }
    if let Some(change) = &item.change {
        move_current(client, &item.arn, change).await?;
    }
    if item.deletes {
        let expected = item.final_version().map_or("", String::as_str);
        client.delete_secret(DeleteSecret::new(&item.arn).expected_current_version_id(expected)).await?;
    }
    Ok(())
}

async fn move_current(client: &Client, arn: &str, change: &Change) -> Result<(), Error> {
    // Naming the current version makes the cluster reject the move if another write has come first.
    let request = UpdateSecretVersionStage::new(arn, CURRENT)
        .move_to_version_id(&change.to.version_id)
        .remove_from_version_id(&change.from.version_id)
        .refuse_if_rotating(true);
    let Err(error) = client.update_secret_version_stage(request).await else { return Ok(()) };
    // The response may have been lost, or somebody else may be running the same rollback.
    let labels = client.describe_secret(arn).await.ok().map(|secret| secret.version_ids_to_stages);
    let labels = labels.and_then(|mut labels| labels.remove(&change.to.version_id)).unwrap_or_default();
    if labels.iter().any(|label| label == CURRENT) { Ok(()) } else { Err(error) }
}
