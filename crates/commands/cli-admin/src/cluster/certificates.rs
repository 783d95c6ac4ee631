//! `conclave cluster certificates` and `conclave cluster authority`.

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;
use clap::{Args, Subcommand, ValueEnum};
use cli::commands::connect;
use cli::connection::Connection;
use cli::output::Output;
use cli::output::format::{date, day};
use client::{AuthorityStatus, Client, ClusterCertificates, EndingClient, NodeCertificate};
use net::pki::CertificateAuthority;
use serde_json::{Value, json};
use state::AuthorityRole;
use zeroize::Zeroizing;

use super::server_ca;
use crate::operator::Authorities;

const DAY: Duration = Duration::from_hours(24);
/// A certificate that expires within this period and is not being renewed fails the check.
const EXPIRY_THRESHOLD: Duration = Duration::from_hours(14 * 24);

#[derive(Debug, Subcommand)]
pub enum AuthorityCommand {
    /// Import a CA from the operator directory into the cluster.
    ///
    /// Enables automatic renewal of node certificates in a cluster that was created by an older release.
    Import(AuthorityArgs),
    /// Replace a CA with a new one.
    ///
    /// A new `node` CA takes effect at once. A new `server` CA is only added to the operator directory:
    /// distribute its ca.pem to clients, and then run the command again with --drop. No node restarts.
    Rotate {
        /// Finish the rotation and stop trusting the previous CA. For the `server` CA, this first switches the nodes to
        /// the new CA, which clients must already trust. For the `node` CA, it happens automatically.
        #[arg(long)]
        drop: bool,
        #[command(flatten)]
        args: AuthorityArgs,
    },
}

#[derive(Debug, Args)]
pub struct AuthorityArgs {
    /// CA to change.
    pub(crate) authority: AuthorityKind,
    /// Operator directory [default: the directory containing the CONCLAVE_CA file].
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

/// Selects a CA by the kind of certificate it signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum AuthorityKind {
    /// Signs the certificates that nodes use to authenticate each other.
    Node,
    /// Signs the server certificates presented on client ports.
    Server,
}

impl AuthorityKind {
    pub(crate) const fn role(self) -> AuthorityRole {
        match self {
            Self::Node => AuthorityRole::Node,
            Self::Server => AuthorityRole::Server,
        }
    }
}

/// Lists the certificates of all nodes.
///
/// # Errors
/// Fails if a certificate expires soon and will not be renewed automatically.
pub(crate) async fn show(client: &Client, output: Output) -> anyhow::Result<()> {
    let all = client.certificates().await?;
    let now = SystemTime::now();
    output.print(&all_json(&all), |out| write_all(out, &all))?;
    let expiring = all.certificates.iter().filter(|certificate| needs_renewal(certificate, now)).count();
    anyhow::ensure!(
        expiring == 0,
        "{expiring} of the certificates expire within 14 days and are not being renewed automatically: see \
         \"Certificates\" in the manual"
    );
    Ok(())
}

/// Returns whether a certificate expires soon and either must be renewed manually or is a day overdue for automatic
/// renewal.
fn needs_renewal(certificate: &NodeCertificate, now: SystemTime) -> bool {
    let is_renewed = certificate.renews_ms.is_some_and(|renews| at(renews) + DAY > now);
    !is_renewed && at(certificate.ends_ms) < now + EXPIRY_THRESHOLD
}

/// Imports, rotates or drops the node CA or the server CA.
pub(crate) async fn authority(command: AuthorityCommand, output: Output) -> anyhow::Result<()> {
    match command {
        AuthorityCommand::Import(args) => import(args, output).await,
        AuthorityCommand::Rotate { drop: false, args } => rotate(args, output).await,
        AuthorityCommand::Rotate { drop: true, args } => drop_previous(args, output).await,
    }
}

