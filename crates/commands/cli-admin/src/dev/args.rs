//! The arguments of `conclave dev`.

use std::num::NonZeroU64;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use cli::values::parse_duration;

/// Environment variable from which `dev` reads the root secret access key.
pub(crate) const DEV_SECRET_ACCESS_KEY: &str = "CONCLAVE_DEV_SECRET_ACCESS_KEY";
/// The longest delay that `fault delay` and `fault disk-slow` accept.
const MAX_DELAY: Duration = Duration::from_secs(60);
/// The lowest rate that `fault bandwidth` accepts.
const MIN_BITS_PER_SECOND: u64 = 10_000;
/// The largest step that `fault clock` accepts. It keeps the clock after 1970.
const MAX_CLOCK_OFFSET_DAYS: i64 = 18_250;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = false, subcommand_negates_reqs = true)]
pub struct DevArgs {
    /// Number of nodes [default: 3].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub(crate) nodes: Option<u64>,
    /// Data directory; reuse it to resume the cluster later [default: a temporary directory].
    #[arg(long, value_name = "DIR", global = true)]
    pub(crate) data_dir: Option<PathBuf>,
    /// ID of the account that owns the secrets [default: 123456789012].
    #[arg(long, value_name = "ID")]
    pub(crate) account_id: Option<String>,
    /// Root access key ID, 4 to 128 letters and digits [default: random].
    #[arg(long, env = "CONCLAVE_DEV_ACCESS_KEY_ID", value_name = "ID", requires = "secret_access_key")]
    pub(crate) access_key_id: Option<String>,
    /// Root secret access key. Use the environment variable instead to keep the key out of your shell history.
    #[arg(long, env = DEV_SECRET_ACCESS_KEY, hide_env_values = true, value_name = "KEY", requires = "access_key_id")]
    pub(crate) secret_access_key: Option<String>,
    /// Region to serve (repeatable); the first is the default region [default: six AWS regions].
    #[arg(long = "region", value_name = "R")]
    pub(crate) regions: Vec<String>,
    /// First port to use; each node uses two ports [default: any free ports].
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) base_port: Option<u16>,
    /// Accept clients on all IPv4 interfaces instead of only on 127.0.0.1, as a container must.
    #[arg(long)]
    pub(crate) expose: bool,
    /// Additional host name or IP address for the nodes' certificates (repeatable).
    #[arg(long = "host", value_name = "H")]
    pub(crate) hosts: Vec<String>,
    /// Route traffic between the nodes through proxies, and enable the `fault` commands.
    #[arg(long)]
    pub(crate) faults: bool,
    /// Make the env file add this binary's directory to PATH.
    #[arg(long)]
    pub(crate) export_path: bool,
    #[command(subcommand)]
    pub(crate) command: Option<DevCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DevCommand {
    /// Restart a stopped node.
    ///
    /// Does nothing if the node is running.
    RestartNode {
        /// Node ID.
        id: u64,
    },
    /// Inject or heal a fault in a cluster that was started with --faults.
    ///
    /// Faults add up until you run `fault heal`. Network faults affect only traffic between nodes, so clients can still
    /// reach every node.
    #[command(subcommand)]
    Fault(FaultCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum FaultCommand {
    /// Kill a node with SIGKILL.
    Kill {
        /// Node ID, or `leader`.
        node: FaultTarget,
    },
    /// Freeze a node with SIGSTOP.
    Pause {
        /// Node ID, or `leader`.
        node: FaultTarget,
    },
    /// Freeze a node and stop its monotonic clock, as when its machine sleeps.
    ///
    /// Its wall clock is correct when `fault resume` wakes it.
    Suspend {
        /// Node ID, or `leader`.
        node: FaultTarget,
    },
    /// Resume a paused or suspended node.
    Resume {
        /// Node ID, or `leader` for the only paused node, which may have lost its leadership.
        node: FaultTarget,
    },
    /// Block all traffic between a node and its peers.
    Isolate {
        /// Node ID, or `leader`.
        node: FaultTarget,
    },
    /// Block all traffic between groups of nodes.
    ///
    /// A node that is in no group can still reach all other nodes.
    Partition {
        /// Two or more groups of comma-separated nodes, such as `1,2 3`.
        #[arg(value_name = "GROUP", num_args = 2.., required = true)]
        groups: Vec<FaultGroup>,
    },
    /// Delay all traffic between a node and its peers.
    Delay {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// Delay in each direction, such as 200ms or 2s; at most 60s.
        #[arg(value_parser = parse_delay)]
        delay: Duration,
    },
    /// Limit the bandwidth between a node and each of its peers.
    Bandwidth {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// Rate per second in each direction, such as 500kbit or 5mbit; at least 10kbit.
        #[arg(value_parser = parse_rate)]
        rate: NonZeroU64,
    },
    /// Cut a node's power: kill it and discard data that it has not synced.
    Power {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// Seed that decides which unsynced data survives [default: none survives].
        #[arg(long, value_name = "N")]
        seed: Option<u64>,
    },
    /// Cut the power of all nodes at once.
    PowerAll {
        /// Seed that decides which unsynced data survives [default: none survives].
        #[arg(long, value_name = "N")]
        seed: Option<u64>,
    },
    /// Slow down a node's disk.
    DiskSlow {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// Delay of each call, such as 200ms; at most 60s.
        #[arg(value_parser = parse_delay, default_value = "2s")]
        delay: Duration,
        /// System calls to affect; `all` means reads, writes and syncs.
        #[arg(long, value_enum, default_value = "syncs")]
        calls: FaultCalls,
    },
    /// Slow down the disks of all nodes.
    DiskSlowAll {
        /// Delay of each call, such as 200ms; at most 60s.
        #[arg(value_parser = parse_delay, default_value = "400ms")]
        delay: Duration,
        /// System calls to affect; `all` means reads, writes and syncs.
        #[arg(long, value_enum, default_value = "syncs")]
        calls: FaultCalls,
    },
    /// Make a node's disk hang.
    DiskHang {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// System calls to affect; `all` means reads, writes and syncs.
        #[arg(long, value_enum, default_value = "syncs")]
        calls: FaultCalls,
    },
    /// Make a node's disk return I/O errors.
    DiskError {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// System calls to affect; `all` means reads, writes and syncs.
        #[arg(long, value_enum, default_value = "syncs")]
        calls: FaultCalls,
    },
    /// Fail every write that needs more space on a node's disk.
    DiskFull {
        /// Node ID, or `leader`.
        node: FaultTarget,
    },
    /// Set a node's clock ahead of or behind real time.
    Clock {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// Offset from real time, such as +2h, -30m or 3650d.
        #[arg(value_parser = parse_offset, allow_hyphen_values = true)]
        offset: i64,
    },
    /// Kill a node and damage one of its files.
    ///
    /// `fault heal` restarts the node, but does not undo the damage. A node without intact peers can lose its data.
    Corrupt {
        /// Node ID, or `leader`.
        node: FaultTarget,
        /// Seed that selects the file and the damage [default: random].
        #[arg(long, value_name = "N")]
        seed: Option<u64>,
    },
    /// Show the state of each node and all faults.
    Status,
    /// Remove all network, disk and clock faults, resume frozen nodes and restart dead ones.
    Heal,
}

/// The system calls that a disk fault affects.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum FaultCalls {
    Syncs,
    Writes,
    All,
}

/// The node that a fault is aimed at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultTarget {
    Id(u64),
    Leader,
}

