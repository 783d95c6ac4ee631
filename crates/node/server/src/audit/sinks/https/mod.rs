//! The HTTPS sink: batches of newline-delimited JSON, sent by POST. A 2xx response confirms a batch.
//!
//! A batch that is rejected for its content (400, 413 or 422) is halved until it is accepted or is a single record. The
//! status alone does not distinguish a bad record from a misconfigured collector that rejects everything. A record is
//! therefore skipped only if the collector accepts a different record and then rejects the original again. All other
//! failures are retried indefinitely.

use anyhow::{Context, anyhow, bail, ensure};
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue, StatusCode, Uri};
use net::{FetchError, PostRequest};

use super::event::{Event, lines};
use super::feed::Feed;
use super::{Authorities, BATCH_BYTES, SEND_TIMEOUT, Step, validate_authorities};
use crate::config::HttpsCollector;

const MEDIA_TYPE: &str = "application/x-ndjson";
/// Statuses that may be caused by the content of a batch.
const REJECTIONS: [StatusCode; 3] =
    [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE, StatusCode::UNPROCESSABLE_ENTITY];
/// Size to which a rejected record is shortened for its last attempt.
const SHORTENED_BYTES: usize = 2 << 10;
/// Number of accepted batches after which a size limit learned from a 413 response is reset.
const CEILING_BATCHES: u32 = 1_000;
/// Number of later records sent as probes in each attempt, until the collector accepts one.
const PROBES: usize = 4;

pub(crate) struct HttpsSink {
    config: HttpsCollector,
    /// Size limit of the next batch. It is halved after a failure and doubled after a success.
    batch_bytes: usize,
    /// Upper bound of `batch_bytes`, and the number of batches until it is reset.
    ceiling: (usize, u32),
    last_accepted: Option<Event>,
    /// Sequence number of the last record sent as a probe.
    probed: u64,
}

/// A conclusive response.
enum Verdict {
    Accepted,
    Rejected(StatusCode),
}

impl HttpsSink {
    /// Creates the sink. Fails if a configured file cannot be read.
    pub(super) fn new(config: HttpsCollector) -> anyhow::Result<Self> {
        let sink = Self { config, batch_bytes: BATCH_BYTES, ceiling: (BATCH_BYTES, 0), last_accepted: None, probed: 0 };
        Authorities::read(sink.config.ca.as_ref())?;
        sink.authorization()?;
        Ok(sink)
    }

    pub(super) fn validate(&self) -> anyhow::Result<()> {
        // The URL may contain a token, so no error quotes it.
        let url: Uri = self.config.url.parse().context("url is not a valid URL")?;
        let server = url.authority().filter(|server| !server.host().is_empty()).context("url has no host")?;
        ensure!(!server.as_str().contains('@'), "url must not contain credentials: use authorization_file");
        let has_valid_port = server.as_str() == server.host() || server.port_u16().is_some_and(|port| port > 0);
        ensure!(has_valid_port, "url has an invalid port");
        if let Some((path, value)) = self.config.authorization_file.as_ref().zip(self.authorization()?) {
            ensure!(!value.is_empty(), "authorization_file {path} is empty");
            ensure!(
                !value.as_bytes().to_ascii_lowercase().starts_with(b"authorization:"),
                "authorization_file {path} must hold only the header's value: remove `Authorization:`"
            );
        }
        validate_authorities(self.config.ca.as_ref())
    }

