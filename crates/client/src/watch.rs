//! Watches secrets for changes, resuming automatically on another node after a failure.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::stream::unfold;
use futures_util::{Stream, StreamExt};
use proto::prost::Message;
use proto::prost::bytes::Bytes;
use proto::secrets::v1 as pb;
use proto::secrets::v1::watch_secrets_response::Event;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Status;
use types::ErrorCode;
use types::backoff::Backoff;
use types::limits::WATCH_PROGRESS;

use crate::caller::{CallCredential, unresolved_rejection};
use crate::client::Client;
use crate::error::{AttemptError, Error, Why};
use crate::failover::{BACKOFF, Cluster, jittered_backoff};
use crate::holdings::Reporter;
use crate::link::{MessageStream, streaming};
use crate::liveness::Liveness;
use crate::retry::{AttemptOutcome, BestFailure, RetryPolicy, final_error};
use crate::secrets::{Secret, SecretDescription, description, secret};

pub(crate) const PATH: &str = "/conclave.secrets.v1.Secrets/WatchSecrets";
/// Timeout for opening a stream. A lagging node may take ten seconds to catch up.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// A stream that receives no message for this long is abandoned. Nodes send a message every ten seconds.
pub(crate) const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest delay between attempts while no node responds.
const WATCH_BACKOFF: Backoff = Backoff { max: Duration::from_secs(5), ..BACKOFF };

/// A request to watch secrets.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct WatchSecrets(pb::WatchSecretsRequest);

impl WatchSecrets {
    /// Adds a secret by name or ARN, up to 1,000 in total. The secret does not have to exist yet.
    pub fn secret(mut self, secret_id: impl Into<String>) -> Self {
        self.0.secret_ids.push(secret_id.into());
        self
    }

    /// Adds all secrets whose names start with `name_prefix`, up to 10 prefixes in total. An empty prefix matches every
    /// secret in the region.
    pub fn prefix(mut self, name_prefix: impl Into<String>) -> Self {
        self.0.name_prefixes.push(name_prefix.into());
        self
    }

    /// Includes the AWSCURRENT value with each change.
    pub const fn with_values(mut self) -> Self {
        self.0.include_values = true;
        self
    }

    /// Also reports changes to the description, tags, key, policy and rotation settings.
    pub const fn with_metadata_changes(mut self) -> Self {
        self.0.include_metadata_changes = true;
        self
    }

    /// Resumes an earlier watch of the same secrets. Only changes after `position` are reported, instead of the full
    /// current state.
    pub fn after(mut self, position: WatchPosition) -> Self {
        self.0.after_index = Some(position.index);
        self.0.history = position.history;
        self
    }
}

impl<T: Into<String>> From<T> for WatchSecrets {
    fn from(secret_id: T) -> Self {
        Self::default().secret(secret_id)
    }
}

/// A position in the cluster's history from which a watch can be resumed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchPosition {
    /// The log index of the last message.
    pub index: u64,
    /// The history ID, which changes when the cluster is restored from a backup.
    pub history: Vec<u8>,
}

/// An event from a watch.
#[derive(Debug)]
#[non_exhaustive]
pub enum WatchEvent {
    /// A secret changed. The event carries its latest state, and intermediate changes are not reported.
    Changed(Box<WatchedSecret>),
    /// A secret was deleted, or the caller is no longer allowed to see it.
    Gone {
        /// The secret's ARN.
        arn: String,
        /// The secret's name.
        name: String,
    },
    /// The watch is resending the full state. Any secret that is not reported before [`Self::Synced`] should be treated
    /// as deleted or no longer visible.
    Reset,
    /// Everything that existed when the stream started has been reported. [`Watch::missing`] lists the requested
    /// secrets that were not.
    Synced,
    /// All changes that the cluster has acknowledged so far have been reported. Sent every ten seconds.
    Progress,
    /// No node is currently serving the watch. The watch resumes automatically as soon as a node is available. Also
    /// sent for a [rejected credential](AttemptError::rejects_credential) that may yet be renewed.
    Interrupted(AttemptError),
}

/// A secret that has changed.
#[derive(Debug)]
#[non_exhaustive]
pub struct WatchedSecret {
    /// The secret's metadata. A caller without `secretsmanager:DescribeSecret` gets only the ARN, the name and the
    /// labels of the current version. The dates of creation and last change are then the Unix epoch.
    pub secret: SecretDescription,
    /// The ID of the AWSCURRENT version.
    pub current_version_id: String,
    /// The value of the AWSCURRENT version, if values were requested and the caller may read it.
    pub value: Option<Secret>,
    /// True if the caller cannot read the current value, because permission is denied, the key is disabled, or the
    /// secret has no value. The watch sends an event when this flag changes.
    pub is_refused: bool,
}

