//! `conclave init`: creates the operator directory and the first node of a new cluster, and starts the node.
//!
//! Completing the operator directory is the commit point. Before it, the node cannot start, so a repeated command starts
//! over. After it, a repeated command deletes nothing and performs the remaining steps.

use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::Context;
use cli::output::{Output, warn};
use client::Client;
use client::join_tokens::ListJoinTokensRequest;
use consensus::IncompleteDirs;
use files::Access;
use serde_json::json;
use types::NodeId;
use types::report::Usage;
use types::shell::{path_text, quoted};

use super::keyfile::{KeyfileStore, report_source};
use super::systemd::Launcher;
use super::{bind_ports, directories, existing};
use crate::install::args::{InitArgs, NewCluster, NodeArgs};
use crate::operator::{ConfiguredNode, ExternalKeys, KeyfileProtection, NodeOptions};

const FIRST_NODE: NodeId = NodeId(1);
/// How long to wait for the started node to serve requests.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(3);
/// Exists in the configuration directory from when the node has been written until the command has succeeded.
const UNFINISHED: &str = "init.unfinished";

pub fn run(args: &InitArgs, output: Output) -> anyhow::Result<()> {
    let node = args.node.resolve()?;
    let out = std::path::absolute(&args.out)?;
    if [&node.dir, &node.data_dir].into_iter().any(|dir| out.starts_with(dir) || dir.starts_with(&out)) {
        return Err(
            Usage("--out must be separate from --dir and --data-dir, so that you can lock it away".to_owned()).into()
        );
    }
    check_protection(args, &out)?;
    let options = node.options(FIRST_NODE, &args.hosts)?;
    net::pki::check_hosts(&args.hosts).map_err(|error| Usage(format!("--host: {error}")))?;
    let cluster = if let Some(cluster) = resume(args, &node)? {
        cluster
    } else if args.if_needed
        && let Some(found) = existing::find(&node)?
    {
        ensure_same_cluster(args, &node, &found)?;
        return existing::keep(&found, &node, output);
    } else {
        create(args, &node, &options, output)?
    };
    protect_keyfile(args, &node, &cluster)?;

    let launcher = Launcher::of(&node);
    let started = start(&launcher, &node, &cluster, &options);
    if cluster.shares().is_empty() {
        let start_command = (!matches!(started, Ok(true))).then(|| launcher.command());
        print_result(&node, &options, &cluster, start_command.as_deref(), output)?;
    }
    started?;
    // If a crash undoes this, the only effect is that the command can be repeated.
    Ok(std::fs::remove_file(node.dir.join(UNFINISHED))?)
}

fn check_protection(args: &InitArgs, out: &Path) -> Result<(), Usage> {
    match &args.protect_keyfile {
        None | Some(KeyfileProtection::None) => Ok(()),
        Some(_) if !args.has_keyfile() => Err(Usage("--protect-keyfile requires --provider keyfile".to_owned())),
        Some(KeyfileProtection::Directory(dir)) if dir.starts_with(out) => {
            Err(Usage("--protect-keyfile must be outside --out, which you will lock away".to_owned()))
        }
        Some(_) => Ok(()),
    }
}

/// Runs after the commit point, so that starting over never finds the key of an abandoned cluster.
fn protect_keyfile(args: &InitArgs, node: &NodeArgs, cluster: &NewCluster) -> anyhow::Result<()> {
    let keyfile = cluster.operator.keyfile();
    let store = KeyfileStore::check(args.protect_keyfile.as_ref(), node, Some(&keyfile))?;
    let configured = ExternalKeys::configured(&files::read_text(&node.config())?, &[&node.dir])?;
    anyhow::ensure!(
        configured.keyfile == store.as_ref().map(KeyfileStore::location),
        "the interrupted command had another --protect-keyfile. Repeat it with the same options"
    );
    let Some(store) = store else { return Ok(()) };
    store.store(&keyfile).context("cannot store the node's keyfile. Fix the cause, and run the same command again")?;
    report_source(&keyfile, &node.dir, &node.data_dir)
}