    pub(super) async fn step(&mut self, feed: &mut Feed) -> anyhow::Result<Step> {
        let batch = feed.peek(self.batch_bytes)?;
        let Some(last) = batch.last() else { return Ok(Step::Idle) };
        let half = batch.iter().map(|event| event.json.len() + 1).sum::<usize>() / 2;
        match self.post(&batch).await {
            Ok(Verdict::Accepted) => {
                feed.confirm(last.sequence);
                self.last_accepted = Some(last.clone());
                self.grow();
                return Ok(Step::after_batch(feed));
            }
            Ok(Verdict::Rejected(status)) if batch.len() == 1 => self.isolate(feed, last, status).await?,
            Ok(Verdict::Rejected(status)) => {
                self.batch_bytes = half;
                if status == StatusCode::PAYLOAD_TOO_LARGE {
                    self.ceiling = (half, CEILING_BATCHES);
                }
            }
            Err(error) => {
                // A server may reset the connection before its 413 is read, and a slow link needs smaller batches.
                if batch.len() > 1 && matches!(error.downcast_ref(), Some(FetchError::Http(_) | FetchError::Timeout)) {
                    self.batch_bytes = half;
                }
                return Err(error);
            }
        }
        Ok(Step::Busy)
    }

    fn grow(&mut self) {
        let (bytes, batches) = self.ceiling;
        self.ceiling = batches.checked_sub(1).map_or((BATCH_BYTES, 0), |left| (bytes, left));
        self.batch_bytes = (2 * self.batch_bytes).min(self.ceiling.0);
    }

    /// Handles a single rejected record: delivers it, shortens it or skips it, unless the collector rejects everything.
    async fn isolate(&mut self, feed: &mut Feed, event: &Event, status: StatusCode) -> anyhow::Result<()> {
        if !self.accepts_another(feed, event).await? {
            bail!("the collector responded with {status} and accepts no other record: check its URL and input format");
        }
        // The collector may have been fixed in the meantime.
        let Verdict::Rejected(status) = self.post(std::slice::from_ref(event)).await? else {
            feed.confirm(event.sequence);
            return Ok(());
        };
        let reason = format!("the collector responded with {status}");
        let shortened = event.shortened(SHORTENED_BYTES);
        match self.post(std::slice::from_ref(shortened.as_ref().unwrap_or(event))).await? {
            Verdict::Accepted => {
                if shortened.is_some() {
                    feed.report_shortened(event, &reason);
                }
                feed.confirm(event.sequence);
            }
            Verdict::Rejected(_) => feed.skip(event, &reason),
        }
        Ok(())
    }

    /// Sends other records as probes until the collector accepts one. The accepted record is therefore delivered more
    /// than once.
    async fn accepts_another(&mut self, feed: &Feed, rejected: &Event) -> anyhow::Result<bool> {
        let mut probes: Vec<Event> = self.last_accepted.iter().cloned().collect();
        for _ in 0..PROBES {
            let next = feed.first_after(self.probed.max(rejected.sequence))?;
            self.probed = next.as_ref().map_or(0, |next| next.sequence);
            let Some(next) = next else { break };
            probes.push(next);
        }
        probes.extend(feed.newest()?);
        for probe in probes.into_iter().filter(|probe| probe.sequence != rejected.sequence) {
            if let Verdict::Accepted = self.post(std::slice::from_ref(&probe)).await? {
                self.last_accepted = Some(probe);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Sends one request. The CA and the credential are read each time, so they can be replaced without a restart.
    async fn post(&self, events: &[Event]) -> anyhow::Result<Verdict> {
        let authorities = Authorities::read(self.config.ca.as_ref())?;
        let headers = HeaderMap::from_iter(self.authorization()?.map(|value| (AUTHORIZATION, value)));
        let document = PostRequest { media_type: MEDIA_TYPE, headers, body: lines(events).into() };
        match net::post(&self.config.url, authorities.trust(), document, SEND_TIMEOUT, net::Route::for_service(None))
            .await
        {
            Ok(()) => Ok(Verdict::Accepted),
            Err(FetchError::Status(status)) if REJECTIONS.contains(&status) => Ok(Verdict::Rejected(status)),
            Err(error) => Err(error.into()),
        }
    }

    fn authorization(&self) -> anyhow::Result<Option<HeaderValue>> {
        let Some(path) = &self.config.authorization_file else { return Ok(None) };
        let text = path.read_private().context("authorization_file")?;
        let mut value = HeaderValue::from_bytes(text.trim().as_bytes())
            .map_err(|_| anyhow!("authorization_file {path} must hold a single line without control characters"))?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

#[cfg(test)]
mod tests;
