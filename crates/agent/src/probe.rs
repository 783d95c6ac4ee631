//! Readiness: whether the cluster accepts the agent, and the agent has loaded its secrets and rendered its files once.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::cache::{Access, Cache};

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
const MAX_RESPONSE_BYTES: u64 = 64 << 10;
/// Maximum number of problems in a status.
const MAX_PROBLEMS: usize = 50;

/// An agent's status. Its `Display` form is the body of `/readyz`: the state, then one problem per line.
#[derive(Debug, PartialEq, Eq)]
pub struct Status {
    pub state: State,
    /// Why the agent is not ready, or warnings if it is. They name no secrets, because `/readyz` needs no token.
    pub problems: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Ready,
    Starting,
    /// The cluster rejects the agent's credentials or region.
    Rejected,
}

/// The steps that must complete before the agent is ready.
#[derive(Default)]
pub(crate) struct Readiness(Vec<Step>);

/// A background task's part of the status.
#[derive(Clone)]
pub(crate) struct Step(Arc<Mutex<Progress>>);

struct Progress {
    /// What the step waits for, until it first completes.
    pending: Option<String>,
    problems: Vec<String>,
}

impl Status {
    /// Asks the agent at `address` for its status, and waits up to `wait` for it to start.
    ///
    /// # Errors
    /// Fails if no agent responds there.
    pub async fn fetch(address: SocketAddr, wait: Duration) -> anyhow::Result<Self> {
        let deadline = Instant::now() + wait;
        loop {
            let result = timeout(PROBE_TIMEOUT, Self::request(address)).await;
            let result = result.unwrap_or_else(|elapsed| Err(elapsed.into()));
            if result.as_ref().is_ok_and(|status| status.state != State::Starting) || Instant::now() >= deadline {
                return result.with_context(|| format!("cannot reach an agent at {address}"));
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    async fn request(address: SocketAddr) -> anyhow::Result<Self> {
        let mut stream = TcpStream::connect(address).await?;
        let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.take(MAX_RESPONSE_BYTES).read_to_string(&mut response).await?;
        Self::parse(&response).context("unexpected response")
    }

    fn parse(response: &str) -> Option<Self> {
        let mut lines = response.split_once("\r\n\r\n")?.1.lines();
        let name = lines.next()?;
        let state = [State::Ready, State::Starting, State::Rejected].into_iter().find(|state| state.name() == name)?;
        Some(Self { state, problems: lines.map(|line| line.replace(char::is_control, " ")).collect() })
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.state.name())?;
        self.problems.iter().try_for_each(|problem| write!(f, "\n{problem}"))
    }
}

impl State {
    const fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Starting => "starting",
            Self::Rejected => "rejected",
        }
    }
}

impl Readiness {
    /// Adds a step. The status reports `pending` until the step completes.
    pub(crate) fn step(&mut self, pending: String) -> Step {
        let step = Step(Arc::new(Mutex::new(Progress { pending: Some(pending), problems: Vec::new() })));
        self.0.push(step.clone());
        step
    }

    pub(crate) fn status(&self, cache: &Cache) -> Status {
        let mut problems: Vec<String> = match cache.access() {
            Access::Rejected(reason) => return Status { state: State::Rejected, problems: vec![reason.to_owned()] },
            Access::Unknown => vec!["the cluster has not responded yet".to_owned()],
            Access::Accepted => self.0.iter().filter_map(|step| step.lock().pending.clone()).collect(),
        };
        let state = if problems.is_empty() { State::Ready } else { State::Starting };
        let denied = cache.stats().denied_entries;
        if denied > 0 {
            problems.push(format!("the cluster now refuses to return {denied} of the cached entries"));
        }
        problems.extend(self.0.iter().flat_map(|step| step.lock().problems.clone()));
        problems.truncate(MAX_PROBLEMS);
        Status { state, problems }
    }
}

impl Step {
    /// Completes the step, and replaces its problems.
    pub(crate) fn complete(&self, problems: Vec<String>) {
        *self.lock() = Progress { pending: None, problems };
    }

    pub(crate) fn fail(&self, problem: String) {
        self.lock().problems = vec![problem];
    }

    fn lock(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use client::ErrorCode;
    use client::testing::TestCluster;

    use super::*;
    use crate::cache::Key;
    use crate::{Config, prefetch};

    const SECOND: Duration = Duration::from_secs(1);

    fn start(prefetch: &[&str]) -> (TestCluster, Arc<Cache>, Readiness) {
        let (cluster, mut readiness) = (TestCluster::default(), Readiness::default());
        cluster.put("db", "one");
        let cache = Cache::start(cluster.client(), Config::default().cache_limits());
        let targets = prefetch.iter().map(|&name| name.to_owned()).collect();
        tokio::spawn(prefetch::run(cache.clone(), targets, readiness.step(String::new())));
        (cluster, cache, readiness)
    }

    #[tokio::test(start_paused = true)]
    async fn rejected_agent_is_not_ready_until_it_is_accepted() {
        use ErrorCode::{AccessDenied, InvalidSignature, UnrecognizedClient, Validation};
        for code in [UnrecognizedClient, InvalidSignature, Validation, AccessDenied] {
            for prefetch in [&[][..], &["db"]] {
                let (cluster, cache, readiness) = start(prefetch);
                assert_eq!(readiness.status(&cache).state, State::Starting);
                for (failure, state) in [
                    (Some(code), State::Rejected),
                    (Some(ErrorCode::ServiceUnavailable), State::Rejected),
                    (None, State::Ready),
                    (Some(ErrorCode::ServiceUnavailable), State::Ready),
                    (Some(code), State::Rejected),
                ] {
                    cluster.fail(failure);
                    sleep(90 * SECOND).await;
                    let status = readiness.status(&cache);
                    assert_eq!((status.state, status.problems.is_empty()), (state, state == State::Ready), "{code:?}");
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn read_with_a_revoked_credential_ends_readiness_at_once() {
        let (cluster, cache, readiness) = start(&[]);
        sleep(SECOND).await;
        cluster.fail(Some(ErrorCode::UnrecognizedClient));
        assert!(cache.read(Key::current("db".to_owned())).await.is_err());
        assert_eq!(
            readiness.status(&cache).to_string(),
            "rejected\nthe cluster rejects the agent's credentials or role"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn missing_and_denied_secrets_are_warnings() {
        let (cluster, cache, readiness) = start(&["db", "missing"]);
        sleep(SECOND).await;
        let status = || readiness.status(&cache).to_string();
        assert_eq!(status(), "ready\ncannot load entry 2 of `prefetch`: ResourceNotFoundException");
        cluster.put("missing", "value");
        sleep(61 * SECOND).await;
        assert_eq!(status(), "ready");
        cluster.refuse_value("db", Some(ErrorCode::AccessDenied));
        sleep(SECOND).await;
        assert_eq!(status(), "ready\nthe cluster now refuses to return 1 of the cached entries");
    }
}
