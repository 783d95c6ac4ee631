//! The decrypted signing and HMAC keys of a node, and the threads for their slow operations.
//!
//! Requests arrive on the thread of their connection, which may also run Raft. Only P-256, Ed25519 and HMAC, which take
//! tens of microseconds, run there. RSA key generation has threads of its own, so that it does not delay signatures.

use std::fmt::Debug;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Instant;

use key_service::{Barrier, KeyIdentity, MacKey, SigningError, SigningKey, verify_signature};
use state::{EncryptionKey, State};
use types::{AccountId, ApiError, ErrorCode, HmacSpec, KeyId, Plaintext, SigningSpec, limits};

use super::validate::Message;
use crate::pipeline::RequestContext;
use crate::pipeline::key_cache::KeyCache;
use crate::workers::Workers;

/// There is one signing thread per core, within these bounds. One account gets half of them, which leaves CPU time for
/// Raft and other requests.
const MIN_SIGNING_THREADS: usize = 2;
const MAX_SIGNING_THREADS: usize = 64;
const GENERATION_THREADS: usize = 2;

const TIMED_OUT: &str = "The key operation timed out, because the node is busy or has too little CPU time. \
                         Nothing was changed. Retry the request.";

/// The caches never decide whether a key may be used: the request's state snapshot does.
pub(crate) struct Signer {
    barrier: Arc<Barrier>,
    signing_keys: KeyCache<KeyId, SigningKey>,
    mac_keys: KeyCache<KeyId, MacKey>,
    pub(crate) signing: Workers,
    pub(crate) generation: Workers,
}

impl Signer {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        Self {
            barrier,
            signing_keys: KeyCache::new(limits::CACHED_SIGNING_KEYS),
            mac_keys: KeyCache::new(limits::CACHED_SIGNING_KEYS),
            signing: Workers::new(cores.clamp(MIN_SIGNING_THREADS, MAX_SIGNING_THREADS), limits::WAITING_SIGNATURES),
            generation: Workers::new(GENERATION_THREADS, limits::WAITING_KEY_GENERATIONS),
        }
    }

    pub(super) fn of<'a>(ctx: &RequestContext<'a>) -> &'a Arc<Self> {
        ctx.extension()
    }

    /// Evicts the keys that are disabled, pending deletion or destroyed.
    pub(crate) fn evict_unusable(&self, state: &State) {
        let is_usable = |id: &KeyId| state.encryption_key(id).is_some_and(|key| key.is_enabled());
        self.signing_keys.retain(|id, _| is_usable(id));
        self.mac_keys.retain(|id, _| is_usable(id));
    }

    #[cfg(test)]
    pub(crate) fn cached_keys(&self) -> usize {
        self.signing_keys.len() + self.mac_keys.len()
    }

    /// Generates a key pair. Nothing happens until the future is polled.
    pub(super) fn generate(
        self: &Arc<Self>,
        spec: SigningSpec,
        ctx: &RequestContext<'_>,
    ) -> impl Future<Output = Result<SigningKey, ApiError>> + Send + use<> {
        let signer = self.clone();
        let turn = Turn::of(ctx);
        let generate = move || SigningKey::generate(spec).map_err(library_failure);
        async move { if spec.is_rsa() { turn.run(&signer.generation, generate).await } else { generate() } }
    }

    pub(super) async fn sign(
        self: &Arc<Self>,
        key: &Arc<EncryptionKey>,
        spec: SigningSpec,
        message: &Message,
        ctx: &RequestContext<'_>,
    ) -> Result<Vec<u8>, ApiError> {
        if is_fast(spec) {
            return self.sign_blocking(key, spec, message);
        }
        let signer = self.clone();
        let key = key.clone();
        let message = message.duplicate();
        Turn::of(ctx).run(&self.signing, move || signer.sign_blocking(&key, spec, &message)).await
    }

    /// Returns whether a signature is valid. The private key is not decrypted.
    pub(super) async fn verify(
        &self,
        spec: SigningSpec,
        public_key: &Arc<[u8]>,
        message: &Message,
        signature: &Plaintext,
        ctx: &RequestContext<'_>,
    ) -> Result<bool, ApiError> {
        let public_key = public_key.clone();
        let message = message.duplicate();
        let signature = Plaintext::copy_from(signature.expose_secret());
        let verify = move || {
            verify_signature(spec, &public_key, message.borrowed(), signature.expose_secret()).map_err(library_failure)
        };
        if is_fast(spec) { verify() } else { Turn::of(ctx).run(&self.signing, verify).await }
    }

    pub(super) fn mac_key(&self, key: &EncryptionKey, spec: HmacSpec) -> Result<Arc<MacKey>, ApiError> {
        cached(&self.mac_keys, key, |identity, sealed| MacKey::open(&self.barrier, identity, spec, sealed))
    }

    fn sign_blocking(&self, key: &EncryptionKey, spec: SigningSpec, message: &Message) -> Result<Vec<u8>, ApiError> {
        let key = cached(&self.signing_keys, key, |identity, sealed| {
            SigningKey::open(&self.barrier, identity, spec, sealed)
        })?;
        key.sign(message.borrowed()).map_err(library_failure)
    }
}

/// Logs a failure that validation should have made impossible.
pub(super) fn library_failure(error: SigningError) -> ApiError {
    tracing::error!(%error, "an operation on a signing key failed");
    ErrorCode::InternalService.into()
}

const fn is_fast(spec: SigningSpec) -> bool {
    matches!(spec, SigningSpec::P256 | SigningSpec::Ed25519)
}

/// Returns the decrypted form of an enabled key, or fails with `KeyUnavailable`.
fn cached<K, E: Debug>(
    cache: &KeyCache<KeyId, K>,
    key: &EncryptionKey,
    open: impl FnOnce(KeyIdentity, &[u8]) -> Result<K, E>,
) -> Result<Arc<K>, ApiError> {
    let sealed = key.material_version(1).filter(|_| key.is_enabled()).ok_or(ErrorCode::KeyUnavailable)?;
    let identity = KeyIdentity { account: key.account, key: key.id };
    cache.get_or_open(&key.id, key.changed_at, || open(identity, sealed)).map_err(|error| {
        tracing::error!(?error, key = %key.id, "failed to decrypt key material");
        ErrorCode::KeyUnavailable.into()
    })
}

/// A request's claim to a worker thread.
#[derive(Clone, Copy)]
struct Turn {
    /// The caller's account. Using another account's key does not consume that account's share.
    account: AccountId,
    deadline: Instant,
}

impl Turn {
    fn of(ctx: &RequestContext<'_>) -> Self {
        Self { account: ctx.principal.account().unwrap_or(ctx.namespace.account), deadline: ctx.deadline }
    }

    async fn run<T: Send + 'static>(
        self,
        workers: &Workers,
        job: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let finished = tokio::time::timeout_at(self.deadline.into(), workers.run(self.account, job)).await;
        finished.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, TIMED_OUT))??
    }
}
