//! Command-line options of the comparison.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::builder::RangedU64ValueParser;
use clap::{Args, ValueEnum};

use super::dataset::{MAX_SECRETS, MIN_VALUE_BYTES};
use super::driver::CONNECTIONS;
use super::systems;

const MAX_CLIENTS: u64 = 4_096;
const MAX_ROUNDS: u64 = 100;
const MAX_VALUE_BYTES: u64 = 65_536;
const RUN_SECONDS: std::ops::RangeInclusive<f64> = 0.1..=60.0;

/// What to measure. The variants are in execution order: restarts need exactly one version per secret, first reads
/// need unread secrets, and puts would turn later gets into first reads again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Measure {
    /// Time from starting all nodes to the first get, and memory and disk space afterwards.
    Restart,
    /// The same as `restart`, after Conclave has written a checkpoint, so that it has no log to replay.
    CheckpointRestart,
    /// Time from starting one node to its first get.
    NodeRestart,
    /// The same as `restart`, on additional clusters with 1,000 secrets.
    SmallRestart,
    /// Gets of secrets that have not been read before.
    FirstReads,
    /// Gets of secrets that have been read before.
    Gets,
    /// Gets by ARN and listings by name prefix (Conclave only).
    Lookups,
    /// Gets over HTTPS.
    HttpsGets,
    /// Puts during a backup, relative to their normal rate (Conclave only).
    Backups,
    /// Puts of new versions.
    Puts,
    /// Puts over HTTPS.
    HttpsPuts,
    /// ECDSA P-256 signatures over HTTPS.
    HttpsSigns,
    /// Time from killing the leader to the next successful put.
    Failover,
    /// Duration of a checkpoint (Conclave only).
    Checkpoints,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Tables of medians.
    Markdown,
    /// The results of every round.
    Json,
}

/// The Conclave binary under test and its thread count.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Path to the Conclave binary.
    #[arg(long, env = "CONCLAVE_BIN", value_name = "BINARY")]
    conclave: Option<PathBuf>,
    /// Worker threads per Conclave node [default: the binary's default].
    #[arg(long)]
    pub(crate) threads: Option<NonZeroUsize>,
}

impl NodeArgs {
    pub(crate) fn binary(&self) -> Result<PathBuf> {
        let binary = self.conclave.as_ref().context("set CONCLAVE_BIN to the path of the Conclave binary")?;
        systems::locate(&std::path::absolute(binary)?)
    }
}

/// Options that override a [`Preset`].
#[derive(Debug, Args)]
pub(crate) struct PlanArgs {
    /// What to measure.
    #[arg(long, value_delimiter = ',')]
    measure: Option<Vec<Measure>>,
    /// Numbers of concurrent gRPC requests.
    #[arg(long, value_delimiter = ',', value_parser = count(1, MAX_CLIENTS))]
    clients: Option<Vec<usize>>,
    /// Number of gRPC connections (at most one per client, at least one per node).
    #[arg(long, default_value_t = CONNECTIONS, value_parser = count(1, MAX_CLIENTS))]
    connections: usize,
    /// Numbers of HTTPS connections, each with one request in flight.
    #[arg(long, value_delimiter = ',', default_values_t = [16, 64], value_parser = count(1, MAX_CLIENTS))]
    https_clients: Vec<usize>,
    /// Number of secrets that HTTPS requests are spread over.
    #[arg(long, default_value = "4k", value_parser = size)]
    https_secrets: usize,
    /// Size of each value, in bytes.
    #[arg(long, default_value_t = 256, value_parser = count(MIN_VALUE_BYTES.into(), MAX_VALUE_BYTES))]
    value_bytes: usize,
    /// Number of rounds per measurement. Each round runs every cluster once.
    #[arg(long, value_parser = count(1, MAX_ROUNDS))]
    rounds: Option<usize>,
    /// Number of rounds for restarts and failovers.
    #[arg(long, value_parser = count(1, MAX_ROUNDS))]
    restarts: Option<usize>,
    /// Duration of each run, in seconds.
    #[arg(long, value_parser = seconds)]
    seconds: Option<Duration>,
    /// Duration of each run of concurrent puts over gRPC [default: `--seconds`, or else whole checkpoint cycles].
    #[arg(long, value_parser = seconds)]
    put_seconds: Option<Duration>,
    /// Count the servers' sync calls with strace, in an extra run of puts.
    #[arg(long)]
    strace: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Markdown)]
    output: Output,
}

