//! Audit sinks, which export this node's audit records to external receivers as one CloudTrail JSON object per record.
//!
//! Each sink reads the trail on its own thread, so a slow or unreachable receiver never delays requests. Delivery is
//! at-least-once: a sink's cursor advances only past records that the receiver has confirmed, and after a failure or a
//! restart the sink resumes from the cursor. Each sink's module defines what counts as a confirmation.

mod cursor;
mod event;
mod feed;
mod file;
mod https;
mod syslog;
#[cfg(test)]
mod testing;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use audit::NodeTrail;
use net::Trust;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use self::feed::Feed;
use self::file::FileSink;
use self::https::HttpsSink;
use self::syslog::SyslogSink;
use super::trail::AUDIT_DIR;
use crate::config::{Config, read_certificates};

pub(crate) use self::feed::Progress;

/// Interval at which an idle sink polls the trail.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Bounds of the exponential backoff after a failure.
const MIN_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// Timeout for connecting to a receiver, and for sending one batch.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a batch: half of nginx's default limit on request bodies.
const BATCH_BYTES: usize = 512 << 10;

/// The configured sinks, loaded but not started.
pub(crate) struct Sinks(Vec<Sink>);

impl Sinks {
    /// Loads the configured sinks. Does not connect to any receiver or write any file.
    ///
    /// # Errors
    /// Fails if a configured file is unreadable or a client certificate is unusable.
    pub(crate) fn load(config: &Config) -> anyhow::Result<Self> {
        let (audit, mut sinks) = (&config.audit, Vec::new());
        if let Some(file) = &audit.file {
            sinks.push(Sink::File(FileSink::new(file.path.clone())));
        }
        if let Some(syslog) = &audit.syslog {
            let sink = SyslogSink::new(syslog.clone(), &config.peer.advertise).context("[audit.syslog]")?;
            sinks.push(Sink::Syslog(Box::new(sink)));
        }
        if let Some(https) = &audit.https {
            sinks.push(Sink::Https(Box::new(HttpsSink::new(https.clone()).context("[audit.https]")?)));
        }
        Ok(Self(sinks))
    }

    /// Returns one error for each sink that cannot deliver anything with its current settings.
    pub(crate) fn defects(&self) -> impl Iterator<Item = anyhow::Error> {
        self.0.iter().filter_map(|sink| sink.validate().with_context(|| format!("[audit.{}]", sink.name())).err())
    }

    /// Spawns a thread per sink to deliver this node's records.
    pub(crate) fn start(self, data_dir: &Path, trail: &Arc<NodeTrail>) -> anyhow::Result<RunningSinks> {
        let (stop, mut progress) = (CancellationToken::new(), Vec::new());
        let (alive, exited) = mpsc::channel(1);
        for sink in self.0 {
            let name = sink.name();
            let feed = Feed::open(name, trail.clone(), data_dir.join(AUDIT_DIR).join(format!("sent-{name}")));
            progress.push(feed.progress().clone());
            let (stop, alive) = (stop.clone(), alive.clone());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let work = move || {
                runtime.block_on(sink.run(feed, &stop));
                drop(alive);
            };
            let thread = std::thread::Builder::new().name(format!("audit-{name}"));
            thread.spawn(work).context("cannot spawn an audit sink thread")?;
        }
        Ok(RunningSinks { progress, stop, exited })
    }
}

/// Handle to the threads of all sinks.
pub(crate) struct RunningSinks {
    progress: Vec<Arc<Progress>>,
    stop: CancellationToken,
    /// Closed when the last thread exits.
    exited: mpsc::Receiver<()>,
}

impl RunningSinks {
    pub(crate) fn progress(&self) -> Vec<Arc<Progress>> {
        self.progress.clone()
    }

    /// Returns a function that counts the records that the slowest sink has not delivered.
    pub(crate) fn max_lag(&self, trail: &Arc<NodeTrail>) -> impl Fn() -> u64 + use<> {
        let (sinks, trail) = (self.progress(), Arc::downgrade(trail));
        move || trail.upgrade().and_then(|trail| sinks.iter().map(|sink| sink.lag(&trail)).max()).unwrap_or(0)
    }

    /// Delivers the remaining records, saves the cursors and stops. A sink gives up at its first failure.
    pub(crate) async fn drain(mut self) {
        self.stop.cancel();
        self.exited.recv().await;
    }
}

enum Sink {
    File(FileSink),
    Syslog(Box<SyslogSink>),
    Https(Box<HttpsSink>),
}

/// The outcome of one delivery step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// More records may be waiting.
    Busy,
    /// All records were sent, but some are not confirmed yet.
    Unconfirmed,
    /// All records are confirmed.
    Idle,
}

impl Step {
    /// Returns the outcome of a step that has confirmed a batch.
    fn after_batch(feed: &Feed) -> Self {
        if feed.has_backlog() { Self::Busy } else { Self::Idle }
    }
}

