//! Sinks: other places that get the audit records of this node, one JSON object each in the form of AWS CloudTrail.
//!
//! A sink reads the trail at its own pace, on a thread of its own. So a receiver that is slow, or gone for a week, delays
//! no request and misses no record. It gets some records twice when it has not confirmed them, or after a crash.

mod file;
mod https;
mod syslog;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use audit::{Located, NodeTrail, Trail, Unavailable, cloudtrail};
use cli::files::{self, Access};
use net::Trust;
use types::{NodeId, Timestamp};

use self::file::FileSink;
use self::https::HttpsSink;
use self::syslog::SyslogSink;
use super::trail::FOLDER;
use crate::config::{Audit, Config};

/// Records that are sent at once.
const RECORDS_AT_ONCE: usize = 500;
/// Pause between two looks for new records.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Pause before records are read or sent again after an error, at first and at most.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// Time after which the place of a sink is written down.
const NOTE_EVERY: Duration = Duration::from_secs(1);
/// Time for a receiver to take some records.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// A record as it is sent.
struct Event {
    time: Timestamp,
    /// One line.
    json: String,
}

impl Event {
    fn of(located: &Located) -> Self {
        Self { time: located.place.time, json: cloudtrail(located) }
    }
}

/// Events as lines of JSON.
fn lines(events: &[Event]) -> String {
    events.iter().flat_map(|event| [event.json.as_str(), "\n"]).collect()
}

/// A receiver of records.
enum Sink {
    File(FileSink),
    Syslog(SyslogSink),
    Https(HttpsSink),
}

impl Sink {
    async fn send(&mut self, events: &[Event]) -> anyhow::Result<()> {
        match self {
            Self::File(sink) => sink.send(events),
            Self::Syslog(sink) => sink.send(events).await,
            Self::Https(sink) => sink.send(events).await,
        }
    }
}

/// The progress of a sink.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// Name of the sink.
    pub(super) sink: &'static str,
    /// Number of the last record that was sent.
    sent: Arc<AtomicU64>,
}

impl Progress {
    /// Number of the last record that was sent; 0 before the first one.
    pub(super) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }
}

/// Begins to send the records of this node to all sinks of the configuration. Returns how far each is.
///
/// # Errors
/// A file that the configuration names cannot be read.
pub(super) fn start(config: &Config, trail: &Arc<NodeTrail>) -> anyhow::Result<Vec<Progress>> {
    let mut all = Vec::new();
    for (name, sink) in sinks(&config.audit)? {
        let place = config.node.data_dir.join(FOLDER).join(format!("sent-{name}"));
        let feed = Feed::new(name, sink, trail.clone(), place);
        all.push(feed.progress.clone());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let thread = std::thread::Builder::new().name(format!("audit-{name}"));
        thread.spawn(move || runtime.block_on(feed.run())).context("a thread for the audit trail")?;
    }
    Ok(all)
}

/// Returns a function that tells how many records of this node its slowest sink lacks.
pub(super) fn lag(sinks: Vec<Progress>, trail: &Arc<NodeTrail>, node: NodeId) -> impl Fn() -> u64 + use<> {
    let trail = Arc::downgrade(trail);
    move || {
        let end = trail.upgrade().and_then(|trail| trail.ends().get(&node).copied()).unwrap_or(0);
        sinks.iter().map(|sink| end.saturating_sub(sink.sent())).max().unwrap_or(0)
    }
}

fn sinks(audit: &Audit) -> anyhow::Result<Vec<(&'static str, Sink)>> {
    let mut sinks = Vec::new();
    if let Some(file) = &audit.file {
        sinks.push(("file", Sink::File(FileSink::new(file.path.clone()))));
    }
    if let Some(syslog) = &audit.syslog {
        sinks.push(("syslog", Sink::Syslog(SyslogSink::new(syslog).context("[audit.syslog]")?)));
    }
    if let Some(https) = &audit.https {
        sinks.push(("https", Sink::Https(HttpsSink::new(https).context("[audit.https]")?)));
    }
    Ok(sinks)
}

/// Authorities of receivers: those of a file, or of the system.
fn authorities(ca: Option<&Path>) -> anyhow::Result<Option<String>> {
    ca.map(files::read_text).transpose()
}

