//! Checks ports, paths and file ownership before startup opens or writes anything.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use files::ownership::{self, effective_uid, user};
use rustix::fs::Access;
use types::report::Usage;
use types::shell::{path_text, quoted};

use crate::config::Config;
use crate::options::Options;
use crate::tls::key_pair::RENEWED_FILES;

/// The files in the data directory that startup opens or replaces. Other files there do not belong to the node.
const FILES: [&str; 12] = [
    "node",
    "keyring",
    "keyring.revision",
    "keyring.root-certificates",
    "term-count.json",
    "peers.json",
    "clock",
    "sealed",
    "refused-pin",
    "room",
    RENEWED_FILES[0],
    RENEWED_FILES[1],
];
const DIRECTORIES: [&str; 3] = ["log", "state", "incoming"];
const DIRECTORY_ACCESS: Access = Access::READ_OK.union(Access::WRITE_OK).union(Access::EXEC_OK);
/// The keyfile's configuration key.
const KEYFILE: &str = "[keys] keyfile";
const BOOTSTRAP_FILE: &str = "[cluster] bootstrap_file";
/// The maximum number of directory entries to check.
const MAX_CHECKED_FILES: usize = 20_000;

/// Checks ports, paths and ownership. Returns warnings about settings that work but may be unintended.
///
/// # Errors
/// Returns the first problem that would prevent startup, with a command that fixes it.
pub(crate) fn check(config: &Config, args: &Options) -> anyhow::Result<Vec<String>> {
    let metrics = config.metrics.listen.map(|address| ("[metrics] listen", address));
    let ports = [("[client] listen", config.client.listen), ("[peer] listen", config.peer.listen)];
    let console = config.console.as_ref().map(|console| ("[console] listen", console.listen));
    ensure_distinct_ports(&ports.into_iter().chain(metrics).chain(console).collect::<Vec<_>>())?;
    // A node can start without a keyfile or a bootstrap file.
    let mut required = paths(config).into_iter().filter(|(name, _)| ![KEYFILE, BOOTSTRAP_FILE].contains(name));
    if let Some((name, _)) = required.find(|(_, path)| path.is_some_and(|path| path.as_os_str().is_empty())) {
        bail!("{name} is empty: set it to a path");
    }
    let data_dir = &config.node.data_dir;
    let metadata = match fs::metadata(data_dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => bail!(
            "[node] data_dir {} does not exist. Check the path and that its disk is mounted. For a new node, `conclave \
             operator issue-node` generates its contents",
            data_dir.display()
        ),
        metadata => metadata.with_context(|| format!("[node] data_dir {} cannot be used", data_dir.display()))?,
    };
    ensure!(metadata.is_dir(), "[node] data_dir {} is not a directory", data_dir.display());
    let own = effective_uid();
    // Root can access every file, but the node's own user could not access the files that root writes.
    if own == 0 && metadata.uid() != 0 {
        let shown = data_dir.display();
        let owner = user(metadata.uid());
        let file = quoted(&path_text(&args.config));
        let more = match (args.rejoin, args.check) {
            (true, _) => " --rejoin",
            (false, true) => " --check",
            (false, false) => "",
        };
        bail!(
            "{shown} belongs to user {owner}, but this process runs as root. Run it as that user: `runuser -u \
             {owner} -- conclave server --config {file}{more}`. To run the node as root permanently: `chown -R root: \
             {shown}`"
        );
    }
    check_data_dir_access(data_dir, own)?;
    // An unreadable keyfile is not fatal: the node reports why it is sealed, and another provider may unseal it.
    let named = paths(config).into_iter().filter(|(name, _)| *name != KEYFILE).filter_map(|(_, path)| path);
    if let Some(rejection) = ownership::explain_denied_access(named.map(PathBuf::as_path), Access::READ_OK) {
        bail!("cannot read files listed in the configuration: {rejection}");
    }
    Ok(relative_paths(config).into_iter().chain(config.tls.short_lifetime_warning()).collect())
}

