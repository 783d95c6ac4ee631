//! Warns when `conclave` and `aws` authenticate as different principals in the same shell.
//!
//! `conclave` uses the client certificate, and `aws` uses the access key. Both identities are looked up once a day and
//! cached in a file, so other commands are not delayed.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use client::Client;
use client::sessions::GetCallerIdentityRequest;
use files::Access;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::commands::{block_on, connect_in};
use crate::connection::aws::{AccessKey, Settings};
use crate::connection::{Connection, Environment, saved_clusters};
use crate::output::warn;

/// Timeout for the two lookups, which block the command.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
const CACHE_TTL: Duration = Duration::from_secs(24 * 60 * 60);

/// Principal ARNs of a certificate and an access key.
#[derive(Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
struct Identities {
    certificate: String,
    access_key: String,
}

/// Warns once per process if the identities differ. Stays silent if they cannot be determined.
pub(crate) fn warn_on_mismatch(connection: &Connection) {
    static CHECKED: AtomicBool = AtomicBool::new(false);
    if CHECKED.swap(true, Ordering::Relaxed) {
        return;
    }
    let environment = Environment::from_process();
    let Some(access_key) = access_key_of_aws(connection, environment) else { return };
    let file = file(connection, &access_key, environment);
    let identities = file.as_deref().and_then(read).unwrap_or_else(|| {
        // Cache empty identities on failure, so that the next command does not wait again.
        let identities = fetch_identities(connection, &access_key).unwrap_or_default();
        // If caching fails, the next command repeats the lookup.
        let _best_effort = file.map(|file| write_cache(&file, &identities));
        identities
    });
    match identities {
        Identities { certificate, access_key } if certificate != access_key => {
            let advice = match connection.details.cluster {
                Some(_) => "",
                None => "; run `unset CONCLAVE_CERT CONCLAVE_KEY` to use the access key for both",
            };
            warn(&format!(
                "`conclave` authenticates with the client certificate as {certificate}, but `aws` in this shell \
                 uses the access key of {access_key}{advice}"
            ));
        }
        _ => {}
    }
}

/// Returns the access key that `aws` would use for the same cluster, if this connection uses a certificate.
fn access_key_of_aws(connection: &Connection, environment: Environment<'_>) -> Option<AccessKey> {
    connection.cert.as_ref()?;
    let settings = Settings::read(environment).ok()?;
    let endpoint = settings.endpoint?;
    let is_same = connection.endpoints.as_ref()?.split(',').any(|known| known.trim() == endpoint);
    settings.access_key.filter(|_| is_same)
}

fn file(connection: &Connection, access_key: &AccessKey, environment: Environment<'_>) -> Option<PathBuf> {
    let mut digest = Sha256::new();
    for pem in [connection.ca.as_ref()?, connection.cert.as_ref()?] {
        digest.update(fs::read(pem).ok()?);
    }
    digest.update(&access_key.id);
    let name = hex::encode(digest.finalize());
    Some(saved_clusters::directory(environment)?.join("identities").join(format!("{}.json", &name[..32])))
}

fn read(file: &Path) -> Option<Identities> {
    let age = fs::metadata(file).ok()?.modified().ok()?.elapsed().ok()?;
    serde_json::from_slice(&fs::read(file).ok()?).ok().filter(|_| age < CACHE_TTL)
}

fn write_cache(file: &Path, identities: &Identities) -> anyhow::Result<()> {
    if let Some(directory) = file.parent() {
        files::private_dir(directory)?;
    }
    files::replace(file, Access::Private, &serde_json::to_vec(identities)?)
}

fn fetch_identities(connection: &Connection, access_key: &AccessKey) -> Option<Identities> {
    let signed = connection.signed_with(access_key.clone());
    let lookup = async {
        let connect =
            |connection: &Connection| connect_in(None, connection, |builder| builder.deadline(LOOKUP_TIMEOUT));
        let by_certificate = connect(connection)?;
        let by_key = connect(&signed)?;
        let (certificate, access_key) = tokio::join!(arn(by_certificate), arn(by_key));
        Ok(Identities { certificate: certificate?, access_key: access_key? })
    };
    // The command's thread is already inside an async runtime, so use another thread.
    thread::scope(|scope| scope.spawn(|| block_on(lookup)).join().ok()?.ok())
}

async fn arn(client: Client) -> anyhow::Result<String> {
    Ok(client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?.arn)
}
