//! Audit sinks, which export this node's audit records to external receivers as one CloudTrail JSON object per record.
//!
//! Each sink reads the trail on its own thread, so a slow or unreachable receiver never delays requests. Delivery is
//! at-least-once: a sink's cursor advances only past records that the receiver has confirmed, and after a failure or a
//! restart the sink resumes from the cursor. Each sink's module defines what counts as a confirmation.
//! The leader also delivers the records that removed nodes have left behind.

mod confinement;
mod cursor;
mod event;
mod feed;
mod file;
mod https;
mod inspection;
mod removed_nodes;
mod rotation;
mod running;
mod syslog;
#[cfg(test)]
mod testing;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use audit::NodeTrail;
use net::Trust;
use tasks::Spawner;
use tokio_util::sync::CancellationToken;
use types::backoff::Backoff;

use self::feed::Feed;
use self::file::FileSink;
use self::https::HttpsSink;
use self::removed_nodes::InheritedFeeds;
use self::syslog::SyslogSink;
use crate::config::{AuditFile, Config, HttpsCollector, Material, SyslogServer};

pub(crate) use self::confinement::Confinement;
pub(crate) use self::feed::Progress;
pub(crate) use self::running::{RunningSinks, SinksHandle};

/// Interval at which an idle sink polls the trail.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Delay after a failure.
const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(500), max: Duration::from_secs(10) };
/// Timeout for connecting to a receiver, and for sending one batch.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a replaced sink waits for the audit record of the request that replaced it.
const HANDOVER_DELAY: Duration = Duration::from_millis(500);
/// How long a replaced sink may keep sending its backlog. Its successor receives the rest.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);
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
        let audit = &config.audit;
        let file = audit.file.as_ref().map(|file| Ok(Sink::file(file, None)));
        let syslog = audit.syslog.as_ref().map(|syslog| Sink::syslog(syslog, &config.peer.advertise));
        let https = audit.https.as_ref().map(Sink::https);
        [file, syslog, https].into_iter().flatten().collect::<anyhow::Result<_>>().map(Self)
    }

    /// Returns one error for each sink that cannot deliver anything with its current settings.
    pub(crate) fn defects(&self) -> impl Iterator<Item = anyhow::Error> {
        self.0.iter().filter_map(Sink::defect)
    }

    /// Spawns a thread per sink to deliver this node's records, after [`RunningSinks::release_when_allowed`].
    pub(crate) fn start(
        self,
        data_dir: &Path,
        trail: &Arc<NodeTrail>,
        spawner: Spawner,
    ) -> anyhow::Result<RunningSinks> {
        let running = RunningSinks::new(data_dir, trail, spawner);
        self.0.into_iter().try_for_each(|sink| running.handle().replace(sink.name(), Some(sink)))?;
        Ok(running)
    }
}

/// A sink that is loaded but not started.
pub(crate) enum Sink {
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
    /// Creates a file sink. `confinement` is required if the path comes from the cluster settings.
    pub(crate) fn file(file: &AuditFile, confinement: Option<&Confinement>) -> Self {
        Self::File(match confinement {
            Some(confinement) => FileSink::confined(file.path.clone(), confinement.clone()),
            None => FileSink::new(file.path.clone()),
        })
    }

    /// Creates a syslog sink for the node whose peer address is `advertised`.
    pub(crate) fn syslog(server: &SyslogServer, advertised: &str) -> anyhow::Result<Self> {
        Ok(Self::Syslog(Box::new(SyslogSink::new(server.clone(), advertised).context("[audit.syslog]")?)))
    }

    pub(crate) fn https(collector: &HttpsCollector) -> anyhow::Result<Self> {
        Ok(Self::Https(Box::new(HttpsSink::new(collector.clone()).context("[audit.https]")?)))
    }

