//! Reports the repairs that this process has made to its data directory, for logs, metrics and health checks.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Instant;

use parking_lot::Mutex;

static REPAIRS: Mutex<BTreeMap<Component, Repairs>> = Mutex::new(BTreeMap::new());

/// The part of a data directory that was damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    Log,
    Checkpoint,
    Audit,
    Certificate,
    /// One of the small files, such as `node`.
    Metadata,
}

impl Component {
    pub const ALL: [Self; 5] = [Self::Log, Self::Checkpoint, Self::Audit, Self::Certificate, Self::Metadata];

    /// Returns the metric label, which is stable.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Checkpoint => "checkpoint",
            Self::Audit => "audit",
            Self::Certificate => "certificate",
            Self::Metadata => "metadata",
        }
    }
}

/// The repairs of one component since the process started.
#[derive(Clone, Debug)]
pub struct Repairs {
    pub count: u64,
    /// The description of the latest repair.
    pub latest: String,
    pub latest_at: Instant,
}

/// Logs and counts a repair. `description` says what was damaged and what was done, and must not contain user data.
pub fn record(component: Component, description: impl Display) {
    let latest = description.to_string();
    tracing::warn!(component = component.name(), "repaired damaged data: {latest}");
    let mut repairs = REPAIRS.lock();
    let count = repairs.get(&component).map_or(0, |earlier| earlier.count) + 1;
    repairs.insert(component, Repairs { count, latest, latest_at: Instant::now() });
}

/// Returns the repairs of each component that has had any.
pub fn recorded() -> BTreeMap<Component, Repairs> {
    REPAIRS.lock().clone()
}