/// The defaults of a full or a quick comparison.
#[derive(Debug)]
pub(crate) struct Preset {
    pub(crate) measures: &'static [Measure],
    pub(crate) clients: &'static [usize],
    pub(crate) rounds: usize,
    pub(crate) run: Duration,
    pub(crate) put_run: Duration,
    /// Whether Conclave continues after `put_run` until the end of a checkpoint cycle.
    pub(crate) whole_cycles: bool,
}

/// [`PlanArgs`] with all defaults resolved.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Distinguishes the rows of a second data set in the same report.
    pub(crate) qualifier: &'static str,
    pub(crate) measures: Vec<Measure>,
    pub(crate) clients: Vec<usize>,
    pub(crate) connections: usize,
    pub(crate) https_clients: Vec<usize>,
    pub(crate) https_secrets: usize,
    pub(crate) value_bytes: usize,
    pub(crate) rounds: usize,
    pub(crate) restarts: usize,
    pub(crate) run: Duration,
    pub(crate) put_run: Duration,
    pub(crate) whole_cycles: bool,
    pub(crate) strace: bool,
    pub(crate) output: Output,
}

impl PlanArgs {
    /// Resolves the options for clusters with at least `secrets` secrets.
    pub(crate) fn resolve(&self, preset: &Preset, secrets: usize) -> Result<Plan> {
        let rounds = self.rounds.unwrap_or(preset.rounds);
        let plan = Plan {
            qualifier: "",
            measures: self.measure.clone().unwrap_or_else(|| preset.measures.to_vec()),
            clients: self.clients.clone().unwrap_or_else(|| preset.clients.to_vec()),
            connections: self.connections,
            https_clients: self.https_clients.clone(),
            https_secrets: self.https_secrets.min(secrets),
            value_bytes: self.value_bytes,
            rounds,
            restarts: self.restarts.unwrap_or(rounds),
            run: self.seconds.unwrap_or(preset.run),
            put_run: self.put_seconds.or(self.seconds).unwrap_or(preset.put_run),
            whole_cycles: preset.whole_cycles && self.put_seconds.or(self.seconds).is_none(),
            strace: self.strace,
            output: self.output,
        };
        let needed = rounds * plan.clients.iter().sum::<usize>();
        ensure!(
            !plan.has(Measure::FirstReads) || secrets > needed,
            "first reads with these clients and rounds need more than {needed} secrets"
        );
        Ok(plan)
    }
}

impl Plan {
    pub(crate) fn has(&self, measure: Measure) -> bool {
        self.measures.contains(&measure)
    }

    pub(crate) fn uses_https(&self) -> bool {
        self.measures.iter().any(|measure| measure.is_https())
    }

    /// Returns whether the plan has a measurement that etcd takes part in.
    pub(crate) fn applies_to_etcd(&self) -> bool {
        let applies = |measure: &Measure| {
            !measure.is_https() && !matches!(measure, Measure::Lookups | Measure::Backups | Measure::Checkpoints)
        };
        self.measures.iter().any(applies)
    }
}

impl Measure {
    fn is_https(self) -> bool {
        matches!(self, Self::HttpsGets | Self::HttpsPuts | Self::HttpsSigns)
    }
}

pub(crate) fn count(min: u64, max: u64) -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(min..=max)
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().filter(|seconds| RUN_SECONDS.contains(seconds));
    let (min, max) = RUN_SECONDS.into_inner();
    seconds.map(Duration::from_secs_f64).ok_or_else(|| format!("expected a number from {min} to {max}"))
}

/// Parses `1k`, `100k`, `1M` or a plain number.
pub(crate) fn size(text: &str) -> Result<usize, String> {
    let (digits, unit) = match text.strip_suffix('k') {
        Some(digits) => (digits, 1_000),
        None => text.strip_suffix('M').map_or((text, 1), |digits| (digits, 1_000_000)),
    };
    let count = digits.parse::<usize>().ok().and_then(|count| count.checked_mul(unit));
    let count = count.filter(|count| (1..=MAX_SECRETS).contains(count));
    count.ok_or_else(|| format!("expected a number from 1 to {MAX_SECRETS}, such as 500, 1k or 1M"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_parse_with_suffixes() {
        assert_eq!([size("1k"), size("100k"), size("1M"), size("7")], [Ok(1_000), Ok(100_000), Ok(1_000_000), Ok(7)]);
        for wrong in ["", "k", "0", "0k", "1G", "-1k", "6M", "99999999999999999999k", "18446744073709551615M"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn durations_are_bounded() {
        assert_eq!(seconds("0.5"), Ok(Duration::from_millis(500)));
        assert!(["0", "-1", "61", "NaN", "inf", "2s"].into_iter().all(|wrong| seconds(wrong).is_err()));
    }
}
