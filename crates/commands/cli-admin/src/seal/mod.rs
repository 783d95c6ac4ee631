//! The `conclave operator` commands that need a running cluster: sealing, unsealing and keyring changes.
//!
//! A sealed node cannot forward requests, so each node is contacted directly.

pub(crate) mod args;
mod display;
mod signed_status;
mod unseal;

use anyhow::Context;
use cli::commands::block_on;
use cli::connection::Connection;
use cli::connection::nodes::{DEPARTED, NodeSealStatus, Nodes};
use cli::output::Output;
use cli::prompt;
use proto::cluster::v1 as pb;
use proto::cluster::v1::change_keyring_request::Change;
use proto::cluster::v1::credential::Credential;
use serde_json::{Value, json};
use tonic::Status;
use types::report::Usage;

use self::args::{LiveCommand, NewProviderKind, ProviderCommand};
use self::display::{none_if_empty, provider_json, provider_text, status_json, write_status};
use crate::unseal_input::{self, AttendedArgs, ShareReader, ShareSets, credential, credentials};

pub(crate) use self::display::write_shares;

pub(crate) fn run(command: LiveCommand, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(async move {
        match command {
            LiveCommand::SealStatus { exit_code, connection } => seal_status(&connection, exit_code, output).await,
            LiveCommand::Seal { yes, connection } => seal(&mut Nodes::of(&connection)?, yes, output).await,
            LiveCommand::Unseal { attended, accept_certificate, connection } => {
                unseal::unseal(&mut Nodes::accepting(&connection, accept_certificate)?, attended, output).await
            }
            LiveCommand::Provider(command) => provider(command, output).await,
            LiveCommand::RotateBarrier { revoke_sessions, attended, connection } => {
                let nodes = Nodes::of(&connection)?;
                let change = Change::RotateBarrier(pb::RotateBarrier { revoke_sessions });
                let credentials = credentials(&nodes, attended, ShareSets::OneSet).await?;
                let changed = nodes.change(change, credentials).await?;
                anyhow::ensure!(
                    changed.sessions_revoked || !revoke_sessions,
                    "the barrier key was rotated, but no session was revoked. Run the command again"
                );
                display::changed(&changed, output)
            }
            LiveCommand::RotateRoot { attended, connection } => {
                let nodes = Nodes::of(&connection)?;
                let change = Change::RotateRoot(pb::RotateRoot {});
                let credentials = credentials(&nodes, attended, ShareSets::EachSet).await?;
                display::changed(&nodes.change(change, credentials).await?, output)
            }
            LiveCommand::Rekey { shares, threshold, replaces, attended, connection } => {
                rekey(&Nodes::of(&connection)?, (shares, threshold), replaces, attended, output).await
            }
        }
    }))
}

/// Returns the ID reported by the node at a client address, if any, or the reason the node is unreachable.
pub(super) async fn node_at(address: &str, connection: &Connection) -> anyhow::Result<Result<Option<u64>, String>> {
    let replies = Nodes::only_at(address, connection)?.query_all().await;
    let reply = replies.into_iter().next().context("--client-addr is empty")?;
    Ok(match &reply.status {
        Err(error) if reply.is_unreachable() => Err(error.message().to_owned()),
        _ => Ok(reply.id),
    })
}

/// Returns the seal status of the node at `address`. A sealed node gives details and the other members only to root.
pub(super) async fn status_at(address: &str, connection: &Connection) -> Option<pb::SealStatusResponse> {
    if connection.cert.is_none() {
        return signed_status::query(address, None, connection).await.status.ok();
    }
    Nodes::only_at(address, connection).ok()?.query_all().await.pop()?.status.ok()
}