fn ensure_distinct_ports(ports: &[(&str, SocketAddr)]) -> anyhow::Result<()> {
    for (index, (name, address)) in ports.iter().enumerate() {
        let overlaps = |other: &SocketAddr| {
            let any = address.ip().is_unspecified() || other.ip().is_unspecified();
            address.port() != 0 && address.port() == other.port() && (any || address.ip() == other.ip())
        };
        if let Some((other, same)) = ports[..index].iter().find(|(_, other)| overlaps(other)) {
            return Err(Usage(format!("{other} {same} and {name} {address} are the same port")).into());
        }
    }
    Ok(())
}

/// Rejects a data directory with files that this user cannot access.
fn check_data_dir_access(data_dir: &Path, own: u32) -> anyhow::Result<()> {
    check_access(data_dir, data_dir, DIRECTORY_ACCESS, own)?;
    FILES.iter().try_for_each(|name| check_access(data_dir, &data_dir.join(name), Access::READ_OK, own))?;
    check_tree_access(data_dir, &DIRECTORIES, own)
}

/// Checks that this user can write the audit trail. Without write access, a node still starts but serves no secrets.
///
/// # Errors
/// The error names the first inaccessible file and the command that fixes it.
pub(crate) fn check_trail_access(data_dir: &Path) -> anyhow::Result<()> {
    check_tree_access(data_dir, &[crate::audit::trail::AUDIT_DIR], effective_uid())
}

fn check_tree_access(data_dir: &Path, names: &[&str], own: u32) -> anyhow::Result<()> {
    let mut directories: Vec<PathBuf> = names.iter().map(|name| data_dir.join(name)).collect();
    let mut left = MAX_CHECKED_FILES;
    while let Some(path) = directories.pop() {
        check_access(data_dir, &path, DIRECTORY_ACCESS, own)?;
        // Ignore errors: files appear and disappear while a node is running.
        for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
            let Some(fewer) = left.checked_sub(1) else { return Ok(()) };
            left = fewer;
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                directories.push(entry.path());
            } else {
                check_access(data_dir, &entry.path(), Access::READ_OK | Access::WRITE_OK, own)?;
            }
        }
    }
    Ok(())
}

/// Rejects an existing path to which this user lacks the required access.
fn check_access(data_dir: &Path, path: &Path, access: Access, own: u32) -> anyhow::Result<()> {
    let Err(error) = rustix::fs::access(path, access) else { return Ok(()) };
    let metadata = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        metadata => metadata.with_context(|| format!("cannot use {}", path.display()))?,
    };
    let shown = path.display();
    let dir = data_dir.display();
    let error = io::Error::from(error);
    if metadata.uid() == own {
        bail!("cannot use {shown}: {error}. It has mode {:04o}: run `chmod -R u+rwX {dir}`", metadata.mode() & 0o7777);
    }
    let owner = user(metadata.uid());
    let own = user(own);
    bail!(
        "cannot use {shown}: {error}. It belongs to user {owner}, but this process runs as {own}: run `chown -R \
         {own}: {dir}`, as root"
    );
}

