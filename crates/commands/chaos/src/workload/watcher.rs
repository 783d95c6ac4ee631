//! Follows all registers through one node, and resumes the stream after each interruption.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{WatchEvent, WatchPosition, WatchSecrets};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::context::Context;
use super::registers::REGISTERS;
use super::secret_call::Version;

/// The pause before a stream is reopened. The client's own backoff would delay the end of the run by seconds.
const REOPEN_DELAY: Duration = Duration::from_millis(300);

pub(super) struct Watcher {
    view: Arc<Mutex<View>>,
    _task: AbortOnDropHandle<()>,
}

/// What an application would know from the stream.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    /// The ARN and the current version of each secret, by name.
    secrets: BTreeMap<String, (String, Option<Version>)>,
    pub(super) changes: usize,
    /// When the node last confirmed that it had delivered all changes.
    pub(super) confirmed: Option<Duration>,
    /// The error that ended the watch permanently.
    pub(super) error: Option<String>,
}

impl Watcher {
    pub(super) fn start(context: &Arc<Context>, slot: usize) -> Self {
        let view = Arc::<Mutex<View>>::default();
        Self { _task: AbortOnDropHandle::new(tokio::spawn(follow(context.clone(), slot, view.clone()))), view }
    }

    pub(super) fn view(&self) -> View {
        self.view.lock().clone()
    }
}

impl View {
    pub(super) fn versions(&self) -> BTreeMap<String, Version> {
        self.secrets.iter().filter_map(|(name, (_, version))| Some((name.clone(), (*version)?))).collect()
    }

    fn apply(&mut self, event: WatchEvent, now: Duration) {
        match event {
            WatchEvent::Changed(changed) => {
                self.changes += 1;
                let version = Version::from_id(&changed.current_version_id);
                self.secrets.insert(changed.secret.name, (changed.secret.arn, version));
            }
            // A secret with the same name but another ARN was created after this deletion.
            WatchEvent::Gone { arn, name } if self.secrets.get(&name).is_some_and(|(known, _)| *known == arn) => {
                self.changes += 1;
                self.secrets.remove(&name);
            }
            WatchEvent::Reset => self.secrets.clear(),
            WatchEvent::Progress => self.confirmed = Some(now),
            _ => {}
        }
    }
}

async fn follow(context: Arc<Context>, slot: usize, view: Arc<Mutex<View>>) {
    let mut position = WatchPosition::default();
    loop {
        let node = context.target.node(slot);
        let request = WatchSecrets::default().prefix(context.secret_name(REGISTERS));
        let mut watch = node.client.watch(if position.history.is_empty() { request } else { request.after(position) });
        while context.target.node(slot).id == node.id {
            match timeout(REOPEN_DELAY, watch.next()).await {
                Ok(None | Some(Ok(WatchEvent::Interrupted(_)))) => break,
                Ok(Some(Ok(event))) => view.lock().apply(event, context.now()),
                Ok(Some(Err(error))) => {
                    view.lock().error = Some(error.to_string());
                    return;
                }
                Err(_) => {}
            }
        }
        position = watch.position().clone();
        drop(watch);
        sleep(REOPEN_DELAY).await;
    }
}
