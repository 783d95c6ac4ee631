//! The watch of secrets: a stream that goes on by itself on another node.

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
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;
use types::ErrorCode;

use crate::caller::Held;
use crate::client::Client;
use crate::error::{AttemptError, Error, Why};
use crate::failover::{Cluster, pause};
use crate::fate::{BestFailure, Fate, Repeat, ended};
use crate::link::{Messages, streaming};
use crate::secrets::{Secret, SecretDescription, description, secret};

pub(crate) const PATH: &str = "/conclave.secrets.v1.Secrets/WatchSecrets";
/// Time for the beginning of a stream. A node that is behind may take ten seconds to catch up.
const OPENING: Duration = Duration::from_secs(15);
/// Time without a message after which a node is given up; each sends one every ten seconds.
pub(crate) const SILENCE: Duration = Duration::from_secs(30);
/// Longest pause between two attempts when no node answers.
const MOST_PAUSE: Duration = Duration::from_secs(5);

/// Secrets to watch.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct WatchSecrets(pb::WatchSecretsRequest);

impl WatchSecrets {
    /// One more secret, by name or ARN; up to 1,000. There may be none of that name yet.
    pub fn secret(mut self, secret_id: impl Into<String>) -> Self {
        self.0.secret_ids.push(secret_id.into());
        self
    }

    /// All secrets whose names begin so; up to 10 beginnings. An empty one means all secrets of the region.
    pub fn prefix(mut self, name_prefix: impl Into<String>) -> Self {
        self.0.name_prefixes.push(name_prefix.into());
        self
    }

    /// Sends the value of AWSCURRENT with each change.
    pub const fn with_values(mut self) -> Self {
        self.0.include_values = true;
        self
    }

    /// Tells changes of description, tags, key, policy and rotation too.
    pub const fn with_metadata_changes(mut self) -> Self {
        self.0.include_metadata_changes = true;
        self
    }

    /// Tells only the changes since an earlier watch of the same secrets, and not all that is there now.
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

/// The place of a watch in the history of its cluster, where another watch can go on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchPosition {
    /// The log index of the last message.
    pub index: u64,
    /// The id of the history. A cluster that was restored from a backup has another one.
    pub history: Vec<u8>,
}

/// A message of a watch.
#[derive(Debug)]
#[non_exhaustive]
pub enum WatchEvent {
    /// A secret, as it is since its newest change. Changes between two events are not told.
    Changed(Box<WatchedSecret>),
    /// A secret that was deleted, or that the caller may no longer see.
    Gone {
        /// The secret's ARN.
        arn: String,
        /// The name.
        name: String,
    },
    /// Everything comes anew. Secrets that are not named before [`Self::Synced`] are gone.
    Reset,
    /// All that was there when the stream began has been told.
    Synced,
    /// No change that is acknowledged is missing. It comes every ten seconds.
    Progress,
    /// No node tells changes at the moment. The watch goes on by itself as soon as one does.
    Interrupted(AttemptError),
}

/// A secret that has changed.
#[derive(Debug)]
#[non_exhaustive]
pub struct WatchedSecret {
    /// The metadata.
    pub secret: SecretDescription,
    /// The version that has AWSCURRENT.
    pub current_version_id: String,
    /// The value of that version, if it was asked for and may be read.
    pub value: Option<Secret>,
    /// True if the caller cannot read that value: it has no permission, the key is disabled, or there is no value. The
    /// watch tells when that changes.
    pub is_refused: bool,
}

/// A watch under way: a stream of [`WatchEvent`]s. It ends after an error, which is always a refusal.
pub struct Watch {
    events: Pin<Box<dyn Stream<Item = Told> + Send>>,
    position: WatchPosition,
}

/// An event, and the position behind it.
type Told = (Result<WatchEvent, Error>, WatchPosition);

impl Watch {
    /// The next event; `None` after an error. A call that is dropped loses nothing.
    pub async fn next(&mut self) -> Option<Result<WatchEvent, Error>> {
        StreamExt::next(self).await
    }

    /// The position behind the last event, for [`WatchSecrets::after`].
    pub const fn position(&self) -> &WatchPosition {
        &self.position
    }

