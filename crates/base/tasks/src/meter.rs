//! Byte counters for progress displays.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the bytes of a transfer. Clones share their counters.
#[derive(Clone, Debug, Default)]
pub struct Meter {
    done: Arc<AtomicU64>,
    total: Arc<AtomicU64>,
}

impl Meter {
    pub fn add(&self, bytes: usize) {
        self.done.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Returns the combined size of the opened files, if it is known.
    pub fn total(&self) -> Option<u64> {
        Some(self.total.load(Ordering::Relaxed)).filter(|total| *total > 0 && *total >= self.done())
    }

    /// Wraps `source` to count the bytes read from it. `size` is 0 if unknown.
    pub fn reader(&self, source: impl Read + Send + 'static, size: u64) -> Box<dyn Read + Send> {
        self.total.fetch_add(size, Ordering::Relaxed);
        Box::new(Metered { source, meter: self.clone() })
    }
}

struct Metered<R> {
    source: R,
    meter: Meter,
}

impl<R: Read> Read for Metered<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.source.read(buffer).inspect(|bytes| self.meter.add(*bytes))
    }
}
