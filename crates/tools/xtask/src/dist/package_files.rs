//! The files that both the deb and the rpm install.

use anyhow::Result;

use super::release::Release;
use super::staging::Staging;
use super::{documentation, libraries};
use crate::step::Step;

/// The node's directories and their modes. The node's group may read the audit file sink in `/var/log/conclave`.
pub(super) const DIRECTORIES: [(&str, u32); 3] =
    [("etc/conclave", 0o700), ("var/lib/conclave", 0o700), ("var/log/conclave", 0o750)];

/// Stages the files. Distributions differ in the directory under `/usr/share/zsh` that holds completions.
pub(super) fn stage(release: &Release, tree: &Staging, zsh_directory: &str) -> Result<()> {
    tree.copy(release.program(), "usr/bin/conclave")?;
    tree.copy("deploy/conclave.service", "usr/lib/systemd/system/conclave.service")?;
    tree.copy("deploy/conclave.toml", "etc/conclave/conclave.toml")?;
    tree.copy("deploy/conclave.logrotate", "etc/logrotate.d/conclave")?;
    let completions = [
        ("bash", "bash-completion/completions/conclave"),
        ("fish", "fish/vendor_completions.d/conclave.fish"),
        ("zsh", &format!("zsh/{zsh_directory}/_conclave")),
    ];
    for (shell, file) in completions {
        let script = Step::new("completions", release.program()).args(["completions", shell]).output()?;
        tree.write(format!("usr/share/{file}"), script + "\n")?;
    }
    libraries::install_protos(tree, "usr/share/conclave")?;
    documentation::install(release, tree, "usr/share")
}

/// Sets the modes and creates the node's directories. Call this after staging the last file.
pub(super) fn finish(tree: &Staging) -> Result<()> {
    tree.normalize_modes()?;
    DIRECTORIES.into_iter().try_for_each(|(directory, mode)| tree.directory(directory, mode))
}
