//! `conclave dev`: a local cluster of real `conclave server` processes.
//!
//! The command calls the same functions as `operator init` and `issue-node`, starts each server in its own process
//! group, and adds the nodes through the API. It never restarts a node automatically; run `restart-node` from another
//! terminal to do that. With `--faults`, it also hosts proxies between the nodes, which the `fault` commands control.

pub mod args;
mod certificates;
mod cluster;
mod env;
mod fault;
mod layout;
mod node;
mod options;

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;

use anyhow::Context;
use chaos::links::control::ControlClient;
use cli::output::Output;
use tokio::signal::unix::{SignalKind, signal};
use types::NodeId;
use types::format::counted;
use types::report::Usage;
use types::shell::{path_text, quoted};

use self::cluster::DevCluster;
use self::layout::Layout;
use self::options::DevOptions;
use crate::dev::args::{DEV_SECRET_ACCESS_KEY, DevArgs, DevCommand};

/// Runs `dev` or one of its subcommands.
pub fn run(args: DevArgs, output: Output) -> anyhow::Result<()> {
    hide_secret(&args)?;
    platform::process::check_can_inspect().context("cannot determine which nodes are running")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match args.command {
        Some(DevCommand::RestartNode { id }) => {
            let dir = args.data_dir.ok_or_else(|| Usage("restart-node requires --data-dir".to_owned()))?;
            runtime.block_on(Box::pin(restart_node(dir, NodeId(id), output)))
        }
        Some(DevCommand::Fault(command)) => {
            let dir = args.data_dir.ok_or_else(|| Usage("fault requires --data-dir".to_owned()))?;
            runtime.block_on(Box::pin(fault::run(&dir, command, output)))
        }
        None => runtime.block_on(Box::pin(run_cluster(args))),
    }
}

/// If the secret access key was passed as an argument, re-executes this binary with the key in the environment instead.
/// Otherwise it would be visible in the process list for as long as `dev` runs.
fn hide_secret(args: &DevArgs) -> anyhow::Result<()> {
    let Some(secret) = &args.secret_access_key else { return Ok(()) };
    let mut given = std::env::args_os();
    let program = given.next().unwrap_or_default();
    let Some(others) = without_secret(given) else { return Ok(()) };
    let mut again = std::process::Command::new(std::env::current_exe()?);
    let failed = again.arg0(program).args(others).env(DEV_SECRET_ACCESS_KEY, secret).exec();
    Err(failed).context("cannot remove the secret access key from the process list")
}

/// Returns the arguments without the secret access key, or `None` if they do not contain it.
fn without_secret(mut arguments: impl Iterator<Item = OsString>) -> Option<Vec<OsString>> {
    const OPTION: &str = "--secret-access-key";
    let mut others = Vec::new();
    let mut was_there = false;
    while let Some(argument) = arguments.next() {
        let text = argument.to_string_lossy();
        if text == OPTION {
            was_there = true;
            arguments.next();
        } else if text.strip_prefix(OPTION).is_some_and(|rest| rest.starts_with('=')) {
            was_there = true;
        } else {
            others.push(argument);
        }
    }
    was_there.then_some(others)
}

async fn run_cluster(args: DevArgs) -> anyhow::Result<()> {
    // Install the handlers first, so that an early signal stops any nodes that have already started.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    if let Some(warning) = platform::Limitation::Node.warning() {
        cli::output::warn(warning);
    }
    let temporary = match args.data_dir {
        Some(_) => None,
        None => Some(tempfile::Builder::new().prefix("conclave-dev-").tempdir()?),
    };
    let dir = args.data_dir.clone().unwrap_or_else(|| temporary.as_ref().map(|t| t.path().into()).unwrap_or_default());
    let layout = Layout::open(&dir)?;
    layout.ensure_no_conflicts()?;
    let _running = layout.lock_dev()?;
    let options = DevOptions::from_args(&args)?;
    let mut cluster = DevCluster::open(layout, options, args.faults).await?;

    let ended = tokio::select! {
        started = cluster.start(args.export_path) => started,
        _ = interrupt.recv() => return stop(cluster).await,
        _ = terminate.recv() => return stop(cluster).await,
    };
    if let Err(error) = ended {
        stop(cluster).await?;
        return Err(error);
    }
    print_ready(&cluster);
    tokio::select! {
        () = cluster.watch() => {}
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    stop(cluster).await
}

async fn stop(cluster: DevCluster) -> anyhow::Result<()> {
    cluster.stop().await.context("cannot stop all nodes")
}

fn print_ready(cluster: &DevCluster) {
    let dir = cluster.layout().dir().display();
    let env = path_text(&cluster.layout().env_file());
    let address = cluster.layout().read_nodes().unwrap_or_default().into_iter().find_map(|node| node.console_addr);
    let console = address.map(|address| format!("console: http://{address} (`conclave console` signs you in)\n"));
    let console = console.unwrap_or_default();
    let data_dir = quoted(&path_text(cluster.layout().dir()));
    let faults = format!("to inject a fault:   conclave dev --data-dir {data_dir} fault kill leader\n");
    let faults = if cluster.has_proxies() { faults.as_str() } else { "" };
    let text = format!(
        "ready: {}, data in {dir}\n{console}in another terminal: . {}\nthen, for example:   conclave secret list\n{faults}",
        counted(cluster.size(), "node"),
        quoted(&env)
    );
    let mut out = cli::output::stdio::raw_stdout();
    // A closed stdout must not affect the nodes.
    let _closed = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

async fn restart_node(dir: PathBuf, id: NodeId, output: Output) -> anyhow::Result<()> {
    let layout = Layout::existing(&dir)?;
    let control = ControlClient::connect(layout.dir())?;
    let (node, started) = node::start_if_dead(&layout, id, control.as_ref()).await?;
    let json = serde_json::json!({ "id": id.0, "pid": node.pid, "started": started });
    output.print(&json, |out| match started {
        true => writeln!(out, "node {id} started, pid {}", node.pid),
        false => writeln!(out, "node {id} is already running, pid {}", node.pid),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_removed_from_arguments() {
        let without = |line: &str| {
            let others = without_secret(line.split(' ').map(OsString::from))?;
            Some(others.join(" ".as_ref()).into_string().unwrap())
        };
        let rest = "dev --access-key-id a --nodes 1";
        assert_eq!(without("dev --secret-access-key s --access-key-id a --nodes 1").as_deref(), Some(rest));
        assert_eq!(without("dev --access-key-id a --secret-access-key=s --nodes 1").as_deref(), Some(rest));
        assert_eq!(without(rest), None);
    }
}