async fn provider(command: ProviderCommand, output: Output) -> anyhow::Result<()> {
    match command {
        ProviderCommand::List { connection } => {
            let providers = Nodes::of(&connection)?.providers().await?;
            let json: Vec<Value> = providers.iter().map(provider_json).collect();
            output.print(&json!({ "providers": json }), |out| {
                providers.iter().try_for_each(|provider| writeln!(out, "{}", provider_text(provider)))
            })
        }
        ProviderCommand::Verify { attended, connection } => {
            let nodes = Nodes::of(&connection)?;
            let reports = nodes.verify(credentials(&nodes, attended, ShareSets::EachSet).await?).await?;
            display::reports(&reports, output)?;
            anyhow::ensure!(
                reports.iter().any(|report| report.error.is_empty()),
                "no provider can unwrap the root key. To verify a passphrase or shares, pass --with-passphrase or \
                 --with-shares"
            );
            Ok(())
        }
        ProviderCommand::Add { kind, keyfile, create_key, passphrase, shares, threshold, attended, connection } => {
            if keyfile.is_some() && !matches!(kind, NewProviderKind::Keyfile) {
                return Err(Usage("--keyfile applies only to `provider add keyfile`".to_owned()).into());
            }
            let nodes = Nodes::of(&connection)?;
            let credentials = credentials(&nodes, attended, ShareSets::OneSet).await?;
            let provider = match kind {
                NewProviderKind::Keyfile => match keyfile {
                    Some(path) => {
                        let key = key_service::Keyfile::open(path)?.key()?;
                        pb::add_provider::Provider::KeyfileKey(key.expose_secret().to_vec())
                    }
                    None => pb::add_provider::Provider::Keyfile(pb::Keyfile {}),
                },
                NewProviderKind::Passphrase => {
                    pb::add_provider::Provider::Passphrase(std::mem::take(&mut *unseal_input::new_passphrase()?))
                }
                NewProviderKind::Shamir => new_shares(shares, threshold),
                NewProviderKind::Pkcs11 => pb::add_provider::Provider::Pkcs11(pb::Pkcs11 { create_key }),
            };
            let passphrase_memory_mib = passphrase.passphrase_memory_mib.unwrap_or(0);
            let change = Change::AddProvider(pb::AddProvider { provider: Some(provider), passphrase_memory_mib });
            display::changed(&nodes.change(change, credentials).await?, output)
        }
        ProviderCommand::Remove { id, attended, connection } => {
            let nodes = Nodes::of(&connection)?;
            let provider = nodes.providers().await?.into_iter().find(|provider| provider.id == id);
            let provider = provider
                .with_context(|| format!("the keyring has no provider {id}: see `conclave operator provider list`"))?;
            let credentials = credentials(&nodes, attended, ShareSets::OneSet).await?;
            display::changed(&nodes.change(Change::RemoveProvider(provider), credentials).await?, output)
        }
    }
}

fn new_shares(shares: u8, threshold: u8) -> pb::add_provider::Provider {
    pb::add_provider::Provider::Shares(pb::NewShares { shares: shares.into(), threshold: threshold.into() })
}

async fn seal_status(connection: &Connection, exit_code: bool, output: Output) -> anyhow::Result<()> {
    let replies = match connection.cert {
        Some(_) => Nodes::of(connection)?.discover().await,
        None => signed_status::discover(connection).await?,
    };
    let json = |reply: &NodeSealStatus| {
        let mut json = status_json(&reply.address, reply.status.as_ref());
        if let Some(id) = reply.id {
            json["id"] = id.into();
        }
        json
    };
    output.print(&json!({ "nodes": replies.iter().map(json).collect::<Vec<_>>() }), |out| {
        replies.iter().try_for_each(|reply| match &reply.status {
            Ok(status) => write_status(out, &reply.address, status),
            Err(_) if reply.is_departed => writeln!(out, "{}: {DEPARTED}", reply.name()),
            Err(error) => writeln!(out, "{}: {}", reply.name(), error.message()),
        })
    })?;
    // Existing scripts list only some of the nodes and expect a failure only if a listed node does not respond.
    let silent = |reply: &&NodeSealStatus| reply.status.is_err() && !reply.was_found && !reply.is_departed;
    let silent = replies.iter().filter(silent).count();
    anyhow::ensure!(silent == 0, "{silent} of the nodes did not respond: check that they are running and reachable");
    let sealed = replies.iter().filter(|reply| reply.is_sealed()).count();
    anyhow::ensure!(sealed == 0 || !exit_code, "{sealed} of the nodes are sealed: run `conclave operator unseal`");
    Ok(())
}

