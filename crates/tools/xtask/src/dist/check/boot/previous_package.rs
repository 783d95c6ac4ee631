//! Packages the previous release's binary with that release's unit, configuration file and installation script.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::Result;

use crate::dist::package_files::DIRECTORIES;
use crate::previous_release::LAST_RELEASE;
use crate::step::Step;

/// Files in the repository and their paths in the package.
const FILES: [(&str, &str); 3] = [
    ("deploy/conclave.service", "usr/lib/systemd/system/conclave.service"),
    ("deploy/conclave.toml", "etc/conclave/conclave.toml"),
    ("deploy/deb/postinst", "DEBIAN/postinst"),
];
const CONTROL: &str = "Package: conclave
Version: 0
Architecture: amd64
Maintainer: Conclave <conclave@example.invalid>
Description: The previous release
";

/// Creates the directory `out`, with `conclave.deb` and the release's `install.md`.
pub(super) fn write(binary: &Path, out: &Path) -> Result<()> {
    let tree = out.join("tree");
    for directory in ["DEBIAN", "usr/bin", "usr/lib/systemd/system"] {
        fs::create_dir_all(tree.join(directory))?;
    }
    for (directory, mode) in DIRECTORIES {
        fs::create_dir_all(tree.join(directory))?;
        fs::set_permissions(tree.join(directory), Permissions::from_mode(mode))?;
    }
    for (file, packed) in FILES {
        fs::write(tree.join(packed), released(file)?)?;
    }
    fs::set_permissions(tree.join("DEBIAN/postinst"), Permissions::from_mode(0o755))?;
    fs::write(tree.join("DEBIAN/control"), CONTROL)?;
    fs::write(tree.join("DEBIAN/conffiles"), "/etc/conclave/conclave.toml\n")?;
    Step::new("previous deb", "objcopy").args(["--strip-all"]).args([binary, &tree.join("usr/bin/conclave")]).run()?;
    Step::new("previous deb", "dpkg-deb")
        .args(["-Znone", "--build", "tree", "conclave.deb"])
        .in_directory(out)
        .run()?;
    fs::remove_dir_all(tree)?;
    Ok(fs::write(out.join("install.md"), released("deploy/docs/getting-started/install.md")?)?)
}

fn released(file: &str) -> Result<String> {
    Ok(Step::new("previous deb", "git").args(["show", &format!("{LAST_RELEASE}:{file}")]).output()? + "\n")
}
