//! The sealed mode of a node, which serves health checks, seal status and unseal requests, and rejects everything else.
//!
//! The node repeatedly tries its configured providers, asks its peers if peer unseal is enabled, and accepts
//! credentials from operators. The first success unseals it. A node that an operator has sealed does not unseal
//! automatically.
//!
//! A sealed node cannot look up clients in the state. It recognizes root from the certificate list that it saved while
//! unsealed. Other clients can see how many shares have been submitted, and can submit a passphrase or a share, since
//! those are self-authenticating. That includes clients whose certificates expired while the cluster was off. A client
//! without a certificate sees only the node's ID and a summary of the reason.

mod attempts;
mod log_limit;
mod reason;
mod shares;

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::response::IntoResponse;
use axum::routing::{any, get};
use consensus::SealedPeer;
use http::StatusCode;
use key_service::{Barrier, Keyring, ProviderKind, Share};
use net::tls::PeerDialer;
use net::{ClientIdentity, ConnectionInfo, ListenerLimits, outdated_server};
use parking_lot::Mutex;
use proto::cluster::v1 as pb;
use proto::cluster::v1::seal_server::{Seal, SealServer};
use service::{ProviderFacts, UnsealCredential};
use tasks::Spawner;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Response, Status};
use tower::ServiceExt;
use types::report::with_causes;
use types::{ApiError, ErrorCode, Plaintext, Timestamp, limits};
use uuid::Uuid;
use version::VERSION;
use zeroize::Zeroizing;

use self::attempts::{Attempt, Attempts};
use self::log_limit::LogRateLimiter;
use self::reason::SealReason;
use self::shares::ShareCollector;
use crate::config::Config;
use crate::listeners::client::SEAL_SERVICE;
use crate::listeners::probes::{self, Probe};
use crate::listeners::shedding::Shedding;
use crate::listeners::unavailable::{error_response, is_grpc};
use crate::listeners::{Port, client_limits, client_options, serve_peers_on, stop_serving};
use crate::seal::providers::{self, AvailableProviders};
use crate::seal::{keyring, term_usage};
use crate::signals::Signals;
use crate::systemd::{self, ServiceState};
use crate::tls::{Tls, known_peers, root_certificates};

/// The interval between automatic unseal attempts.
const AUTO_UNSEAL_INTERVAL: Duration = Duration::from_secs(2);
/// The minimum duration of a failed unseal request, to slow down guessing.
const MIN_FAILURE_DURATION: Duration = Duration::from_secs(1);

const SEALED_BY_OPERATOR: &str = ::health::SealFacts::BY_OPERATOR;
const NO_PEER: &str =
    "no peers are known yet: unseal the node manually once, and it will ask its peers on later starts";

/// A client whose unseal request was accepted, and its address.
pub(crate) type Caller = (ClientIdentity, IpAddr);

/// Tries to unseal with the configured providers. The inner error explains why the node stays sealed.
///
/// # Errors
/// The outer error is fatal: the keyring is unusable, or a key file is not private.
pub(crate) async fn first_attempt(config: &Arc<Config>) -> anyhow::Result<Result<Barrier, String>> {
    let replaces = keyring::peers_should_replace(&config.keys);
    if replaces.is_none() {
        keyring(config)?;
    }
    providers::must_be_private(&config.keys)?;
    if keyring::is_sealed_by_operator(&config.node.data_dir) {
        return Ok(Err(SEALED_BY_OPERATOR.to_owned()));
    }
    if let Some(reason) = replaces {
        return Ok(Err(reason));
    }
    Ok(unattended(config).await)
}

/// Rejects a keyring that is unusable or older than the data, unless the peers can supply a newer one.
pub(crate) fn ensure_keyring_is_current(config: &Config) -> anyhow::Result<()> {
    if keyring::peers_should_replace(&config.keys).is_some() {
        return Ok(());
    }
    let newest_term = keyring(config)?.newest_term();
    term_usage::ensure_required_terms(&config.node.data_dir, &config.keys.keyring, newest_term)
}