/// Returns the configured paths with their configuration keys.
fn paths(config: &Config) -> [(&'static str, Option<&PathBuf>); 17] {
    let syslog = config.audit.syslog.as_ref();
    let https = config.audit.https.as_ref();
    let client = &config.client;
    let peer = &config.peer;
    let keys = &config.keys;
    [
        ("[node] data_dir", Some(&config.node.data_dir)),
        (BOOTSTRAP_FILE, config.cluster.bootstrap_file.as_ref()),
        ("[client] certificate", Some(&client.certificate)),
        ("[client] key", Some(&client.key)),
        ("[client] client_ca", Some(&client.client_ca)),
        ("[peer] certificate", Some(&peer.certificate)),
        ("[peer] key", Some(&peer.key)),
        ("[peer] node_ca", Some(&peer.node_ca)),
        ("[console] certificate", config.console.as_ref().and_then(|console| console.certificate.as_ref())),
        ("[console] key", config.console.as_ref().and_then(|console| console.key.as_ref())),
        ("[audit.syslog] ca", syslog.and_then(|syslog| syslog.ca.as_ref()?.path())),
        ("[audit.syslog] certificate", syslog.and_then(|syslog| syslog.certificate.as_ref()?.path())),
        ("[audit.syslog] key", syslog.and_then(|syslog| syslog.key.as_ref()?.path())),
        ("[audit.https] ca", https.and_then(|https| https.ca.as_ref()?.path())),
        ("[audit.https] authorization_file", https.and_then(|https| https.authorization_file.as_ref()?.path())),
        ("[keys] keyring", Some(&keys.keyring)),
        (KEYFILE, keys.keyfile.as_ref()),
    ]
}

fn relative_paths(config: &Config) -> Vec<String> {
    let written = ("[audit.file] path", config.audit.file.as_ref().map(|file| &file.path));
    let relative = paths(config)
        .into_iter()
        .chain([written])
        .filter_map(|(name, path)| Some((name, path.filter(|path| path.is_relative())?)));
    let warnings = relative.map(|(name, path)| {
        format!(
            "{name} = \"{}\" is relative and will be resolved against the server's working directory",
            path.display()
        )
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::config::example_in;

    const FILE: &str = "/etc/conclave.toml";

    fn args() -> Options {
        Options { config: FILE.into(), check: false, rejoin: false, levels: state::Levels::SUPPORTED, manual: "" }
    }

    fn refused(config: &Config, args: &Options) -> String {
        format!("{:#}", check(config, args).unwrap_err())
    }

    #[test]
    fn port_conflict_and_missing_directory_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = example_in(dir.path());
        assert_eq!(check(&config, &args()).unwrap(), Vec::<String>::new());
        for (client, peer, differ) in [
            ("127.0.0.1:7400", "127.0.0.1:7400", false),
            ("0.0.0.0:7400", "127.0.0.1:7400", false),
            ("127.0.0.1:7400", "127.0.0.2:7400", true),
            ("127.0.0.1:0", "127.0.0.1:0", true),
        ] {
            config.client.listen = client.parse().unwrap();
            config.peer.listen = peer.parse().unwrap();
            assert_eq!(check(&config, &args()).is_ok(), differ, "{client} {peer}");
        }
        config.keys.keyfile = Some("root.keyfile".into());
        let warnings = check(&config, &args()).unwrap();
        assert!(
            warnings.len() == 1 && warnings[0].starts_with("[keys] keyfile = \"root.keyfile\" is relative"),
            "{warnings:?}"
        );
        config.node.data_dir = dir.path().join("none");
        assert!(refused(&config, &args()).contains("does not exist"));
        config.client.key = PathBuf::new();
        assert!(refused(&config, &args()).starts_with("[client] key is empty"));
    }

    #[test]
    fn foreign_directory_is_rejected_with_fix() {
        let dir = tempfile::tempdir().unwrap();
        let config = example_in(dir.path());
        fs::create_dir(dir.path().join("log")).unwrap();
        let segment = dir.path().join("log/1.log");
        fs::write(&segment, "").unwrap();
        if effective_uid() == 0 {
            std::os::unix::fs::chown(dir.path(), Some(1), None).unwrap();
            for (check, rejoin, command) in [
                (false, false, "conclave server --config /etc/conclave.toml`"),
                (true, false, "conclave server --config /etc/conclave.toml --check`"),
                (false, true, "conclave server --config /etc/conclave.toml --rejoin`"),
            ] {
                let refused = refused(&config, &Options { check, rejoin, ..args() });
                assert!(refused.contains("this process runs as root") && refused.contains("runuser -u "), "{refused}");
                assert!(refused.contains(command), "{refused}");
            }
            std::os::unix::fs::chown(dir.path(), Some(0), None).unwrap();
        } else {
            fs::set_permissions(&segment, PermissionsExt::from_mode(0o000)).unwrap();
            let refused = refused(&config, &args());
            assert!(refused.contains("Permission denied") && refused.contains("chmod -R u+rwX"), "{refused}");
            fs::set_permissions(&segment, PermissionsExt::from_mode(0o600)).unwrap();
        }
        check(&config, &args()).unwrap();
    }
}
