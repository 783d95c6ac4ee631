//! Limits the memory that a node uses for in-flight requests, across all connections.
//!
//! A request counts against the limit from the time its headers arrive until its response is sent. Its body is charged
//! as it arrives, not by its declared size, so a client that declares a large body and sends nothing does not affect
//! other clients. Large bodies can use only part of the memory, so they cannot block reads. The sender is not yet
//! authenticated, so each source address is limited to a share of the memory.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tasks::{BudgetPermit, Exhausted, FairBudget, Source};
use types::{ApiError, ErrorCode, limits};

/// The share of one source address. It is large because all clients may be behind one proxy.
const SOURCE_SHARE_PERCENT: u8 = 90;
const FULL: &str = "The node has too many requests in flight. Nothing was changed. Retry the request.";

/// The memory budget for in-flight requests. Clones share it.
#[derive(Clone, Debug)]
pub struct Intake {
    all: FairBudget,
    /// Requests with large bodies are charged here too.
    large: FairBudget,
}

impl Default for Intake {
    fn default() -> Self {
        let pool = |capacity| FairBudget::new(capacity, SOURCE_SHARE_PERCENT);
        Self { all: pool(limits::INTAKE_BYTES), large: pool(limits::INTAKE_BYTES - limits::INTAKE_RESERVE_BYTES) }
    }
}

impl Intake {
    /// Admits a request from `peer` that declares a body of `announced` bytes.
    ///
    /// # Errors
    /// `ServiceUnavailable` if the memory or the peer's share is exhausted. The body should not be read in that case.
    pub fn begin(&self, peer: Option<IpAddr>, announced: u64) -> Result<IntakePermit, ApiError> {
        let source = peer.map(Source::from);
        let announced = usize::try_from(announced).unwrap_or(usize::MAX).min(limits::REQUEST_BODY_BYTES);
        // The declared size is checked here, but not charged. Bytes are charged as they arrive.
        let mut all = self.all.try_acquire(source, limits::REQUEST_OVERHEAD_BYTES + announced).map_err(full)?;
        all.shrink(announced);
        if announced > limits::SMALL_BODY_BYTES {
            drop(self.large.try_acquire(source, limits::REQUEST_OVERHEAD_BYTES + announced).map_err(full)?);
        }
        let charge = Charge { source, body_bytes: 0, all, large_pool: self.large.clone(), large: None };
        Ok(IntakePermit(Arc::new(Mutex::new(charge))))
    }

    /// Returns the number of bytes in use.
    pub fn held(&self) -> usize {
        self.all.in_use()
    }
}

/// The memory charged to one request. It is released when the last clone is dropped.
#[derive(Clone)]
pub struct IntakePermit(Arc<Mutex<Charge>>);

struct Charge {
    source: Option<Source>,
    body_bytes: usize,
    all: BudgetPermit,
    large_pool: FairBudget,
    /// Set once the body exceeds the small body limit.
    large: Option<BudgetPermit>,
}

impl IntakePermit {
    /// Charges `more` additional bytes of the body before they are stored.
    ///
    /// # Errors
    /// ServiceUnavailable if the memory or the peer's share is exhausted.
    pub fn grow(&self, more: usize) -> Result<(), ApiError> {
        self.0.lock().grow(more).map_err(full)
    }
}

impl Charge {
    fn grow(&mut self, more: usize) -> Result<(), Exhausted> {
        self.all.grow(more)?;
        let body_bytes = self.body_bytes + more;
        let charged = match &mut self.large {
            Some(large) => large.grow(more),
            None if body_bytes <= limits::SMALL_BODY_BYTES => Ok(()),
            None => {
                let large = self.large_pool.try_acquire(self.source, limits::REQUEST_OVERHEAD_BYTES + body_bytes);
                large.map(|large| self.large = Some(large))
            }
        };
        match charged {
            Ok(()) => self.body_bytes = body_bytes,
            Err(Exhausted) => self.all.shrink(more),
        }
        charged
    }
}

impl fmt::Debug for IntakePermit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "IntakePermit({})", self.0.lock().body_bytes)
    }
}

fn full(_: Exhausted) -> ApiError {
    ApiError::new(ErrorCode::ServiceUnavailable, FULL)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OVERHEAD: usize = limits::REQUEST_OVERHEAD_BYTES;
    const LARGE: usize = limits::REQUEST_BODY_BYTES;

    fn receive(intake: &Intake, host: u8, bytes: usize) -> Result<IntakePermit, ApiError> {
        let held = intake.begin(Some([192, 0, 2, host].into()), bytes as u64)?;
        held.grow(bytes).map(|()| held)
    }

    fn fill(intake: &Intake, host: u8, bytes: usize) -> Vec<IntakePermit> {
        std::iter::from_fn(|| receive(intake, host, bytes).ok()).collect()
    }

    #[test]
    fn one_source_cannot_block_another() {
        let intake = Intake::default();
        let flood = [LARGE, 0].map(|bytes| fill(&intake, 1, bytes));
        assert_eq!(receive(&intake, 1, 0).unwrap_err().code, ErrorCode::ServiceUnavailable);
        receive(&intake, 2, LARGE).unwrap();
        drop(flood);
        assert_eq!((intake.held(), intake.large.in_use()), (0, 0));
    }

    #[test]
    fn large_bodies_leave_capacity_for_small_requests() {
        let intake = Intake::default();
        let _flood: Vec<_> = (1..=8).map(|host| fill(&intake, host, LARGE)).collect();
        assert!(intake.held() <= limits::INTAKE_BYTES - limits::INTAKE_RESERVE_BYTES);
        let small = receive(&intake, 1, limits::SMALL_BODY_BYTES).unwrap();
        // The client sends more than it declared.
        let before = intake.held();
        assert!(small.grow(LARGE).is_err());
        assert_eq!(intake.held(), before);
    }

    #[test]
    fn last_clone_releases_the_memory() {
        let intake = Intake::default();
        let held = receive(&intake, 1, 100).unwrap();
        let copy = held.clone();
        drop(held);
        assert_eq!(intake.held(), OVERHEAD + 100);
        drop(copy);
        assert_eq!(intake.held(), 0);
    }

    #[test]
    fn announced_size_is_not_charged() {
        let intake = Intake::default();
        let many: Vec<IntakePermit> = (0..1_000).map(|_| intake.begin(None, 1 << 20).unwrap()).collect();
        assert_eq!(intake.held(), many.len() * OVERHEAD);
    }
}