/// Returns whether only an operator can unseal the keyring. Such a node is expected to start sealed.
pub(crate) fn needs_an_operator(config: &Config) -> anyhow::Result<bool> {
    let keyring = keyring(config)?;
    Ok(keyring.providers().all(|name| name.kind.is_attended())
        && !keyring::is_sealed_by_operator(&config.node.data_dir))
}

/// Loads the keyring file and checks that it belongs to this cluster.
pub(crate) fn keyring(config: &Config) -> anyhow::Result<Keyring> {
    let keyring = Keyring::load(&config.keys.keyring).map_err(|error| {
        let is_corrupt = match &error {
            key_service::KeyringError::Io { source, .. } => storage::media::is_media_error(source),
            error => matches!(error, key_service::KeyringError::Corrupt { .. }),
        };
        let remedy = if is_corrupt { " until you copy the keyring from another node" } else { "" };
        anyhow::Error::new(error).context(format!("the node cannot be unsealed{remedy}"))
    })?;
    anyhow::ensure!(
        keyring.cluster() == config.cluster.id,
        "keyring {} belongs to cluster {}, but the configuration is for cluster {}. Check `id` in [cluster], and that \
         the keyring belongs to this node",
        config.keys.keyring.display(),
        keyring.cluster(),
        config.cluster.id
    );
    Ok(keyring)
}

/// Serves in sealed mode until the node is unsealed. Returns `None` if a termination signal arrives first.
pub(crate) async fn wait(
    config: &Arc<Config>,
    tls: &Tls,
    ports: (&Port, &Port),
    why: String,
    signals: &Signals,
    spawner: &Spawner,
) -> anyhow::Result<Option<(Barrier, Vec<Caller>)>> {
    let certificate_fingerprint = tls.client.certificate().map(|der| outdated_server::fingerprint(&der));
    tracing::warn!(node = %config.node.id, why, certificate_fingerprint, "the node is sealed");
    let (opened, mut unsealed) = mpsc::channel(1);
    let node = Arc::new(SealedNode {
        config: config.clone(),
        why: Mutex::new(SealReason::new(why, config)),
        attempts: Arc::default(),
        shares: Mutex::default(),
        callers: Mutex::default(),
        refusals: LogRateLimiter::default(),
        opened,
    });
    let stop = CancellationToken::new();
    let stop_peers = CancellationToken::new();
    let limits = ListenerLimits { serves_expired_clients: true, ..client_limits() };
    let app = Shedding::new(|| true).layer(app(&node, &stop, spawner).into());
    let clients =
        net::serve_clients(ports.0.listener()?, &tls.client, app, limits, stop.clone(), client_options(config))
            .supervised(spawner, "client listener");
    let data_dir = config.node.data_dir.clone();
    let known = known_peers::read(&data_dir, &config.peer.dial);
    let peer = SealedPeer::new(VERSION, config.cluster.id, config.node.id, known, move || keyring::mark(&data_dir));
    let peer_app = peer.clone().into_routes().into_axum_router();
    let peers = serve_peers_on(ports.1.listener()?, tls.peer.clone(), peer_app, peer, &stop_peers, spawner);
    systemd::notify(ServiceState::Sealed);
    let outcome = tokio::select! {
        barrier = unsealed.recv() => barrier.map(|barrier| (barrier, node.callers.lock().clone())),
        barrier = auto_unseal(&node, &tls.dialer) => Some((barrier, Vec::new())),
        () = signals.wait() => None,
    };
    stop_serving(&stop, clients).await;
    stop_serving(&stop_peers, peers).await;
    if outcome.is_some() {
        tracing::info!(node = %config.node.id, "the node is unsealed");
    }
    Ok(outcome)
}