/// Writes the operator directory and the node. Prints the result if it contains shares.
fn create(args: &InitArgs, node: &NodeArgs, options: &NodeOptions, output: Output) -> anyhow::Result<NewCluster> {
    directories::check_empty(&node.dir, &node.data_dir).map_err(|error| match existing::find(node) {
        Ok(Some(found)) => error.context(format!(
            "node {} is already installed (pass --if-needed to keep it and make \
            sure that it is started)",
            found.id
        )),
        _ => error,
    })?;
    let store = KeyfileStore::check(args.protect_keyfile.as_ref(), node, None)?;
    if let Some(store) = &store {
        store.test_encryption()?;
    }
    let external = ExternalKeys { keyfile: store.as_ref().map(KeyfileStore::location), pin_file: None };
    // Holding the port keeps a concurrent command from clearing the directories.
    let _listener = bind_ports(node)?;
    let resolve = |host: &str| (host, 0).to_socket_addrs().map(drop);
    if let Some(warning) = args.hosts.first().and_then(|host| resolution_warning(host, resolve)) {
        warn(&warning);
    }
    let (cluster, first_node, staged) = args.create_cluster()?;
    let write = || {
        first_node.install(options, &external)?;
        files::create(&node.dir.join(UNFINISHED), Access::Public, b"")
    };
    directories::create_and_commit(&node.dir, &node.data_dir, write, || {
        // Shares are stored nowhere, so the cluster must not exist before they have been printed.
        if !cluster.shares().is_empty() {
            let launcher = Launcher::of(node);
            print_result(
                node,
                options,
                &cluster,
                (!launcher.starts(node)).then(|| launcher.command()).as_deref(),
                output,
            )?;
        }
        staged.commit()
    })?;
    Ok(cluster)
}

/// Completes the node's directories if an earlier run was interrupted after its commit point.
fn resume(args: &InitArgs, node: &NodeArgs) -> anyhow::Result<Option<NewCluster>> {
    if !node.dir.join(UNFINISHED).exists() {
        return Ok(None);
    }
    let Some(cluster) = args.existing_cluster()? else { return Ok(None) };
    let found = ConfiguredNode::read(&node.config())?;
    if found.id != FIRST_NODE {
        return Ok(None);
    }
    ensure_same_cluster(args, node, &found)?;
    IncompleteDirs::resume(&node.data_dir, &[&node.dir]).finish()?;
    Ok(Some(cluster))
}

fn ensure_same_cluster(args: &InitArgs, node: &NodeArgs, found: &ConfiguredNode) -> anyhow::Result<()> {
    // The operator directory may have been locked away.
    if let Some(NewCluster { id, account, .. }) = args.existing_cluster()? {
        anyhow::ensure!(id == found.cluster, "--out and --dir belong to different clusters. Nothing was changed");
        let is_same = args.account_id.as_ref().is_none_or(|wanted| *wanted == account.to_string());
        anyhow::ensure!(
            is_same,
            "the cluster already exists with account {account}. Nothing was changed. Omit \
            --account-id, or pass that ID"
        );
    }
    existing::ensure_matches(found, node, args.hosts.first())
}

/// Returns a warning unless the host resolves promptly. Its DNS record may be created later.
fn resolution_warning(host: &str, resolve: fn(&str) -> io::Result<()>) -> Option<String> {
    let (sender, receiver) = mpsc::channel();
    let name = host.to_owned();
    std::thread::spawn(move || sender.send(resolve(&name)));
    let error = receiver.recv_timeout(RESOLVE_TIMEOUT).unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).err()?;
    Some(format!("--host {host} does not resolve on this machine ({error}). Clients and other nodes need that name"))
}

/// Starts the node and waits until it serves requests, unless it starts sealed. Returns whether it was started.
fn start(launcher: &Launcher, node: &NodeArgs, cluster: &NewCluster, options: &NodeOptions) -> anyhow::Result<bool> {
    let started = launcher.start(node)?;
    if started && cluster.unseal_option().is_none() {
        let serving = wait_until_serving(launcher, cluster, &options.addresses.client_advertise);
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(Box::pin(serving))?;
    }
    Ok(started)
}