/// Seals all nodes. A single request to a serving node seals every serving member. Nodes that are already sealed are
/// contacted directly, so that they do not auto-unseal when a provider becomes available again.
async fn seal(nodes: &mut Nodes, yes: bool, output: Output) -> anyhow::Result<()> {
    let mut replies = nodes.discover().await;
    replies.retain(|reply| !reply.is_departed);
    if !yes {
        prompt::confirm(&seal_prompt(&replies), "seal")?;
    }
    let mut sealed = Vec::new();
    for node in &replies {
        sealed.push(match &node.status {
            Ok(status) if status.sealed => {
                SealOutcome::from_sealed(&node.address, status.node, nodes.seal(&node.address).await)
            }
            Ok(_) => continue,
            Err(status) if node.is_unreachable() => SealOutcome::unreachable(&node.address, status),
            // The node is unsealed, and may still accept the request to seal the cluster.
            Err(_) => continue,
        });
    }
    if sealed.len() < replies.len() || sealed.is_empty() {
        let response = nodes.any(|mut node| async move { node.seal(pb::SealRequest {}).await }).await?;
        // A serving node reports on all members. Its results replace those of the direct requests that failed.
        sealed.retain(|one| one.id.is_some() && one.error.is_empty());
        let others = response.nodes.into_iter().filter(|node| sealed.iter().all(|one| one.id != Some(node.id)));
        let others: Vec<SealOutcome> = others.map(SealOutcome::from_unsealed).collect();
        sealed.extend(others);
        sealed.sort_by_key(|one| one.id);
    }
    let json: Vec<Value> = sealed.iter().map(SealOutcome::json).collect();
    output.print(&json!({ "nodes": json }), |out| sealed.iter().try_for_each(|one| writeln!(out, "{}", one.text())))?;
    let failed = sealed.iter().filter(|one| !one.error.is_empty()).count();
    anyhow::ensure!(failed == 0, "{failed} of the nodes could not be sealed: retry, or stop their processes");
    Ok(())
}

/// Returns the confirmation prompt for sealing the cluster.
fn seal_prompt(replies: &[NodeSealStatus]) -> String {
    let statuses = || replies.iter().filter_map(|reply| reply.status.as_ref().ok());
    let providers = statuses().map(|status| &status.providers).find(|providers| !providers.is_empty());
    let ways = providers.into_iter().flatten().filter_map(|provider| match provider.kind() {
        pb::ProviderKind::Passphrase => Some("`conclave operator unseal --with-passphrase`"),
        pb::ProviderKind::Shamir => Some("`conclave operator unseal --with-shares`"),
        pb::ProviderKind::Keyfile | pb::ProviderKind::Pkcs11 => Some("`conclave operator unseal`"),
        pb::ProviderKind::Unspecified => None,
    });
    let mut ways: Vec<&str> = ways.collect();
    ways.sort_unstable();
    ways.dedup();
    let ways = if ways.is_empty() { "`conclave operator unseal`".to_owned() } else { ways.join(" or ") };
    format!("This seals the whole cluster (nodes: {}). It will serve no requests until you run {ways}.", replies.len())
}

/// The result of sealing one node.
struct SealOutcome {
    /// `None` if the node did not respond.
    id: Option<u64>,
    address: Option<String>,
    /// Whether the node was already sealed.
    was_sealed: bool,
    /// Empty if the node will now stay sealed until an operator unseals it.
    error: String,
}

impl SealOutcome {
    fn from_unsealed(node: pb::NodeSealed) -> Self {
        Self { id: Some(node.id), address: None, was_sealed: false, error: node.error }
    }

    fn from_sealed(address: &str, id: u64, response: Result<pb::SealResponse, Status>) -> Self {
        let error = match response {
            Ok(response) => response.nodes.into_iter().map(|node| node.error).collect(),
            Err(status) => status.message().to_owned(),
        };
        Self { id: Some(id), address: Some(address.to_owned()), was_sealed: true, error }
    }

