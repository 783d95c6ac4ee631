//! Rejects requests when connections have waited too long to be read, so that the backlog cannot grow without bound.
//!
//! Every connection gets at least one request per turn. The node thus always does useful work, and a client that waits for its
//! responses is only slowed down. That includes every HTTP/1 client.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use api::Operation;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use net::Backlog;
use parking_lot::Mutex;
use types::{ApiError, ErrorCode};

const MAX_WAIT: Duration = Duration::from_secs(1);
/// How long health reports an overload after it has ended.
const REPORT_PERIOD: Duration = Duration::from_mins(1);
const OVERLOADED: &str = "The node is overloaded. Nothing was changed. Retry the request.";

/// It has no request ID, so HTTP/2 compresses every repetition to a few bytes.
static REJECTION: LazyLock<Response<()>> =
    LazyLock::new(|| proto::to_wire_error(&ApiError::new(ErrorCode::Throttling, OVERLOADED), "").into_http());

/// Decides which requests to reject, and counts them.
#[derive(Default)]
pub(crate) struct Overload {
    rejected: AtomicU64,
    last_late_turn: Mutex<Option<Instant>>,
}

impl Overload {
    /// Returns the response to a request that must be rejected.
    pub(crate) fn reject(&self, request: &Request) -> Option<Response> {
        let backlog = request.extensions().get::<Backlog>().filter(|backlog| backlog.waited > MAX_WAIT)?;
        if backlog.position == 0 {
            *self.last_late_turn.lock() = Some(Instant::now());
            return None;
        }
        if service::action_of(Operation::of_path(request.uri().path())?).has_reserve() {
            return None;
        }
        self.rejected.fetch_add(1, Ordering::Relaxed);
        Some(REJECTION.clone().map(|()| Body::empty()))
    }

    pub(crate) fn rejected(&self) -> u64 {
        self.rejected.load(Ordering::Relaxed)
    }

    pub(crate) fn is_recent(&self) -> bool {
        self.last_late_turn.lock().is_some_and(|at| at.elapsed() < REPORT_PERIOD)
    }
}

#[cfg(test)]
mod tests {
    use tonic::{Code, Status};

    use super::*;

    const GET: &str = "/conclave.secrets.v1.Secrets/GetSecretValue";

    fn rejection(overload: &Overload, path: &str, millis: u64, position: usize) -> Option<Code> {
        let backlog = Backlog { waited: Duration::from_millis(millis), position };
        let request = http::Request::post(path).extension(backlog).body(Body::empty()).unwrap();
        overload.reject(&request).map(|response| Status::from_header_map(response.headers()).unwrap().code())
    }

    #[test]
    fn only_the_excess_of_a_late_turn_is_rejected() {
        let overload = Overload::default();
        assert!((0..200).all(|position| rejection(&overload, GET, 100, position).is_none()));
        assert!(!overload.is_recent());
        assert_eq!(rejection(&overload, GET, 5_000, 0), None);
        assert!(overload.is_recent());
        assert_eq!(rejection(&overload, GET, 5_000, 200), Some(Code::ResourceExhausted));
        assert_eq!(overload.rejected(), 1);
    }

    #[test]
    fn revocations_and_health_checks_are_never_rejected() {
        for name in ["DeleteAccessKey", "RevokeRoleSessions", "DisableKey", "CheckHealth", "Seal"] {
            let operation = api::OPERATIONS.iter().find(|operation| operation.name == name).unwrap();
            assert_eq!(rejection(&Overload::default(), operation.path, 5_000, 200), None, "{name}");
        }
    }
}