async fn wait_until_serving(launcher: &Launcher, cluster: &NewCluster, address: &str) -> anyhow::Result<()> {
    let operator = &cluster.operator;
    let client = Client::builder().endpoints([address]).ca_file(operator.client_ca())?;
    let tokens = client.identity_files(operator.root_certificate(), operator.root_key())?.connect()?.join_tokens();
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    while let Err(error) = tokens.list_join_tokens(ListJoinTokensRequest {}).await {
        launcher.ensure_not_failed()?;
        anyhow::ensure!(
            Instant::now() < deadline,
            "the node was started, but does not serve at {address}: {error}. \
            See `journalctl -u conclave`"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn print_result(
    node: &NodeArgs,
    options: &NodeOptions,
    cluster: &NewCluster,
    start_command: Option<&str>,
    output: Output,
) -> anyhow::Result<()> {
    let operator = &cluster.operator;
    let id = cluster.id;
    let json = json!({
        "changed": true,
        "cluster_id": id.to_string(),
        "account_id": cluster.account.to_string(),
        "node": FIRST_NODE.0,
        "config": node.config(),
        "data_dir": node.data_dir,
        "out": operator.0,
        "env": operator.env(),
        "keyfile": Some(operator.keyfile()).filter(|keyfile| keyfile.exists()),
        "shares": cluster.shares(),
        "started": start_command.is_none(),
        "start_command": start_command,
    });
    output.print(&json, |out| {
        writeln!(out, "Created cluster {id} with account {}.", cluster.account)?;
        let status = if start_command.is_none() { "was started" } else { "has not been started" };
        writeln!(out, "Node {FIRST_NODE} is configured in {} and {status}.", node.config().display())?;
        if !options.has_console() {
            writeln!(
                out,
                "It has no console and accepts no passwords. To change that, uncomment [console] in that file."
            )?;
        }
        if server::Placement::of(&node.dir.join("root.keyfile"), &node.data_dir) == server::Placement::DataDisk {
            writeln!(
                out,
                "Its keyfile is on the data disk, so a stolen disk exposes the secrets: see --protect-keyfile."
            )?;
        }
        writeln!(out)?;
        cluster.write_shares(out)?;
        write_custody(out, cluster)?;
        write_next_steps(out, cluster, start_command)
    })
}

fn write_custody(out: &mut dyn Write, cluster: &NewCluster) -> io::Result<()> {
    let dir = cluster.operator.0.display();
    writeln!(out, "Lock away {dir} after the setup, and keep a copy in a second place. It contains root's")?;
    writeln!(out, "credentials and the CA keys, so anyone who has it controls the cluster.")?;
    if cluster.operator.keyfile().exists() {
        writeln!(out, "Without its root.keyfile, no backup can be restored.")
    } else {
        writeln!(out, "Without the passphrase, shares or PKCS#11 key, no node can start and no backup can be restored.")
    }
}

fn write_next_steps(out: &mut dyn Write, cluster: &NewCluster, start_command: Option<&str>) -> io::Result<()> {
    writeln!(out)?;
    writeln!(out, "Next:")?;
    if let Some(command) = start_command {
        writeln!(out, "  {command}")?;
    }
    writeln!(out, "  . {}", quoted(&path_text(&cluster.operator.env())))?;
    if let Some(option) = cluster.unseal_option() {
        writeln!(out, "  conclave operator unseal {option}")?;
    }
    writeln!(out, "  conclave cluster join-token create --host HOST    # for each further node")?;
    let copy =
        if cluster.operator.keyfile().exists() { ", with a copy of the keyfile that you then delete" } else { "" };
    writeln!(out, "  conclave join - {}    # on that node{copy}", cluster.join_options())?;
    writeln!(out, "  # Mount one share at /mnt/backup on every node, writable by the node's user. Then:")?;
    writeln!(out, "  conclave backup schedule set --to /mnt/backup --full 'cron(0 2 * * ? *)' --every 5m")?;
    writeln!(
        out,
        "  conclave cluster config set 'client.trusted_proxies=[\"IP/32\"]'    # if a load balancer uses PROXY"
    )?;
    writeln!(out, "  conclave access add-person NAME --operator")?;
    writeln!(out, "  conclave cluster health --production")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unresolvable_host_causes_a_warning() {
        let warning = resolution_warning("typo", |_| Err(io::ErrorKind::NotFound.into()));
        assert!(warning.unwrap().contains("--host typo does not resolve"));
    }
}
