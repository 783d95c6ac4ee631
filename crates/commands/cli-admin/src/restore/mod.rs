//! `conclave restore`: creates a single-node cluster from a backup and its unseal key material.
//!
//! A restore has these steps:
//! 1. Find the requested backup and any newer ones.
//! 2. Decrypt their states. Secrets come from the requested backup, and revocations from the newest.
//! 3. Select the audit files next to the backups.
//! 4. Summarize what is and is not restored, and apply `--revoke-credentials`.
//! 5. Determine the client CAs to trust.
//! 6. Check that no member of the old cluster is still serving or has newer data, except for a drill or a clone.
//! 7. Write the first node of the next epoch to its configuration and data directories, and import the audit files.

pub mod args;
mod audit_report;
mod audit_trail;
mod client_cas;
mod decrypt;
pub(crate) mod first_node;
mod forks;
mod former_members;
mod keyfile;
mod rehearsal;
pub(crate) mod revocation;
mod selection;
pub(crate) mod summary;

#[cfg(test)]
mod tests;

use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use cli::error::Inconclusive;
use cli::output::format::date;
use cli::output::progress::Progress;
use cli::output::{Output, note, warn};
use cli::repeat;
use consensus::Clock;
use serde_json::json;
use server::SystemClock;
use state::{SigningKeys, State};
use types::Timestamp;

use self::audit_trail::AuditRestore;
use self::client_cas::ClientCas;
use self::decrypt::RestoreInputs;
use self::first_node::{RestoredCluster, RestoredNode};
use self::revocation::Revoked;
use self::selection::Sources;
use self::summary::Summary;
use crate::install::systemd::Launcher;
use crate::operator::args::ensure_distinct_ports;
use crate::restore::args::RestoreArgs;

const BLOCKED: &str = "the backup can be decrypted, but a restore here is blocked. To test a restore while the cluster \
                       is running, pass --rehearse instead of --check";

/// Restores a cluster, or checks or rehearses a restore.
pub fn run(args: &RestoreArgs, output: Output) -> anyhow::Result<()> {
    ensure_distinct_ports(args.client_port, args.peer_port)?;
    tokio::runtime::Runtime::new()?.block_on(Box::pin(restore(args, output)))
}

async fn restore(args: &RestoreArgs, output: Output) -> anyhow::Result<()> {
    let now = SystemClock.now();
    let sources = selection::choose(args).await?;
    let states = Box::pin(read_inputs(&sources, args, now)).await?;
    states.audit.announce(args);
    let mut state = merged_state(&states)?;
    if !args.regions.is_empty() {
        state.override_regions(crate::operator::regions(&args.regions)?);
    }
    let mut summary = Summary::of(&states, &state, first_node::configured_regions(&state, args)?, args, now);
    if args.revoke_credentials {
        let (known, kept) = client_cas::candidates(args, &state)?;
        summary.revoked = Some(Revoked::apply(&mut state, &args.kept_root_certificates, known, &kept)?);
    }
    client_cas::apply_override(args, &mut state);
    if args.rehearse {
        // The rehearsal uses its own CA, but must still fail if a real restore would.
        ClientCas::find(args, &state)?;
        states.passed_over.iter().for_each(|reason| warn(&format!("skipped {reason}")));
        return Box::pin(rehearsal::run(args, &states, &state, output)).await;
    }
    if args.check {
        summary.blockers = Box::pin(prepare(args, &sources, &states, state)).await?.blockers;
        summary.audit = Some(states.audit.check()?);
        let printed = output.print(&summary.json(), |out| summary.write(out));
        if summary.blockers.is_empty() && !args.hosts.is_empty() && output != Output::Json {
            let at = args.at.map(|at| date(UNIX_EPOCH + Duration::from_millis(at.as_millis())));
            let command = repeat::command_without("--check", at.as_deref().map(|at| ("--at", at)));
            note(&format!("to apply this plan, run `{command}`"));
        }
        // A closed pipe must not hide the verdict.
        return if summary.blockers.is_empty() {
            printed
        } else {
            Err(anyhow::Error::new(Inconclusive).context(BLOCKED))
        };
    }
    let progress = Progress::start();
    // The import of audit files prints its own progress.
    if states.audit.bytes() == 0 {
        progress.phase("writing the node");
    }
    let (restored, created, silent) = Box::pin(restore_node(args, &sources, &states, state)).await?;
    drop(progress);
    summary.audit = Some(created.audit.clone());
    print_result(args, &summary, &restored, &created, &silent, output)
}

/// Decrypts the backups and the audit manifest.
async fn read_inputs(sources: &Sources, args: &RestoreArgs, now: Timestamp) -> anyhow::Result<RestoreInputs> {
    let progress = Progress::start();
    let mut states = Box::pin(decrypt::open(sources, args, &progress)).await?;
    progress.phase("reading the audit manifest");
    let destination = sources.audit_destination(&states.newest().header).await;
    states.audit = Box::pin(AuditRestore::plan(&destination, &states, args, now)).await?.into();
    Ok(states)
}

/// Writes the node. Also returns the addresses of the old members that did not respond.
async fn restore_node(
    args: &RestoreArgs,
    sources: &Sources,
    states: &RestoreInputs,
    state: State,
) -> anyhow::Result<(RestoredCluster, RestoredNode, Vec<String>)> {
    let Prepared { restored, silent, .. } = Box::pin(prepare(args, sources, states, state)).await?;
    let created = restored.write(args)?;
    Ok((restored, created, silent))
}

