//! The syslog sink: RFC 5424 messages over TLS (RFC 5425).
//!
//! Syslog has no acknowledgements, and a successful write only proves that the local kernel has the data. The only
//! feedback from a server is how it closes the connection: it sees our `close_notify` only after it has read all
//! earlier messages, and closing a socket with unread data resets the connection. The sink therefore closes each
//! connection periodically and treats a clean close by the server as confirmation of the records sent on it. If a
//! connection ends in any other way, all of its records are sent again.
//!
//! The lag metric does not wait for the close. A record counts as delivered once the connection has stayed open for a
//! short time after it was written, and counts as lag again if the connection then fails.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, bail, ensure};
use files::validity::invalidity_message;
use net::pki::{self, PrivateKeyPem};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use super::event::Event;
use super::feed::Feed;
use super::{Authorities, BATCH_BYTES, SEND_TIMEOUT, Step, read_pem, validate_authorities};
use crate::config::{SyslogServer, host_and_port};

/// Facility 13 (log audit), severity 6 (informational).
const PRIORITY: u8 = 13 * 8 + 6;
/// Maximum length of the HOSTNAME field.
const HOSTNAME_BYTES: usize = 255;
/// After this many consecutive lost connections, each connection carries one batch and is closed immediately. Otherwise
/// a server with a short idle timeout would never confirm anything.
const UNSTABLE_AFTER: u32 = 2;
/// Minimum time to wait for a reset that may be in flight.
const MIN_GRACE: Duration = Duration::from_millis(250);

#[derive(Clone, Copy)]
struct Timing {
    /// Time after which a record sent on an open connection no longer counts as lag.
    settle: Duration,
    /// Idle time and age at which a connection is closed. The age limit bounds the number of duplicates after a
    /// failure.
    idle: Duration,
    lifetime: Duration,
    /// Time for the server to read the remaining messages and close the connection.
    close: Duration,
}

const TIMING: Timing = Timing {
    settle: Duration::from_secs(2),
    idle: Duration::from_secs(10),
    lifetime: Duration::from_secs(30),
    close: SEND_TIMEOUT,
};

pub(crate) struct SyslogSink {
    pub(super) config: SyslogServer,
    hostname: String,
    timing: Timing,
    connection: Option<Connection>,
    /// Number of connections lost since the last confirmation.
    lost: u32,
}

impl SyslogSink {
    /// Creates a sink. The HOSTNAME field of its messages is taken from `advertised`, which is this node's `host:port`.
    ///
    /// # Errors
    /// Fails if a configured file cannot be read or the client certificate is unusable.
    pub(super) fn new(config: SyslogServer, advertised: &str) -> anyhow::Result<Self> {
        let is_valid = |host: &String| host.len() <= HOSTNAME_BYTES && host.bytes().all(|byte| byte.is_ascii_graphic());
        let hostname = host_and_port(advertised).map(|(host, _)| host).filter(is_valid).unwrap_or_else(|| "-".into());
        let sink = Self { config, hostname, timing: TIMING, connection: None, lost: 0 };
        Authorities::read(sink.config.ca.as_ref())?;
        if sink.config.certificate.is_some() {
            validate_authorities(sink.config.ca.as_ref())?;
            sink.tls()?;
        }
        Ok(sink)
    }

    pub(super) fn validate(&self) -> anyhow::Result<()> {
        let (host, port) = self.config.endpoint()?;
        ensure!(
            ServerName::try_from(host).is_ok() && port > 0,
            "address must be host:port without a scheme, such as siem.example.com:6514"
        );
        if let Some(certificate) = &self.config.certificate {
            let validities = pki::validities(&certificate.read_text()?).with_context(|| certificate.to_string())?;
            let path = certificate.path().map_or(Path::new("certificate"), PathBuf::as_path);
            if let Some(reason) =
                validities.first().and_then(|valid| invalidity_message(SystemTime::now(), path, valid))
            {
                bail!(reason);
            }
        }
        validate_authorities(self.config.ca.as_ref())
    }

    pub(super) async fn step(&mut self, feed: &mut Feed, is_stopping: bool) -> anyhow::Result<Step> {
        // An error drops the connection, which may be in the middle of a message.
        let connection = self.connection.take();
        let batch = feed.peek(BATCH_BYTES)?;
        let mut connection = match connection {
            Some(connection) => connection,
            None if batch.is_empty() => return Ok(Step::Idle),
            None => self.connect().await?,
        };
        let is_unstable = self.lost >= UNSTABLE_AFTER;
        let sent = self.send(&mut connection, feed, &batch).await;
        sent.inspect_err(|_| self.lost = self.lost.saturating_add(1))?;

        let is_idle = batch.is_empty() && (is_stopping || connection.written_at.elapsed() >= self.timing.idle);
        if is_unstable || is_idle || connection.opened_at.elapsed() >= self.timing.lifetime {
            let last = connection.last_sequence;
            let closed = connection.close(self.timing, self.config.confirm_by_close).await;
            closed.inspect_err(|_| self.lost = self.lost.saturating_add(1))?;
            self.lost = 0;
            feed.confirm(last);
            return Ok(Step::Busy);
        }
        while let Some((_, sequence)) = connection.unsettled.pop_front_if(|(at, _)| at.elapsed() >= self.timing.settle)
        {
            feed.assume_delivered(sequence);
        }
        self.connection = Some(connection);
        Ok(if feed.has_backlog() { Step::Busy } else { Step::Unconfirmed })
    }

    /// Closes the connection, if any, which confirms the records that were sent on it.
    pub(super) async fn close(&mut self, feed: &mut Feed) -> anyhow::Result<()> {
        let Some(connection) = self.connection.take() else { return Ok(()) };
        let last = connection.last_sequence;
        connection.close(self.timing, self.config.confirm_by_close).await?;
        feed.confirm(last);
        Ok(())
    }

