//! The arguments of `conclave chaos run`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, value_parser};
use cli::values::parse_duration;

#[derive(Debug, Args)]
pub struct RunArgs {
    /// Number of voting nodes.
    #[arg(long, value_name = "N", default_value = "3")]
    #[arg(value_parser = PossibleValuesParser::new(["3", "5"]).try_map(|nodes| nodes.parse::<usize>()))]
    pub(crate) nodes: usize,
    /// Number of additional standby nodes, up to 5. With standbys, the default faults include switch and site-cut.
    #[arg(long, value_name = "N", default_value = "0", value_parser = value_parser!(u8).range(0..=5))]
    pub(crate) standbys: u8,
    /// How long to inject faults; they continue until COMMAND exits [default: 2m, or 10s with COMMAND].
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) duration: Option<Duration>,
    /// Seed that determines the sequence of faults [default: random].
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Comma-separated faults to inject, or `all`. The default is kill, kill-all, stop, pause, partition, one-way,
    /// bridge, delay, transfer, snapshot and replace. The others are power, power-all, disk-slow, disk-hang,
    /// disk-error, disk-full, clock, corrupt, suspend and disk-slow-all.
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    pub(crate) faults: Vec<String>,
    /// Time without faults after each round, in which every selected fault occurs once [default: 0s].
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) cooldown: Option<Duration>,
    /// Maximum number of requests per second [default: 200].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=10_000))]
    pub(crate) rate: Option<u32>,
    /// Write report.html, report.json, junit.xml, history.jsonl and the node logs to this directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) report: Option<PathBuf>,
    /// Your own test command. It runs with the cluster's environment instead of your AWS_* and CONCLAVE_* variables.
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}