/// Retries automatic unsealing until it succeeds.
async fn auto_unseal(node: &SealedNode, dialer: &PeerDialer) -> Barrier {
    let config = &node.config;
    loop {
        tokio::time::sleep(AUTO_UNSEAL_INTERVAL).await;
        if keyring::is_sealed_by_operator(&config.node.data_dir) {
            node.set_reason(SEALED_BY_OPERATOR.to_owned());
            continue;
        }
        let attempt = match keyring::peers_should_replace(&config.keys) {
            None => match unattended(config).await {
                Err(reason) if config.keys.peer_unseal => {
                    from_peers(config, dialer).await.map_err(|from_peers| format!("{reason}; {from_peers}"))
                }
                attempt => attempt,
            },
            // Ask the peers first. A local provider might unseal the stale keyring, but its keys cannot decrypt newer
            // data.
            Some(reason) => match from_peers(config, dialer).await {
                Err(from_peers) => {
                    let attempt = unattended(config).await;
                    attempt.map_err(|unattended| format!("{reason}; {from_peers}; {unattended}"))
                }
                attempt => attempt,
            },
        };
        match attempt {
            // An operator may have sealed the node in the meantime.
            Ok(_) if keyring::is_sealed_by_operator(&config.node.data_dir) => {}
            Ok(barrier) => return barrier,
            Err(reason) => node.set_reason(reason),
        }
    }
}

async fn unattended(config: &Arc<Config>) -> Result<Barrier, String> {
    let config = config.clone();
    let opened = tokio::task::spawn_blocking(move || {
        let keyring = keyring(&config).map_err(|error| format!("{error:#}"))?;
        let available = AvailableProviders::unattended(&config.keys);
        match keyring.unseal(&available.refs()) {
            Ok(unsealed) => {
                // Unsealing succeeded, but some configured providers may have failed.
                let failed = unsealed.failures.iter().map(key_service::ProviderFailure::with_causes);
                for failure in failed.chain(available.failures) {
                    tracing::warn!(failure, opened_by = %unsealed.opened_by, "a root key provider failed");
                }
                Ok(unsealed.barrier)
            }
            Err(error) => {
                let reason = providers::explain_unseal_failure(&keyring, &error, &available.failures);
                let path = &config.keys.keyring;
                Err(if keyring::is_stale_copy(path, &keyring) {
                    format!("{reason}. {}", stale_keyring_advice(path))
                } else {
                    reason
                })
            }
        }
    });
    opened.await.map_err(|error| error.to_string())?
}

/// Returns the advice to show when the keyring is not the one that the node last wrote.
fn stale_keyring_advice(keyring: &Path) -> String {
    let keyring = keyring.display();
    format!(
        "The keyring is not the one that this node last wrote. If it is a stale copy, the cluster's current \
         providers may not unseal it: copy `keyring` from another node with `scp NODE:{keyring} {keyring}`"
    )
}

async fn from_peers(config: &Config, dialer: &PeerDialer) -> Result<Barrier, String> {
    let peers = known_peers::read(&config.node.data_dir, &config.peer.dial);
    if peers.members.keys().all(|peer| *peer == config.node.id) {
        return Err(NO_PEER.to_owned());
    }
    let given = consensus::request_terms(dialer, config.cluster.id, &peers).await;
    let (peer, barrier, keyring) = given.map_err(|error| error.to_string())?;
    keyring::persist_peer_keyring(config.cluster.id, &config.keys.keyring, keyring.as_ref(), &barrier)?;
    tracing::warn!(%peer, "received the barrier key terms from a peer");
    Ok(barrier)
}

/// The state shared by the request handlers.
struct SealedNode {
    config: Arc<Config>,
    /// Why the node is sealed, as shown in its status.
    why: Mutex<SealReason>,
    attempts: Arc<Attempts>,
    /// The verified shares submitted so far.
    shares: Mutex<ShareCollector>,
    /// Lists each client once, the latest last.
    callers: Mutex<Vec<Caller>>,
    /// Limits the log lines about rejected clients.
    refusals: LogRateLimiter,
    opened: mpsc::Sender<Barrier>,
}

impl SealedNode {
    fn set_reason(&self, why: String) {
        let mut current_reason = self.why.lock();
        if current_reason.detail != why {
            tracing::warn!(why, "the node is still sealed");
            *current_reason = SealReason::new(why, &self.config);
        }
    }

    /// Returns the part of the status that needs no credential.
    fn public_status(&self, sealed: bool) -> pb::SealStatusResponse {
        let why = if sealed { self.why.lock().summary.clone() } else { String::new() };
        pb::SealStatusResponse { node: self.config.node.id.0, sealed, why, ..pb::SealStatusResponse::default() }
    }

