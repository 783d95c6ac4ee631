//! The parts that come from a node's machine. The node may be stopped, and its configuration may be invalid.
//!
//! No file is copied from the node's directories, which hold its keys.

use std::collections::VecDeque;
use std::fs::{self, File, Metadata};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use files::ownership::effective_uid;
use files::validity::date;
use storage::space::{Budget, Space};
use tokio::process::Command;
use toml::Table;

use super::part::{MAX_PART_BYTES, Part, tail};
use super::redact::Redactor;
use crate::local_node;

const MAX_LISTED_FILES: usize = 5_000;
const JOURNAL_ARGUMENTS: &str = "--unit conclave --lines 20000 --output short-iso --no-pager --quiet";
const SYSTEM_FILES: [&str; 5] = ["/etc/os-release", "/proc/version", "/proc/uptime", "/proc/loadavg", "/proc/meminfo"];
/// The sections and keys that name certificate files.
const CERTIFICATES: [(&str, &str); 5] = [
    ("client", "certificate"),
    ("client", "client_ca"),
    ("peer", "certificate"),
    ("peer", "node_ca"),
    ("console", "certificate"),
];
/// The files in the data directory that hold renewed certificates.
const RENEWED_CERTIFICATES: [&str; 2] = ["tls-server.pem", "tls-node.pem"];
/// The sections and keys that name other files that a node needs to start.
const KEY_FILES: [(&str, &str); 4] = [("client", "key"), ("peer", "key"), ("keys", "keyring"), ("keys", "keyfile")];

/// # Errors
/// Fails if the configuration file cannot be read.
pub(super) async fn collect(config: &Path, redactor: &mut Redactor) -> anyhow::Result<Vec<Part>> {
    let parsed = files::parse_toml::<Table>(&files::read_text(config)?);
    let table = parsed.as_ref().cloned().unwrap_or_default();
    let path = |(section, key): &(&str, &str)| table.get(*section)?.get(*key)?.as_str().map(PathBuf::from);
    let data_dir = path(&("node", "data_dir"));
    let renewed =
        data_dir.iter().flat_map(|dir| RENEWED_CERTIFICATES.map(|name| dir.join(name))).filter(|it| it.exists());
    let certificates: String = CERTIFICATES.iter().filter_map(path).chain(renewed).map(|it| certificate(&it)).collect();
    let named = CERTIFICATES.iter().chain(&KEY_FILES).filter_map(path);
    let listing = list(std::iter::once(config.to_owned()).chain(named).chain(data_dir.clone()).collect());
    let uses_token = table.get("keys").is_some_and(|keys| keys.get("pkcs11").is_some());
    Ok(vec![
        Part::new(
            "node/conclave.toml",
            &config.display().to_string(),
            parsed.map(|table| redactor.configuration(table)),
        ),
        check(config, data_dir.as_deref(), uses_token).await,
        Part::new("node/certificates.txt", "validity periods and host names", Ok(certificates)),
        Part::new("node/files.txt", "mode, owner, size and modification time", Ok(listing)),
        Part::new("node/system.txt", "operating system, load, memory and disk", Ok(system(data_dir.as_deref()))),
    ])
}

pub(super) async fn journal() -> Part {
    let source = format!("journalctl {JOURNAL_ARGUMENTS}");
    let mut part =
        Part::from_command("logs/journal.txt", &source, Command::new("journalctl").args(JOURNAL_ARGUMENTS.split(' ')))
            .await;
    if part.text.is_empty() {
        part.errors = format!("{}\nRun the command as root, or pass --log FILE.", part.errors.trim()).trim().to_owned();
    }
    part
}

pub(super) fn log_file(number: usize, path: &Path) -> Part {
    let read = || {
        let mut file = File::open(path)?;
        let limit = MAX_PART_BYTES as u64 + 1;
        let mut bytes = Vec::new();
        if let Some(start) = file.metadata()?.len().checked_sub(limit) {
            file.seek(SeekFrom::Start(start))?;
        }
        file.take(limit).read_to_end(&mut bytes)?;
        let text = tail(&bytes);
        // A shell pattern may have matched a keyfile, or the file of an audit sink, which names secrets.
        let levels = [" INFO ", " WARN ", " ERROR ", "\"level\":"];
        let is_log = text.starts_with("error: ") || levels.iter().any(|level| text.contains(level));
        ensure!(is_log && !text.contains("\"eventName\":"), "this file is not a node's log");
        Ok(text)
    };
    Part::new(&format!("logs/{number}.txt"), &path.display().to_string(), read())
}