async fn import(args: AuthorityArgs, output: Output) -> anyhow::Result<()> {
    let AuthorityArgs { authority, dir, connection } = args;
    let role = authority.role();
    let directory = Authorities::find(dir, connection.ca.as_deref())?;
    let client = connect(&connection)?;
    directory.operator().ensure_same_cluster(&client).await?;
    if let Some(known) = status_of(&client, role).await? {
        let changed = directory.reconcile(role, &known.certificate)?;
        let outcome = if changed { "The operator directory was updated to match" } else { "Nothing was changed" };
        let mut json = authority_json(&known);
        json["changed"] = changed.into();
        return output.print(&json, |out| {
            writeln!(out, "the cluster already has {} CA {}. {outcome}", known.authority, known.number)?;
            write_authority(out, &known)
        });
    }
    let present = directory.current(role)?;
    upload_authority(&client, role, &present).await?;
    directory.install(role, &present)?;
    print_authority(&status_of(&client, role).await?.context("the cluster does not report the new CA yet")?, output)
}

async fn rotate(args: AuthorityArgs, output: Output) -> anyhow::Result<()> {
    let AuthorityArgs { authority, dir, connection } = args;
    let role = authority.role();
    let directory = Authorities::find(dir, connection.ca.as_deref())?;
    let client = connect(&connection)?;
    let name = role.name();
    directory.operator().ensure_same_cluster(&client).await?;
    let status = status_of(&client, role).await?.with_context(|| {
        format!("the cluster has no {name} CA yet: run `conclave cluster authority import {name}` first")
    })?;
    if role == AuthorityRole::Server {
        return server_ca::prepare(&directory, &status, output);
    }
    let next = directory.next(role, SystemTime::now())?;
    upload_authority(&client, role, &next).await?;
    directory.install(role, &next)?;
    print_authority(&status_of(&client, role).await?.context("the cluster does not report the new CA yet")?, output)
}

async fn drop_previous(args: AuthorityArgs, output: Output) -> anyhow::Result<()> {
    let AuthorityArgs { authority, dir, connection } = args;
    let client = connect(&connection)?;
    let role = authority.role();
    let directory = Authorities::find(dir, connection.ca.as_deref());
    if let Ok(directory) = &directory {
        directory.operator().ensure_same_cluster(&client).await?;
    }
    if role == AuthorityRole::Server {
        return server_ca::finish(&client, directory, output).await;
    }
    client.drop_authority(role.name()).await?;
    print_authority(&status_of(&client, role).await?.context("the cluster has no node CA")?, output)
}

pub(super) async fn upload_authority(
    client: &Client,
    role: AuthorityRole,
    authority: &CertificateAuthority,
) -> anyhow::Result<()> {
    let (certificate, key) = authority.to_pem();
    let key = Zeroizing::new(key.expose_secret().as_bytes().to_vec());
    Ok(client.set_authority(role.name(), certificate, key).await?)
}

pub(super) async fn status_of(client: &Client, role: AuthorityRole) -> anyhow::Result<Option<AuthorityStatus>> {
    let all = client.certificates().await?;
    Ok(all.authorities.into_iter().find(|status| status.authority == role.name()))
}

fn print_authority(status: &AuthorityStatus, output: Output) -> anyhow::Result<()> {
    output.print(&authority_json(status), |out| {
        writeln!(out, "the cluster uses {} CA {}", status.authority, status.number)?;
        write_authority(out, status)
    })
}

fn at(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}

fn all_json(all: &ClusterCertificates) -> Value {
    let certificate = |NodeCertificate { node, kind, ends_ms, renews_ms, path }: &NodeCertificate| {
        let renews = renews_ms.map(|renews| date(at(renews)));
        json!({ "node": node, "kind": kind, "ends": date(at(*ends_ms)), "renews": renews, "path": path })
    };
    let client = |EndingClient { name, ends_ms }: &EndingClient| json!({ "uri": name, "ends": date(at(*ends_ms)) });
    json!({
        "certificates": all.certificates.iter().map(certificate).collect::<Vec<_>>(),
        "authorities": all.authorities.iter().map(authority_json).collect::<Vec<_>>(),
        "clients": all.clients.iter().map(client).collect::<Vec<_>>(),
    })
}

pub(super) fn authority_json(
    AuthorityStatus { authority, number, certificate, former, waits_for }: &AuthorityStatus,
) -> Value {
    json!({
        "authority": authority,
        "number": number,
        "certificate": certificate,
        "former": former,
        "waits_for": waits_for,
    })
}

