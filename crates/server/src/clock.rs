//! The wall clock that a node passes to consensus and to the service.

use std::time::{SystemTime, UNIX_EPOCH};

use types::Timestamp;

#[derive(Debug)]
pub struct SystemClock;

impl consensus::Clock for SystemClock {
    fn now(&self) -> Timestamp {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }
}
