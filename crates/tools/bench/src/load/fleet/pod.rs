//! One client: it gets a session, reads its secrets and watches them, with the client libraries' retry rules.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::retry_budget::RetryBudget;
use parking_lot::Mutex;
use proto::identity::v1::AssumeRoleWithWebIdentityResponse;
use proto::secrets::v1::watch_secrets_response::Event;
use proto::secrets::v1::{WatchSecretsRequest, WatchSecretsResponse};
use testkit::requests;
use tokio::time::{Instant, sleep, timeout};
use types::backoff::{Backoff, jitter};

use super::failures::Failure;
use super::rules::keep_alive;
use super::sdk::Sdk;
use super::site::Site;
use crate::load::clients::conclave::GET;
use crate::load::clients::grpc::{Call, GrpcConnection, MessageStream, decode};
use crate::load::clients::{Credentials, Signer, Target, etcd};
use crate::load::dataset::{FAMILY_SIZE, name};
use crate::load::systems::NODES;

pub(super) const DEADLINE: Duration = Duration::from_secs(15);
pub(super) const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(50), max: Duration::from_secs(1) };
const WATCH_BACKOFF: Backoff = Backoff { max: Duration::from_secs(5), ..BACKOFF };
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const WATCH_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const WATCH: &str = "/conclave.secrets.v1.Secrets/WatchSecrets";
/// The region in the credential scope of every gRPC call.
const SIGNING_REGION: &str = "us-east-1";

/// What the phases observe of a client.
#[derive(Default)]
pub(super) struct PodStatus {
    /// The most recent connection, which may have been lost since.
    pub(super) link: Option<Arc<Link>>,
    pub(super) watching_since: Option<Instant>,
    /// Whether a library would have returned an error. The client continues anyway, as a restarted program would.
    pub(super) has_failed: bool,
    pub(super) slowest_call: Duration,
    pub(super) budget: Arc<RetryBudget>,
    pub(super) sdk: Arc<Sdk>,
}

/// A connection, and reads that are already encoded and signed for it.
pub(super) struct Link {
    pub(super) node: usize,
    pub(super) connection: GrpcConnection,
    pub(super) last_response: Arc<Mutex<Instant>>,
    pub(super) session: Option<Credentials>,
    /// Each secret's number and request.
    pub(super) reads: Vec<(usize, Call)>,
}

pub(super) struct Pod {
    pub(super) status: Arc<Mutex<PodStatus>>,
    site: Arc<Site>,
    secrets: Range<usize>,
    /// `None` once the client has a session, and for etcd.
    session_call: Option<Call>,
    session: Option<Credentials>,
    link: Option<Arc<Link>>,
    last_response: Arc<Mutex<Instant>>,
    watch: WatchSecretsRequest,
}

impl Pod {
    pub(super) fn new(site: &Arc<Site>, number: usize) -> Result<Self> {
        let first = number * FAMILY_SIZE % site.dataset.secrets;
        let secrets = first..first + FAMILY_SIZE;
        let secret_ids = secrets.clone().map(name).collect();
        Ok(Self {
            status: Arc::default(),
            site: site.clone(),
            secrets,
            session_call: site.provider.as_ref().map(|provider| provider.session_call(number)).transpose()?,
            session: None,
            link: None,
            last_response: Arc::new(Mutex::new(Instant::now())),
            watch: WatchSecretsRequest { secret_ids, ..WatchSecretsRequest::default() },
        })
    }

    /// Runs until it is cancelled.
    pub(super) async fn run(mut self) {
        for position in 0..FAMILY_SIZE {
            let began = Instant::now();
            let mut retries = 0;
            while let Err(error) = within(DEADLINE, self.read(position)).await {
                self.back_off(&error, BACKOFF.delay(retries)).await;
                retries += 1;
            }
            let mut status = self.status.lock();
            status.slowest_call = status.slowest_call.max(began.elapsed());
            status.has_failed |= began.elapsed() > DEADLINE;
        }
        let mut retries = 0;
        while let Err(error) = self.follow().await {
            if self.status.lock().watching_since.take().is_some() {
                retries = 0;
            }
            self.back_off(&error, WATCH_BACKOFF.delay(retries)).await;
            retries += 1;
        }
    }

    async fn back_off(&mut self, error: &anyhow::Error, longest: Duration) {
        match self.site.failures.record(error) {
            Failure::Connection => self.link = None,
            Failure::Fatal => self.status.lock().has_failed = true,
            Failure::Throttled | Failure::Unavailable | Failure::Timeout => {}
        }
        sleep_up_to(longest).await;
    }