    /// Returns the full seal status to root. Other clients get the public status and the share progress.
    fn status(&self, client: &ClientIdentity, sealed: bool) -> pb::SealStatusResponse {
        let (given, needed) = self.shares.lock().count();
        let shares_given = u32::try_from(given).unwrap_or(u32::MAX);
        let shares_needed = needed.into();
        let of_all = pb::SealStatusResponse { shares_given, shares_needed, ..self.public_status(sealed) };
        if !self.is_root(client) {
            return of_all;
        }
        let (providers, barrier_term) = match keyring(&self.config) {
            Ok(keyring) => {
                let providers = keyring.providers().map(|name| provider(keyring::facts(&keyring, name)));
                (providers.collect(), keyring.newest_term())
            }
            Err(error) => {
                self.set_reason(format!("{error:#}"));
                (Vec::new(), 0)
            }
        };
        pb::SealStatusResponse {
            providers,
            barrier_term,
            peer_unseal: self.config.keys.peer_unseal,
            members: self.members(),
            why: if sealed { self.why.lock().detail.clone() } else { String::new() },
            ..of_all
        }
    }

    /// Returns the client addresses of the last known members.
    fn members(&self) -> Vec<pb::ClientPort> {
        let known = known_peers::read(&self.config.node.data_dir, &self.config.peer.dial);
        known.clients.into_iter().map(|(id, address)| pb::ClientPort { id: id.0, address }).collect()
    }

    fn is_root(&self, client: &ClientIdentity) -> bool {
        let config = &self.config;
        root_certificates::is_root(&config.keys.keyring, config.cluster.id, client).unwrap_or_else(|error| {
            self.set_reason(format!("no client can be recognized as root: {error:#}. Copy the file from another node"));
            false
        })
    }

    /// Processes an operator's credential and returns whether the node is now unsealed. Failures are delayed.
    async fn submit_credential(
        &self,
        attempt: Attempt,
        caller: Option<Caller>,
        credential: Option<pb::credential::Credential>,
    ) -> Result<bool, String> {
        let started = Instant::now();
        let tried = self.try_credential(&attempt, credential).await;
        if let Some(caller) = caller.filter(|_| tried.is_ok()) {
            let mut callers = self.callers.lock();
            callers.retain(|(client, _)| *client != caller.0);
            callers.push(caller);
        }
        let taken = tried.and_then(|barrier| match barrier {
            Some(barrier) => {
                self.unmark()?;
                // If the channel is full, another attempt has already succeeded.
                let _already = self.opened.try_send(barrier);
                Ok(true)
            }
            None => Ok(false),
        });
        if taken.is_err() {
            tokio::time::sleep(MIN_FAILURE_DURATION.saturating_sub(started.elapsed())).await;
        }
        taken
    }

    async fn try_credential(
        &self,
        attempt: &Attempt,
        credential: Option<pb::credential::Credential>,
    ) -> Result<Option<Barrier>, String> {
        use pb::credential::Credential;
        match credential {
            None => unattended(&self.config).await.map(Some),
            Some(Credential::Passphrase(passphrase)) => {
                let passphrase = Plaintext::new(passphrase);
                let _turn = attempt.turn().await;
                self.open(vec![UnsealCredential::Passphrase(passphrase)]).await.map(Some)
            }
            Some(Credential::Share(share)) => match self.add_share(&Zeroizing::new(share))? {
                Some(enough) => {
                    let given = enough.iter().map(|share| UnsealCredential::Share(share.to_text())).collect();
                    self.open(given).await.map(Some)
                }
                None => Ok(None),
            },
        }
    }

    /// Adds a share. Once its set reaches the threshold, removes and returns the set's shares, even if they then fail
    /// to unseal the node.
    ///
    /// # Correctness
    /// Shares are verified before they are stored, so a client without a genuine share can neither consume nor block
    /// the shares of others.
    fn add_share(&self, text: &str) -> Result<Option<Vec<Share>>, String> {
        let share = Share::parse(text).map_err(|error| format!("the share {error}"))?;
        let keyring = keyring(&self.config).map_err(|error| format!("{error:#}"))?;
        share.check(&keyring).map_err(|error| error.to_string())?;
        self.shares.lock().add(share, &keyring)
    }

