//! Conclave's benchmarks, one per subcommand.
//!
//! `cargo xtask bench` builds this binary and the server, installs the tools that a benchmark needs, and runs it.

mod aged;
mod backup;
mod budget;
mod failover;
mod growth;
mod load;
mod network;
mod output;
mod reads;
mod statistics;
mod stored;
mod watch;

use anyhow::{Result, bail};
use clap::Parser;
use tokio::runtime::Runtime;

/// Run a Conclave benchmark.
#[derive(Debug, Parser)]
#[command(name = "bench")]
enum Benchmark {
    // Each subcommand takes its help text from its `Args`. A doc comment here would replace that text.
    Aged(aged::Args),
    Backup(backup::Args),
    Budget(budget::Args),
    Failover(failover::Args),
    Growth(growth::Args),
    Load(Box<load::Args>),
    Network(network::Args),
    Reads(reads::Args),
    Stored(stored::Args),
    Watch(watch::Args),
}

fn main() -> Result<()> {
    match Benchmark::parse() {
        Benchmark::Aged(args) => aged::run(&args),
        Benchmark::Backup(args) => run_until_interrupted(backup::run(&args)),
        Benchmark::Budget(args) => run_until_interrupted(budget::run(&args)),
        Benchmark::Failover(args) => run_until_interrupted(failover::run(&args)),
        Benchmark::Growth(args) => run_until_interrupted(growth::run(&args)),
        Benchmark::Load(args) => load::run(&args),
        Benchmark::Network(args) => network::run(args),
        Benchmark::Reads(args) => run_until_interrupted(reads::run(&args)),
        Benchmark::Stored(args) => run_until_interrupted(stored::run(&args)),
        Benchmark::Watch(args) => run_until_interrupted(watch::run(&args)),
    }
}

/// Runs `benchmark` on a multi-threaded runtime. Ctrl-C drops the future, which stops its clusters.
fn run_until_interrupted(benchmark: impl Future<Output = Result<()>>) -> Result<()> {
    let benchmark = Box::pin(benchmark);
    Runtime::new()?.block_on(async {
        tokio::select! {
            done = benchmark => done,
            _ = tokio::signal::ctrl_c() => bail!("interrupted"),
        }
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn command_line_definition_is_valid() {
        super::Benchmark::command().debug_assert();
    }
}