    /// Returns the reason why the sink cannot deliver anything with its current settings.
    pub(crate) fn defect(&self) -> Option<anyhow::Error> {
        self.validate().with_context(|| format!("[audit.{}]", self.name())).err()
    }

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
            Self::File(sink) => sink.step(feed).await,
            Self::Syslog(sink) => sink.step(feed, is_stopping).await,
            Self::Https(sink) => sink.step(feed).await,
        }
    }

    /// Delivers the records up to the change that replaces this sink, so that the receiver learns of the change.
    async fn hand_over(&mut self, feed: &mut Feed, trail: &NodeTrail) -> anyhow::Result<()> {
        tokio::time::sleep(HANDOVER_DELAY).await;
        trail.flush().durable().await?;
        let last = trail.head().map_or(0, |head| head.sequence);
        let deadline = Instant::now() + HANDOVER_TIMEOUT;
        while Instant::now() < deadline && feed.peek(1)?.first().is_some_and(|next| next.sequence <= last) {
            Box::pin(self.step(feed, false)).await?;
        }
        self.finish(feed).await
    }

    /// Has the receiver confirm everything that was sent, after which the sink can be used with another feed.
    async fn finish(&mut self, feed: &mut Feed) -> anyhow::Result<()> {
        match self {
            Self::Syslog(sink) => sink.close(feed).await,
            Self::File(_) | Self::Https(_) => Ok(()),
        }
    }

    /// Delivers records until `interrupt` is cancelled. If `stop` is cancelled too, drains the feed first.
    async fn run(
        mut self,
        feed: &mut Feed,
        trail: &NodeTrail,
        stop: &CancellationToken,
        interrupt: &CancellationToken,
    ) {
        if let Self::Syslog(sink) = &self {
            feed.monitor_certificate(sink.config.certificate.clone());
        }
        let sink = self.name();
        let mut backoff = BACKOFF.initial;
        let mut last_error = None;
        let mut inherited = InheritedFeeds::default();
        loop {
            if interrupt.is_cancelled() && !stop.is_cancelled() {
                // Another attempt to reach a failing receiver would only delay the successor.
                if last_error.is_none()
                    && let Err(error) = self.hand_over(feed, trail).await
                {
                    tracing::warn!(sink, error = format!("{error:#}"), "a replaced audit sink missed its last records");
                }
                feed.rewind();
                break;
            }
            let is_stopping = stop.is_cancelled();
            let mut step = Box::pin(self.step(feed, is_stopping)).await;
            if matches!(step, Ok(Step::Idle | Step::Unconfirmed)) && !is_stopping {
                step = Box::pin(inherited.deliver(&mut self, feed)).await.and(step);
            }
            // Only a confirmation ends an outage: a receiver may accept each connection and then drop it.
            if feed.progress().failure().is_none() {
                backoff = BACKOFF.initial;
                if last_error.take().is_some() {
                    tracing::info!(sink, "audit sink recovered");
                }
            }
            feed.save_if_due();
            match step {
                Ok(Step::Busy) => tokio::task::yield_now().await,
                Ok(Step::Idle) if is_stopping => break,
                Ok(Step::Idle) => _ = tokio::time::timeout(POLL_INTERVAL, interrupt.cancelled()).await,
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
                    _ = tokio::time::timeout(backoff, interrupt.cancelled()).await;
                    backoff = BACKOFF.after(backoff);
                }
            }
        }
        feed.save();
    }
}

/// The CAs that a receiver's certificate must chain to, taken from a file or from the system trust store.
struct Authorities(Option<String>);

impl Authorities {
    fn read(ca: Option<&Material>) -> anyhow::Result<Self> {
        Ok(Self(ca.map(read_pem).transpose().context("ca")?))
    }

    fn trust(&self) -> Trust<'_> {
        self.0.as_deref().map_or(Trust::System { thumbprints: &[] }, Trust::Authorities)
    }
}

/// Reads a certificate file without parsing it. If the file is binary, returns the parser's error, which identifies the
/// format.
fn read_pem(file: &Material) -> anyhow::Result<String> {
    file.read_text().or_else(|_| file.read_certificates())
}

/// Checks that `ca`, or the system trust store if it is `None`, provides usable CA certificates.
fn validate_authorities(ca: Option<&Material>) -> anyhow::Result<()> {
    match ca {
        Some(file) => file.read_certificates().map(drop).context("ca"),
        None => Authorities(None).trust().client_config(None).map(drop).context(
            "ca is not set, and the system's trust \
            store is unusable",
        ),
    }
}