    /// As in the libraries, the first read's deadline also covers the connection and the session.
    async fn read(&mut self, position: usize) -> Result<()> {
        let mut link = self.connect().await?;
        if let Some(call) = self.session_call.clone() {
            self.session = Some(session(&link.connection.send(call)?.unary().await?)?);
            self.session_call = None;
            link = self.prepare_reads(link.node, link.connection.clone())?;
        }
        let (secret, call) = &link.reads[position];
        let response = link.connection.send(call.clone())?.unary().await?;
        self.site.verify_read(&response, *secret)
    }

    /// Opens or resumes the watch, and reads it until it fails.
    async fn follow(&mut self) -> Result<()> {
        let mut stream = within(DEADLINE, self.open_watch()).await?;
        self.status.lock().watching_since = Some(Instant::now());
        // No secret changes, so the messages only report progress, which etcd does not do.
        let idle_timeout = if self.site.provider.is_some() { WATCH_IDLE_TIMEOUT } else { Duration::MAX };
        loop {
            *self.last_response.lock() = Instant::now();
            within(idle_timeout, stream.message::<()>()).await?;
        }
    }

    async fn open_watch(&mut self) -> Result<MessageStream> {
        let link = self.connect().await?;
        let Some(session) = &self.session else { return self.open_etcd_watch(&link).await };
        let mut call = Call::new(WATCH, &self.watch)?;
        call.headers.extend(Signer::grpc(WATCH, &self.site.clients.addresses[link.node], session)?.sign(&call.body)?);
        let mut stream = link.connection.send(call)?.streaming().await?;
        let mut message: WatchSecretsResponse = stream.message().await?;
        let history = message.history.clone();
        while !matches!(message.event, Some(Event::Synced(_) | Event::Progress(_))) {
            message = stream.message().await?;
        }
        self.watch.history = history;
        self.watch.after_index = Some(message.index);
        Ok(stream)
    }

    async fn open_etcd_watch(&self, link: &Link) -> Result<MessageStream> {
        let call = etcd::watch(self.secrets.clone().map(name))?;
        let mut stream = link.connection.send(call)?.streaming().await?;
        for _ in self.secrets.clone() {
            let response: etcd::WatchResponse = stream.message().await?;
            ensure!(response.created && !response.canceled, "etcd rejected the watch");
        }
        Ok(stream)
    }

    /// Returns the current connection, or opens one to a random node, as a load balancer would.
    async fn connect(&mut self) -> Result<Arc<Link>> {
        if let Some(link) = &self.link {
            return Ok(link.clone());
        }
        let node = fastrand::usize(..NODES);
        let Target { addresses, tls, .. } = &self.site.clients;
        let connection = if self.site.provider.is_some() {
            let open = GrpcConnection::open_with_pings(&addresses[node], tls.clone(), |pings| {
                *self.last_response.lock() = Instant::now();
                keep_alive(pings, self.last_response.clone(), self.site.clone())
            });
            within(CONNECT_TIMEOUT, Box::pin(open)).await?
        } else {
            // etcd disconnects clients that ping this often.
            within(CONNECT_TIMEOUT, Box::pin(GrpcConnection::open(&addresses[node], tls.clone()))).await?
        };
        self.prepare_reads(node, connection)
    }

    fn prepare_reads(&mut self, node: usize, connection: GrpcConnection) -> Result<Arc<Link>> {
        let mut reads = Vec::new();
        if let Some(session) = &self.session {
            let signer = Signer::grpc(GET, &self.site.clients.addresses[node], session)?;
            for secret in self.secrets.clone() {
                reads.push((secret, signed_read(&signer, secret)?));
            }
        } else if self.site.provider.is_none() {
            for secret in self.secrets.clone() {
                reads.push((secret, etcd::range(name(secret))?));
            }
        }
        let link = Arc::new(Link {
            node,
            connection,
            last_response: self.last_response.clone(),
            session: self.session.clone(),
            reads,
        });
        if !link.reads.is_empty() {
            self.status.lock().link = Some(link.clone());
        }
        Ok(self.link.insert(link).clone())
    }
}

/// Decodes the response to a session call.
pub(super) fn session(frame: &[u8]) -> Result<Credentials> {
    let response: AssumeRoleWithWebIdentityResponse = decode(frame)?;
    let issued = response.credentials.as_ref().context("the response has no credentials")?;
    Ok(Credentials {
        access_key_id: issued.access_key_id.clone(),
        secret_access_key: issued.secret_access_key.clone(),
        session_token: Some(issued.session_token.clone()),
        region: SIGNING_REGION.to_owned(),
    })
}

pub(super) fn signed_read(signer: &Signer, secret: usize) -> Result<Call> {
    let mut call = Call::new(GET, &requests::secret_value(&name(secret), None))?;
    call.headers.extend(signer.sign(&call.body)?);
    Ok(call)
}

pub(super) async fn within<T>(limit: Duration, attempt: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, attempt).await?
}

pub(super) async fn sleep_up_to(longest: Duration) {
    sleep(jitter(Duration::ZERO..=longest, fastrand::u32(..))).await;
}