/// A stream of [`WatchEvent`]s. It ends after an error. Transient failures are retried and never returned as errors.
pub struct Watch {
    events: Pin<Box<dyn Stream<Item = PositionedEvent> + Send>>,
    position: WatchPosition,
    requested: Vec<String>,
    /// The requested IDs that the latest full state has not included so far.
    missing: Vec<String>,
}

/// An event and the position after it.
type PositionedEvent = (Result<WatchEvent, Error>, WatchPosition);

impl Watch {
    /// Returns the next event, or `None` after an error. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Result<WatchEvent, Error>> {
        StreamExt::next(self).await
    }

    /// Returns the position after the last event, for use with [`WatchSecrets::after`].
    pub const fn position(&self) -> &WatchPosition {
        &self.position
    }

    /// Returns the requested names and ARNs that the watch has not reported. Call it after [`WatchEvent::Synced`].
    ///
    /// Each of these secrets either does not exist, or the caller may neither read nor describe it. The
    /// cluster does not reveal which. The watch reports the secret as soon as that changes. A watch that was started
    /// with [`WatchSecrets::after`] lists none until a [`WatchEvent::Reset`], because it does not get the full state.
    pub fn missing(&self) -> &[String] {
        &self.missing
    }

    pub(crate) fn open(cluster: &Cluster, request: WatchSecrets) -> Self {
        let requested = request.0.secret_ids.clone();
        let missing = if request.0.after_index.is_some() { Vec::new() } else { requested.clone() };
        let position = WatchPosition { index: request.0.after_index.unwrap_or(0), history: request.0.history.clone() };
        let follower = WatchDriver {
            cluster: cluster.linearizable(),
            request: request.0,
            node: 0,
            held: None,
            stream: None,
            reporter: cluster.is_watching.then(|| Reporter::new(&cluster.instance.holdings)),
            has_reported: false,
            is_synced: false,
            failures: 0,
            rejection: None,
            is_interrupted: false,
            is_rejected: false,
            best: BestFailure::default(),
            is_over: false,
        };
        let events = unfold(follower, |mut follower| async move {
            let event = follower.next().await?;
            let position = WatchPosition {
                index: follower.request.after_index.unwrap_or(0),
                history: follower.request.history.clone(),
            };
            Some(((event, position), follower))
        });
        Self { events: Box::pin(events), position, requested, missing }
    }
}

impl Stream for Watch {
    type Item = Result<WatchEvent, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let polled = ready!(self.events.as_mut().poll_next(cx));
        Poll::Ready(polled.map(|(event, position)| {
            self.position = position;
            match &event {
                Ok(WatchEvent::Changed(changed)) => {
                    self.missing.retain(|id| !identifies(id, &changed.secret.arn, &changed.secret.name));
                }
                Ok(WatchEvent::Reset) => self.missing = self.requested.clone(),
                _ => {}
            }
            event
        }))
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("position", &self.position).finish_non_exhaustive()
    }
}

impl Client {
    /// Watches secrets, as in `client.watch("prod/db")`. Pass a [`WatchSecrets`] for more options. The stream reports
    /// each existing secret, then each change. It resumes automatically after a node fails or the session is renewed.
    ///
    /// If you only need the latest value, [`Client::cached`] is simpler.
    pub fn watch(&self, request: impl Into<WatchSecrets>) -> Watch {
        Watch::open(&self.cluster, request.into())
    }
}

/// Why a stream ended or could not be opened.
enum StreamEnd {
    /// The node closed the stream, for example during shutdown.
    Closed,
    TimedOut,
    Status(Status),
    /// The caller's session could not be created.
    Session(Error),
}

/// The messages from one node.
struct NodeStream {
    messages: MessageStream,
    liveness: Liveness,
    abandonment: watch::Receiver<()>,
}

impl NodeStream {
    /// Returns the next message, unless the node stops responding while another one does respond.
    async fn next(&mut self, cluster: &Cluster) -> Result<Bytes, StreamEnd> {
        tokio::select! {
            biased;
            message = self.messages.next() => message.ok_or(StreamEnd::Closed)?.map_err(StreamEnd::Status),
            _ = self.abandonment.changed() => Err(StreamEnd::TimedOut),
            () = lasting_silence(&self.liveness, cluster) => Err(StreamEnd::TimedOut),
            () = sleep(STREAM_IDLE_TIMEOUT) => Err(StreamEnd::TimedOut),
        }
    }
}