    async fn send(&self, connection: &mut Connection, feed: &mut Feed, batch: &[Event]) -> anyhow::Result<()> {
        connection.expect_silence(Duration::ZERO).await?;
        let Some(last) = batch.last() else { return Ok(()) };
        let mut frames = String::new();
        for event in batch {
            let header = header(event, &self.hostname);
            // A server would split or drop an oversized message, or close the connection every time the message is
            // resent.
            let shortened = event.shortened(self.config.max_message_bytes.saturating_sub(header.len()));
            if shortened.is_some() {
                feed.report_shortened(event, "it exceeds max_message_bytes in [audit.syslog]");
            }
            let json = &shortened.as_ref().unwrap_or(event).json;
            write!(frames, "{} {header}{json}", header.len() + json.len())?;
        }
        connection.write(frames.as_bytes(), last.sequence).await?;
        feed.consume(last.sequence);
        Ok(())
    }

    async fn connect(&self) -> anyhow::Result<Connection> {
        let (host, port) = self.config.endpoint()?;
        let tls = self.tls()?;
        let started = Instant::now();
        let stream = timeout(SEND_TIMEOUT, net::connect_tls(&host, port, tls)).await;
        let stream = stream.context("the connection or its TLS handshake timed out")??;
        let now = Instant::now();
        let grace = started.elapsed().max(MIN_GRACE);
        Ok(Connection { stream, grace, opened_at: now, written_at: now, last_sequence: 0, unsettled: VecDeque::new() })
    }

    /// Builds the TLS configuration. The files are read for each connection, so they can be renewed without a restart.
    fn tls(&self) -> anyhow::Result<Arc<ClientConfig>> {
        let authorities = Authorities::read(self.config.ca.as_ref())?;
        let Some((certificate, key)) = self.config.certificate.as_ref().zip(self.config.key.as_ref()) else {
            return Ok(authorities.trust().client_config(None)?);
        };
        let private = PrivateKeyPem::new(key.read_private().context("key")?.as_str().to_owned());
        let chain = read_pem(certificate).context("certificate")?;
        let tls = authorities.trust().client_config(Some((&chain, &private)));
        tls.with_context(|| format!("certificate {certificate} and key {key}"))
    }
}

/// Formats the part of a message that precedes the record.
fn header(event: &Event, hostname: &str) -> String {
    let ms = i64::try_from(event.time.as_millis()).unwrap_or(i64::MAX);
    let time = jiff::Timestamp::from_millisecond(ms).map_or_else(|_| "-".to_owned(), |time| time.to_string());
    format!("<{PRIORITY}>1 {time} {hostname} conclave - audit - ")
}

/// A connection with unconfirmed records.
struct Connection {
    stream: TlsStream<TcpStream>,
    /// How long a rejection or a reset may take to reach us. At least as long as the two round trips of the handshakes.
    grace: Duration,
    opened_at: Instant,
    written_at: Instant,
    last_sequence: u64,
    /// Write time and last sequence number of each batch that still counts as lag.
    unsettled: VecDeque<(Instant, u64)>,
}

impl Connection {
    async fn write(&mut self, frames: &[u8], last_sequence: u64) -> anyhow::Result<()> {
        let write = async {
            self.stream.write_all(frames).await?;
            self.stream.flush().await
        };
        if let Err(error) = timeout(SEND_TIMEOUT, write).await.context("the server has stopped reading")? {
            // Check for a TLS alert first, since it explains the failure better than a broken pipe.
            self.expect_silence(Duration::ZERO).await?;
            return Err(error).context("cannot write to the server");
        }
        self.written_at = Instant::now();
        self.last_sequence = last_sequence;
        self.unsettled.push_back((self.written_at, last_sequence));
        Ok(())
    }

    /// Fails if the server has closed the connection, or does so within `duration`. In TLS 1.3 this is also how a
    /// client learns that its certificate was rejected.
    async fn expect_silence(&mut self, duration: Duration) -> anyhow::Result<()> {
        match timeout(duration, self.closed_by_server()).await {
            Err(_still_open) => Ok(()),
            Ok(Ok(())) => bail!(
                "the server closed the connection; if this persists, check that it accepts the client certificate"
            ),
            Ok(Err(error)) => Err(error).context("the connection was lost"),
        }
    }

    /// Waits for the end of the server's stream.
    async fn closed_by_server(&mut self) -> io::Result<()> {
        match self.stream.read(&mut [0]).await {
            Ok(0) => Ok(()),
            Ok(_) => Err(io::Error::other("the server sent a response, so it is not a syslog server")),
            // Many servers close the socket without a close_notify.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Closes the connection. Success confirms all of its records.
    async fn close(mut self, timing: Timing, wait_for_server: bool) -> anyhow::Result<()> {
        // A close initiated by the server must not be mistaken for a reply to our own close.
        let quiet = if wait_for_server { self.grace } else { self.grace.max(timing.settle) };
        self.expect_silence(quiet.saturating_sub(self.written_at.elapsed())).await?;
        let closed = timeout(timing.close, async {
            self.stream.shutdown().await?;
            if wait_for_server {
                self.closed_by_server().await?;
                // If the server closed with our data unread or in flight, a reset follows.
                sleep(self.grace).await;
                self.stream.get_ref().0.take_error()?.map_or(Ok(()), Err)?;
            }
            Ok::<_, io::Error>(())
        });
        let closed = closed.await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
        closed.context("the server did not confirm the records by closing the connection cleanly")
    }
}

#[cfg(test)]
mod tests;