impl FromStr for FaultTarget {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "leader" => Ok(Self::Leader),
            _ => text.parse().map(Self::Id).map_err(|_| "expected a node ID or `leader`"),
        }
    }
}

/// One side of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultGroup(pub Vec<FaultTarget>);

impl FromStr for FaultGroup {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.split(',').map(str::parse).collect::<Result<_, _>>().map(Self)
    }
}

fn parse_delay(text: &str) -> Result<Duration, String> {
    let delay = text.parse::<jiff::SignedDuration>().ok().and_then(|delay| Duration::try_from(delay).ok());
    let delay = delay.filter(|delay| *delay <= MAX_DELAY);
    delay.ok_or_else(|| format!("expected a duration of at most {}s, such as 200ms", MAX_DELAY.as_secs()))
}

/// Parses a rate in the notation of `tc` into bits per second.
fn parse_rate(text: &str) -> Result<NonZeroU64, &'static str> {
    let text = text.to_ascii_lowercase();
    let units = [("kbit", 1_000), ("mbit", 1_000_000), ("gbit", 1_000_000_000)];
    let rate = units.iter().find_map(|(unit, bits)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*bits));
    let rate = rate.filter(|rate| *rate >= MIN_BITS_PER_SECOND).and_then(NonZeroU64::new);
    rate.ok_or("expected a whole number of kbit, mbit or gbit, such as 5mbit, and at least 10kbit")
}

/// Parses a signed duration into seconds.
fn parse_offset(text: &str) -> Result<i64, String> {
    let duration = parse_duration(text.strip_prefix(['+', '-']).unwrap_or(text)).map_err(|error| error.to_string())?;
    let seconds = i64::try_from(duration.as_secs()).ok().filter(|seconds| *seconds <= MAX_CLOCK_OFFSET_DAYS * 86_400);
    let seconds = seconds.ok_or_else(|| format!("expected an offset of at most {MAX_CLOCK_OFFSET_DAYS}d"))?;
    Ok(if text.starts_with('-') { -seconds } else { seconds })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_needs_a_unit_and_is_limited() {
        assert_eq!(parse_delay("200ms"), Ok(Duration::from_millis(200)));
        assert_eq!(parse_delay("1.5s"), Ok(Duration::from_millis(1_500)));
        for invalid in ["", "200", "-1s", "61s", "fast", "99999999999999999999h"] {
            assert!(parse_delay(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn rate_needs_a_unit_and_is_limited() {
        assert_eq!(["10kbit", "5Mbit"].map(|text| parse_rate(text).unwrap().get()), [10_000, 5_000_000]);
        for invalid in ["", "500", "0mbit", "9kbit", "-1mbit", "5MB", "99999999999gbit"] {
            assert!(parse_rate(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn offset_is_signed_and_limited() {
        assert_eq!(["+2h", "-30m", "1d"].map(parse_offset), [Ok(7_200), Ok(-1_800), Ok(86_400)]);
        for invalid in ["", "-", "5", "--1s", "-18251d"] {
            assert!(parse_offset(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn group_is_a_list_of_nodes() {
        assert_eq!("leader,2".parse(), Ok(FaultGroup(vec![FaultTarget::Leader, FaultTarget::Id(2)])));
        for invalid in ["", "1,", "1 2", "-1", "follower"] {
            assert!(invalid.parse::<FaultGroup>().is_err(), "{invalid}");
        }
    }
}
