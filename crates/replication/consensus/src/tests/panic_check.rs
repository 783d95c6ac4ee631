//! Fails a test in which a node's background task has panicked.

use std::thread;

use futures_util::FutureExt;
use parking_lot::Mutex;
use tasks::Supervisor;
use types::NodeId;

use crate::ReplicaConfig;

/// The supervisors of every node that a test has started. They are checked when this is dropped.
#[derive(Default)]
pub(super) struct PanicCheck(Mutex<Vec<(NodeId, Supervisor)>>);

impl PanicCheck {
    pub(super) fn watch(&self, config: &ReplicaConfig) {
        self.0.lock().push((config.node, config.supervisor.clone()));
    }

    /// Allows panics on a node until it is restarted.
    pub(super) fn allow(&self, id: u64) {
        self.0.lock().retain(|(node, _)| node.0 != id);
    }
}

impl Drop for PanicCheck {
    fn drop(&mut self) {
        if thread::panicking() {
            return;
        }
        for (node, supervisor) in self.0.get_mut() {
            let mut panicked = supervisor.panicked_tasks();
            if let Some(critical) = supervisor.failed().now_or_never() {
                panicked.push(critical.name);
            }
            assert!(panicked.is_empty(), "tasks of node {node} panicked: {panicked:?}");
        }
    }
}