/// Waits until a connection is silent although another node responds, or has also missed a progress event. Even a node
/// that is too busy to acknowledge pings sends those.
async fn lasting_silence(liveness: &Liveness, cluster: &Cluster) {
    loop {
        liveness.silence().await;
        cluster.probe(WATCH_PROGRESS).await;
        if liveness.is_silent() {
            return;
        }
    }
}

/// Drives one watch across successive streams from different nodes.
struct WatchDriver {
    cluster: Cluster,
    /// The request, updated to resume after the last message.
    request: pb::WatchSecretsRequest,
    /// Index of the endpoint that serves the current stream.
    node: usize,
    /// The credential that opened the stream.
    held: Option<CallCredential>,
    stream: Option<NodeStream>,
    /// Present if the watch tells the cluster which versions the client holds.
    reporter: Option<Reporter>,
    /// True if the current stream has delivered a message.
    has_reported: bool,
    /// True if the current stream has delivered its initial state.
    is_synced: bool,
    /// Number of failed streams since the last progress event.
    failures: usize,
    /// The most informative failure since the last progress event.
    best: BestFailure,
    /// Whether an outage has been reported since the last progress event.
    is_interrupted: bool,
    /// Whether an interruption has reported that the nodes reject the credential.
    is_rejected: bool,
    /// The rejection of a session that has not been replaced yet.
    rejection: Option<AttemptError>,
    is_over: bool,
}

impl WatchDriver {
    async fn next(&mut self) -> Option<Result<WatchEvent, Error>> {
        while !self.is_over {
            let event = match self.receive().await {
                Ok(message) => self.handle_message(message),
                Err(lost) => self.handle_stream_end(lost),
            };
            if event.is_some() {
                return event;
            }
        }
        None
    }

    /// Receives the next message, opening a stream if necessary.
    async fn receive(&mut self) -> Result<pb::WatchSecretsResponse, StreamEnd> {
        if self.stream.is_none() {
            sleep(jittered_backoff(self.failures, self.cluster.endpoints.count(), WATCH_BACKOFF)).await;
        }
        let message = loop {
            let stream = match self.stream.take() {
                Some(stream) => stream,
                None => self.open().await?,
            };
            let stream = self.stream.insert(stream);
            // A stream that is still starting continues, or frequent reports could keep any from completing.
            let Some(reporter) = self.reporter.as_mut().filter(|_| self.is_synced) else {
                break stream.next(&self.cluster).await?;
            };
            tokio::select! {
                biased;
                () = reporter.wait_until_due(&self.request) => {}
                message = stream.next(&self.cluster) => break message?,
            }
            // The next stream carries the report. There is no backoff, because a client without a watch counts as gone.
            self.stream = None;
            self.held = None;
        };
        pb::WatchSecretsResponse::decode(message)
            .map_err(|error| StreamEnd::Status(Status::data_loss(format!("Cannot decode the message: {error}"))))
    }

    async fn open(&mut self) -> Result<NodeStream, StreamEnd> {
        self.has_reported = false;
        self.is_synced = false;
        let deadline = Instant::now() + OPEN_TIMEOUT;
        let held = self.cluster.credential(self.held.take().as_ref(), deadline).await.map_err(StreamEnd::Session)?;
        self.rejection = None;
        self.node = self.cluster.endpoints.preferred();
        let endpoint = self.cluster.endpoints.at(self.node);
        if let Some(reporter) = &mut self.reporter {
            self.request.held_versions = reporter.report(&self.request).into_iter().collect();
        }
        let message = Bytes::from(self.request.encode_to_vec());
        let request = self.cluster.request(endpoint, PATH, message, RetryPolicy::Read, &held);
        self.held = Some(held);
        let mut abandonment = endpoint.abandonment();
        let (messages, liveness) = tokio::select! {
            biased;
            opened = streaming(endpoint.link.clone(), PATH, request) => opened.map_err(StreamEnd::Status)?,
            _ = abandonment.changed() => return Err(StreamEnd::TimedOut),
            () = sleep_until(deadline) => return Err(StreamEnd::TimedOut),
        };
        Ok(NodeStream { messages, liveness, abandonment })
    }

