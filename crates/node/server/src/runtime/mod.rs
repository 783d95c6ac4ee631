//! The Tokio runtimes of a node.
//!
//! Consensus, background tasks and all listeners run on the main thread. So do client connections, for as long as that
//! thread keeps up: a request that crosses threads pays for several wake-ups and ends up in smaller batches. The other
//! threads form a work-stealing pool, to which [`balance`] moves client connections when that increases throughput.
//! Open-ended requests run on neither: see [`service::Service::offload`].

mod balance;

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{io, thread};

use net::Overflow;
use tasks::Spawner;
use tokio::runtime::{Builder, Runtime};

pub(crate) struct Runtimes {
    main: Runtime,
    /// Dropped last, because blocking work on `main` may be waiting for a task in the pool.
    pool: Option<Runtime>,
}

impl Runtimes {
    /// Builds runtimes with `threads` threads in total, including the calling thread, but at most one per core.
    pub(crate) fn new(threads: usize) -> io::Result<Self> {
        let threads = thread::available_parallelism().map_or(threads, |cores| threads.min(cores.get()));
        let pool = || {
            Builder::new_multi_thread()
                .worker_threads(threads - 1)
                .thread_name("pool")
                .on_thread_park(tasks::thread_heap::collect_if_due)
                .enable_all()
                .build()
        };
        Ok(Self {
            main: Builder::new_current_thread().enable_all().build()?,
            pool: (threads > 1).then(pool).transpose()?,
        })
    }

    /// Starts balancing client connections between the main thread and the pool. Returns `None` if there is no pool.
    pub(crate) fn start_balancing(&self, spawner: &Spawner) -> Option<Overflow> {
        let overflow = Overflow::new(self.pool.as_ref()?.handle().clone());
        let _runtime = self.main.enter();
        spawner.spawn("connection balancing", balance::run(overflow.clone()));
        Some(overflow)
    }

    /// Runs `future` and the main runtime's tasks on the calling thread.
    pub(crate) fn block_on<F: Future>(&self, future: F) -> F::Output {
        self.main.block_on(future)
    }

    /// Cancels all tasks, and waits up to `timeout` for blocking work. Returns whether that work has finished.
    pub(crate) fn shut_down(self, timeout: Duration) -> bool {
        // Tokio's `shutdown_timeout` would cancel the main runtime's tasks only after the wait, although blocking work
        // may be waiting for them.
        let (running, finished) = mpsc::channel::<()>();
        let _detached = thread::Builder::new().name("shutdown".to_owned()).spawn(move || {
            drop(self);
            drop(running);
        });
        finished.recv_timeout(timeout) == Err(RecvTimeoutError::Disconnected)
    }
}