    fn warn_of_refusal(&self, client: &ClientIdentity, why: &str) {
        if let Some(left_out) = self.refusals.admit() {
            tracing::warn!(?client, why, left_out, "rejected a client");
        }
    }

    fn deny_non_root(&self, client: &ClientIdentity, reason: &'static str) -> Status {
        self.warn_of_refusal(client, reason);
        failed(&ApiError::new(ErrorCode::AccessDenied, reason))
    }

    async fn open(&self, given: Vec<UnsealCredential>) -> Result<Barrier, String> {
        let config = self.config.clone();
        let opened = tokio::task::spawn_blocking(move || {
            let keyring = keyring(&config).map_err(|error| format!("{error:#}"))?;
            let available = AvailableProviders::from_credentials(&keyring, &given)?;
            let opened = keyring.unseal(&available.refs()).map_err(|error| with_causes(&error))?;
            Ok(opened.barrier)
        });
        opened.await.map_err(|error| error.to_string())?
    }

    /// Removes the seal marker, which re-enables automatic unsealing.
    fn unmark(&self) -> Result<(), String> {
        let marker = keyring::marker(&self.config.node.data_dir);
        if !marker.exists() {
            return Ok(());
        }
        files::remove(&marker).map_err(|error| format!("{error:#}"))
    }
}

/// Converts a provider to its protobuf form.
fn provider(ProviderFacts { id, shares, added }: ProviderFacts) -> pb::Provider {
    let kind = match id.kind {
        ProviderKind::Keyfile => pb::ProviderKind::Keyfile,
        ProviderKind::Passphrase => pb::ProviderKind::Passphrase,
        ProviderKind::Shamir => pb::ProviderKind::Shamir,
        ProviderKind::Pkcs11 => pb::ProviderKind::Pkcs11,
    };
    let (shares_needed, shares) = shares.map(|(needed, total)| (needed.into(), total.into())).unzip();
    pb::Provider { kind: kind.into(), id: id.id, shares_needed, shares, added_ms: added.map(Timestamp::as_millis) }
}

struct SealedService(Arc<SealedNode>);

fn failed(error: &ApiError) -> Status {
    proto::to_wire_error(error, &Uuid::new_v4().to_string())
}

fn sealed<T>() -> Result<T, Status> {
    Err(failed(&ApiError::SEALED))
}

/// Rejects clients without a trusted certificate. Any other client may see the share progress and submit a credential, since
/// a valid credential is sufficient authorization.
///
/// The URI of an expired certificate gets a prefix, so that it never matches one of root's.
fn require_client_identity<T>(request: &tonic::Request<T>) -> Result<ClientIdentity, Status> {
    let expired = |connection: &ConnectionInfo| {
        let identity = ClientIdentity::from_certificate(connection.leaf.as_deref()?).ok()?;
        ClientIdentity::parse(&format!("expired-{}", identity.uri())).ok()
    };
    let connection = request.extensions().get::<ConnectionInfo>();
    let client = connection.and_then(|connection| connection.client_identity.clone().or_else(|| expired(connection)));
    client.ok_or_else(|| failed(&ErrorCode::MissingAuthenticationToken.into()))
}

#[tonic::async_trait]
impl Seal for SealedService {
    async fn seal_status(
        &self,
        request: tonic::Request<pb::SealStatusRequest>,
    ) -> Result<Response<pb::SealStatusResponse>, Status> {
        Ok(Response::new(match require_client_identity(&request) {
            Ok(client) => self.0.status(&client, true),
            Err(_) => self.0.public_status(true),
        }))
    }

