//! `conclave init`: creates the operator directory and the first node of a new cluster, and starts the node.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use cli::install::{InitArgs, NewCluster, NodeArgs};
use cli::operator::NodeOptions;
use cli::output::Output;
use client::Client;
use client::join_tokens::ListJoinTokensRequest;
use serde_json::json;
use types::NodeId;
use types::report::Usage;
use types::shell::{path_text, quoted};

use super::systemd::Launcher;
use super::{bind_ports, directories};

const FIRST_NODE: NodeId = NodeId(1);
/// How long to wait for the started node to serve requests.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) fn run(args: &InitArgs, output: Output) -> anyhow::Result<()> {
    let node = args.node.resolve()?;
    let out = std::path::absolute(&args.out)?;
    if [&node.dir, &node.data_dir].into_iter().any(|dir| out.starts_with(dir) || dir.starts_with(&out)) {
        return Err(
            Usage("--out must be separate from --dir and --data-dir, so that you can lock it away".to_owned()).into()
        );
    }
    let options = node.options(FIRST_NODE, &args.hosts)?;
    directories::check_empty(&node.dir, &node.data_dir)?;
    bind_ports(&node)?;

    let cluster = args.create_cluster()?;
    if let Err(error) = directories::create(&node.dir, &node.data_dir, || cluster.install_first_node(&options)) {
        cluster.discard();
        return Err(error);
    }
    // The result is printed even if the node fails to start, because the shares cannot be shown again.
    let launcher = Launcher::of(&node);
    let started = start(&launcher, &node, &cluster, &options);
    let start_command = (!matches!(started, Ok(true))).then(|| launcher.command());
    print_result(&node, &cluster, start_command.as_deref(), output)?;
    started.map(drop)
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
        anyhow::ensure!(Instant::now() < deadline, "the node was started, but does not serve at {address}: {error}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn print_result(
    node: &NodeArgs,
    cluster: &NewCluster,
    start_command: Option<&str>,
    output: Output,
) -> anyhow::Result<()> {
    let (operator, id) = (&cluster.operator, cluster.created.cluster);
    let json = json!({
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
        writeln!(out, "Without its root.keyfile, no backup can be restored. Each node also stores the keyfile, so")?;
        writeln!(out, "a stolen disk exposes the secrets.")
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
    writeln!(out, "  conclave join - {}    # on that node", cluster.join_options())?;
    writeln!(out, "  conclave backup schedule set --to DIR --full 'cron(0 2 * * ? *)' --every 5m")?;
    writeln!(out, "  conclave cluster health")
}