/// A restore that is ready to be written.
struct Prepared {
    restored: RestoredCluster,
    /// Addresses of the old members that did not respond.
    silent: Vec<String>,
    /// Reasons why a restore would currently fail on this machine. Non-empty only when `--check` is run without
    /// specifying a node. That mode only verifies backups and may run alongside a live cluster.
    blockers: Vec<String>,
}

/// Runs all read-only steps of a restore. `--check` stops after this.
async fn prepare(
    args: &RestoreArgs,
    sources: &Sources,
    states: &RestoreInputs,
    state: State,
) -> anyhow::Result<Prepared> {
    let clients = ClientCas::find(args, &state)?;
    let (restored, silent) = if args.as_new_cluster {
        (RestoredCluster::as_new_cluster(states, &state, clients, signing_keys(args))?, Ok(Vec::new()))
    } else if args.drill || state.is_drill() {
        (RestoredCluster::next_epoch(states, state, sources.last(), clients, args)?, Ok(Vec::new()))
    } else {
        let cluster = states.newest().header.cluster;
        let prior = states.prior()?;
        let silent = match former_members::ensure_stopped(cluster, &prior, &state, &clients.trusted).await {
            Ok(silent) => Box::pin(former_members::ensure_none_is_newer(states, &prior)).await.map(|()| silent),
            serving => serving,
        };
        (RestoredCluster::next_epoch(states, state, sources.last(), clients, args)?, silent)
    };
    restored.check(args)?;
    let directories = restored.check_directories(args).and_then(|()| states.audit.check_space(&args.data_dir));
    if args.specifies_node() {
        let silent = silent?;
        return directories.map(|()| Prepared { restored, silent, blockers: Vec::new() });
    }
    let errors = silent.as_ref().err().into_iter().chain(directories.as_ref().err());
    let blockers = errors.map(|error| format!("{error:#}")).collect();
    Ok(Prepared { restored, silent: silent.unwrap_or_default(), blockers })
}

const fn signing_keys(args: &RestoreArgs) -> SigningKeys {
    if args.without_signing_keys { SigningKeys::Drop } else { SigningKeys::Keep }
}

/// Returns the initial state: secrets from the chosen backup, and everything else from the newest one.
fn merged_state(states: &RestoreInputs) -> anyhow::Result<State> {
    let chosen = &states.chosen.state;
    let Some(newest) = &states.newest else { return Ok(chosen.clone()) };
    newest
        .state
        .with_secrets_of(chosen)
        .context("the two backups cannot be merged: restore the newest one, or pass --revive")
}

fn print_result(
    args: &RestoreArgs,
    summary: &Summary,
    restored: &RestoredCluster,
    created: &RestoredNode,
    silent: &[String],
    output: Output,
) -> anyhow::Result<()> {
    let new_ca = restored.has_new_authority.then(|| args.dir.join("tls/client-ca.pem"));
    let new_keyfile = args.as_new_cluster.then_some(&created.keyfile);
    if !args.as_new_cluster && !restored.state.is_drill() {
        warn(
            "once started, this node replaces the original cluster and can stop every node of it that it reaches, even \
             months later. To test a backup, do not start this node: erase it, and restore again with --drill",
        );
    }
    let start_command = Launcher::of(&args.node()?).command();
    let mut json = summary.json();
    json["restored"] = json!({
        "cluster_id": restored.cluster.to_string(),
        "epoch": restored.state.epoch(),
        "node": created.node.0,
        "config": created.config,
        "data_dir": created.data_dir,
        "new_ca": new_ca,
        "new_keyfile": new_keyfile,
        "not_checked": silent,
        "start_command": start_command,
    });
    output.print(&json, |out| {
        summary.write(out)?;
        if !silent.is_empty() {
            writeln!(out, "not checked   {} did not respond. If they are running, stop them first", silent.join(", "))?;
        }
        if !restored.shared_hosts.is_empty() {
            writeln!(out, "shared names  the certificate is also valid for {}", restored.shared_hosts.join(", "))?;
        }
        if let Some(file) = &new_ca {
            writeln!(out, "clients need  {}, because the client port has a new CA", file.display())?;
        }
        if let Some(file) = &new_keyfile {
            writeln!(out, "new keyfile   only {} unseals the clone and its backups: keep a copy", file.display())?;
        }
        if restored.keyfile.is_none() && restored.token.is_none() {
            writeln!(out, "sealed        the node starts sealed: run `conclave operator unseal`")?;
        }
        writeln!(out, "wrote node {} to {} and {}", created.node, args.dir.display(), created.data_dir.display())?;
        if let Some(host) = args.hosts.first().filter(|_| restored.state.is_drill()) {
            writeln!(
                out,
                "first set CONCLAVE_ENDPOINTS to {host}, port {}, or commands will reach production",
                args.client_port
            )?;
        }
        writeln!(out, "next: {start_command}")?;
        writeln!(out, "      conclave cluster resume")?;
        if !restored.state.is_drill() {
            writeln!(out, "      conclave cluster join-token create --host HOST    # for each further node")?;
            writeln!(out, "      conclave cluster health --production")?;
        }
        Ok(())
    })
}
