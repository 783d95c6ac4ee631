//! Watches, which deliver values without a request for each.

use std::sync::Arc;
use std::time::Duration;

use super::api::exposed;
use super::regions::at;
use super::secrets::Shape;
use super::site::{Sighting, Site};
use crate::secrets::messages::{WatchEvent, WatchSecretsInput};
use crate::secrets::watch::Watch;
use crate::tests::support::world::Cluster;

pub(super) struct OpenWatch {
    secret: usize,
    watch: Watch<Arc<Cluster>>,
}

impl Site {
    pub(super) async fn watch_any(&mut self, person: usize) {
        let Some(secret) = self.pick_existing_secret() else { return };
        let held = self.pick_credential(person);
        let arn = self.secrets[secret].arn.clone();
        let caller = at(&held.caller(), &arn);
        let input = WatchSecretsInput { secret_ids: vec![arn], include_values: true, ..Default::default() };
        let Ok(mut watch) = Box::pin(Watch::begin(self.other_node(), caller, input)).await else { return };
        if let Some(value) = Box::pin(next_value(&mut watch)).await {
            self.people[person].seen.insert(Sighting { secret, value, ways: held.ways });
            self.people[person].watch = Some(OpenWatch { secret, watch });
        }
    }

    /// Changes the watched secret, which a removed person must not get to see.
    pub(super) async fn check_watch_has_ended(&mut self, OpenWatch { secret, mut watch }: OpenWatch) {
        if self.secrets[secret].is_deleted || self.secrets[secret].shape == Shape::Login {
            return;
        }
        self.write_as_root(secret).await;
        let delivered = tokio::time::timeout(Duration::from_secs(5), Box::pin(next_value(&mut watch))).await;
        if delivered != Ok(None) {
            self.violations.push(format!("surviving watch of {}", self.secrets[secret].name));
        }
    }
}

/// Returns the next value, unless the watch fails or reports the secret without one first.
async fn next_value(watch: &mut Watch<Arc<Cluster>>) -> Option<String> {
    loop {
        match watch.next().await.ok()?.event {
            WatchEvent::Changed(changed) => {
                let value = exposed(changed.value?.value.plaintext());
                while !matches!(watch.next().await.map(|message| message.event), Ok(WatchEvent::Synced) | Err(_)) {}
                return Some(value);
            }
            WatchEvent::Gone(_) | WatchEvent::Synced => return None,
            WatchEvent::Reset | WatchEvent::Progress => {}
        }
    }
}