    fn handle_message(&mut self, message: pb::WatchSecretsResponse) -> Option<Result<WatchEvent, Error>> {
        self.has_reported = true;
        match message.event {
            Some(Event::Synced(_)) => self.is_synced = true,
            Some(Event::Reset(_)) => self.is_synced = false,
            _ => {}
        }
        // Only a progress event resets the backoff: a node that closes each stream right after the first message is not
        // healthy.
        if matches!(message.event, Some(Event::Progress(_))) {
            self.failures = 0;
            self.best = BestFailure::default();
            self.is_interrupted = false;
            self.is_rejected = false;
            // A stream ends when its session expires, which is the same time for clients that started together.
            if self.held.take_if(|held| self.cluster.has_replaced(held)).is_some() {
                self.stream = None;
            }
        }
        self.request.after_index = Some(message.index);
        if !message.history.is_empty() {
            self.request.history = message.history;
        }
        // Skip unknown event types, which newer nodes may send.
        let event = event(message.event?);
        self.is_over = event.is_err();
        Some(event)
    }

    /// Handles the end of a stream, usually by failing over to another node.
    fn handle_stream_end(&mut self, lost: StreamEnd) -> Option<Result<WatchEvent, Error>> {
        self.stream = None;
        if let StreamEnd::Session(renewal) = &lost
            && let Some(rejection) = self.rejection.take().and_then(|error| unresolved_rejection(error, renewal))
        {
            return Some(Ok(WatchEvent::Interrupted(rejection)));
        }
        let endpoint = self.cluster.endpoints.at(self.node);
        let (error, is_refusal) = match lost {
            StreamEnd::Closed => (endpoint.error(Why::Connection("the node closed the stream".to_owned())), false),
            StreamEnd::TimedOut => (endpoint.error(Why::NoAnswer), false),
            StreamEnd::Status(status) => {
                (endpoint.status_error(&status), AttemptOutcome::from_status(&status) == AttemptOutcome::Refused)
            }
            StreamEnd::Session(Error::Unavailable(error) | Error::DeadlineExceeded(error)) => (error, false),
            StreamEnd::Session(Error::Refused(refusal)) if refusal.code == Some(ErrorCode::Throttling) => {
                (endpoint.error(Why::Answer(refusal)), false)
            }
            StreamEnd::Session(error) => {
                self.is_over = true;
                return Some(Err(error));
            }
        };
        self.failures += 1;
        if self.held.as_ref().is_some_and(|held| held.needs_renewal(&error)) {
            self.rejection = Some(error);
            return None;
        }
        self.held = None;
        // If the stream delivered a message, the watch was authorized when it started. Opening the next stream shows
        // whether it is still authorized.
        if is_refusal && !self.has_reported {
            self.is_over = true;
            return Some(Err(final_error(error, false, AttemptOutcome::Refused)));
        }
        self.cluster.endpoints.avoid(self.node);
        tracing::debug!(endpoint = error.endpoint, why = %error.why, "resuming the watch on another endpoint");
        if is_refusal && error.rejects_credential() {
            // The next stream shows whether the rejection lasts.
            return None;
        }
        let (error, _) = self.best.record(error, AttemptOutcome::NotApplied);
        // Every node has been tried by now, including the one that served the last stream.
        let nodes = self.cluster.endpoints.count();
        let begins_outage = self.failures > nodes && !std::mem::replace(&mut self.is_interrupted, true);
        let ends_round = self.failures > nodes && self.failures.is_multiple_of(nodes);
        // An earlier response outranks a rejected handshake, and must not hide it permanently.
        if ends_round || self.has_reported {
            self.best = BestFailure::default();
        }
        let is_rejection = (begins_outage || ends_round) && error.rejects_credential();
        let is_new_rejection = is_rejection && !std::mem::replace(&mut self.is_rejected, true);
        (begins_outage || is_new_rejection).then_some(Ok(WatchEvent::Interrupted(error)))
    }
}

/// Returns true if `id` refers to the secret with this ARN and name.
fn identifies(id: &str, arn: &str, name: &str) -> bool {
    id == name || id == arn || id == partial_arn(arn)
}

/// Removes the random suffix from a secret's ARN.
pub(crate) fn partial_arn(arn: &str) -> &str {
    arn.rsplit_once('-').map_or(arn, |(partial, _)| partial)
}

fn event(event: Event) -> Result<WatchEvent, Error> {
    Ok(match event {
        Event::Changed(pb::Changed { secret: entry, current_version_id, value, value_refused: is_refused }) => {
            let entry = description(entry.ok_or(Error::Incomplete("secret"))?)?;
            let value = value.map(secret).transpose()?;
            WatchEvent::Changed(Box::new(WatchedSecret { secret: entry, current_version_id, value, is_refused }))
        }
        Event::Gone(pb::Gone { arn, name }) => WatchEvent::Gone { arn, name },
        Event::Reset(pb::Reset {}) => WatchEvent::Reset,
        Event::Synced(pb::Synced {}) => WatchEvent::Synced,
        Event::Progress(pb::Progress {}) => WatchEvent::Progress,
    })
}
