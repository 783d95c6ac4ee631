//! The agent's configuration file.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::{NonZeroU16, NonZeroU32};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use inject::Reload;
use inject::file::{self, FileOptions};
use ipnet::IpNet;
use jiff::{Span, SpanRelativeTo};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use types::report::Usage;

use crate::cache::Limits;

/// The port of AWS's Secrets Manager Agent.
const DEFAULT_PORT: u16 = 2773;
const MAX_ENTRIES: u32 = 50_000;
const POLL_INTERVALS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(1);

/// Every key is optional, and unknown keys are errors. Relative paths are relative to the configuration file. The file
/// overrides the environment.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The nodes, such as `["node1:7400", "node2:7400"]`. Default: as in [other
    /// commands](reference/generated/cli.md#connection-options).
    pub endpoints: Vec<String>,
    /// The CA file that verifies the nodes. Default: as in [other commands](reference/generated/cli.md#connection-options).
    pub ca: Option<PathBuf>,
    /// A client certificate, as one of the [usual credentials](reference/clients.md#credential-renewal).
    pub certificate: Option<PathBuf>,
    /// The certificate's private key.
    pub key: Option<PathBuf>,
    /// The region. Default: as in [other commands](reference/generated/cli.md#connection-options).
    pub region: Option<String>,
    /// A role to assume, with the web identity token, the certificate or an access key. Its session is renewed
    /// automatically.
    pub role_arn: Option<String>,
    /// The name of the role's sessions. Default: `AWS_ROLE_SESSION_NAME`, or `conclave-agent`.
    pub role_session_name: Option<String>,
    /// The file with the token for `role_arn`.
    pub web_identity_token_file: Option<PathBuf>,
    /// The local address. Default: `"127.0.0.1:2773"`.
    pub listen: SocketAddr,
    /// The token that local programs must present. To change the token, delete the file and restart the agent. Default:
    /// `"/run/conclave-agent/token"`.
    pub token_file: PathBuf,
    /// Networks that may connect besides loopback, such as a container bridge's. Required to listen on another address.
    #[serde(deserialize_with = "networks")]
    pub(crate) allowed_networks: Vec<IpNet>,
    /// The token file's mode. An existing file that allows more is an error. Default: `"0640"`.
    #[serde(deserialize_with = "mode")]
    token_mode: Option<u32>,
    /// The token file's group. Default: the agent's.
    #[serde(deserialize_with = "group")]
    token_group: Option<u32>,
    /// Secrets to load at startup. An entry that ends in `/` is a prefix, and is listed again every five minutes.
    pub(crate) prefetch: Vec<String>,
    /// The greatest age at which a value is served, including time that the machine was suspended. Default: `"24h"`.
    #[serde(deserialize_with = "duration")]
    max_stale: Duration,
    /// The interval, give or take 20%, between fetches of a value that the watch does not cover. From 1 second to 1
    /// hour. Default: `"60s"`.
    #[serde(deserialize_with = "duration")]
    poll_interval: Duration,
    /// Beyond this many cached entries, the least recently used are evicted. So is any entry that has not been read for
    /// a day. Default: 10000.
    max_entries: NonZeroU32,
    /// The same limit on their size. Default: 64.
    max_cache_mib: NonZeroU16,
    #[serde(rename = "file")]
    pub(crate) files: Vec<FileConfig>,
}

/// A file that the agent renders and keeps current.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileConfig {
    /// The template, which is read at startup and on SIGHUP.
    pub(crate) template: PathBuf,
    /// The file to write.
    pub(crate) path: PathBuf,
    /// A string such as `"0640"`. Default: `"0600"`.
    #[serde(default, deserialize_with = "mode")]
    pub(crate) mode: Option<u32>,
    /// A name or an ID, such as `"billing"` or `"1001"`. Default: that of an existing file.
    #[serde(default, deserialize_with = "user")]
    pub(crate) owner: Option<u32>,
    /// A name or an ID. Default: that of an existing file.
    #[serde(default, deserialize_with = "group")]
    pub(crate) group: Option<u32>,
    /// A shell command to run after each update, such as `"systemctl reload app"`, or a list such as `["/app/reload",
    /// "--all"]`. The container image has no shell, so it needs the list.
    #[serde(default, deserialize_with = "reload")]
    pub(crate) on_change: Option<Reload>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            endpoints: Vec::new(),
            ca: None,
            certificate: None,
            key: None,
            region: None,
            role_arn: None,
            role_session_name: None,
            web_identity_token_file: None,
            listen: (Ipv4Addr::LOCALHOST, DEFAULT_PORT).into(),
            token_file: "/run/conclave-agent/token".into(),
            allowed_networks: Vec::new(),
            token_mode: None,
            token_group: None,
            prefetch: Vec::new(),
            max_stale: Duration::from_hours(24),
            poll_interval: Duration::from_mins(1),
            max_entries: const { NonZeroU32::new(10_000).expect("not zero") },
            max_cache_mib: const { NonZeroU16::new(64).expect("not zero") },
            files: Vec::new(),
        }
    }
}

impl Config {
    /// Reads a configuration file. Relative paths in it are relative to its directory.
    pub fn read(path: &Path) -> Result<Self, Usage> {
        let read = || {
            let text = files::read_text(path)?;
            let config: Self = files::parse_toml(&text).with_context(|| path.display().to_string())?;
            anyhow::Ok(config.relative_to(path.parent().unwrap_or(path)))
        };
        read().map_err(|error| Usage(format!("{error:#}")))
    }

