//! `operator issue-client`: a certificate by which a service is known.

use std::path::Path;
use std::time::SystemTime;

use super::issue_node::{authority, write_issued};
use super::{OperatorDir, must_be_empty};

/// The common name, which no program looks at: the URI may be longer than a common name can be.
const COMMON_NAME: &str = "conclave client";

/// Makes a client's certificate and key, and puts beside them the authority of the nodes that it will talk to.
///
/// # Errors
/// A directory that is not empty or cannot be written, an operator's directory that cannot be read, or a URI that names
/// no client.
pub(crate) fn issue_client(operator: &OperatorDir, out: &Path, uri: &str) -> anyhow::Result<()> {
    must_be_empty(out)?;
    let client_ca = authority(&operator.client_ca(), &operator.client_ca_key())?;
    let issued = client_ca.issue_client(uri, COMMON_NAME, SystemTime::now())?;
    files::private_dir(out)?;
    write_issued(out, "client", &issued)?;
    let servers = files::read_text(&operator.client_ca())?;
    files::create(&out.join("client-ca.pem"), files::Access::Public, servers.as_bytes())
}