    fn unreachable(address: &str, status: &Status) -> Self {
        Self { id: None, address: Some(address.to_owned()), was_sealed: false, error: status.message().to_owned() }
    }

    fn json(&self) -> Value {
        json!({
            "id": self.id,
            "endpoint": self.address,
            "sealed": self.was_sealed || self.error.is_empty(),
            "was_sealed": self.was_sealed,
            "error": none_if_empty(&self.error),
        })
    }

    fn text(&self) -> String {
        let name = match (self.id, &self.address) {
            (Some(id), _) => format!("node {id}"),
            (None, Some(address)) => address.clone(),
            (None, None) => "a node".to_owned(),
        };
        match (self.error.as_str(), self.was_sealed) {
            ("", true) => format!("{name}: already sealed; stays sealed until an operator unseals it"),
            ("", false) => format!("{name}: sealed"),
            (error, true) => format!("{name}: sealed, but may auto-unseal: {error}"),
            (error, false) => format!("{name}: {error}"),
        }
    }
}

/// Adds new shares, and removes the old shares only after the threshold number of new shares has been re-entered. If
/// any step fails, at least one set remains valid and the error message identifies the providers.
async fn rekey(
    nodes: &Nodes,
    (shares, threshold): (u8, u8),
    replaces: Option<String>,
    attended: AttendedArgs,
    output: Output,
) -> anyhow::Result<()> {
    let is_old = |provider: &pb::Provider| match &replaces {
        Some(id) => provider.id == *id,
        None => provider.kind() == pb::ProviderKind::Shamir,
    };
    let known = nodes.providers().await?;
    let mut old = known.iter().filter(|provider| is_old(provider));
    let (Some(old), None) = (old.next().cloned(), old.next()) else {
        let which = "specify the shares to replace with --replaces; see `conclave operator provider list`";
        return Err(Usage(which.to_owned()).into());
    };
    let add = pb::AddProvider { provider: Some(new_shares(shares, threshold)), ..pb::AddProvider::default() };
    let add = Change::AddProvider(add);
    let changed = nodes.change(add, credentials(nodes, attended, ShareSets::OneSet).await?).await?;
    // Compare only IDs: nodes on different releases describe a provider differently.
    let is_known = |provider: &&pb::Provider| known.iter().any(|one| one.id == provider.id);
    let new = changed.providers.iter().find(|provider| !is_known(provider)).cloned();
    let new = new.context("the response does not include the new provider")?;
    let both_count = format!(
        "the new shares were not confirmed, so the old ones were kept. Both sets are valid (old: {}; new: {}). \
         Remove one with `conclave operator provider remove ID`",
        provider_text(&old),
        provider_text(&new)
    );
    prompt::set_interrupt_message(both_count.clone())?;
    display::print_change(&changed, output)?;
    drop(changed);

    let wanted = usize::from(threshold);
    prompt::print_hint(&format!(
        "Enter {wanted} of the new shares to confirm that they were saved. The old shares will then be removed."
    ))?;
    let mut typed_in = Vec::with_capacity(wanted);
    let mut shares = ShareReader::of([new.id.as_str()]);
    while typed_in.len() < wanted {
        typed_in.push(shares.read_share()?.with_context(|| both_count.clone())?);
    }
    let given = || typed_in.iter().map(|share| credential(Credential::Share(share.to_string()))).collect::<Vec<_>>();
    let reports = nodes.verify(given()).await?;
    let report = reports.iter().find(|report| report.provider.as_ref().is_some_and(|provider| provider.id == new.id));
    match report.map(|report| report.error.as_str()) {
        Some("") => {}
        Some(error) => anyhow::bail!("the new shares cannot unwrap the root key ({error}); {} was kept", old.id),
        None => anyhow::bail!(
            "provider {} was removed while the shares were being confirmed: check `conclave operator provider list`",
            new.id
        ),
    }
    let in_flight = "the old shares may have been removed: check with `conclave operator provider list`";
    prompt::set_interrupt_message(in_flight.to_owned())?;
    let changed = nodes.change(Change::RemoveProvider(old), given()).await?;
    prompt::clear_interrupt_message();
    display::changed(&changed, output)
}
