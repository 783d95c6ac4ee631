//! Client CAs that `operator rebuild` leaves on a stopped node, which then makes the whole cluster trust them.
//!
//! The file is encrypted under the encryption barrier, so write access to the data directory is not enough to add a CA.
//! Older releases ignore it. A stale copy cannot bring back a CA whose removal the cluster remembers.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus::Replica;
use files::Access;
use key_service::{Barrier, SealedKind};
use net::pki;
use service::client_cas::{self, Keys};
use state::{Command, Refusal};
use types::limits;

const FILE: &str = "pending-client-cas";
/// Binds the ciphertext to its purpose and format, which is a PEM bundle.
const SEALED_NAME: &[u8] = b"pending client CAs 1";
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Durably stores a PEM bundle, and returns the file's path.
pub(crate) fn store(data_dir: &Path, barrier: &Barrier, bundle: &str) -> anyhow::Result<PathBuf> {
    let path = data_dir.join(FILE);
    files::replace(&path, Access::Private, &barrier.seal(SealedKind::Bootstrap, SEALED_NAME, bundle.as_bytes()))?;
    Ok(path)
}

pub(crate) fn discard(data_dir: &Path) -> anyhow::Result<()> {
    let path = data_dir.join(FILE);
    if path.try_exists()? { files::remove(&path) } else { Ok(()) }
}

/// Replicates the stored CAs, if any, as soon as there is a quorum.
pub(crate) async fn replicate(replica: Replica, barrier: Arc<Barrier>, data_dir: PathBuf) {
    let path = data_dir.join(FILE);
    if path.exists()
        && let Err(error) = Box::pin(replicate_file(&replica, &barrier, &path)).await
    {
        let error = format!("{error:#}");
        tracing::error!(error, "cannot replicate the rebuilt client CA; add it with `conclave cluster client-ca add`");
    }
}

async fn replicate_file(replica: &Replica, barrier: &Barrier, path: &Path) -> anyhow::Result<()> {
    let bundle = barrier.open(SealedKind::Bootstrap, SEALED_NAME, &std::fs::read(path)?)?;
    for ca in pki::certificates(&String::from_utf8_lossy(&bundle))? {
        while !try_trust(replica, &ca).await? {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
    tracing::info!("the cluster trusts the client CA of the rebuilt operator directory");
    files::remove(path)
}

/// Returns `false` if the attempt must be repeated.
async fn try_trust(replica: &Replica, ca: &str) -> anyhow::Result<bool> {
    let Ok(published) = replica.read_barrier(Instant::now() + limits::REQUEST_DEADLINE).await else { return Ok(false) };
    let state = &published.state;
    let command = Command::ChangeClientAuthority(client_cas::change(state, ca, true));
    if Keys::of(client_cas::listed(state)).contains(ca) || Keys::excluded(state).contains(ca) {
        return Ok(true);
    }
    match replica.propose_as_system(command, limits::REQUEST_DEADLINE).await.map(|receipt| receipt.outcome) {
        Ok(Err(Refusal::Api(error))) => Err(error.into()),
        outcome => Ok(matches!(outcome, Ok(Ok(_)))),
    }
}
