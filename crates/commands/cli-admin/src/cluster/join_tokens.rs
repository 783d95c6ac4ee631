//! `conclave cluster join-token` and `conclave cluster replace-node`.

use std::time::Duration;

use anyhow::Context;
use clap::{Args, Subcommand};
use cli::commands::connect;
use cli::connection::Connection;
use cli::operator_dir::OperatorDir;
use cli::output::format::format_timestamp;
use cli::output::{Output, Table, note, warn};
use cli::values::parse_duration;
use client::Client;
use client::join_tokens::{
    CreateJoinTokenRequest, JoinTokenStatus, ListJoinTokensRequest, ListJoinTokensResponse, RevokeJoinTokenRequest,
};
use net::pki;
use proto::{from_wire_time, prost_types};
use serde_json::{Value, json};

use super::node_ref::{NodeRef, sole_id};
use crate::operator::members;

/// Timeout for fetching the members on behalf of another command.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Subcommand)]
pub enum JoinTokenCommand {
    /// Create a token that lets one machine join the cluster.
    ///
    /// The token is shown only once. It is valid for one host and one use. The machine also needs the keyfile or another
    /// unseal provider: see `conclave join`.
    Create {
        /// Print no token if the first host already has a member or a node that is joining.
        #[arg(long)]
        if_needed: bool,
        /// Add the node as a standby, which holds a live copy of the data but does not vote.
        #[arg(long)]
        standby: bool,
        #[command(flatten)]
        args: CreateArgs,
    },
    /// List join tokens and the progress of their nodes.
    List {
        #[command(flatten)]
        connection: Connection,
    },
    /// Revoke a join token.
    ///
    /// If its node has started to join but has not caught up, the node is removed.
    Revoke {
        /// Token ID, which is also the ID of its node, or the host of a pending token.
        node: NodeRef,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Host name or IP address of the new node (repeatable); the first is its advertised address.
    #[arg(long = "host", value_name = "H", required = true)]
    hosts: Vec<String>,
    /// How long the token is valid, at most 24h [default: 1h].
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    ttl: Option<Duration>,
    #[command(flatten)]
    connection: Connection,
}

pub(super) async fn run(command: JoinTokenCommand, output: Output) -> anyhow::Result<()> {
    match command {
        JoinTokenCommand::Create { if_needed: true, standby, args } => create_if_needed(args, standby, output).await,
        JoinTokenCommand::Create { if_needed: false, standby, args } => create(args, None, standby, output).await,
        JoinTokenCommand::List { connection } => list(&connection, output).await,
        JoinTokenCommand::Revoke { node, connection } => {
            let client = connect(&connection)?;
            let id = match node {
                NodeRef::Id(id) => id,
                NodeRef::Host(host) => pending_token(&client, &host).await?,
            };
            client.join_tokens().revoke_join_token(RevokeJoinTokenRequest { id }).await?;
            refresh_env(&client, &connection, output).await;
            output.print(&json!({ "id": id, "revoked": true }), |out| writeln!(out, "revoked join token {id}"))
        }
    }
}

pub(super) async fn replace(node: &NodeRef, args: CreateArgs, output: Output) -> anyhow::Result<()> {
    let old = node.resolve(&connect(&args.connection)?).await?;
    create(args, Some(old), false, output).await
}

/// Returns the ID of the unused token or unfinished join whose advertised host is `host`.
async fn pending_token(client: &Client, host: &str) -> anyhow::Result<u64> {
    let listed = client.join_tokens().list_join_tokens(ListJoinTokensRequest {}).await?;
    let pending =
        listed.tokens.iter().filter(|token| !matches!(token.status.as_str(), "joined" | "revoked" | "expired"));
    let matching = pending.filter(|token| token.hosts.first().is_some_and(|first| pki::canonical_host(first) == host));
    let id = sole_id(host, matching.map(|token| token.id))?;
    id.with_context(|| format!("no pending join token has the host {host}. See `conclave cluster join-token list`"))
}

async fn create_if_needed(args: CreateArgs, standby: bool, output: Output) -> anyhow::Result<()> {
    let listed = connect(&args.connection)?.join_tokens().list_join_tokens(ListJoinTokensRequest {}).await?;
    let members = listed.members.iter().map(|member| (member.id, &member.client_address));
    let starting = listed.tokens.iter().filter(|token| token.status == state::JoinStage::Starting.name());
    let mut nodes = members.chain(starting.filter_map(|token| Some((token.id, token.client_address.as_ref()?))));
    let host = pki::canonical_host(&args.hosts[0]);
    let Some((id, _)) = nodes.find(|(_, address)| pki::host_of(address) == host) else {
        return create(args, None, standby, output).await;
    };
    if output != Output::Json {
        note(&format!("{host} is already node {id}. No token was created."));
    }
    let json = json!({
        "changed": false, "id": id, "token": null, "hosts": args.hosts, "replaces": null, "expires": null,
        "standby": null,
    });
    output.print(&json, |_| Ok(()))
}

/// Creates a token. In text mode, stdout contains only the token, so that it can be piped to `conclave join -`.
async fn create(args: CreateArgs, replaces: Option<u64>, standby: bool, output: Output) -> anyhow::Result<()> {
    let CreateArgs { hosts, ttl, connection } = args;
    let client = connect(&connection)?;
    let operator = OperatorDir::containing(connection.ca.as_deref());
    let highest_issued_id = operator.as_ref().map(members::highest_issued_id).transpose()?.flatten();
    let ttl_seconds = ttl.map(|ttl| ttl.as_secs());
    let request = CreateJoinTokenRequest { hosts: hosts.clone(), ttl_seconds, replaces, highest_issued_id, standby };
    let created = client.join_tokens().create_join_token(request).await?;
    // A token that would admit a voter instead must not be shown.
    anyhow::ensure!(created.standby || !standby, "the node created a token for a voter instead of a standby");

    let id = created.id;
    let expires = time(created.expiration.as_ref());
    let listed = fetch(&client).await;
    // The cluster adds its shared host names.
    let stored = listed.iter().flat_map(|listed| &listed.tokens).find(|token| token.id == id);
    let host = &hosts[0];
    let hosts = stored.map_or(&hosts, |token| &token.hosts);
    let is_drill = listed.as_ref().is_some_and(|listed| listed.drill);
    let json = json!({
        "changed": true, "id": id, "token": created.token, "hosts": hosts, "replaces": replaces, "expires": expires,
        "standby": created.standby,
    });
    output.print(&json, |out| writeln!(out, "{}", created.token))?;
    if output != Output::Json {
        if is_drill {
            warn("this token joins a restore drill. Never use it on a production machine");
        }
        let expires = expires.unwrap_or_default();
        let role = if created.standby { "standby node" } else { "node" };
        note(&format!("This token admits {host} as {role} {id}. It is shown only once and expires at {expires}."));
        note(&format!("On {host}, run `conclave join - --keyfile root.keyfile` and paste the token."));
        note("If the cluster has no keyfile, see `conclave join --help` for the other unseal providers.");
        note(&format!("The new node's certificate will be valid for {}.", hosts.join(", ")));
        if let Some(old) = replaces {
            note(&format!("Node {old} remains a member until node {id} has caught up, and is then removed."));
            warn_of_external_certificate(&client, old).await;
        }
    }
    cli::commands::login::members::refresh(&client, &connection).await;
    if let Some((operator, listed)) = operator.zip(listed) {
        sync(&client, &operator, &listed, output).await;
    }
    Ok(())
}

async fn warn_of_external_certificate(client: &Client, old: u64) {
    // Creating a token does not require the permission to list certificates.
    let Ok(all) = client.with_deadline(REFRESH_TIMEOUT).certificates().await else { return };
    if all.certificates.iter().any(|it| it.node == old && it.kind == "server" && it.renews_ms.is_none()) {
        warn(&format!(
            "the cluster did not issue node {old}'s server certificate. The new node may need one from the same CA"
        ));
    }
}

async fn list(connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    let listed = client.join_tokens().list_join_tokens(ListJoinTokensRequest {}).await?;
    let json = json!({ "tokens": listed.tokens.iter().map(token_json).collect::<Vec<_>>() });
    let rows = listed.tokens.iter().map(row);
    let table = Table::new(["ID", "HOST", "ROLE", "STATUS", "EXPIRES", "REPLACES", "PROBLEM"]).with(rows);
    output.print(&json, |out| table.write(out))?;
    if let Some(operator) = tracking_operator(connection) {
        sync(&client, &operator, &listed, output).await;
    }
    Ok(())
}

fn token_json(token: &JoinTokenStatus) -> Value {
    json!({
        "id": token.id,
        "hosts": token.hosts,
        "status": token.status,
        "replaces": token.replaces,
        "standby": token.standby,
        "expires": time(token.expiration.as_ref()),
        "used": time(token.used_date.as_ref()),
        "used_from": token.used_from,
        "problem": token.problem,
    })
}

fn row(token: &JoinTokenStatus) -> [String; 7] {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    [
        token.id.to_string(),
        token.hosts.join(","),
        if token.standby { "standby" } else { "voter" }.to_owned(),
        token.status.clone(),
        or_dash(time(token.expiration.as_ref()).filter(|_| token.used_date.is_none())),
        or_dash(token.replaces.map(|old| old.to_string())),
        or_dash(token.problem.clone()),
    ]
}

fn time(time: Option<&prost_types::Timestamp>) -> Option<String> {
    time.and_then(from_wire_time).map(format_timestamp)
}

/// Updates the members in the saved cluster or the operator directory that the connection uses.
pub(super) async fn refresh_env(client: &Client, connection: &Connection, output: Output) {
    cli::commands::login::members::refresh(client, connection).await;
    if let Some(operator) = tracking_operator(connection)
        && let Some(listed) = fetch(client).await
    {
        sync(client, &operator, &listed, output).await;
    }
}

fn tracking_operator(connection: &Connection) -> Option<OperatorDir> {
    OperatorDir::containing(connection.ca.as_deref()).filter(members::tracks_members)
}

/// Ignores a failure, because the caller's own result does not depend on the list.
pub(super) async fn fetch(client: &Client) -> Option<ListJoinTokensResponse> {
    client.with_deadline(REFRESH_TIMEOUT).join_tokens().list_join_tokens(ListJoinTokensRequest {}).await.ok()
}

async fn sync(client: &Client, operator: &OperatorDir, listed: &ListJoinTokensResponse, output: Output) {
    // During a history conflict, the operator may still choose the other side, and needs its addresses.
    if members::would_remove_nodes(operator, listed)
        && !client.cluster_health().await.is_ok_and(|it| !it.history_conflict)
    {
        return;
    }
    match members::sync_members(operator, listed) {
        Ok(true) if output != Output::Json => {
            note(&format!("Updated the endpoints in {}.", operator.env().display()));
        }
        Ok(_) => {}
        Err(error) => warn(&format!("cannot record the members in {}: {error:#}", operator.0.display())),
    }
}