    /// Returns the address at which programs on this machine reach the agent.
    pub fn local_address(&self) -> SocketAddr {
        match self.listen {
            SocketAddr::V4(any) if any.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, any.port()).into(),
            SocketAddr::V6(any) if any.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, any.port()).into(),
            address => address,
        }
    }

    pub(crate) fn validate(&self) -> Result<(), Usage> {
        let mut outputs = BTreeSet::from([&self.token_file]);
        let problem = if !self.listen.ip().is_loopback() && self.allowed_networks.is_empty() {
            "`listen` is not a loopback address: list the networks that may connect in `allowed_networks`".to_owned()
        } else if self.allowed_networks.iter().any(|network| network.prefix_len() == 0) {
            "`allowed_networks` cannot allow every address, because the agent does not use TLS".to_owned()
        } else if !POLL_INTERVALS.contains(&self.poll_interval) {
            "`poll_interval` must be between 1s and 1h".to_owned()
        } else if self.max_entries.get() > MAX_ENTRIES {
            format!("`max_entries` must be at most {MAX_ENTRIES}")
        } else if self.prefetch.iter().any(String::is_empty) {
            "`prefetch` contains an empty name".to_owned()
        } else if let Some(file) = self.files.iter().find(|file| !outputs.insert(&file.path)) {
            format!("{} would be written twice: give each file its own `path`", file.path.display())
        } else {
            return Ok(());
        };
        Err(Usage(problem))
    }

    pub(crate) fn token_options(&self) -> FileOptions {
        FileOptions { mode: self.token_mode.unwrap_or(0o640), owner: None, group: self.token_group }
    }

    pub(crate) fn cache_limits(&self) -> Limits {
        Limits {
            max_stale: self.max_stale,
            poll_interval: self.poll_interval,
            max_entries: self.max_entries.get() as usize,
            max_bytes: usize::from(self.max_cache_mib.get()) << 20,
        }
    }

    fn relative_to(mut self, directory: &Path) -> Self {
        let optional = [&mut self.ca, &mut self.certificate, &mut self.key, &mut self.web_identity_token_file];
        let of_files = self.files.iter_mut().flat_map(|file| [&mut file.template, &mut file.path]);
        for path in optional.into_iter().flatten().chain([&mut self.token_file]).chain(of_files) {
            *path = directory.join(&*path);
        }
        self
    }
}

fn parsed<'de, D: Deserializer<'de>, T, E: Display>(from: D, parse: fn(&str) -> Result<T, E>) -> Result<T, D::Error> {
    parse(&String::deserialize(from)?).map_err(D::Error::custom)
}

fn mode<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    parsed(from, file::parse_mode).map(Some)
}

fn user<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    parsed(from, file::user_id).map(Some)
}

fn group<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    parsed(from, file::group_id).map(Some)
}

fn reload<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Reload>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a shell command, or a list of a program and its arguments")]
    enum Command {
        Shell(String),
        Program(Vec<String>),
    }
    let reload = match Command::deserialize(from)? {
        Command::Shell(line) => Reload::shell(&line),
        Command::Program(words) => Reload::program(&words),
    };
    reload.map(Some).map_err(D::Error::custom)
}

fn duration<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    parsed(from, |text| {
        let signed = text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
        let duration = signed.ok().and_then(|signed| Duration::try_from(signed).ok());
        duration.ok_or("expected a duration with a unit, such as \"60s\", \"30m\", \"24h\" or \"7d\"")
    })
}

fn networks<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<IpNet>, D::Error> {
    let parse = |text: &String| text.parse().map_err(|_| D::Error::custom("expected a network such as 172.17.0.0/16"));
    Vec::<String>::deserialize(from)?.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Config, String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("agent.toml");
        std::fs::write(&path, text).unwrap();
        let config = Config::read(&path).and_then(|config| config.validate().map(|()| config));
        config.map_err(|error| error.0)
    }

    #[test]
    fn paths_are_relative_to_the_file() {
        let text =
            "\u{feff}ca = 'ca.pem'\r\nkey = '/k'\r\nmax_stale = '7d'\r\n[[file]]\r\ntemplate = 't'\r\npath = 'p'";
        let config = read(text).unwrap();
        let ca = config.ca.unwrap();
        assert!(ca.is_absolute() && config.files[0].path == ca.with_file_name("p"));
        assert_eq!((config.key.unwrap(), config.max_stale), ("/k".into(), Duration::from_hours(7 * 24)));
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for (text, expected) in [
            ("\nsocket = 'a'", "line 2"),
            ("max_stale = '60'", "with a unit"),
            ("max_stale = '-1s'", "with a unit"),
            ("poll_interval = '0s'", "between 1s and 1h"),
            ("max_entries = 0", "line 1"),
            ("max_entries = 50001", "at most"),
            ("token_mode = 640", "line 1"),
            ("prefetch = ['']", "empty name"),
            ("listen = '0.0.0.0:2773'", "allowed_networks"),
            ("allowed_networks = ['0.0.0.0/0']", "every address"),
            ("allowed_networks = ['docker']", "expected a network"),
            ("token_file = 'p'\n[[file]]\ntemplate = 't'\npath = 'p'", "written twice"),
            ("[[file]]\ntemplate = 't'\npath = 'p'\non_change = []", "start with a program"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
