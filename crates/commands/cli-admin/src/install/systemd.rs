//! Starts a newly installed node with the systemd unit, if that unit would run it.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context;
use cli::output::warn;
use files::ownership::{effective_uid, user};
use types::shell::{path_text, quoted};

use super::directories::Owner;
use crate::install::args::NodeArgs;

const UNIT: &str = "conclave";
/// Exists only if systemd is the running init system. See `sd_booted(3)`.
const BOOTED: &str = "/run/systemd/system";
/// The parent of a unit's `StateDirectory`.
const STATE_ROOT: &str = "/var/lib";
/// The unit restarts a node indefinitely, so an exit after this many restarts counts as a failure.
const MAX_RESTARTS: u32 = 2;

/// How a node is started.
pub(crate) enum Launcher {
    Systemd,
    /// The operator runs this command.
    Manual(String),
}

impl Launcher {
    pub(crate) fn of(node: &NodeArgs) -> Self {
        let config = node.config();
        let owner = Owner::of(&node.data_dir);
        if let Some(unit) = Unit::show().filter(|unit| unit.runs(&config)) {
            match unit.obstacle(&node.data_dir, &user(owner.user)) {
                Some(obstacle) => warn(&format!("the systemd unit cannot run this node: {obstacle}")),
                None => return Self::Systemd,
            }
        }
        let runuser =
            if owner.is_other_user() { format!("runuser -u {} -- ", quoted(&user(owner.user))) } else { String::new() };
        Self::Manual(format!("{runuser}conclave server --config {}", quoted(&path_text(&config))))
    }

    /// Returns the command that starts the node.
    pub(crate) fn command(&self) -> String {
        match self {
            Self::Systemd => format!("systemctl enable --now {UNIT}"),
            Self::Manual(command) => command.clone(),
        }
    }

    /// Returns whether [`Self::start`] would start the node.
    pub(super) const fn starts(&self, node: &NodeArgs) -> bool {
        !node.no_start && matches!(self, Self::Systemd)
    }

    /// Starts the node if the unit applies and the options allow it. Returns whether it did.
    pub(super) fn start(&self, node: &NodeArgs) -> anyhow::Result<bool> {
        if !self.starts(node) {
            return Ok(false);
        }
        // Clear the restart count of a former node that kept exiting. This fails if the unit is not loaded.
        let _reset = systemctl(&["reset-failed", UNIT]);
        systemctl(&["enable", "--now", UNIT])
            .with_context(|| format!("the node is installed, but `{}` failed", self.command()))?;
        Ok(true)
    }

    /// Fails if the node keeps exiting.
    pub(super) fn ensure_not_failed(&self) -> anyhow::Result<()> {
        let has_failed = matches!(self, Self::Systemd) && Unit::show().is_some_and(|unit| unit.has_failed());
        anyhow::ensure!(!has_failed, "the node is installed, but it exits at startup: see `journalctl -u {UNIT}`");
        Ok(())
    }
}

/// The output of `systemctl show`.
struct Unit(String);

impl Unit {
    fn show() -> Option<Self> {
        if effective_uid() != 0 || !Path::new(BOOTED).is_dir() {
            return None;
        }
        let properties = "--property=ExecStart,User,StateDirectory,ReadWritePaths,SubState,NRestarts";
        systemctl(&["show", properties, UNIT]).ok().map(Self)
    }

    fn words(&self, property: &str) -> impl Iterator<Item = &str> {
        let values = self.0.lines().filter_map(move |line| line.strip_prefix(property)?.strip_prefix('='));
        values.flat_map(str::split_whitespace)
    }

    fn has_failed(&self) -> bool {
        let restarts: u32 = self.words("NRestarts").find_map(|count| count.parse().ok()).unwrap_or(0);
        self.words("SubState").any(|state| state == "failed" || (state == "auto-restart" && restarts >= MAX_RESTARTS))
    }

    fn runs(&self, config: &Path) -> bool {
        self.words("ExecStart").any(|word| Path::new(word.strip_prefix("--config=").unwrap_or(word)) == config)
    }

    /// Explains why the unit's user cannot use the data directory.
    fn obstacle(&self, data_dir: &Path, owner: &str) -> Option<String> {
        let user = self.words("User").next().unwrap_or("root");
        let shown = quoted(&path_text(data_dir));
        if user != owner {
            return Some(format!(
                "it runs as {user}, but {shown} belongs to {owner}. Change the owner of the node's directories"
            ));
        }
        let state = self.words("StateDirectory").map(|name| Path::new(STATE_ROOT).join(name));
        let mut writable =
            state.chain(self.words("ReadWritePaths").map(|path| path.trim_start_matches(['-', '+']).into()));
        let advice = || format!("add `ReadWritePaths={shown}` with `systemctl edit {UNIT}`");
        (!writable.any(|path| data_dir.starts_with(path))).then(advice)
    }
}

pub(super) fn systemctl(arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("systemctl").args(arguments).stdin(Stdio::null()).output()?;
    anyhow::ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packaged() -> Unit {
        Unit(
            "ExecStart={ path=/usr/bin/conclave ; argv[]=/usr/bin/conclave server --config /etc/conclave/conclave.toml \
             ; ignore_errors=no }\nUser=conclave\nReadWritePaths=/etc/conclave -/srv/data\nStateDirectory=conclave\n"
                .to_owned(),
        )
    }

    #[test]
    fn restart_loop_is_a_failure_until_the_node_runs() {
        let has_failed = |state, restarts| Unit(format!("NRestarts={restarts}\nSubState={state}\n")).has_failed();
        assert!(has_failed("failed", 0) && has_failed("auto-restart", 2));
        assert!(!has_failed("auto-restart", 0) && !has_failed("running", 5));
    }

    #[test]
    fn unit_applies_only_to_its_own_configuration() {
        assert!(packaged().runs(Path::new("/etc/conclave/conclave.toml")));
        assert!(!packaged().runs(Path::new("/srv/node2/conclave.toml")));
        assert!(!Unit("User=\n".to_owned()).runs(Path::new("/etc/conclave/conclave.toml")));
    }

    #[test]
    fn unit_must_be_able_to_write_the_data_directory() {
        let obstacle = |data_dir, owner| packaged().obstacle(Path::new(data_dir), owner);
        assert_eq!(obstacle("/var/lib/conclave/data", "conclave"), None);
        assert_eq!(obstacle("/srv/data/conclave", "conclave"), None);
        assert!(obstacle("/mnt/data", "conclave").unwrap().contains("ReadWritePaths=/mnt/data"));
        assert!(obstacle("/var/lib/conclave/data", "root").unwrap().contains("runs as conclave"));
    }
}