    async fn unseal(
        &self,
        request: tonic::Request<pb::UnsealRequest>,
    ) -> Result<Response<pb::SealStatusResponse>, Status> {
        let client = require_client_identity(&request)?;
        let caller = request.extensions().get::<ConnectionInfo>().map(|it| (client.clone(), it.peer_addr.ip()));
        let credential = request.into_inner().credential;
        let credential = credential.and_then(|mut message| message.credential.take());
        // An attempt without a credential uses the node's own keyfile or token, which could override an operator's
        // decision to seal the node.
        if credential.is_none() && !self.0.is_root(&client) {
            return Err(self.0.deny_non_root(&client, "without a passphrase or shares, only root may unseal a node"));
        }
        let refused = |reason: String| failed(&ApiError::new(ErrorCode::InvalidRequest, reason));
        let attempt = self.0.attempts.begin(&client).map_err(refused)?;
        // Spawned so that the attempt keeps its slot and its failure delay even if the client disconnects.
        let node = self.0.clone();
        let taken = tokio::spawn(async move { node.submit_credential(attempt, caller, credential).await }).await;
        match taken.map_err(|error| error.to_string()).flatten() {
            Ok(unsealed) => {
                if unsealed {
                    tracing::warn!(?client, "node unsealed by a client");
                }
                Ok(Response::new(self.0.status(&client, !unsealed)))
            }
            Err(reason) => {
                self.0.warn_of_refusal(&client, &reason);
                Err(refused(reason))
            }
        }
    }

    /// Marks the already sealed node as sealed by an operator.
    async fn seal(&self, request: tonic::Request<pb::SealRequest>) -> Result<Response<pb::SealResponse>, Status> {
        let client = require_client_identity(&request)?;
        if !self.0.is_root(&client) {
            return Err(self
                .0
                .deny_non_root(&client, "the node is already sealed, and only root may make it stay sealed"));
        }
        let data_dir = self.0.config.node.data_dir.clone();
        let marked = tokio::task::spawn_blocking(move || keyring::mark(&data_dir)).await.map_err(io::Error::other);
        let error = marked.flatten().err().map(|error| format!("cannot persist the seal: {error}"));
        if error.is_none() {
            self.0.set_reason(SEALED_BY_OPERATOR.to_owned());
        }
        let node = pb::NodeSealed { id: self.0.config.node.id.0, error: error.unwrap_or_default() };
        Ok(Response::new(pb::SealResponse { nodes: vec![node] }))
    }

    async fn change_keyring(
        &self,
        _: tonic::Request<pb::ChangeKeyringRequest>,
    ) -> Result<Response<pb::ChangeKeyringResponse>, Status> {
        sealed()
    }

    async fn verify_providers(
        &self,
        _: tonic::Request<pb::VerifyProvidersRequest>,
    ) -> Result<Response<pb::VerifyProvidersResponse>, Status> {
        sealed()
    }

    async fn reset_key_policy(
        &self,
        _: tonic::Request<pb::ResetKeyPolicyRequest>,
    ) -> Result<Response<pb::ResetKeyPolicyResponse>, Status> {
        sealed()
    }
}

fn app(node: &Arc<SealedNode>, stopping: &CancellationToken, spawner: &Spawner) -> Router {
    let seal = SealServer::new(SealedService(node.clone())).max_decoding_message_size(limits::REQUEST_BODY_BYTES);
    let seal = tonic::service::Routes::new(seal).into_axum_router();
    let handler = |probe| match probe {
        Probe::Liveness => any(|| async { "ok\nsealed\nrole: sealed\n" }),
        Probe::Readiness => any(|| async { (StatusCode::SERVICE_UNAVAILABLE, "sealed\n") }),
        Probe::Metrics => get(|| async { crate::listeners::metrics::text(true) }),
    };
    probes::router(|probe| Some(handler(probe)))
        .merge(crate::health::grpc_service::routes(|| false, stopping, spawner))
        .fallback(move |request: Request| {
            let seal = seal.clone();
            async move {
                if is_grpc(&request) && request.uri().path().starts_with(SEAL_SERVICE) {
                    return seal.oneshot(request).await.into_response();
                }
                error_response(&request, ApiError::SEALED)
            }
        })
}

#[cfg(test)]
mod tests {
    use key_service::{Passphrase, PassphraseCost, RootKeyProvider, Shamir};
    use types::ClusterId;

    use super::*;
    use crate::config::example_in;

    const PASSPHRASE: &[u8] = b"correct horse battery";

    struct Fixture {
        frontend: SealedService,
        opened: mpsc::Receiver<Barrier>,
        cluster: ClusterId,
        _dir: tempfile::TempDir,
    }