fn trust(authorities: Option<&str>) -> Trust<'_> {
    authorities.map_or(Trust::System { thumbprints: &[] }, Trust::Authorities)
}

/// The way of records to one sink.
struct Feed {
    progress: Progress,
    sink: Sink,
    trail: Arc<NodeTrail>,
    /// File with the number of the last record that was sent.
    place: PathBuf,
}

impl Feed {
    fn new(name: &'static str, sink: Sink, trail: Arc<NodeTrail>, place: PathBuf) -> Self {
        let sent = std::fs::read_to_string(&place).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0);
        Self { progress: Progress { sink: name, sent: Arc::new(AtomicU64::new(sent)) }, sink, trail, place }
    }

    /// Sends records for as long as the process runs.
    async fn run(mut self) {
        let mut sent = self.progress.sent();
        let (mut noted, mut noted_at, mut pause) = (sent, Instant::now(), FIRST_PAUSE);
        loop {
            let (records, wait) = match self.next(sent) {
                Ok(records) => {
                    pause = FIRST_PAUSE;
                    (records, LOOK_EVERY)
                }
                // The trail has said why, and its disk may come back.
                Err(_) => {
                    let wait = pause;
                    pause = (2 * pause).min(LONGEST_PAUSE);
                    (Vec::new(), wait)
                }
            };
            if let Some(last) = records.last() {
                let events: Vec<Event> = records.iter().map(Event::of).collect();
                self.send(&events).await;
                sent = last.place.sequence;
                self.progress.sent.store(sent, Ordering::Relaxed);
            }
            if sent != noted && noted_at.elapsed() >= NOTE_EVERY {
                // Without space for it some records come twice after the next start.
                let _unnoted = files::replace(&self.place, Access::Private, sent.to_string().as_bytes());
                (noted, noted_at) = (sent, Instant::now());
            }
            if records.len() < RECORDS_AT_ONCE {
                tokio::time::sleep(wait).await;
            }
        }
    }

    fn next(&self, mut after: u64) -> Result<Vec<Located>, Unavailable> {
        let mut records = Vec::new();
        while records.len() < RECORDS_AT_ONCE {
            let more = match self.trail.own_after(after) {
                // The records before the error are sent first.
                Err(_) if !records.is_empty() => break,
                more => more?,
            };
            let Some(last) = more.last() else { break };
            after = last.place.sequence;
            records.extend(more);
        }
        Ok(records)
    }

    /// Sends records until the receiver has taken them.
    async fn send(&mut self, events: &[Event]) {
        let (sink, mut pause) = (self.progress.sink, FIRST_PAUSE);
        while let Err(error) = self.sink.send(events).await {
            if pause == FIRST_PAUSE {
                tracing::warn!(sink, error = format!("{error:#}"), "audit records wait for their receiver");
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(LONGEST_PAUSE);
        }
        if pause != FIRST_PAUSE {
            tracing::info!(sink, "the receiver takes audit records again");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::SystemTime;

    use audit::{Kind, Record, Trail, TrailOptions};
    use key_service::Barrier;
    use net::pki::CertificateAuthority;
    use net::tls::client_port_server_config;
    use tokio::io::{AsyncRead, AsyncReadExt};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;
    use types::{ClusterId, NodeId};

    use super::*;

    fn record(request_id: String) -> Record {
        let time = Timestamp::from_millis(1_700_000_000_000);
        Record { request_id, ..Record::new(time, Kind::Call, "secretsmanager:GetSecretValue".to_owned()) }
    }

    /// An empty trail.
    fn trail(dir: &Path) -> Arc<NodeTrail> {
        let options = TrailOptions {
            segment_bytes: 1 << 20,
            log_bytes: u64::MAX,
            archive_bytes: u64::MAX,
            days: 90,
            region: String::new(),
            now: || Timestamp::from_millis(1_700_000_000_000),
        };
        let barrier = Arc::new(Barrier::ephemeral(ClusterId([7; 16])));
        Arc::new(NodeTrail::open(dir.join("audit"), NodeId(1), barrier, options).unwrap())
    }

    #[tokio::test]
    async fn a_sink_gets_each_record_in_order_and_goes_on_where_it_was() {
        let dir = tempfile::tempdir().unwrap();
        let trail = trail(dir.path());
        let (file, place) = (dir.path().join("audit.json"), dir.path().join("sent"));
        let feed = || Feed::new("file", Sink::File(FileSink::new(file.clone())), trail.clone(), place.clone());
        let seen = || {
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            let id = |line: &str| serde_json::from_str::<serde_json::Value>(line).unwrap()["requestID"].clone();
            text.lines().map(id).collect::<Vec<_>>()
        };
        let mut expected = Vec::new();
        for start in 0..2 {
            for number in 0..30 {
                let id = format!("{start}-{number}");
                trail.add(record(id.clone())).durable().await.unwrap();
                expected.push(serde_json::Value::from(id));
            }
            let has_noted =
                || std::fs::read_to_string(&place).is_ok_and(|at| at == trail.head().unwrap().sequence.to_string());
            let watch = async {
                while !has_noted() {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            tokio::select! {
                () = feed().run() => {}
                () = watch => {}
            }
            assert_eq!(seen(), expected);
        }
    }

    /// The request id in the next message of syslog; `None` once the connection ends.
    async fn next_id(stream: &mut (impl AsyncRead + Unpin)) -> Option<String> {
        let mut length = 0;
        loop {
            match stream.read_u8().await.ok()? {
                b' ' => break,
                digit => length = 10 * length + usize::from(digit - b'0'),
            }
        }
        let mut message = vec![0; length];
        stream.read_exact(&mut message).await.ok()?;
        let message = String::from_utf8(message).unwrap();
        let (_, json) = message.split_once(" - audit - ").unwrap();
        let event: serde_json::Value = serde_json::from_str(json).unwrap();
        Some(event["requestID"].as_str().unwrap().to_owned())
    }

    #[tokio::test]
    async fn a_syslog_server_that_does_not_read_delays_no_request_and_gets_each_record_later() {
        // Together they are more than the system takes for a connection that nobody reads.
        const GROUPS: usize = 40;
        const GROUP: usize = 50;
        let long = || Some("x".repeat(8 << 10));
        let dir = tempfile::tempdir().unwrap();
        let trail = trail(dir.path());

        let authority = CertificateAuthority::create("syslog", SystemTime::now()).unwrap();
        let own = authority.issue_server(&["localhost".to_owned()], SystemTime::now()).unwrap();
        let (ca, _) = authority.to_pem();
        let tls = client_port_server_config(ca, &own.certificate, &own.key).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let accept = async || {
            let (socket, _) = listener.accept().await.unwrap();
            TlsAcceptor::from(tls.of_connection(Duration::ZERO)).accept(socket).await.unwrap()
        };
        std::fs::write(dir.path().join("ca.pem"), ca).unwrap();
        let address = format!("localhost:{}", listener.local_addr().unwrap().port());
        let config = serde_json::json!({ "address": address, "ca": dir.path().join("ca.pem") });
        let sink = SyslogSink::new(&serde_json::from_value(config).unwrap()).unwrap();
        let feed = Feed::new("syslog", Sink::Syslog(sink), trail.clone(), dir.path().join("sent"));

        let progress = feed.progress.clone();
        let requests = async {
            let mut expected = BTreeSet::from(["first".to_owned()]);
            trail.add(record("first".to_owned())).durable().await.unwrap();
            let mut connection = accept().await;
            for group in 0..GROUPS {
                let ids: Vec<String> = (0..GROUP).map(|number| format!("{group}-{number}")).collect();
                let add = |id: &String| trail.add(Record { user_agent: long(), ..record(id.clone()) });
                for ticket in ids.iter().map(add).collect::<Vec<_>>() {
                    ticket.durable().await.unwrap();
                }
                expected.extend(ids);
            }
            assert!(trail.own_count_after(progress.sent()) > 0, "the server has not taken all");

            let mut seen = BTreeSet::new();
            while seen.len() < expected.len() {
                match next_id(&mut connection).await {
                    Some(id) => _ = seen.insert(id),
                    // The sink has waited too long, and sends the records again.
                    None => connection = accept().await,
                }
            }
            assert_eq!(seen, expected);
        };
        tokio::select! {
            () = feed.run() => {}
            () = requests => {}
        }
    }
}
