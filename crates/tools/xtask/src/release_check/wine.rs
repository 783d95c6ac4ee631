//! Runs the Windows client under Wine, against a Linux node.

use std::path::Path;

use anyhow::Result;

use crate::debug_build;
use crate::dist::client::WINDOWS_COMPILER;
use crate::provision::{Source, on_path};
use crate::step::{Step, root, target};

const WINE: Source = Source::Debian {
    packages: &["wine", "wine64"],
    find: || Path::new("/usr/lib/wine/wine64").exists().then(|| on_path("wine")).flatten(),
};
const POWERSHELL: Source = Source::Conda { packages: &["powershell=7.6"], path: "bin/pwsh" };

pub(super) fn test(client: &Path) -> Result<()> {
    let target = target()?;
    Step::new("Windows client", "python3")
        .args([&root().join("tests/emulation/windows_client.py"), &debug_build::server()?, client])
        .args([WINE.install(&target)?, POWERSHELL.install(&target)?, WINDOWS_COMPILER.into()])
        .run()
}
