//! `conclave cluster client-ca`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use cli::commands::connect;
use cli::connection::Connection;
use cli::input::read_certificates;
use cli::output::format::{date, day};
use cli::output::{Output, Table};
use cli::prompt;
use client::{Client, ClientAuthority};
use net::pki;
use serde_json::json;

use super::client_ca_rotation;
use crate::client_ca_names::{FINGERPRINT_DIGITS, as_fingerprint, describe, identify, resolve_first};

#[derive(Debug, Subcommand)]
pub enum ClientCaCommand {
    /// List every client CA that any node trusts.
    ///
    /// The origin is `initial` or `added` for a CA in the cluster's list, and `file` for one that is only in some
    /// nodes' own files.
    List {
        #[command(flatten)]
        connection: Connection,
    },
    /// Trust an additional client CA on all nodes.
    Add {
        /// CA certificate (PEM), or a fingerprint from `list`.
        #[arg(value_name = "CA")]
        certificate: PathBuf,
        #[command(flatten)]
        connection: Connection,
    },
    /// Stop trusting a client CA on all nodes.
    ///
    /// Overrides each node's own CA file and closes the affected clients' connections.
    Remove(RemoveArgs),
    /// Replace the operator directory's client CA with a new one.
    ///
    /// The new CA signs all future client certificates. The previous one stays trusted until you remove it. The server
    /// CA must have been rotated at least once.
    Rotate {
        /// Operator directory [default: the directory containing the CONCLAVE_CA file].
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// CA certificate (PEM), or a fingerprint from `list`.
    #[arg(value_name = "CA", required_unless_present = "all_except")]
    certificate: Option<PathBuf>,
    /// Remove every CA but this one (repeatable): the first client CA in a file, or a fingerprint.
    #[arg(long, value_name = "CA", conflicts_with = "certificate")]
    all_except: Vec<PathBuf>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) async fn run(command: ClientCaCommand, output: Output) -> anyhow::Result<()> {
    match command {
        ClientCaCommand::List { connection } => list(&connection, output).await,
        ClientCaCommand::Add { certificate, connection } => {
            let client = connect(&connection)?;
            let ca = resolve_only(&certificate, &client).await?;
            apply(&client, &[ca], true, output).await
        }
        ClientCaCommand::Remove(args) => remove(&args, output).await,
        ClientCaCommand::Rotate { dir, connection } => client_ca_rotation::rotate(dir, &connection, output).await,
    }
}

async fn list(connection: &Connection, output: Output) -> anyhow::Result<()> {
    let own = own_chain(connection)?;
    let mut table = Table::new(["FINGERPRINT", "EXPIRES", "ORIGIN", "YOURS", "SUBJECT"]);
    let mut entries = Vec::new();
    for ClientAuthority { certificate, origin, nodes, .. } in fetch(&connect(connection)?).await? {
        let (fingerprint, subject) = identify(&certificate);
        let expires = *pki::validities(&certificate)?.swap_remove(0).end();
        let is_own = has_signed(&certificate, &own);
        let ids: Vec<_> = nodes.iter().map(u64::to_string).collect();
        table.row([
            format!("{fingerprint:.FINGERPRINT_DIGITS$}"),
            day(expires),
            if origin == "file" { format!("file on node {}", ids.join(", ")) } else { origin.clone() },
            if is_own { "yes" } else { "-" }.to_owned(),
            subject.clone(),
        ]);
        entries.push(json!({
            "fingerprint": fingerprint,
            "subject": subject,
            "expires": date(expires),
            "origin": origin,
            "nodes": nodes,
            "yours": is_own,
            "certificate": certificate,
        }));
    }
    output.print(&json!({ "client_cas": entries }), |out| table.write(out))
}

async fn remove(args: &RemoveArgs, output: Output) -> anyhow::Result<()> {
    let client = connect(&args.connection)?;
    let mut cas = match &args.certificate {
        Some(name) => vec![resolve_only(name, &client).await?],
        None => all_except(&args.all_except, fetch_certificates(&client).await?)?,
    };
    let own = own_chain(&args.connection)?;
    // Removing the caller's CA closes the connection, so it comes last.
    cas.sort_by_key(|ca| has_signed(ca, &own));
    let removes_own = cas.last().is_some_and(|ca| has_signed(ca, &own));
    if !args.yes && !cas.is_empty() && (removes_own || args.certificate.is_none()) {
        let names: Vec<_> = cas.iter().map(|ca| describe(ca)).collect();
        let mut question = format!("The clients of these CAs will be rejected:\n  {}", names.join("\n  "));
        if removes_own {
            question += "\nThat includes your own certificate. `conclave operator renew-root` issues root's certificate \
                         from the operator directory's current CA.";
        }
        prompt::confirm(&question, "remove")?;
    }
    apply(&client, &cas, false, output).await
}

async fn apply(client: &Client, cas: &[String], trusted: bool, output: Output) -> anyhow::Result<()> {
    for ca in cas {
        client.set_client_authority(ca, trusted).await?;
    }
    let fingerprints: Vec<_> = cas.iter().map(|ca| identify(ca).0).collect();
    output.print(&json!({ "trusted": trusted, "fingerprints": fingerprints }), |out| {
        if cas.is_empty() {
            return writeln!(out, "the cluster trusts no other client CA");
        }
        let change = if trusted { "now trusts" } else { "no longer trusts" };
        for ca in cas {
            writeln!(out, "the cluster {change} client certificates from {}", describe(ca))?;
        }
        writeln!(out, "a node that is stopped or sealed applies this when it has caught up")
    })
}

fn all_except(names: &[PathBuf], mut cas: Vec<String>) -> anyhow::Result<Vec<String>> {
    let mut kept = Vec::new();
    for name in names {
        let ca = resolve_first(name, &cas)?;
        anyhow::ensure!(
            cas.iter().any(|known| pki::have_same_key(known, &ca)),
            "the cluster does not trust {}: add it first. Nothing was changed",
            name.display()
        );
        kept.push(ca);
    }
    cas.retain(|ca| !kept.iter().any(|kept| pki::have_same_key(kept, ca)));
    Ok(cas)
}

/// Returns the CA that has a fingerprint, or the only client CA in a file.
async fn resolve_only(name: &Path, client: &Client) -> anyhow::Result<String> {
    if as_fingerprint(name).is_some() {
        return resolve_first(name, &fetch_certificates(client).await?);
    }
    let text = read_certificates(name)?;
    // `ca.pem` may also contain the server CA, but the cluster accepts only a single CA certificate.
    let mut client_cas = pki::certificates(&text).unwrap_or_default();
    client_cas.retain(|authority| pki::may_sign_clients(authority));
    Ok(<[String; 1]>::try_from(client_cas).map_or(text, |[only]| only))
}

async fn fetch(client: &Client) -> anyhow::Result<Vec<ClientAuthority>> {
    let cas = client.client_authorities().await?;
    anyhow::ensure!(
        !cas.is_empty(),
        "the node cannot list the client CAs, because the cluster has only just started. Retry shortly"
    );
    Ok(cas)
}

async fn fetch_certificates(client: &Client) -> anyhow::Result<Vec<String>> {
    Ok(fetch(client).await?.into_iter().map(|ca| ca.certificate).collect())
}

/// Returns the caller's certificate and its intermediates, if it uses a certificate.
fn own_chain(connection: &Connection) -> anyhow::Result<Vec<String>> {
    connection.cert.as_ref().map_or(Ok(Vec::new()), |path| Ok(pki::certificates(&files::read_text(path)?)?))
}

fn has_signed(ca: &str, chain: &[String]) -> bool {
    chain.iter().any(|certificate| pki::is_signed_by(certificate, ca))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use net::pki::CertificateAuthority;

    use super::*;

    #[test]
    fn only_named_cas_are_kept() {
        let cas = [(); 3].map(|()| CertificateAuthority::create("same name", SystemTime::now()).unwrap());
        let pems: Vec<_> = cas.iter().map(|ca| ca.to_pem().0.to_owned()).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, cas[0].restricted_to_clients().unwrap() + &pems[1]).unwrap();
        let names = [file.path().to_owned(), format!("{:.16}", identify(&pems[2]).0.to_uppercase()).into()];
        assert_eq!(all_except(&names, pems.clone()).unwrap(), pems[1..2]);
        assert!(all_except(&names, pems[1..].to_vec()).unwrap_err().to_string().contains("add it first"));
        assert!(all_except(&names, pems[..2].to_vec()).unwrap_err().to_string().contains("no trusted client CA"));
    }
}