fn write_all(out: &mut dyn Write, all: &ClusterCertificates) -> io::Result<()> {
    for NodeCertificate { node, kind, ends_ms, renews_ms, path } in &all.certificates {
        write!(out, "node {node:<3} {kind:<8} expires {}   ", day(at(*ends_ms)))?;
        match renews_ms {
            Some(renews) => writeln!(out, "renews automatically on {}", day(at(*renews)))?,
            None => writeln!(out, "{path}: renew manually; reloaded on change")?,
        }
    }
    all.authorities.iter().try_for_each(|status| write_authority(out, status))?;
    all.clients.iter().try_for_each(|EndingClient { name, ends_ms }| {
        writeln!(out, "client {name}   expires {}   recently active; needs a new certificate", day(at(*ends_ms)))
    })
}

/// Reports the progress of a CA rotation while the previous CA is still trusted.
fn write_authority(out: &mut dyn Write, status: &AuthorityStatus) -> io::Result<()> {
    let AuthorityStatus { authority, former, waits_for, .. } = status;
    if former.is_none() {
        return Ok(());
    }
    let waits_for: Vec<String> = waits_for.iter().map(u64::to_string).collect();
    match (&waits_for[..], authority.as_str()) {
        ([], "server") => writeln!(
            out,
            "the previous {authority} CA is still trusted: once all clients trust the new one, run `conclave \
             cluster authority rotate server --drop`"
        ),
        ([], _) => writeln!(out, "the previous {authority} CA will be dropped shortly"),
        (nodes, _) => writeln!(
            out,
            "the previous {authority} CA is still trusted: waiting for a new certificate on node {}",
            nodes.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

    fn certificate(expires: u64, renews: Option<u64>) -> NodeCertificate {
        NodeCertificate {
            node: 2,
            kind: if renews.is_some() { "node" } else { "server" }.to_owned(),
            ends_ms: expires * DAY_MS,
            renews_ms: renews.map(|day| day * DAY_MS),
            path: "/etc/conclave/tls/server.pem".to_owned(),
        }
    }

    #[test]
    fn listing_shows_expiry_and_renewal() {
        let waits = AuthorityStatus {
            authority: "node".to_owned(),
            number: 2,
            certificate: "new".to_owned(),
            former: Some("old".to_owned()),
            waits_for: vec![3],
        };
        let mut all = ClusterCertificates {
            certificates: vec![certificate(20_901, Some(20_871)), certificate(20_818, None)],
            authorities: vec![waits],
            clients: vec![EndingClient { name: "spiffe://corp/billing".to_owned(), ends_ms: 20_818 * DAY_MS }],
        };
        let rendered = |all: &ClusterCertificates| {
            let mut out = Vec::new();
            write_all(&mut out, all).unwrap();
            String::from_utf8(out).unwrap()
        };
        let expected = "node 2   node     expires 2027-03-24   renews automatically on 2027-02-22\n\
                        node 2   server   expires 2026-12-31   /etc/conclave/tls/server.pem: renew manually; \
                        reloaded on change\n\
                        the previous node CA is still trusted: waiting for a new certificate on node 3\n\
                        client spiffe://corp/billing   expires 2026-12-31   recently active; needs a new certificate\n";
        assert_eq!(rendered(&all), expected);
        assert_eq!(all_json(&all)["certificates"][1]["ends"], "2026-12-31T00:00:00Z");
        all.authorities[0].authority = "server".to_owned();
        all.authorities[0].waits_for = Vec::new();
        assert!(rendered(&all).contains("authority rotate server --drop"));
    }

    #[test]
    fn expiring_unrenewed_certificate_fails_check() {
        let is_forgotten = |expires, renews| needs_renewal(&certificate(expires, renews), at(100 * DAY_MS));
        assert_eq!([113, 115].map(|expires| is_forgotten(expires, None)), [true, false]);
        assert_eq!([98, 100, 110].map(|renews| is_forgotten(113, Some(renews))), [true, false, false]);
        assert!(!is_forgotten(120, Some(90)), "a node that is temporarily down");
    }
}