/// Runs `server --check` as the node's user.
async fn check(config: &Path, data_dir: Option<&Path>, uses_token: bool) -> Part {
    let name = "node/check.txt";
    let source = "conclave server --check";
    if uses_token {
        return Part::new(name, source, Err(anyhow!("skipped, because it would use one of the token's PIN attempts")));
    }
    let mut command = Command::new(platform::process::executable());
    command.args(["server", "--check", "--output", "text", "--config"]).arg(config);
    if let Some(owner) = data_dir.and_then(|dir| dir.metadata().ok()).filter(|it| effective_uid() == 0 && it.uid() != 0)
    {
        // The caller's credentials must not reach a process of another user.
        command.uid(owner.uid()).gid(owner.gid()).env_clear();
    }
    let Part { text, errors, .. } = Part::from_command(name, source, &mut command).await;
    Part::new(name, source, Ok(text + &errors))
}

fn certificate(path: &Path) -> String {
    let describe = || {
        let pem = files::read_text(path)?;
        // The parser's error can quote the text, which may be a private key.
        let periods = net::pki::validities(&pem).ok().context("not a certificate")?;
        let periods =
            periods.iter().map(|valid| format!("valid from {} to {}", date(*valid.start()), date(*valid.end())));
        anyhow::Ok(periods.chain(net::pki::hosts(&pem).unwrap_or_default()).collect::<Vec<_>>().join(", "))
    };
    format!("{}: {}\n", path.display(), describe().unwrap_or_else(|error| format!("{error:#}")))
}

/// Lists files and directory trees. The order is breadth first, so that one large directory cannot hide the others.
fn list(mut pending: VecDeque<PathBuf>) -> String {
    let mut lines = Vec::new();
    let roots = pending.len();
    while lines.len() < MAX_LISTED_FILES
        && let Some(path) = pending.pop_front()
    {
        let metadata = if lines.len() < roots { fs::metadata(&path) } else { fs::symlink_metadata(&path) };
        let described = metadata.and_then(|metadata| {
            if metadata.is_dir() {
                let capacity = MAX_LISTED_FILES.saturating_sub(pending.len());
                pending.extend(fs::read_dir(&path)?.flatten().take(capacity).map(|entry| entry.path()));
            }
            Ok(attributes(&metadata))
        });
        lines.push(format!("{}  {}\n", path.display(), described.unwrap_or_else(|error| error.to_string())));
    }
    lines.sort();
    lines.dedup();
    lines.concat() + if pending.is_empty() { "" } else { "(more files are omitted)\n" }
}

fn attributes(metadata: &Metadata) -> String {
    let modified = metadata.modified().map(date).unwrap_or_default();
    format!("{:06o}  {}:{}  {}  {modified}", metadata.mode(), metadata.uid(), metadata.gid(), metadata.len())
}

fn system(data_dir: Option<&Path>) -> String {
    let cpus = std::thread::available_parallelism().map_or(0, usize::from);
    let mut text = format!("{cpus} CPUs, {}\n", std::env::consts::ARCH);
    if let Some(dir) = data_dir
        && let Ok(Space { free, total, free_inodes }) = Space::of(dir)
        && let Ok(Budget { reserve, .. }) = local_node::first_known_reserve([dir]).budget(dir)
    {
        let inodes = free_inodes.map(|inodes| format!(", {inodes} inodes free")).unwrap_or_default();
        text += &format!("data directory: {free} of {total} bytes free, {reserve} reserved{inodes}\n");
    }
    for path in SYSTEM_FILES {
        text += &format!("\n# {path}\n{}", fs::read_to_string(path).unwrap_or_else(|error| format!("{error}\n")));
    }
    text
}
