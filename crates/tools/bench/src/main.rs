//! Conclave's benchmarks, one per subcommand.
//!
//! `cargo xtask bench` builds this binary and the server, installs the tools that a benchmark needs, and runs it.

mod aged;
mod backup;
mod listings;
mod load;
mod output;
mod statistics;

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
    Listings(listings::Args),
    Load(Box<load::Args>),
}

fn main() -> Result<()> {
    match Benchmark::parse() {
        Benchmark::Aged(args) => aged::run(&args),
        Benchmark::Backup(args) => run_until_interrupted(backup::run(&args)),
        Benchmark::Listings(args) => run_until_interrupted(listings::run(&args)),
        Benchmark::Load(args) => load::run(&args),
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
