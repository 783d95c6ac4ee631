//! Refuses a shell whose variables name two identities for one cluster.
//!
//! `conclave` would use the client certificate, and `aws` the access key. That happens when a service's `env` file is
//! loaded after root's. Both identities are looked up once a day and cached in a file, so other commands are not delayed.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use client::Client;
use client::sessions::GetCallerIdentityRequest;
use files::Access;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::report::Usage;

use crate::commands::{block_on, connect_in};
use crate::connection::aws::{ACCESS_KEY_ID, AccessKey, Settings};
use crate::connection::{Connection, Environment, saved_clusters, sourced_env};

/// Timeout for the two lookups, which block the command.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
const CACHE_TTL: Duration = Duration::from_secs(24 * 60 * 60);

/// Principal ARNs of a certificate and an access key.
#[derive(Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
struct Identities {
    certificate: String,
    access_key: String,
}

/// Fails if the identities differ. Succeeds if they cannot be determined.
pub(crate) fn ensure_one_identity(connection: &Connection) -> Result<(), Usage> {
    let environment = Environment::from_process();
    let Some(access_key) = competing_key(connection, environment) else { return Ok(()) };
    let file = file(connection, &access_key, environment);
    let identities = file.as_deref().and_then(read).unwrap_or_else(|| {
        // Cache empty identities on failure, so that the next command does not wait again.
        let identities = fetch_identities(connection, &access_key).unwrap_or_default();
        // If caching fails, the next command repeats the lookup.
        let _best_effort = file.map(|file| write_cache(&file, &identities));
        identities
    });
    let Identities { certificate, access_key } = identities;
    // Root's key accompanies root's certificate, so another certificate was chosen on purpose.
    let replaces_root = access_key.ends_with(":root") && !certificate.ends_with(":root");
    if certificate == access_key || replaces_root {
        return Ok(());
    }
    Err(Usage(format!(
        "this shell has two identities: the client certificate of {certificate}, and the access key of {access_key}. \
         Run `unset CONCLAVE_CERT CONCLAVE_KEY` to use the access key, or pass --cert and --key to use the certificate"
    )))
}

/// Returns the access key that the variables name for the same cluster as their certificate.
fn competing_key(connection: &Connection, environment: Environment<'_>) -> Option<AccessKey> {
    let is_named = [ACCESS_KEY_ID, "AWS_PROFILE"].iter().any(|name| environment.text(name).is_some());
    if !connection.details.has_inherited_certificate || !is_named || sourced_env::has_set_access_key(environment) {
        return None;
    }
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
