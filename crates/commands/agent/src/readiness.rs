//! Readiness: whether the cluster accepts the agent, and the agent has loaded its secrets and rendered its files once.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::cache::{Access, Cache};
use crate::status::{State, Status};

/// Maximum number of problems in a status.
const MAX_PROBLEMS: usize = 50;

/// The steps that must complete before the agent is ready.
#[derive(Default)]
pub(crate) struct Readiness {
    steps: Vec<Step>,
    /// The steps that belong to rendered files.
    files: Vec<Step>,
}

/// A background task's part of the status.
#[derive(Clone)]
pub(crate) struct Step(Arc<Mutex<Progress>>);

struct Progress {
    /// What the step waits for, until it first completes.
    pending: Option<String>,
    problems: Vec<String>,
}

impl Readiness {
    /// Adds a step. The status reports `pending` until the step completes.
    pub(crate) fn step(&mut self, pending: String) -> Step {
        let step = Step(Arc::new(Mutex::new(Progress { pending: Some(pending), problems: Vec::new() })));
        self.steps.push(step.clone());
        step
    }

    /// Adds the step of a rendered file.
    pub(crate) fn file_step(&mut self, pending: String) -> Step {
        let step = self.step(pending);
        self.files.push(step.clone());
        step
    }

    /// Returns the number of files that cannot be rendered, written or reloaded.
    pub(crate) fn failing_files(&self) -> usize {
        self.files.iter().filter(|step| !step.lock().problems.is_empty()).count()
    }

    pub(crate) fn status(&self, cache: &Cache) -> Status {
        let mut problems: Vec<String> = match cache.access() {
            Access::Rejected(reason) => return Status { state: State::Rejected, problems: vec![reason.to_owned()] },
            Access::Unknown => vec!["the cluster has not responded yet".to_owned()],
            Access::Accepted => self.steps.iter().filter_map(|step| step.lock().pending.clone()).collect(),
        };
        let state = if problems.is_empty() { State::Ready } else { State::Starting };
        let denied = cache.stats().denied_entries;
        if denied > 0 {
            problems.push(format!("the cluster now refuses to return {denied} of the cached entries"));
        }
        problems.extend(self.steps.iter().flat_map(|step| step.lock().problems.clone()));
        problems.truncate(MAX_PROBLEMS);
        Status { state, problems }
    }
}

impl Step {
    /// Completes the step, and replaces its problems.
    pub(crate) fn complete(&self, problems: Vec<String>) {
        *self.lock() = Progress { pending: None, problems };
    }

    pub(crate) fn set_problems(&self, problems: Vec<String>) {
        self.lock().problems = problems;
    }

    fn lock(&self) -> MutexGuard<'_, Progress> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use client::ErrorCode;
    use client::testing::TestCluster;
    use tokio::time::sleep;

    use super::*;
    use crate::cache::Key;
    use crate::{Config, prefetch};

    const SECOND: Duration = Duration::from_secs(1);

    fn start(prefetch: &[&str]) -> (TestCluster, Arc<Cache>, Readiness) {
        let cluster = TestCluster::default();
        let mut readiness = Readiness::default();
        cluster.put("db", "one");
        let cache =
            Cache::start(cluster.client(), Config::default().cache_limits(), &tasks::Supervisor::default().critical());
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
            "rejected\nthe cluster rejects the agent's credentials or role: check the credentials and `role_arn`"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn missing_and_denied_secrets_are_warnings() {
        let (cluster, cache, readiness) = start(&["db", "missing"]);
        sleep(SECOND).await;
        let status = || readiness.status(&cache).to_string();
        assert_eq!(status(), "ready\ncannot load entry 2 of `prefetch`: ResourceNotFoundException");
        cluster.put("missing", "value");
        sleep(90 * SECOND).await;
        assert_eq!(status(), "ready");
        cluster.refuse_value("db", Some(ErrorCode::AccessDenied));
        sleep(SECOND).await;
        assert_eq!(status(), "ready\nthe cluster now refuses to return 1 of the cached entries");
    }
}