impl Sink {
    const fn name(&self) -> &'static str {
        match self {
            Self::File(_) => "file",
            Self::Syslog(_) => "syslog",
            Self::Https(_) => "https",
        }
    }

    fn validate(&self) -> anyhow::Result<()> {
        match self {
            Self::File(sink) => sink.validate(),
            Self::Syslog(sink) => sink.validate(),
            Self::Https(sink) => sink.validate(),
        }
    }

    async fn step(&mut self, feed: &mut Feed, is_stopping: bool) -> anyhow::Result<Step> {
        match self {
            Self::File(sink) => sink.step(feed),
            Self::Syslog(sink) => sink.step(feed, is_stopping).await,
            Self::Https(sink) => sink.step(feed).await,
        }
    }

    /// Delivers records until `stop` is cancelled and the feed is drained.
    async fn run(mut self, mut feed: Feed, stop: &CancellationToken) {
        let (sink, mut backoff, mut last_error) = (self.name(), MIN_BACKOFF, None);
        feed.check_cursor().await;
        loop {
            let (is_stopping, cursor) = (stop.is_cancelled(), feed.cursor());
            let step = Box::pin(self.step(&mut feed, is_stopping)).await;
            // Only a confirmation ends an outage: a receiver may accept each connection and then drop it.
            if feed.cursor() > cursor {
                backoff = MIN_BACKOFF;
                if last_error.take().is_some() {
                    tracing::info!(sink, "audit sink recovered");
                }
            }
            feed.save_if_due();
            match step {
                Ok(Step::Busy) => tokio::task::yield_now().await,
                Ok(Step::Idle) if is_stopping => break,
                Ok(Step::Idle) => _ = tokio::time::timeout(POLL_INTERVAL, stop.cancelled()).await,
                Ok(Step::Unconfirmed) => tokio::time::sleep(POLL_INTERVAL).await,
                Err(error) => {
                    feed.rewind();
                    let error = format!("{error:#}");
                    if last_error.as_ref() != Some(&error) {
                        tracing::warn!(sink, error, "audit sink failed; unconfirmed records will be sent again");
                    }
                    feed.record_failure(&error);
                    last_error = Some(error);
                    if is_stopping {
                        break;
                    }
                    _ = tokio::time::timeout(backoff, stop.cancelled()).await;
                    backoff = (2 * backoff).min(MAX_BACKOFF);
                }
            }
        }
        feed.save();
    }
}

/// The CAs that a receiver's certificate must chain to, taken from a file or from the system trust store.
struct Authorities(Option<String>);

impl Authorities {
    fn read(ca: Option<&Path>) -> anyhow::Result<Self> {
        Ok(Self(ca.map(read_pem).transpose().context("ca")?))
    }

    fn trust(&self) -> Trust<'_> {
        self.0.as_deref().map_or(Trust::System { thumbprints: &[] }, Trust::Authorities)
    }
}

/// Reads a certificate file without parsing it. If the file is binary, returns the parser's error, which identifies the
/// format.
fn read_pem(path: &Path) -> anyhow::Result<String> {
    files::read_text(path).or_else(|_| read_certificates(path))
}

/// Checks that `ca`, or the system trust store if it is `None`, provides usable CA certificates.
fn validate_authorities(ca: Option<&Path>) -> anyhow::Result<()> {
    match ca {
        Some(path) => read_certificates(path).map(drop).context("ca"),
        None => Authorities(None).trust().client_config(None).map(drop).context("ca is not set"),
    }
}

#[cfg(test)]
mod tests {
    use super::testing::{TestTrail, request_ids};
    use super::*;
    use crate::config::{AuditFile, example_in};

    #[tokio::test]
    async fn restart_after_drain_sends_no_duplicates() {
        let trail = TestTrail::new();
        let (path, mut config) = (trail.dir().join("audit.json"), example_in(trail.dir()));
        config.audit.file = Some(AuditFile { path: path.clone() });
        let mut expected = Vec::new();
        for start in ["a", "b"] {
            let running = Sinks::load(&config).unwrap().start(trail.dir(), &trail.trail).unwrap();
            expected.extend(trail.add_many(start, 30).await);
            running.drain().await;
            assert_eq!(request_ids(&std::fs::read_to_string(&path).unwrap()), expected);
        }
    }

    #[tokio::test]
    async fn lag_counts_records_before_first_delivery() {
        let trail = TestTrail::new();
        let mut config = example_in(trail.dir());
        config.audit.file = Some(AuditFile { path: trail.dir().join("missing/audit.json") });
        trail.add_many("a", 8).await;
        let running = Sinks::load(&config).unwrap().start(trail.dir(), &trail.trail).unwrap();
        let lag = running.max_lag(&trail.trail);
        running.drain().await;
        assert_eq!(lag(), 8);
    }
}
