//! `operator renew-root`: replaces root's certificate and key in the operator directory.

use std::path::PathBuf;
use std::time::SystemTime;

use cli::operator_dir::{OperatorDir, authority};
use cli::output::Output;
use cli::output::format::{date, day};
use files::Access;
use net::{ClientIdentity, pki};
use serde_json::json;

use super::Authorities;

pub(super) fn run(dir: Option<PathBuf>, output: Output) -> anyhow::Result<()> {
    let ca = std::env::var_os("CONCLAVE_CA").map(PathBuf::from);
    let directory = Authorities::find(dir, ca.as_deref())?;
    let expires = renew(directory.operator())?;
    let path = directory.operator().root_certificate();
    output.print(&json!({ "certificate": path, "expires": date(expires) }), |out| {
        writeln!(out, "renewed {} and its key until {}", path.display(), day(expires))
    })
}

/// Returns the new expiry time. If this is interrupted between the two files, running it again repairs them.
fn renew(operator: &OperatorDir) -> anyhow::Result<SystemTime> {
    let (file, cluster) = operator.read_cluster()?;
    let path = operator.root_certificate();
    let old = path.try_exists()?.then(|| files::read_text(&path)).transpose()?;
    // The original URI may have been unbound.
    let identity = match old.and_then(|old| ClientIdentity::from_pem(&old)) {
        Some(identity) => identity,
        None => ClientIdentity::root(cluster, file.account_id.parse()?),
    };
    let client_ca = authority(&operator.client_ca(), &operator.client_ca_key())?;
    let issued = client_ca.issue_client(identity.uri(), "conclave root", SystemTime::now())?;
    files::replace(&operator.root_key(), Access::Private, issued.key.expose_secret().as_bytes())?;
    files::replace(&path, Access::Public, issued.certificate.as_bytes())?;
    operator.write_ca()?;
    Ok(*pki::validities(&issued.certificate)?.swap_remove(0).end())
}