    pub(crate) fn begin(cluster: &Cluster, request: WatchSecrets) -> Self {
        let position = WatchPosition { index: request.0.after_index.unwrap_or(0), history: request.0.history.clone() };
        let follower = Follower {
            cluster: cluster.linearizable(),
            request: request.0,
            node: 0,
            held: None,
            messages: None,
            has_told: false,
            failures: 0,
            best: BestFailure::default(),
            strangers: 0,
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
        Self { events: Box::pin(events), position }
    }
}

impl Stream for Watch {
    type Item = Result<WatchEvent, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let told = ready!(self.events.as_mut().poll_next(cx));
        Poll::Ready(told.map(|(event, position)| {
            self.position = position;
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
    /// Watches secrets: `client.watch("prod/db")`, or as [`WatchSecrets`] says. First comes each secret that is there,
    /// then each change. The stream goes on by itself on another node, and with the next session.
    ///
    /// A service that only wants the newest value has it easier with [`Client::cached`].
    pub fn watch(&self, request: impl Into<WatchSecrets>) -> Watch {
        Watch::begin(&self.cluster, request.into())
    }
}

/// The end of a stream, or of an attempt to begin one.
enum Lost {
    /// The node has nothing more to tell, as one that stops.
    Ended,
    Silent,
    Status(Status),
    /// The session of the caller cannot be begun.
    Session(Error),
}

/// One watch over the streams of several nodes.
struct Follower {
    cluster: Cluster,
    /// The request, with the position behind the last message.
    request: pb::WatchSecretsRequest,
    /// Position of the endpoint whose stream this is.
    node: usize,
    /// The proof that the stream was begun with.
    held: Option<Held>,
    messages: Option<Messages>,
    /// True if the stream has brought a message.
    has_told: bool,
    /// Streams that failed since the last progress.
    failures: usize,
    /// The most informative of those failures.
    best: BestFailure,
    /// Nodes in a row that do not know watches.
    strangers: usize,
    is_over: bool,
}

impl Follower {
    async fn next(&mut self) -> Option<Result<WatchEvent, Error>> {
        while !self.is_over {
            let event = match self.hear().await {
                Ok(message) => self.take(message),
                Err(lost) => self.lose(lost),
            };
            if event.is_some() {
                return event;
            }
        }
        None
    }

    /// The next message, of a new stream if there is none.
    async fn hear(&mut self) -> Result<pb::WatchSecretsResponse, Lost> {
        if self.messages.is_none() {
            self.messages = Some(self.begin().await?);
        }
        let Some(messages) = &mut self.messages else { return Err(Lost::Ended) };
        let message = timeout(SILENCE, messages.next()).await.map_err(|_| Lost::Silent)?.ok_or(Lost::Ended)?;
        pb::WatchSecretsResponse::decode(message.map_err(Lost::Status)?)
            .map_err(|error| Lost::Status(Status::data_loss(format!("The message cannot be decoded: {error}"))))
    }

    async fn begin(&mut self) -> Result<Messages, Lost> {
        self.has_told = false;
        sleep(pause(self.failures, self.cluster.endpoints.count(), MOST_PAUSE)).await;
        let deadline = Instant::now() + OPENING;
        let held = self.cluster.prove(self.held.take().as_ref(), deadline).await.map_err(Lost::Session)?;
        self.node = self.cluster.endpoints.preferred();
        let endpoint = self.cluster.endpoints.at(self.node);
        let message = Bytes::from(self.request.encode_to_vec());
        let request = self.cluster.request(endpoint, PATH, message, Repeat::Read, &held);
        self.held = Some(held);
        let begun = timeout_at(deadline, streaming(endpoint.link.clone(), PATH, request)).await;
        begun.map_err(|_| Lost::Silent)?.map_err(Lost::Status)
    }

    fn take(&mut self, message: pb::WatchSecretsResponse) -> Option<Result<WatchEvent, Error>> {
        (self.has_told, self.strangers) = (true, 0);
        // A node that ends each stream soon after its first message is no better than one that does not answer.
        if matches!(message.event, Some(Event::Progress(_))) {
            (self.failures, self.best) = (0, BestFailure::default());
        }
        self.request.after_index = Some(message.index);
        if !message.history.is_empty() {
            self.request.history = message.history;
        }
        // A newer node may tell what this client does not know.
        let event = event(message.event?);
        self.is_over = event.is_err();
        Some(event)
    }

    /// Decides what the end of a stream means. Mostly, another node is asked.
    fn lose(&mut self, lost: Lost) -> Option<Result<WatchEvent, Error>> {
        self.messages = None;
        let endpoint = self.cluster.endpoints.at(self.node);
        let (error, is_refusal) = match lost {
            Lost::Ended => (endpoint.error(Why::Connection("the node has ended the stream".to_owned())), false),
            Lost::Silent => (endpoint.error(Why::NoAnswer), false),
            Lost::Status(status) => (endpoint.failed(&status), Fate::of(&status) == Fate::Refused),
            Lost::Session(Error::Unavailable(error) | Error::DeadlineExceeded(error)) => (error, false),
            Lost::Session(error) => {
                self.is_over = true;
                return Some(Err(error));
            }
        };
        let nodes = self.cluster.endpoints.count();
        self.failures += 1;
        self.strangers = if is_unknown(&error) { self.strangers + 1 } else { 0 };
        let ends_with_session = self.held.as_ref().is_some_and(|held| held.has_ended(&error));
        if !ends_with_session {
            self.held = None;
        }
        // A stream that has told something was allowed. The next one shows whether it still is.
        let is_final = is_refusal && !self.has_told && !ends_with_session;
        if is_final && (self.strangers == 0 || self.strangers >= nodes) {
            self.is_over = true;
            return Some(Err(ended(error, false, Fate::Refused)));
        }
        self.cluster.endpoints.avoid(self.node);
        tracing::debug!(endpoint = error.endpoint, why = %error.why, "the watch goes on elsewhere");
        let (error, _) = self.best.record(error, Fate::NotDone);
        // By now each node has been asked, also the one that the last stream came from.
        (self.failures == nodes + 1).then_some(Ok(WatchEvent::Interrupted(error)))
    }
}

/// Returns whether a node does not know watches. During an upgrade others do.
fn is_unknown(error: &AttemptError) -> bool {
    match &error.why {
        Why::Answer(refusal) => refusal.code == Some(ErrorCode::UnknownOperation) || refusal.reason == "Unimplemented",
        _ => false,
    }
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
