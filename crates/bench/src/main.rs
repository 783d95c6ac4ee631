//! Conclave's benchmarks, one per subcommand.
//!
//! `cargo xtask bench` builds this binary and the server, installs the tools that a benchmark needs, and runs it.

mod audit_lookup;
mod backup;
mod budget;
mod failover;
mod growth;
mod load;
mod network;
mod reads;
mod stored;
mod watch;

use anyhow::Result;
use clap::Parser;

/// Run a Conclave benchmark.
#[derive(Debug, Parser)]
#[command(name = "bench")]
enum Benchmark {
    // Each subcommand takes its help text from its `Args`. A doc comment here would replace that text.
    Audit(audit_lookup::Args),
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
        Benchmark::Audit(args) => audit_lookup::run(args),
        Benchmark::Backup(args) => backup::execute(args),
        Benchmark::Budget(args) => budget::execute(args),
        Benchmark::Failover(args) => failover::execute(args),
        Benchmark::Growth(args) => growth::execute(args),
        Benchmark::Load(args) => load::run(&args),
        Benchmark::Network(args) => network::run(args),
        Benchmark::Reads(args) => reads::execute(args),
        Benchmark::Stored(args) => stored::execute(args),
        Benchmark::Watch(args) => watch::execute(args),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn command_line_definition_is_valid() {
        super::Benchmark::command().debug_assert();
    }
}