    impl Fixture {
        /// Creates a sealed node whose keyring uses `provider`.
        fn of(provider: &dyn RootKeyProvider) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let config = Arc::new(example_in(dir.path()));
            let cluster = config.cluster.id;
            let (keyring, _) = Keyring::create(cluster, &[provider], Timestamp::from_millis(1)).unwrap();
            keyring.store(&config.keys.keyring).unwrap();
            let (sender, opened) = mpsc::channel(1);
            let node = SealedNode {
                config,
                why: Mutex::new(SealReason { detail: "no unseal attempt yet".to_owned(), summary: String::new() }),
                attempts: Arc::default(),
                shares: Mutex::default(),
                callers: Mutex::default(),
                refusals: LogRateLimiter::default(),
                opened: sender,
            };
            Self { frontend: SealedService(Arc::new(node)), opened, cluster, _dir: dir }
        }

        fn root(&self) -> ClientIdentity {
            ClientIdentity::root(self.cluster, "123456789012".parse().unwrap())
        }

        async fn unseal(
            &self,
            client: &ClientIdentity,
            credential: Option<pb::credential::Credential>,
        ) -> Result<pb::SealStatusResponse, Status> {
            let request = by(client, unseal_request(credential));
            self.frontend.unseal(request).await.map(Response::into_inner)
        }