#[cfg(test)]
mod tests {
    use rustix::fs::{CWD, FileType, Mode, mknodat};

    use super::testing::{TestTrail, request_ids};
    use super::*;
    use crate::config::example_in;

    #[tokio::test]
    async fn restart_after_drain_sends_no_duplicates() {
        let trail = TestTrail::new();
        let path = trail.dir().join("audit.json");
        let mut config = example_in(trail.dir());
        config.audit.file = Some(AuditFile { path: path.clone() });
        let mut expected = Vec::new();
        for start in ["a", "b"] {
            let running = Sinks::load(&config)
                .unwrap()
                .start(trail.dir(), &trail.trail, tasks::Supervisor::default().critical())
                .unwrap()
                .released();
            expected.extend(trail.add_many(start, 30).await);
            running.drain().await;
            assert_eq!(request_ids(&std::fs::read_to_string(&path).unwrap()), expected);
        }
    }

    #[tokio::test]
    async fn replacement_neither_loses_nor_repeats_records() {
        let trail = TestTrail::new();
        let running = Sinks(Vec::new())
            .start(trail.dir(), &trail.trail, tasks::Supervisor::default().critical())
            .unwrap()
            .released();
        let sinks = running.handle();
        let mut expected = Vec::new();
        let names = [Some("a.json"), Some("missing/b.json"), None, Some("c.json"), Some("d.json")];
        for (round, name) in names.into_iter().enumerate() {
            let sink = name.map(|name| Sink::file(&AuditFile { path: trail.dir().join(name) }, None));
            sinks.replace("file", sink).unwrap();
            while sinks.is_switching() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            assert_eq!(sinks.progress().len(), usize::from(name.is_some()));
            expected.push(trail.add_many(&round.to_string(), 5).await);
        }
        running.drain().await;
        let received = |name| request_ids(&std::fs::read_to_string(trail.dir().join(name)).unwrap());
        assert_eq!(received("a.json"), expected[0]);
        assert_eq!(received("c.json"), expected[1..4].concat());
        assert_eq!(received("d.json"), expected[4]);
    }

    #[tokio::test]
    async fn records_wait_until_sinks_are_released() {
        let trail = TestTrail::new();
        let path = trail.dir().join("audit.json");
        let mut config = example_in(trail.dir());
        config.audit.file = Some(AuditFile { path: path.clone() });
        let start = || {
            Sinks::load(&config)
                .unwrap()
                .start(trail.dir(), &trail.trail, tasks::Supervisor::default().critical())
                .unwrap()
        };
        let expected = trail.add_many("a", 8).await;
        start().drain().await;
        assert!(!path.exists());
        start().released().drain().await;
        assert_eq!(request_ids(&std::fs::read_to_string(&path).unwrap()), expected);
    }

    #[tokio::test]
    async fn blocked_sink_releases_the_trail_when_abandoned() {
        let trail = TestTrail::new();
        // Opening a FIFO blocks until it has a reader.
        let path = trail.dir().join("audit.json");
        mknodat(CWD, &path, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
        trail.add("a", 0).await;
        let sinks = Sinks(vec![Sink::file(&AuditFile { path }, None)]);
        let running = sinks.start(trail.dir(), &trail.trail, tasks::Supervisor::default().critical()).unwrap();

        tokio::time::timeout(POLL_INTERVAL, running.released().drain()).await.unwrap_err();
        while Arc::strong_count(&trail.trail) > 1 {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    #[tokio::test]
    async fn lag_counts_records_before_first_delivery() {
        let trail = TestTrail::new();
        let mut config = example_in(trail.dir());
        config.audit.file = Some(AuditFile { path: trail.dir().join("missing/audit.json") });
        trail.add_many("a", 8).await;
        let running = Sinks::load(&config)
            .unwrap()
            .start(trail.dir(), &trail.trail, tasks::Supervisor::default().critical())
            .unwrap()
            .released();
        let lag = running.max_lag(&trail.trail);
        running.drain().await;
        assert_eq!(lag(), 8);
    }
}
