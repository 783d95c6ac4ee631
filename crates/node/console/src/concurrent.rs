//! Makes a page's calls for many items concurrently.
//!
//! A call does not leave the process, but it waits for a quorum: a read to confirm the leader, and a write to be
//! durable. Concurrent calls share that wait.

use futures_util::stream::{self, Buffered, Iter};
use futures_util::{StreamExt, TryStreamExt};
use types::ApiError;

/// Maximum number of concurrent calls for one list.
pub(crate) const MAX_IN_FLIGHT: usize = 16;

/// Yields the results in order. It takes a `Vec`, because a closure would keep the page's future from being `Send`.
pub(crate) fn in_order<F: Future>(calls: Vec<F>) -> Buffered<Iter<std::vec::IntoIter<F>>> {
    stream::iter(calls).buffered(MAX_IN_FLIGHT)
}

/// Returns all results in order, or the first error.
pub(crate) async fn try_all<T>(calls: Vec<impl Future<Output = Result<T, ApiError>>>) -> Result<Vec<T>, ApiError> {
    in_order(calls).try_collect().await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn calls_overlap_up_to_the_limit() {
        let started = &Cell::new(0);
        let call = |_| async move {
            started.set(started.get() + 1);
            std::future::pending::<Result<(), ApiError>>().await
        };

        assert!(try_all((0..100).map(call).collect()).now_or_never().is_none());
        assert_eq!(started.get(), MAX_IN_FLIGHT);
    }
}
