//! `conclave cluster client-ca rotate`.

use std::path::PathBuf;

use cli::commands::connect;
use cli::connection::Connection;
use cli::output::Output;
use serde_json::json;
use state::AuthorityRole;
use types::shell::quoted;

use super::certificates::status_of;
use crate::operator::Authorities;

/// Makes the cluster trust a new client CA, and then installs it in the operator directory. An interrupted run resumes
/// with the same CA.
pub(super) async fn rotate(dir: Option<PathBuf>, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let directory = Authorities::find(dir, connection.ca.as_deref())?;
    let client = connect(connection)?;
    directory.operator().ensure_same_cluster(&client).await?;
    // Only a finished rotation ends the client CA's authority over servers, and it needs the key that is replaced here.
    let server_ca = status_of(&client, AuthorityRole::Server).await?;
    anyhow::ensure!(
        server_ca.is_some_and(|status| status.number > 1 && status.former.is_none()),
        "clients may still verify the nodes through the current client CA: first run `conclave cluster authority rotate \
         server`, and finish that rotation. Nothing was changed"
    );
    let next = directory.next_client_ca()?;
    let certificate = next.to_pem().0;
    client.set_client_authority(certificate, true).await?;
    let former = directory.install_client_ca(&next)?.display().to_string();
    directory.operator().write_ca()?;
    output.print(&json!({ "certificate": certificate, "former_file": former }), |out| {
        writeln!(out, "the cluster trusts the new client CA, and `issue-client` and `issue-root` now use it")?;
        writeln!(
            out,
            "next: run `conclave operator renew-root`, refresh your copies, and renew every client certificate"
        )?;
        writeln!(out, "then run `conclave cluster client-ca remove {}`", quoted(&former))
    })
}
