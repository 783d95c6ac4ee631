//! `operator issue-client`: issues a client certificate that identifies a service.

use std::path::Path;
use std::time::SystemTime;

use super::issue_node::{authority, write_issued};
use super::{OperatorDir, ensure_empty_dir};

/// A fixed common name, which is never checked. The client's URI is not used here because it can exceed the length
/// limit of a common name.
const COMMON_NAME: &str = "conclave client";

/// Writes a client certificate, its key and a CA bundle to `out`, which must be empty. The client uses the bundle to
/// verify the nodes.
pub(crate) fn issue_client(operator: &OperatorDir, out: &Path, uri: &str) -> anyhow::Result<()> {
    ensure_empty_dir(out)?;
    let client_ca = authority(&operator.client_ca(), &operator.client_ca_key())?;
    let issued = client_ca.issue_client(uri, COMMON_NAME, SystemTime::now())?;
    files::private_dir(out)?;
    write_issued(out, "client", &issued)?;
    let servers = files::read_text(&operator.client_ca())?;
    files::create(&out.join(files::CA_FILE), files::Access::Public, servers.as_bytes())?;
    files::create(&out.join("client-ca.pem"), files::Access::Public, servers.as_bytes())
}