        /// Starts an unseal attempt and disconnects.
        async fn unseal_and_leave(&self, client: &ClientIdentity, credential: Option<pb::credential::Credential>) {
            let frontend = SealedService(self.frontend.0.clone());
            let request = by(client, unseal_request(credential));
            let left = tokio::spawn(async move { frontend.unseal(request).await });
            tokio::task::yield_now().await;
            left.abort();
            assert!(left.await.unwrap_err().is_cancelled());
        }
    }

    fn by<T>(client: &ClientIdentity, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.extensions_mut().insert(ConnectionInfo {
            peer_addr: ([127, 0, 0, 1], 1).into(),
            peer_identity: None,
            client_identity: Some(client.clone()),
            leaf: None,
            tls: None,
            leaving: net::DrainSignal::default(),
            clock: net::ClientClock::default(),
        });
        request
    }

    fn unseal_request(credential: Option<pb::credential::Credential>) -> pb::UnsealRequest {
        pb::UnsealRequest { credential: credential.map(|credential| pb::Credential { credential: Some(credential) }) }
    }

    fn nobody() -> ClientIdentity {
        ClientIdentity::parse("spiffe://corp/billing").unwrap()
    }

    fn passphrase(text: &[u8]) -> Option<pb::credential::Credential> {
        Some(pb::credential::Credential::Passphrase(text.to_vec()))
    }

    fn share(share: &Share) -> Option<pb::credential::Credential> {
        Some(pb::credential::Credential::Share(share.to_text().to_string()))
    }

    fn fixture_with_passphrase() -> Fixture {
        let bytes = Zeroizing::new(PASSPHRASE.to_vec());
        Fixture::of(&Passphrase::new(Passphrase::generate_id(), bytes, PassphraseCost::FLOOR).unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn abandoned_attempt_keeps_slot_and_delay() {
        let mut world = fixture_with_passphrase();
        let started = Instant::now();
        world.unseal_and_leave(&nobody(), passphrase(b"incorrect horse")).await;
        let rejected = world.unseal(&nobody(), passphrase(PASSPHRASE)).await.unwrap_err();
        assert!(rejected.message().contains("already has an unseal attempt in progress"), "{rejected:?}");
        let attempts = world.frontend.0.attempts.clone();
        while attempts.begin(&nobody()).is_err() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        // The clock is virtual and does not advance while the passphrase is being tried.
        assert!(started.elapsed() >= MIN_FAILURE_DURATION, "{:?}", started.elapsed());
        // Other clients are not blocked.
        let opened = world.unseal(&world.root(), passphrase(PASSPHRASE)).await.unwrap();
        assert!(!opened.sealed && world.opened.try_recv().is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn abandoned_valid_attempt_still_unseals() {
        let mut world = fixture_with_passphrase();
        world.unseal_and_leave(&nobody(), passphrase(PASSPHRASE)).await;
        assert!(world.opened.recv().await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn foreign_share_does_not_affect_progress() {
        let (shamir, shares) = Shamir::generate(3, 5).unwrap();
        let mut world = Fixture::of(&shamir);
        let (_, foreign) = Shamir::generate(3, 5).unwrap();
        let given = |status: pb::SealStatusResponse| (status.sealed, status.shares_given, status.shares_needed);
        assert_eq!(given(world.unseal(&world.root(), share(&shares[0])).await.unwrap()), (true, 1, 3));
        for foreign in &foreign {
            let rejected = world.unseal(&nobody(), share(foreign)).await.unwrap_err();
            assert!(rejected.message().contains("which is not in the keyring"), "{rejected:?}");
        }
        let again = world.unseal(&nobody(), share(&shares[0])).await.unwrap_err();
        assert!(again.message().contains("share 1 has already been submitted"), "{again:?}");
        assert_eq!(given(world.unseal(&nobody(), share(&shares[4])).await.unwrap()), (true, 2, 3));
        assert_eq!(given(world.unseal(&world.root(), share(&shares[2])).await.unwrap()), (false, 0, 0));
        assert!(world.opened.try_recv().is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn only_root_sees_details_and_can_seal() {
        let world = fixture_with_passphrase();
        let peers = world.frontend.0.config.node.data_dir.join("peers.json");
        std::fs::write(peers, r#"{"members":{"2":"n2:7401"},"clients":{"2":"n2:7400"},"terms":{}}"#).unwrap();
        let status = async |client: &ClientIdentity| {
            let request = by(client, pb::SealStatusRequest {});
            world.frontend.seal_status(request).await.unwrap().into_inner()
        };
        let reported = status(&world.root()).await;
        assert_eq!(
            (reported.providers.len(), reported.barrier_term, reported.why.as_str()),
            (1, 1, "no unseal attempt yet")
        );
        assert_eq!(reported.members, [pb::ClientPort { id: 2, address: "n2:7400".to_owned() }]);
        world.frontend.0.set_reason("cannot read /etc/private".to_owned());
        let why = status(&nobody()).await.why;
        assert!(why.starts_with("waiting for a passphrase") && !why.contains('/'), "{why}");
        let expected = pb::SealStatusResponse { node: 1, sealed: true, why, ..pb::SealStatusResponse::default() };
        let anonymous = world.frontend.seal_status(tonic::Request::new(pb::SealStatusRequest {})).await;
        assert_eq!(anonymous.unwrap().into_inner(), expected);
        assert_eq!(status(&nobody()).await, expected);
        let other_cluster = ClientIdentity::root(ClusterId([9; 16]), "123456789012".parse().unwrap());
        assert_eq!(status(&other_cluster).await, expected);

        let marker = keyring::marker(&world.frontend.0.config.node.data_dir);
        let rejected = world.frontend.seal(by(&nobody(), pb::SealRequest {})).await.unwrap_err();
        assert_eq!(rejected.code(), tonic::Code::PermissionDenied);
        assert!(!marker.exists());
        let rejected = world.unseal(&nobody(), None).await.unwrap_err();
        assert_eq!(rejected.code(), tonic::Code::PermissionDenied);
        let sealed = world.frontend.seal(by(&world.root(), pb::SealRequest {})).await.unwrap().into_inner();
        assert_eq!(sealed.nodes, [pb::NodeSealed { id: 1, error: String::new() }]);
        assert!(marker.exists());
        assert_eq!(status(&world.root()).await.why, SEALED_BY_OPERATOR);
        // Unsealing with the passphrase clears the operator's seal.
        world.unseal(&nobody(), passphrase(PASSPHRASE)).await.unwrap();
        assert!(!marker.exists());
    }

    #[tokio::test(start_paused = true)]
    async fn only_accepted_callers_are_remembered() {
        let (shamir, shares) = Shamir::generate(3, 5).unwrap();
        let world = Fixture::of(&shamir);
        let guesser = ClientIdentity::parse("spiffe://corp/guesser").unwrap();
        world.unseal(&guesser, passphrase(PASSPHRASE)).await.unwrap_err();
        for (client, held) in [world.root(), nobody(), world.root()].iter().zip(&shares) {
            world.unseal(client, share(held)).await.unwrap();
        }
        let address = IpAddr::from([127, 0, 0, 1]);
        assert_eq!(*world.frontend.0.callers.lock(), [(nobody(), address), (world.root(), address)]);
    }
}
